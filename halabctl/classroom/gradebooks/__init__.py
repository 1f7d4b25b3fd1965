"""Grades as tables, as pages and as files for learning platforms."""
