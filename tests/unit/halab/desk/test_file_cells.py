"""A cell with `--file` holds text, and no shell reads it."""

import pytest

from halab.desk._file_cells import filled


@pytest.mark.parametrize(
    ("text", "written"),
    [
        ("address $PREFIX.10 ${PREFIX}.1", "address 10.0.0.10 10.0.0.1"),
        (r"\$PREFIX", "$PREFIX"),
        ("ErrorLog ${APACHE_LOG_DIR}/error.log", None),
        (r"$$ $1 $PREFIXES \$HOME $(reboot) `id` %s", None),
    ],
)
def test_only_the_variables_of_the_course_are_filled_in(text, written):
    assert filled(text, {"PREFIX": "10.0.0"}) == (written or text)
