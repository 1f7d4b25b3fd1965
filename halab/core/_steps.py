"""The steps of long work, such as a check or a reset, for whoever shows them while it runs."""

from collections.abc import Callable

_listeners: list[Callable[[str], None]] = []


def say(text: str) -> None:
    """Tell a step, from any thread. Does nothing when nobody listens."""
    for listener in list(_listeners):
        listener(text)
