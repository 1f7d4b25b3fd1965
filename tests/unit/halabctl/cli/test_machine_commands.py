import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import ClassVar

import pytest

from halab.core.files import get_calling_user
from halab.core.settings import Settings, load
from halabctl.cli import machine_commands
from tests.unit.halabctl.cli.invoke import halab


def test_doctor_for_a_program_is_json_with_a_fix_for_what_is_missing() -> None:
    findings = json.loads(halab("doctor", "--json").output)
    assert {"root or sudo", "the programs that make nodes", "user namespaces", "cgroups"} <= {
        f["what"] for f in findings
    }
    assert [f["what"] for f in findings if not f["ok"] and not f["fix"]] == []


def test_doctor_lists_every_setting_with_its_meaning() -> None:

    text = halab("doctor", "--settings").output
    assert [n for n in Settings.model_fields if f"HALAB_{n.upper()}" not in text] == []


def test_doctor_prints_the_settings_in_force_as_json(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HALAB_NODES", "4")
    found = json.loads(halab("doctor", "--settings", "--json").output)
    assert (found["nodes"], set(found)) == (4, set(Settings.model_fields))


def test_image_prints_nothing_but_json(monkeypatch: pytest.MonkeyPatch) -> None:
    """Progress goes to stderr, where a program does not read it."""

    class Unbuilt:
        built = False
        folder = Path("/cache/trixie-0")
        about: ClassVar = {"release": "trixie", "packages": {}}
        settings = load()

        def __init__(self, settings: Settings) -> None:
            pass

        def build(self, line: Callable[[str], None]) -> None:
            line("I: installing packages")

    engine = SimpleNamespace(prepare=lambda image, build: {})
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr(machine_commands, "Image", Unbuilt)
    monkeypatch.setattr(machine_commands, "make_engine", lambda host: engine)
    monkeypatch.setattr(machine_commands, "require_for_image", lambda settings: None)
    result = halab("image", "--json")
    assert json.loads(result.stdout) == {"folder": "/cache/trixie-0", **Unbuilt.about}
    assert "I: installing packages" in result.stderr


def test_an_export_belongs_to_the_user_and_names_what_it_downloads(
    root: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    downloaded: list[str] = []

    def run(argv: list[str], check: bool) -> subprocess.CompletedProcess:
        downloaded.extend(argv)
        return subprocess.CompletedProcess(argv, 0)

    golden = SimpleNamespace(settings=load(cache=tmp_path))
    monkeypatch.setattr(machine_commands.subprocess, "run", run)
    monkeypatch.setattr(machine_commands.archive, "write", lambda image, file, _: file.touch())
    machine_commands._export(golden, tmp_path / "class.tar.gz")
    assert (tmp_path / "class.tar.gz").owner() == get_calling_user().pw_name
    assert {"libvirt-dev", "mmdebstrap", "curl"} <= set(downloaded)
    assert [path.name for path in tmp_path.iterdir()] == ["class.tar.gz"]


def test_an_export_to_a_missing_folder_is_refused_at_once() -> None:
    result = halab("image", "--export", "none/class.tar.gz")
    assert (result.exit_code, "no such folder: none" in result.stderr) == (2, True)
