"""The editions of the chapters for students, and the updates of their copies."""
