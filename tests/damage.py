"""Damaged input, for tests with hypothesis.

A full disk, a dying node or a hostile person can cut, repeat or replace parts of any input.
"""

from hypothesis import settings
from hypothesis import strategies as st

#: How often a property is tried. The same code always gets the same examples.
PROPERTY = settings(max_examples=60, deadline=None, derandomize=True)
#: Any character that UTF-8 has. For its own default, hypothesis first tries each one for seconds.
CHARACTERS = st.characters(exclude_categories=["Cs"])
st.register_type_strategy(str, st.text(CHARACTERS))
#: What replaces a part of a text. Digits without end and odd characters break most parsers.
NOISE = st.one_of(
    st.text(CHARACTERS, max_size=20),
    st.sampled_from(['"', "<", "]]>", "-1", "9" * 400, "1e999", "NaN", "null", "\u2028", "\0"]),
    st.sampled_from(["=", "[]", "{}"]),
)
#: Any value that JSON has.
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(CHARACTERS, max_size=9),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(CHARACTERS, max_size=9), inner)
    ),
    max_leaves=9,
)


@st.composite
def damaged(draw: st.DrawFn, text: str) -> str:
    """The text with up to three parts replaced."""
    for _ in range(draw(st.integers(1, 3))):
        start = draw(st.integers(0, len(text)))
        end = draw(st.integers(start, min(start + 60, len(text))))
        text = text[:start] + draw(NOISE) + text[end:]
    return text


@st.composite
def damaged_bytes(draw: st.DrawFn, data: bytes) -> bytes:
    """The bytes with up to three parts replaced."""
    for _ in range(draw(st.integers(1, 3))):
        start = draw(st.integers(0, len(data)))
        end = draw(st.integers(start, min(start + 9, len(data))))
        data = data[:start] + draw(st.binary(max_size=9)) + data[end:]
    return data
