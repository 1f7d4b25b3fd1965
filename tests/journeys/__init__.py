"""Journeys: the student edition on a real lab, with answers that are not ours."""
