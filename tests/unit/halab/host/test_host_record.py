"""The record of a lab host: any content gives a value, or an error that says how to go on."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.core.errors import HalabError, LabError
from halab.core.process import Process
from halab.core.records import read_record
from halab.core.settings import Settings
from halab.host.host_record import HostRecord
from tests.damage import JSON, PROPERTY, damaged

RECORD = HostRecord(
    settings=Settings().model_dump(mode="json"),
    uid=0,
    group="root",
    instance="cafe0001",
    start="2026-01-01T00:00:00+00:00",
)


def test_settings_that_this_version_does_not_know_are_named_with_the_way_out() -> None:
    newer = RECORD.model_copy(update={"settings": RECORD.settings | {"colour": "red"}})
    with pytest.raises(LabError, match="another version of halab: colour") as raised:
        newer.load_settings()
    assert raised.value.fix == "halab down, then halab up"


@PROPERTY
@given(st.data())
def test_any_file_is_a_record_or_an_error(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    path = tmp_path_factory.getbasetemp() / "record"
    text = data.draw(damaged(RECORD.model_dump_json()) | damaged('{"pid":1,"ticks":2,"boot":"x"}'))
    path.write_text(text, errors="replace")
    for kind in (HostRecord, Process):
        with suppress(HalabError):
            read_record(path, kind, fix="")


@PROPERTY
@given(name=st.sampled_from(sorted(Settings.model_fields)), value=JSON)
def test_any_settings_in_a_record_are_settings_or_an_error(name: str, value: object) -> None:
    record = RECORD.model_copy(update={"settings": RECORD.settings | {name: value}})
    with suppress(HalabError):
        record.load_settings()
    assert record.has_two_sides in (True, False)
