"""The golden files: what a student reads after each mistake. No result depends on them."""

import re
from pathlib import Path

from halab.grading.report import Check
from tests.mutants import affected

GOLDEN = Path(__file__).parent / "golden"
#: What differs from run to run in a message, and the word that stands for it in a golden file.
#: Times that follow HALAB_TIMEOUT_SCALE are among the numbers.
PLACEHOLDERS = {
    r"\b\d+ of \d+(?= acknowledged orders)": "SOME",
    r"\b\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ": "TIME",
    r"\b\d+\.\d s\b": "SECONDS",
    r"(?<=the page was gone for )\d+ s\b": "SECONDS",
    r"\b[0-9a-f]{12}\b": "DIGEST",
    r"\b\d+\.\d+\.\d+\.\d+\b": "ADDRESS",
    r"\b(?:[0-9a-f]{2}:){5}[0-9a-f]{2}\b": "CARD",
    r"\bpacemaker0[1-9]\b": "NODE",
    r"\b[1-9]\b": "N",
    r"\b\d{4,}\b": "NUMBER",
}


def record(name: str, checks: list[Check]) -> None:
    """Rewrite a mutant's golden file with the messages of these checks."""
    (GOLDEN / f"{name}.txt").write_text(wording(checks))


def wording(checks: list[Check]) -> str:
    """Return the messages of what failed or warned, with placeholders for what differs by run.

    Lines that every message of a check has are left out: `tests/unit/test_checks.py` knows them.
    """
    parts = []
    for check in checks:
        if check.verdict in ("failed", "warning"):
            known = affected.standing_lines(check.id)
            message = check.message.partition("\nevidence: ")[0]
            lines = [line for line in message.splitlines() if line not in known]
            parts.append("\n".join([check.id, *lines]))
    text = "\n\n".join(parts) + "\n"
    for pattern, word in PLACEHOLDERS.items():
        text = re.sub(pattern, word, text)
    return re.sub(r"(?m)^observed: (.*)$", _sorted_by_node, text)


def _sorted_by_node(line: re.Match[str]) -> str:
    """Sort the parts of an `observed:` line, since nodes answer in any order."""
    return "observed: " + "; ".join(sorted(line[1].split("; ")))
