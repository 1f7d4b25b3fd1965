"""A function that `halab.grading.verdict` had up to halab 0.6, for programs of that time."""

from halabctl.checker.verdict import help_for


def advice(mark: dict, failures: int, hint: str = "") -> list[str]:
    """The texts of `help_for` that are not empty, each with its label."""
    texts = zip(("hint", "do", "read"), help_for(mark, failures, hint), strict=True)
    return [f"{label}: {text}" for label, text in texts if text]
