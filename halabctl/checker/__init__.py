"""Run the checks with pytest, and turn their outcomes into a report."""
