"""The lab host: its start, its supervisor, its daemons and its network."""

from halab._compat import first_release

first_release.add_old_names(__name__)
