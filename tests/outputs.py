"""Renew what the manual shows of halab's commands and of a class's results: `make outputs`, or

    python -m tests.outputs [PART…]

The parts `audit` and `preview` need no lab. `cluster` and `results` use one lab at a time, and
need root. A page shows an output between `<!-- output: NAME -->` and `<!-- end -->`.

We change two things in an output: our lab gets the default name, and our temporary folder gets a
name in a user's home.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import click
import pexpect

from halab.core.command import build_python_command
from halab.core.paths import ROOT
from halab.core.settings import PREFIX
from halab.course.variant import Variant
from tests import pictures
from tests.chromium import chromium
from tests.live.hand_ins import ONE, save, solved

DOCS = ROOT / "docs"
LAB = os.environ.get("HALAB_NAME", "manual")
#: Seconds that one command may take.
DEADLINE = 1800
ROSTER = """\
id,first_name,last_name
aberg,Anna,Berg
bcole,Ben,Cole
cdunn,Cara,Dunn
dwolf,Dan,Wolf
"""
GRADE = "grade download.zip --roster class.csv --chapters 01 --out results"
#: The width of the terminal.
COLUMNS = 100


def run(arguments: str, folder: Path = ROOT, *, status: int = 0, in_terminal: bool = False) -> str:
    """Run `halab ARGUMENTS`, demand this exit status, and return the command with its output.

    `in_terminal` is for a command that lays out its text for a terminal.
    """
    print(f"halab {arguments}", flush=True)
    command = build_python_command("halab", *shlex.split(arguments))
    env = {name: value for name, value in os.environ.items() if not name.startswith(PREFIX)}
    env |= {"HALAB_NAME": LAB, "COLUMNS": str(COLUMNS), "PYTHONUNBUFFERED": "1"}
    if in_terminal:
        # We leave out the line of progress, which a terminal overwrites.
        line = shlex.join(["sh", "-c", 'exec "$@" < /dev/null 2> /dev/null', "sh", *command])
        output, seen_status = pexpect.run(line, DEADLINE, withexitstatus=True, cwd=folder, env=env)
    else:
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE}
        done = subprocess.run(
            command, cwd=folder, env=env, timeout=DEADLINE, stderr=subprocess.STDOUT, **streams
        )
        output, seen_status = done.stdout, done.returncode
    text = "\n".join(line.rstrip() for line in click.unstyle(output.decode()).splitlines())
    assert seen_status == status, f"halab {arguments} exited with {seen_status}:\n{text}"
    if folder != ROOT:
        text = text.replace(str(folder), "/home/anna/ha-workbook")
    text = re.sub(rf"\blab {LAB}\b", "lab halab", text)
    assert str(ROOT) not in text, f"halab {arguments} printed a path of this machine:\n{text}"
    return f"$ halab {arguments}\n{text}".strip()


def replace_part(page: str, name: str, markdown: str) -> None:
    """Put this text between the marks of an output in a page of docs/."""
    path = DOCS / page
    marks = re.compile(rf"(?s)(<!-- output: {name} -->).*?(<!-- end -->)")
    text, count = marks.subn(lambda found: f"{found[1]}\n{markdown}\n{found[2]}", path.read_text())
    assert count == 1, f"{page} must have one place for the output {name}"
    path.write_text(text)


def show(page: str, name: str, *outputs: str) -> None:
    """Put what `run` has returned into a page."""
    replace_part(page, name, "\n".join(["```text", *outputs, "```"]))


def audit(folder: Path) -> None:
    """Audit the configuration that the audit's page shows."""
    (configuration,) = re.findall(r"(?s)```text\n(node .*?)```", (DOCS / "audit.md").read_text())
    (folder / "shop.crm").write_text(configuration)
    show("audit.md", "audit", run("audit shop.crm", folder, status=1))


def write_class(folder: Path) -> None:
    """Write a roster and a download. One student is right, two slip, and one hands in nothing."""
    (folder / "class.csv").write_text(ROSTER)
    answers = {"aberg": {}, "bcole": {}, "cdunn": {"nat": ""}}
    notebooks = {name: solved(ONE, Variant.for_student(name), **answers[name]) for name in answers}
    for cell in notebooks["bcole"].cells:
        if "--exercise interfaces" in cell.source:
            cell.source = cell.source.replace("auto eth0\n", "")
    for student, notebook in notebooks.items():
        (folder / "download" / student).mkdir(parents=True)
        save(notebook, folder / "download" / student, ONE)
    shutil.make_archive(str(folder / "download"), "zip", folder / "download")


def preview(folder: Path) -> None:
    """Preview the grading of a class."""
    write_class(folder)
    show("teachers.md", "dry-run", run(f"{GRADE} --dry-run", folder))


def cluster(folder: Path) -> None:
    """Show, drill and check the cluster of chapter 05, and hand in chapter 01."""
    try:
        run("down --yes")
        run("reset 06")
        show("terminal.md", "status", run("status"))
        # A chapter's last cell enters the points that `halab submit` compares with its replay.
        last_cell = f"import halab; halab.check({ONE!r})"
        run(shlex.join(["exec", "--", sys.executable, "-c", last_cell]))
        show("your-work.md", "drill", run("drill power-cut"))
        run("ssh pacemaker01 crm configure delete apache-after-ip")
        show("grading.md", "check", run("check 05", status=1, in_terminal=True))
        run("stop")  # the replay has a lab of its own
        (folder / "work").mkdir()
        save(solved(ONE), folder / "work", ONE)
        show("start.md", "submit", run("submit --student aberg", folder))
    finally:
        run("down --yes")


def results(folder: Path) -> None:
    """Grade a class, and take pictures of its results."""
    write_class(folder)
    run(f"{GRADE} --labs 1", folder)
    draw_results(folder / "results/class.html", folder / "results/students/bcole/feedback.html")


def draw_results(class_page: Path, feedback: Path) -> None:
    """Put the tops of these two pages into the teachers' page."""
    descriptions = {
        "class": "class.html: each student's points and notes, then the exercises, hardest first",
        "feedback": "feedback.html: the total, the costliest answer, and each exercise's verdict",
    }
    with chromium() as browser:
        for name, path, width in (("class", class_page, 1200), ("feedback", feedback, 900)):
            page = browser.new_page(viewport={"width": width, "height": 900})
            page.goto(path.as_uri())
            if name == "class":
                page.get_by_role("searchbox").first.wait_for()  # a script lays out its tables
            pictures.save(name, page.screenshot())
            replace_part("teachers.md", name, f"![{descriptions[name]}](images/{name}.png)")


if __name__ == "__main__":
    parts = {part.__name__: part for part in (audit, preview, cluster, results)}
    if unknown := set(sys.argv[1:]) - parts.keys():
        sys.exit(f'unknown part "{min(unknown)}"; choose from {", ".join(parts)}')
    for part_name in sys.argv[1:] or parts:
        with TemporaryDirectory(prefix="halab-manual-", dir="/var/tmp") as temporary:
            parts[part_name](Path(temporary))
