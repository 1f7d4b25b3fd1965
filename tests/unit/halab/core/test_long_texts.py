"""The middle of a long text is left out."""

from halab.core.long_texts import MAX_CHARACTERS, shorten


def test_only_the_middle_of_a_text_that_is_too_long_is_left_out() -> None:
    assert shorten("x" * MAX_CHARACTERS, "never") == "x" * MAX_CHARACTERS
    text = shorten("a" + "x" * 50_000_000 + "z", "see the file")
    assert len(text) < MAX_CHARACTERS + 100
    assert (text[0], text[-1]) == ("a", "z")
    assert "[49900002 characters are left out; see the file]" in text
