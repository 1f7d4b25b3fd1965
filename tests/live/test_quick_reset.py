"""A reset skips the lessons of a chapter, and must still end where the whole chapter ends.

Choose chapters with `-k`, such as `-k "04- or 05-"`.
"""

import json
import sys

import pytest

from halab.course import chapters
from tests.live.livelab import labs

pytestmark = pytest.mark.slow

#: Chapter -> the one that begins at its end. Of those after chapter 07, this is the shortest.
FOLLOWING = {record.after: record.name for record in chapters._way_to("13-membership")[1:]}
#: A reset that builds the last chapter, also if it has disks for it. The cache is left alone,
#: because its disks may come from whole chapters.
BUILD = """
import sys
from halabctl.run import checkpoints, reset
from halab.lab.lab import current

newest = checkpoints.newest
checkpoints._in_cache = lambda lab: []
checkpoints.newest = lambda lab, way: newest(lab, way[:-1])
reset.reset_to(current(), sys.argv[1], print)
"""


class Course:
    """One lab that goes through the chapters in both ways."""

    def __init__(self, live):
        self.live = live
        self.ends = {}

    def ok(self, *argv):
        done = self.live.halab(*argv, timeout=1800)
        assert done.ok, done.stdout + done.stderr
        return done.stdout

    def python(self, *argv):
        return self.ok("exec", "--", sys.executable, *argv)

    def state(self):
        return set(json.loads(self.python("-m", "tests.live.lasting_state")))

    def build(self, name):
        assert f"{name} …" in self.python("-c", BUILD, FOLLOWING[name])

    def run_whole(self, name):
        """Run every cell of a chapter on the present cluster, for full points."""
        report = self.ok("run", "--from", name, "--to", name, "--json")
        (chapter,) = json.loads(report)["chapters"]
        assert chapter["points"] == chapter["max_points"] > 0
        self.ends[name] = self.state()


@pytest.fixture(scope="module")
def course():
    with labs() as make:
        yield Course(make().up("--empty"))


@pytest.mark.parametrize("name", FOLLOWING)
def test_both_ways_end_alike_and_the_next_chapter_gets_full_points(course, name):
    record = chapters._records()[name]
    if name not in course.ends:  # else the test before has run it
        if record.after:
            course.build(record.after)
        course.run_whole(name)
    course.build(name)
    whole, quick = course.ends[name], course.state()
    differences = [f"whole: {line}" for line in sorted(whole - quick)]
    differences += [f"reset: {line}" for line in sorted(quick - whole)]
    if not record.breaks:  # such checks would restart the nodes before the next chapter
        course.ok("check", name)
    course.run_whole(FOLLOWING[name])
    assert not differences, "\n".join(differences)
