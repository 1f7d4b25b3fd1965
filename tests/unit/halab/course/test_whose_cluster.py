"""Which cluster each chapter gets, for every pair of chapters, from the records alone."""

import pytest

from halab.course import chapters, outlines, whose_cluster
from halab.course.bookmarks import Bookmark
from halab.course.whose_cluster import PRESENT, Offer
from halab.host.saved_clusters import Replaced

NAMES = {name[:2]: name for name in chapters.names()}
#: Chapter 01 makes its nodes, and each incident of chapter 08 builds its cluster.
OPENED = [number for number in NAMES if number not in ("01", "08")]
#: The last chapter that a student has worked in -> the chapters that take its cluster unasked.
FITS = {
    "01": "02 09 14 15",
    "02": "02 03",
    "03": "02 03 04",
    "04": "02 03 04 05",
    "05": "02 03 04 05 06 16",
    "06": "02 03 04 05 06 07 16",
    "07": "02 03 04 05 06 07 10 11 12 13 16 17",
    **{number: number for number in ("09", "10", "11", "12", "13", "14", "15")},
    "16": "06 16",
}
OURS = Offer()


def after(number, **more):
    """The bookmark at the end of a chapter. Chapter 16 runs on our cluster of chapter 05."""
    if number == "16":
        return Bookmark(built=NAMES["05"], made_for=NAMES["16"], visits=[NAMES["16"]])
    return Bookmark(chapter=NAMES[number], **more)


def built_for(number):
    return Bookmark(built=chapters.all_manifests()[NAMES[number]].after, made_for=NAMES[number])


def kept(*marks, results=7):
    return [
        (Replaced(number=k, by="", time="", chapters=results), mark)
        for k, mark in enumerate(marks, 1)
    ]


def offer(number, present, *others, **about):
    return whose_cluster.choose_offer(outlines.read(number), present, kept(*others, **about))


@pytest.mark.parametrize("first", FITS)
def test_each_chapter_starts_or_is_offered_our_cluster(first):
    found = {second: offer(second, after(first)) for second in OPENED}
    assert found == {second: None if second in FITS[first] else OURS for second in OPENED}


@pytest.mark.parametrize("first", [number for number in FITS if number > "08"])
def test_the_way_back_from_any_chapter_leads_to_the_students_own_cluster(first):
    own = after(first, cell="in-the-middle")
    for second in set(OPENED) - set(FITS[first].split()):
        for present in (built_for(second), after(second)):
            assert offer(first, present, after("07"), own) == Offer(2, own), second


@pytest.mark.parametrize("number", OPENED)
def test_after_a_reset_its_chapter_starts_over_without_a_question(number):
    assert offer(number, built_for(number), after(number)) is None


@pytest.mark.parametrize("number", ["10", "11", "12", "13", "16"])
def test_the_newest_own_end_of_the_chapter_before_is_copied(number):
    end = after("07")
    assert offer(number, after("14"), end, end, after("09")) == Offer(2, end, is_copy=True)


def test_an_end_counts_if_either_the_bookmark_or_the_nodes_could_not_tell():
    assert offer("11", after("14"), after("07"), results=0).is_copy
    assert offer("11", after("14"), after("07", cell="unknown")).is_copy


def test_an_unfinished_or_broken_cluster_is_no_start_and_neither_is_one_of_ours():
    assert offer("11", after("14"), after("07", cell="07-24")) == OURS
    assert offer("11", after("14"), after("07"), results=4) == OURS
    assert offer("11", after("14"), built_for("12")) == OURS


def test_an_unfinished_chapter_before_gets_no_offer_so_that_its_student_hears_what_is_missing():
    assert offer("11", after("07", cell="07-24")) is None
    assert offer("05", after("04", cell="04-13"), after("05")) is None


def test_the_puzzles_keep_their_cluster_when_a_branch_begins():
    both = after("07", visits=[NAMES["16"]])
    assert offer("11", both) == Offer(PRESENT, both, is_copy=True)
    assert offer("16", after("11"), both) == Offer(1, both)
    assert offer("07", after("06", visits=[NAMES["16"]])) is None


def test_an_empty_lab_gets_our_cluster():
    assert [number for number in OPENED if offer(number, Bookmark()) != OURS] == ["15"]
