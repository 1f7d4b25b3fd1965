"""The commands of `halab`."""
