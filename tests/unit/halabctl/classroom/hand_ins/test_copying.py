"""Which shared comments and subnets give the teacher a note."""

import json

import pytest

from halab.course.variant import Variant
from halabctl.classroom.hand_ins import copying
from tests.downloads import ONE
from tests.unit.halabctl.classroom.hand_ins.test_choosing import edited, notes

LONG = "teh adress must be static, becuase otherwise we loose it after the rebot"


def shared(*texts, team=()):
    comments = {f"s{number}": frozenset(text) for number, text in enumerate(texts)}
    teams = {name: set(team) if name in team else {name} for name in comments}
    return sorted(copying.describe_shared_comments(comments, teams))


@pytest.mark.parametrize(
    ("texts", "noted"),
    [
        ([[LONG], [LONG], []], ["s0", "s1"]),
        ([[LONG[:59]], [LONG[:59]]], []),
        ([[LONG[:30], LONG[30:60]]] * 2, ["s0", "s1"]),
        ([[LONG]] * 5, []),  # the teacher has dictated it
    ],
)
def test_sixty_characters_of_equal_comments_get_a_note(texts, noted):
    assert shared(*texts) == noted


def test_a_team_gets_no_note():
    assert shared([LONG], [LONG], team=["s0", "s1"]) == []
    traces = copying.Traces(subnets=frozenset(["192.168.7.0/24"]))
    assert not copying.describe_foreign_subnets(traces, {"a", "b"}, {"192.168.7.0/24": {"b"}})


def test_comments_of_the_course_and_of_a_fetched_file_are_nobodys():
    given = "# Run this cell first: it connects the notebook to your lab."
    fetched = "%%node pacemaker01 --file /etc/x --fetched 12\n# Debian's own words"
    own = f"#!/bin/sh\nping 192.168.100.1 192.168.7.10  #  {LONG}\necho ${{x#*/}}"
    traces = copying.find_traces([given, fetched, own], ONE)
    assert (traces.comments, traces.subnets) == ({LONG}, {"192.168.7.0/24"})


def test_a_class_gets_the_notes():
    bens = Variant.for_student("ben")
    answer = f"%%host\n# {LONG}\nping {bens.virtual_ip}"
    own = edited(ONE, "hosts", "added below", answer)
    in_edition = json.loads(own)
    in_edition["metadata"]["halab"] |= bens.model_dump()
    assert notes({"ada": own, "ben": json.dumps(in_edition)}) == [
        [
            f"{ONE} has the subnet {bens.subnet} of the edition of ben",
            f"{ONE} has the same comments as that of ben",
        ],
        [f"{ONE} has the same comments as that of ada"],
    ]
