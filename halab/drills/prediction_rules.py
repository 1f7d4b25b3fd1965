"""Decide whether a student's prediction was right.

`Prediction.against`, cells with `--watch` and the lab's record of predictions share these rules.
"""

#: An estimated time is right within this share of the measured one, or within these seconds.
ESTIMATE_SHARE, ESTIMATE_SECONDS = 0.35, 2.0
#: A bound that exceeds the measured time by more than this factor is wrong: "an hour" is always
#: kept, and predicts nothing.
LARGEST_FACTOR = 20
#: A shorter measured time counts as this long (s): nobody predicts tenths of a second.
SHORTEST_TIME = 1.0


def is_same_answer(predicted: object, measured: object) -> bool:
    """Tell whether two answers are equal as values, or as words in any case."""
    if predicted == measured:
        return True
    return format_answer(predicted).lower() == format_answer(measured).lower()


def is_close_estimate(predicted: float, measured: float) -> bool:
    """Tell whether an estimated time is near the measured one, both in seconds."""
    return abs(predicted - measured) <= max(ESTIMATE_SECONDS, ESTIMATE_SHARE * measured)


def is_bound_kept(bound: float, measured: float) -> bool:
    """Tell whether a measured time is within its predicted upper bound, both in seconds."""
    return measured <= bound


def judge_bound(bound: float, measured: float) -> tuple[bool, str]:
    """Return whether an upper bound was kept and is not far too long, and a sentence about it."""
    if not is_bound_kept(bound, measured):
        took = "just a little" if round(measured, 1) <= bound else f"{measured:.1f} s,"
        return False, f"it took {took} longer than your {bound:g} s"
    if max(measured, SHORTEST_TIME) * LARGEST_FACTOR < bound:
        return False, f"your {bound:g} s are more than {LARGEST_FACTOR} times too long"
    if bound > 3 * measured + 20:  # the 20 s are for short times, which vary the most
        return False, f"it took only {measured:.1f} s, so your {bound:g} s are far too long"
    return True, f"it took {measured:.1f} s, within your {bound:g} s"


def format_answer(value: object) -> str:
    """Return an answer in words. None is a time that never ended."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, float):
        return f"{value:g}"
    return "no end" if value is None else str(value)
