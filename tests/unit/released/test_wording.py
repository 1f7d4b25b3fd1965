import json
import re
from types import SimpleNamespace

import pytest

from halab._compat import wording
from halab.core.errors import UsageError
from tests.released import unpack


@pytest.mark.parametrize("subject", wording.texts())
def test_each_subject_has_a_text_for_each_engine(subject: str) -> None:
    assert sorted(wording.texts()[subject]) == ["lxc", "vm"]


def test_the_chapters_of_0_2_use_all_subjects_and_no_others(tmp_path) -> None:
    sources = [
        cell["source"]
        for path in unpack("work-0.2", tmp_path).glob("*.ipynb")
        for cell in json.loads(path.read_text())["cells"]
    ]
    asked = re.findall(
        r'wording\.of\(lab, "(\w+)"\)', "\n".join("".join(source) for source in sources)
    )
    assert sorted(set(asked)) == sorted(wording.texts())


def test_the_text_is_that_of_the_labs_engine() -> None:
    for engine, word in (("lxc", "overlay"), ("vm", "qemu-img")):
        assert (
            word
            in wording.of(SimpleNamespace(settings=SimpleNamespace(engine=engine)), "disk").data
        )


def test_an_unknown_subject_is_refused() -> None:
    with pytest.raises(UsageError, match='unknown subject "weather"'):
        wording.of(SimpleNamespace(settings=SimpleNamespace(engine="lxc")), "weather")
