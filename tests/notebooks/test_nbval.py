"""How nbval is called, and the rules about what it does not compare.

`tests/live/test_nbval.py` runs the chapters; a notebook of a few lines needs no lab.
"""

import os
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_notebook, new_output
from nbval.plugin import get_sanitize_patterns

ROOT = Path(__file__).parents[2]
TEXT = (ROOT / "tests" / "nbval.cfg").read_text()
RULES = {
    name: (reason, regex)
    for name, reason, regex in re.findall(
        r"^\[(.+)\]\n((?:(?!regex:|\[).+\n)+)regex: (.*)$", TEXT, re.M
    )
}
PATTERNS = get_sanitize_patterns(TEXT)


def sanitised(text: str) -> str:
    for regex, replacement in PATTERNS:
        text = re.sub(regex, replacement, text)
    return text


@cache
def committed() -> list[str]:
    """Every text that is compared."""
    cells = [
        c
        for path in sorted((ROOT / "notebooks").glob("*.ipynb"))
        for c in nbformat.read(path, as_version=4).cells
    ]
    outputs = [o for c in cells for o in c.get("outputs", [])]
    return [
        text
        for o in outputs
        for text in (
            o.get("text", ""),
            *map(str, (dict(o.get("data", {})) | {"image/png": ""}).values()),
        )
        if text
    ]


def test_every_rule_has_a_name_and_a_reason() -> None:
    assert [regex for _, regex in RULES.values()] == [regex for regex, _ in PATTERNS]
    assert all(len(reason.split()) >= 8 for reason, _ in RULES.values())


@pytest.mark.parametrize("name", RULES)
def test_every_rule_is_needed(name: str) -> None:
    assert [text for text in committed() if re.search(RULES[name][1], text)]


def test_the_rules_hide_little_of_what_is_compared() -> None:
    """Each rule takes a number or a name out of a line, and leaves the line.

    Drawings do not count: they make up most of the bytes, and none of them is compared.
    Nor do a debriefing's measurements as HTML: their plain text counts already."""
    texts = [
        re.sub(r'data:image/[^"]*|<div class="halab-measured">.*', "", text) for text in committed()
    ]
    assert sum(map(len, map(sanitised, texts))) > 0.93 * sum(map(len, texts))


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (
            "<lab halab: 3 nodes, engine lxc, trixie>",
            "<lab live-17-2: 3 nodes, engine lxc, trixie>",
        ),
        (
            "<source dir='/var/lib/halab/halab/nodes/pacemaker01/root'/>",
            "<source dir='/var/lib/halab/b/nodes/pacemaker01/root'/>",
        ),
        ("no answer for 2.6 seconds", "no answer for 12.1 seconds"),
        ("elsewhere after 5.1 s", "elsewhere after 5.7 s"),
        ("eth0@if5         DOWN", "eth0@if17        DOWN"),
        (
            "A new membership (1.a) was formed. Members joined: 1",
            "A new membership (1.12) was formed. Members joined: 1",
        ),
        ("status 8 at main.c:1456.", "status 8 at main.c:1460."),
        ("1\tpacemaker02\treset\tpacemaker01", "0\tpacemaker02\treset\tpacemaker01"),
        (
            "The shop on pacemaker02\nacknowledged after 7.569434 s\n",
            "The shop on pacemaker01\nacknowledged after 10.471029 s\n",
        ),
        ("#uname ne pacemaker02 (id: drbd-fence", "#uname ne pacemaker01 (id: drbd-fence"),
        (
            'alt="The DC is node pacemaker03." src="data:image/svg+xml,<svg>1</svg>">',
            'alt="The DC is node pacemaker01." src="data:image/svg+xml,<svg>22</svg>">',
        ),
    ],
)
def test_may_differ(one: str, other: str) -> None:
    assert sanitised(one) == sanitised(other)


def test_any_node_may_carry_out_the_test_fence_but_the_rest_is_compared():
    (history,) = [text for text in committed() if "client=stonith_admin" in text]
    one, other = (re.sub(r"(?<=delegate=)\w+", f"pacemaker0{n}", history) for n in (1, 2))
    assert sanitised(one) == sanitised(other)
    assert sanitised(one) != sanitised(one.replace("origin=pacemaker01", "origin=pacemaker02"))
    assert sanitised(one) != sanitised(one.replace("successful", "failed"))


