"""The generated reference pages of the book: commands, settings and exit codes.

    python -m tools.reference

This writes each part into the page of its name in docs/, so that the repository shows it, too.
Only the book repeats the whole `--help` of each command.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from inspect import cleandoc

import click
from pydantic.fields import FieldInfo

from halab.core.errors import HalabError
from halab.core.inventory import Machine
from halab.core.paths import ROOT
from halab.core.settings import Settings
from halabctl.cli.main import main as _halab

#: What each exit code means.
MEANINGS = {
    0: "success",
    1: "the cluster falls short: it has failed a check, a drill or the audit",
    2: "wrong use, or an invalid setting",
    3: "the lab or the machine failed; this is never the student's fault",
    130: "interrupted by Ctrl-C",
}
#: What a JSON schema calls a type or a format -> what a reader calls it.
KINDS = {
    "boolean": "`true`, `false`",
    "array": "a list of machines",
    "ipv4": "an address",
    "ipv4network": "a network",
    "path": "a path",
}


def overview(group: click.Group) -> str:
    """Return a table with an example of each command of `group`, and its help's first sentence."""
    rows = []
    for name, command in sorted(group.commands.items()):
        about, _, example = cleandoc(command.help or "").partition("Example:")
        rows.append([f"`{example.strip() or f'halab {name}'}`", about.partition("\n\n")[0]])
    return _table(["example", "what the command does"], rows)


def commands_in_book() -> str:
    """Return the overview, followed by the whole help, because a reader may have no halab."""
    return f"{overview(_halab)}\n\n{commands(_halab)}"


def commands(group: click.Group) -> str:
    """Return one section for each command of `group`: usage, what it does, and its options."""
    sections = [_command(name, command) for name, command in sorted(group.commands.items())]
    return "\n\n".join(sections)


def _command(name: str, command: click.Command) -> str:
    context = click.Context(command, info_name=f"halab {name}", terminal_width=80)
    usage = command.get_usage(context).removeprefix("Usage: ")
    # Markdown shows an indented paragraph as code.
    about, _, example = cleandoc(command.help or "").partition("Example:")
    parts = [f"## halab {name}", f"```\n{usage}\n```", about.strip()]
    if example:
        parts.append(f"Example: `{example.strip()}`")
    options = []
    for parameter in command.params:
        record = parameter.get_help_record(context)
        if record and isinstance(parameter, click.Option):
            option, meaning = record
            options.append([f"`{option}`", meaning])
    if options:
        parts.append(_table(["option", "meaning"], options))
    return "\n\n".join(parts)


def settings() -> str:
    """Return a table of the settings, and one of the fields of a machine in `[[machines]]`."""
    return "\n\n".join(
        [
            _table(["setting", "meaning", "values", "default"], _fields(Settings)),
            "## Your own machines",
            "The fields of one entry `[[machines]]` in `halab.toml`:",
            _table(["field", "meaning", "values", "default"], _fields(Machine)),
        ]
    )


def _fields(model: type[Settings] | type[Machine]) -> Iterator[list[str]]:
    """Name, meaning, values and default of each field; the values come from the JSON schema."""
    schema = model.model_json_schema(mode="validation")["properties"]
    for name, field in model.model_fields.items():
        meaning = field.description or ""
        yield [f"`{name}`", meaning, _values(schema[name]), _default(field)]


def _default(field: FieldInfo) -> str:
    if field.is_required():
        return "required"
    if field.default in (None, (), ""):
        return "none"
    if isinstance(field.default, bool):
        return "`true`" if field.default else "`false`"
    return f"`{field.default}`"


def _values(schema: dict) -> str:
    """Which values the JSON schema of a field allows, in words."""
    if "anyOf" in schema:
        return _values(schema["anyOf"][0])
    if "enum" in schema:
        return ", ".join(f"`{value}`" for value in schema["enum"])
    if "pattern" in schema:
        return f"text that matches `{schema['pattern']}`"
    if "minimum" in schema:
        return f"{schema['minimum']} to {schema['maximum']}"
    if "exclusiveMinimum" in schema:
        return f"more than {schema['exclusiveMinimum']:g}, at most {schema['maximum']:g}"
    return KINDS.get(schema.get("format", schema["type"]), "text")


def exit_codes() -> str:
    """Return a table of the exit codes, and one of the errors behind them."""
    codes = [[str(code), meaning] for code, meaning in MEANINGS.items()]
    kinds = []
    for error in errors():
        meaning = (error.__doc__ or "").strip().partition("\n\n")[0]
        kinds.append([f"`{error.__name__}`", str(error.exit_code), meaning])
    return "\n\n".join(
        [
            _table(["code", "meaning"], codes),
            "## Errors",
            _table(["error", "code", "meaning"], kinds),
        ]
    )


def errors(error: type[HalabError] = HalabError) -> Iterator[type[HalabError]]:
    """Yield the subclasses of `error` in its own module, each before its own subclasses."""
    for kind in error.__subclasses__():
        if kind.__module__ == error.__module__:
            yield kind
            yield from errors(kind)


def _table(header: list[str], rows: Iterable[list[str]]) -> str:
    """A Markdown table."""
    return "\n".join([_row(header), "|---" * len(header) + "|", *map(_row, rows)])


def _row(cells: list[str]) -> str:
    """One line of a table: each cell in one line, with the character that ends a cell escaped."""
    line = ""
    for cell in cells:
        text = " ".join(cell.split())
        line += "| " + text.replace("|", "\\|") + " "
    return line + "|"


#: The name of a page in docs/ -> what makes its generated part.
PARTS: dict[str, Callable[[], str]] = {
    "commands": partial(overview, _halab),
    "settings": settings,
    "exit-codes": exit_codes,
}


def _page(name: str) -> str:
    """The page with today's generated part between its marks."""
    text, part = (ROOT / "docs" / f"{name}.md").read_text(), PARTS[name]()
    between = re.compile(rf"(?s)(?<=<!-- generated: {name} -->).*?(?=<!-- end -->)")
    return between.sub(lambda _: f"\n\n{part}\n\n", text)


if __name__ == "__main__":
    for _name in PARTS:
        (ROOT / "docs" / f"{_name}.md").write_text(_page(_name))
