"""What a student sees in JupyterLab: the live picture, the cell magics, the figures."""

from halab import _moved

_moved.add_old_names(__name__)
