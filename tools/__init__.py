"""Programs that build this project's book, recorded outputs and measured tables."""
