"""What a folder of results keeps during a term."""
