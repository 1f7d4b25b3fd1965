"""Debriefings for tests: one as 797b6cf stored it, and one whose parts look like markup."""

from pathlib import Path

STORED = (Path(__file__).parent / "unit/released/data/debriefing-797b6cf.txt").read_text().rstrip()
MARKUP = r"<img src=x> <a href=x>a</a> ![b](x) [c](x) http://x.invalid $a$ $$b$$ \(c\) *d* &amp;"
WITH_MARKUP = f"""\
What was wrong in mine:
  {MARKUP}

Lines in the logs that pointed to it:
  {MARKUP}

One repair:
  {MARKUP}

Timeline, in minutes and seconds:
    0:00  the fault
    0:04  no page
    3:10  a check that failed
    7:30  pacemaker02 serves the page
   12:00  you gave up
  without the page 7:26; hints 2"""
