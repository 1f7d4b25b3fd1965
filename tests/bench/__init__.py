"""Figures that anyone can repeat. None of them is a pass or a fail.

`make bench` measures a lab and its chapters:

__main__.py     the command
sections.py     what is measured
measuring.py    seconds, processor seconds, memory
floor.py        the commands and waits of chapters 01 to 05, without a notebook
chain.py        the times in the notebooks of a run
grading.py      the times of verdicts
table.py, page.py    the result, as docs/speed.md and RESULT.md show it

It also measures how long the check of each exercise takes: verdicts.py is the command, waiting.py
runs one chapter, and verdict_table.py has the result.

`make bench-class` measures whole classes: classes.py and class_table.py.
`make bench-profile` shows which programs use the processors: profiles.py.
"""
