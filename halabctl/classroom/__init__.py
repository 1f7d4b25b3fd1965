"""Whole classes: find what students handed in, grade it on clusters side by side, keep results."""