def test_either_node_may_serve_the_shop_but_one_must():
    (first,) = [text for text in committed() if "(systemd:orders)" in text]
    second = re.sub(r"(?<=pacemaker0)[12]", lambda digit: str(3 - int(digit[0])), first)
    assert sanitised(first) == sanitised(second)
    assert sanitised(first) != sanitised(re.sub(r"Started \w+", "Stopped", first))
    assert sanitised(first) != sanitised(first.replace("* Promoted", "* Unpromoted"))


def test_either_node_may_be_the_primary_when_replication_fails_but_only_one():
    (first,) = [text for text in committed() if "* Promote    Disk" in text]
    secondary, primary, plan = first.split("\n\n")
    plan = plan.replace("Disk:0", "Disk:1").replace("pacemaker01", "pacemaker02")
    assert sanitised(first) == sanitised(f"{primary}\n\n{secondary}\n\n{plan}")
    assert sanitised(first) != sanitised(f"{primary}\n\n{primary}\n\n{plan}")
    assert sanitised(first) != sanitised(first.replace("UpToDate", "Outdated", 1))


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("<lab halab: 3 nodes, engine lxc, trixie>", "<lab halab: 4 nodes, engine lxc, trixie>"),
        (
            "/var/lib/halab/halab/nodes/pacemaker01/root",
            "/var/lib/halab/halab/nodes/pacemaker02/root",
        ),
        ("token 1.65 s + consensus 1.98 s = 3.63 s", "token 3.65 s + consensus 1.98 s = 5.63 s"),
        ("token 3650 ms, consensus 3600 ms", "token 3650 ms, consensus 4380 ms"),
        ("no answer for 2.6 seconds", "no answer"),
        ("eth0@if5 UP", "eth0@if5 DOWN"),
        (
            "A new membership (1.a) was formed. Members joined: 1",
            "A new membership (1.a) was formed. Members joined: 2",
        ),
        ("exiting with status 8 at main.c:1456.", "exiting with status 0 at main.c:1456."),
        ("nodeid: 1", "nodeid: 2"),
        ("3 nodes: 2 online, 1 off.", "3 nodes: 3 online."),
        (
            'alt="3 online" src="data:image/svg+xml,a">',
            'alt="2 online" src="data:image/svg+xml,a">',
        ),
        ("✔ passed", "✘ failed"),
        ("Started pacemaker01", "Started pacemaker02"),
        ("Started pacemaker01\n  * Fencing\t(stonith:x)", "Stopped\n  * Fencing\t(stonith:x)"),
        ("DC: pacemaker01 - partition with quorum", "DC: pacemaker01 - partition WITHOUT quorum"),
        ("Online: [ pacemaker01 pacemaker02 ]", "Online: [ pacemaker01 ]"),
        ("returned 'Not installed' after 3ms", "returned 'Not configured' after 3ms"),
        (
            "Dec 26 02:20:35 pacemaker02 a[2]: returned 3",
            "Dec 26 02:20:35 pacemaker02 a[2]: returned 0",
        ),
        ('dc-version" value="3.0.0-3.0.0"', 'dc-version" value="3.0.1-3.0.0"'),
        ("hello 203.0.113.1", "hello 203.0.113.2"),
        (
            "every node stayed a member",
            "a node lost its membership",
        ),
    ],
)
def test_may_not_differ(one: str, other: str) -> None:
    assert sanitised(one) != sanitised(other)


def compared(folder: Path, *cells: tuple[str, str]) -> subprocess.CompletedProcess:
    """What `tests.nbval` says of a notebook with these sources and committed texts."""
    code: list[nbformat.NotebookNode] = []
    for source, text in cells:
        outputs = [new_output("stream", text=text)] if text else []
        code.append(new_code_cell(source, execution_count=len(code) + 1, outputs=outputs))
    nbformat.write(new_notebook(cells=code), folder / "small.ipynb")
    script = f"from tests.nbval import compare\nraise SystemExit(compare(['{folder}/small.ipynb']))"
    argv = [sys.executable, "-c", script]
    env = {key: value for key, value in os.environ.items() if not key.startswith("HALAB_")}
    return subprocess.run(
        argv, cwd=ROOT, env=env, capture_output=True, text=True, timeout=120, check=False
    )


@pytest.mark.lengthy
def test_the_kernel_listens_on_no_port(tmp_path: Path) -> None:
    transport = (
        "from ipykernel.connect import get_connection_info\n"
        "print(get_connection_info(unpack=True)['transport'])"
    )
    done = compared(tmp_path, (transport, "ipc\n"))
    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 passed" in done.stdout
