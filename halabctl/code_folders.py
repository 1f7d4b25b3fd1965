"""The folders of halab's two packages, for the code that digests or protects both of them."""

from halab.core.paths import APPLICATION, PACKAGE

PACKAGES = (PACKAGE, APPLICATION)
TEMPLATES = APPLICATION / "templates"
