"""Refuse a command line that is wrong, before the command does any work."""

import os

import click

from halab.core.errors import UsageError, make_unknown_name_error
from halab.core.settings import CONFIG_VARIABLE
from halab.host.lab_host import INSIDE_VARIABLE

#: A JupyterHub always names this file of settings, but need not have it.
_HUB_SETTINGS_FILE = "/etc/halab.toml"
#: The key in click's `Context.meta` for the error of a `LateRefusingCommand`.
_REFUSAL_KEY = "halab.refusal"


class LateRefusingCommand(click.Command):
    """A command that starts even with wrong options, so that it can record the error.

    It gets the options that make sense, and must call `refuse_wrong_use` before it works.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and keep an error in the context instead of raising it."""
        try:
            return super().parse_args(ctx, list(args))
        except click.NoSuchOption as error:
            ctx.meta[_REFUSAL_KEY] = explain_unknown_option(error)
        except click.UsageError as error:
            fix = f"see `halab {ctx.info_name} --help`"
            ctx.meta[_REFUSAL_KEY] = UsageError(error.format_message(), fix=fix)
        lenient = click.Context(
            self, ctx.parent, ctx.info_name, resilient_parsing=True, ignore_unknown_options=True
        )
        super().parse_args(lenient, args)
        ctx.params = lenient.params
        return []


def refuse_wrong_use() -> None:
    """Raise UsageError if the running `LateRefusingCommand` got wrong options or settings."""
    if refusal := click.get_current_context().meta.get(_REFUSAL_KEY):
        raise refusal
    require_settings_file()


def require_settings_file() -> None:
    """Raise UsageError if HALAB_CONFIG names no file, except in a lab host, which may hide it."""
    path = os.environ.get(CONFIG_VARIABLE)
    if (
        path
        and path != _HUB_SETTINGS_FILE
        and INSIDE_VARIABLE not in os.environ
        and not os.path.isfile(path)
    ):
        message = f"{CONFIG_VARIABLE} names {path}, which is not a file"
        raise UsageError(message, fix=f"correct the path, or unset {CONFIG_VARIABLE}")


def explain_unknown_option(error: click.NoSuchOption) -> UsageError:
    """Return the error for an option that a command does not have, with the ones that it has."""
    if error.ctx is None:
        return UsageError(error.format_message())
    known = []
    for parameter in error.ctx.command.get_params(error.ctx):
        if isinstance(parameter, click.Option) and not parameter.hidden:
            known += [*parameter.opts, *parameter.secondary_opts]
    command = f"halab {error.ctx.info_name}" if error.ctx.parent else "halab"
    return make_unknown_name_error("option", error.option_name, known, see=f"{command} --help")
