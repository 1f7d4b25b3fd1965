"""The lab that graded, as the reports in these tests describe it."""

from halab.grading.report import LabFacts

FACTS = LabFacts(
    name="grade-1",
    engine="lxc",
    release="trixie",
    image_digest="",
    instance="",
    start="",
    versions={},
)
