"""Render the Jinja templates of both packages: domain XML, the files of a node, and pages."""

from functools import cache

lazy import jinja2
lazy from jinja2 import Environment

from halab.core.paths import APPLICATION, TEMPLATES


@cache
def _get_environment() -> Environment:
    return jinja2.Environment(
        loader=jinja2.FileSystemLoader([TEMPLATES, APPLICATION / "templates"]),
        undefined=jinja2.StrictUndefined,
        autoescape=jinja2.select_autoescape(enabled_extensions=("html.j2",)),
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )


def render(name: str, **values: object) -> str:
    """Render a template with these values. Raises jinja2.UndefinedError when one is missing."""
    return _get_environment().get_template(name).render(**values)
