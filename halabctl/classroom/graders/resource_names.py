"""Let later answers find a resource that our solution has created under another name.

A student who calls a resource `Website` goes on to call it so, which is no further mistake.
"""

import re

#: A command of crmsh or pcs that creates a resource, with its name.
CREATION = re.compile(
    r"(?m)(?:(?:\bconfigure|^)\s*(?:primitive|group|clone)|\b(?:resource|stonith)\s+create"
    r"""|\bresource\s+group\s+add)\s+["']?([A-Za-z_][\w.-]*)"""
)


def find_renames(answer: str, solution: str) -> dict[str, str]:
    """Return each name that only the answer gives a resource -> the name in our solution.

    The names pair up in their order. If the two texts have different counts of such names, no pair
    is certain, and the result is empty.
    """
    in_answer, in_solution = (dict.fromkeys(CREATION.findall(text)) for text in (answer, solution))
    old = [name for name in in_answer if name not in in_solution]
    new = [name for name in in_solution if name not in in_answer]
    return dict(zip(old, new, strict=True)) if len(old) == len(new) else {}


def rename_resources(source: str, renames: dict[str, str]) -> str:
    """Replace these names, also in `NAME:start` and `NAME-clone`, but in no agent, path or id."""
    for old, new in renames.items():
        source = re.sub(rf"(?<![\w:/.-]){re.escape(old)}(?=-clone\b|[^\w/.-]|$)", new, source)
    return source
