"""What the command `halab` runs. It has no Python interface: programs import `halab`."""
