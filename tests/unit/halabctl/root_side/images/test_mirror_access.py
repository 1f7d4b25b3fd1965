"""Downloads on machines as people have them: the real apt, with a mirror behind a proxy."""

import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from halab.core import manifests
from halab.core.errors import ImageError
from halab.core.settings import load
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.root_file_system import CLUSTER_PACKAGES, Image
from tests.unit.mirror import PASSWORD, behind_a_proxy, configure_apt, package, publish

RECORD = manifests.read_all()["11-load-balancing"].model_copy(update={"packages": ("haproxy",)})
#: What the image offers, as (name, version, depends). Its root file system has libssl.
OFFERED = [
    *((name, "1") for name in CLUSTER_PACKAGES),
    ("libssl", "1"),
    ("pcs", "1", "libssl (= 1)"),
]


@pytest.fixture
def mirror(tmp_path, monkeypatch):
    publish(tmp_path / "mirror", *OFFERED, ("haproxy", "1", "libssl"), ("keepalived", "1"))
    with behind_a_proxy(tmp_path / "mirror") as found:
        configure_apt(monkeypatch, tmp_path, f'Acquire::http::Proxy "{found.proxy}";')
        monkeypatch.setenv("HALAB_MIRROR", found.url)
        unsigned = f"deb [trusted=yes] {found.url} trixie main\n"
        monkeypatch.setattr(chapter_packages, "_render_sources", lambda *_: unsigned)
        yield found


@pytest.fixture
def image(tmp_path):
    folder = tmp_path / "image"
    index = "".join(package(folder / "repo", *one) for one in OFFERED)
    (folder / "repo/Packages").write_text(index)
    (folder / "rootfs/var/lib/dpkg").mkdir(parents=True)
    status = "Package: libssl\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n"
    (folder / "rootfs/var/lib/dpkg/status").write_text(status)
    return folder


def fetched(image, record=RECORD):
    chapter_packages.fetch(image, load(), record)
    folder = image / "repo" / chapter_packages.name_repository(record)
    debs = sorted(path.name.removesuffix("_all.deb") for path in folder.glob("*.deb"))
    assert (folder / "Packages").read_text().count("Package: ") == len(debs)
    return debs


def test_what_apt_is_told_about_the_machines_own_packages_does_not_count(mirror, image, tmp_path):
    """Each of these options alone would stop the download."""
    (tmp_path / "pins").write_text("Package: haproxy\nPin: version *\nPin-Priority: -1\n")
    with open(os.environ["APT_CONFIG"], "a") as file:
        file.write('APT::Default-Release "bookworm";\n')
        file.write('APT::Update::Pre-Invoke { "false"; };\n')
        file.write('APT::Get::Simulate "true";\n')
        file.write(f'Dir::Etc::Preferences "{tmp_path}/pins";\n')
    assert fetched(image) == ["haproxy_1"]


def test_a_chapter_takes_no_update_that_it_does_not_need(mirror, image):
    newer = [(name, "2") for name, *_ in OFFERED]
    publish(mirror.folder, *newer, ("haproxy", "2", "libssl"))
    assert fetched(image) == ["haproxy_2"]


def test_an_update_that_a_chapter_needs_comes_with_all_that_must_match_it(mirror, image):
    newer = [("libssl", "2"), ("pcs", "2", "libssl (= 2)"), ("haproxy", "2", "libssl (>= 2)")]
    publish(mirror.folder, *OFFERED[:-2], *newer)
    assert fetched(image) == ["haproxy_2", "libssl_2", "pcs_2"]


def test_a_chapter_may_name_only_packages_of_the_image(mirror, image):
    publish(mirror.folder, *((name, "2") for name, *_ in OFFERED))
    assert fetched(image, RECORD.model_copy(update={"packages": ("apache2",)})) == []


@pytest.mark.lengthy
def test_labs_that_ask_at_once_download_each_package_once(mirror, image):
    other = RECORD.model_copy(update={"packages": ("keepalived",)})
    with ThreadPoolExecutor(3) as labs:
        found = list(labs.map(lambda record: fetched(image, record), [RECORD, other, RECORD]))
    assert found == [["haproxy_1"], ["keepalived_1"], ["haproxy_1"]]
    assert len([name for name in mirror.asked if name.endswith(".deb")]) == 2
    assert list(load().cache.iterdir()) == []


def test_a_proxy_that_refuses_is_the_reason_and_its_password_stays_secret(
    mirror, image, tmp_path, monkeypatch
):
    configure_apt(monkeypatch, tmp_path, "")
    monkeypatch.setenv("http_proxy", mirror.proxy.replace("me:", "you:"))
    with pytest.raises(ImageError, match="407") as raised:
        fetched(image)
    assert PASSWORD not in str(raised.value)


@pytest.mark.lengthy
def test_a_network_that_never_answers_is_soon_given_up(mirror, image, tmp_path, monkeypatch):
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.05")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        proxy = f"http://127.0.0.1:{silent.getsockname()[1]}"
        configure_apt(monkeypatch, tmp_path, f'Acquire::http {{ Proxy "{proxy}"; Timeout 3; }};')
        began = time.monotonic()
        with pytest.raises(ImageError, match="no answer from the mirror or proxy within 1 s"):
            fetched(image)
    assert time.monotonic() - began < 15


#: Like mmdebstrap, this runs an apt that ignores the machine's configuration.
MMDEBSTRAP = """#!/bin/sh -e
for root; do case "$root" in */rootfs) break;; esac; done
mkdir -p "$root/sbin" "$root/usr/sbin" "$root/halab-repo" "$root/tmp"
echo "$*" > "$root/arguments"
echo 'Dir::Etc { Main "/dev/null"; Parts "/dev/null"; }; Acquire::Retries 0;' > "$root/apt.conf"
APT_CONFIG="$root/apt.conf" /usr/lib/apt/apt-helper -o APT::Sandbox::User=root \
    download-file "${HALAB_MIRROR}dists/trixie/Release" "$root/Release"
printf 'Package: a\\nVersion: 1\\n' > "$root/halab-repo/Packages"
"""


@pytest.mark.parametrize(
    "options",
    [
        'Acquire::http::Proxy "PROXY";',
        'acquire::HTTP { proxy "DIRECT"; proxy::127.0.0.1 "PROXY"; };',
        'Acquire::http::Proxy-Auto-Detect "DETECT";',
        'Acquire::http::Proxy::elsewhere.example "DIRECT";',  # so the environment counts
    ],
)
def test_the_image_is_built_through_the_proxy_and_does_not_keep_it(
    mirror, tmp_path, monkeypatch, options
):
    for name, text in (("mmdebstrap", MMDEBSTRAP), ("detect", f"#!/bin/sh\necho {mirror.proxy}")):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    options = options.replace("PROXY", mirror.proxy).replace("DETECT", str(tmp_path / "detect"))
    configure_apt(monkeypatch, tmp_path, f'APT::Sandbox::User "root"; {options}')
    if "elsewhere" in options:
        monkeypatch.setenv("http_proxy", mirror.proxy)
    golden = Image(load())
    golden.build()
    assert mirror.asked == ["Release"]
    files = [path for path in golden.folder.rglob("*") if path.is_file()]
    assert [path for path in files if PASSWORD in path.read_text()] == []
