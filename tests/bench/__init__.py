"""Figures that anyone can repeat. None of them is a pass or a fail.

`make bench` measures a lab and its chapters, beside the least that could do the same:

__main__.py     the command
sections.py     what is measured
measuring.py    seconds, processor seconds, memory
floors.py       the least that could do it; also plain-nodes.sh and journey.py
chain.py        the times in the notebooks of a run
grading.py      the times of verdicts
table.py, plot.py, page.py    the result, as docs/speed.md shows it

It also measures how long the check of each exercise takes: verdicts.py is the command, waiting.py
runs one chapter, and verdict_table.py has the result.

`make bench-class` measures whole classes: classes.py and class_table.py.
`make bench-profile` shows which programs use the processors: profiles.py.
"""
