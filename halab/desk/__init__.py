"""What a student sees in JupyterLab: the live picture, the cell magics, the figures."""

from halab._compat import first_release

first_release.add_old_names(__name__)
