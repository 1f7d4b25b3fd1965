"""A check's message as prose. A report stores it as labelled lines, so old reports display, too."""

import re
from html import escape

from halab.core.template import render

LABEL = re.compile(r"(?m)^(expected|observed|shown by|hint|do|read): ")
#: Where `halab.grading.expect.describe` has joined the answers of several nodes.
NEXT_NODE = re.compile(r"; (?=(?:\w+ of )?[a-z]{3,12}\d\d: )")
#: Longer evidence is folded.
LONGEST = 400


def parts(message: str) -> list[tuple[str, str]]:
    """(label, text) in their order. A text before the first label has an empty one."""
    pieces = ["", *LABEL.split(message)]
    pairs = zip(pieces[::2], pieces[1::2], strict=True)
    return [(label, text.strip()) for label, text in pairs if text.strip()]


def html(message: str) -> str:
    """The finding, then the advice, then where to look. All text is escaped."""
    found = sorted(parts(message), key=lambda part: part[0] in ("shown by", "read"))
    tools = {"code": _with_code, "rows": NEXT_NODE.split, "longest": LONGEST}
    return render("message.html.j2", parts=found, **tools)


def _with_code(text: str) -> str:
    return re.sub(r"`([^`\n]+)`", r"<code>\1</code>", escape(text))
