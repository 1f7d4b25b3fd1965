"""The short form of a check's marker, which the chapters from 10 on use."""

import pytest


def check(
    points: int, hint: str, more: str, read: str, *needs: str, guard: bool = False
) -> pytest.MarkDecorator:
    """Return the marker of a check (docs/check-reference.md).

    `hint` is the advice after the first failure, `more` that after later ones, and `read` names a
    manual. The checks in `needs` must pass first. A `guard` passes before the student has begun.
    """
    return pytest.mark.check(
        points=points, hint=hint, more=more, read=read, needs=needs, guard=guard
    )
