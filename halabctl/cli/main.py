"""The command line: the group of all commands, and how an error becomes a message and an exit code.

The commands are in `lab_commands`, `course_commands`, `class_commands` and `machine_commands`. The
exit codes are 0 (good), 1 (the student's work falls short), 2 (wrong use or configuration), 3 (the
lab or the machine failed) and 130 (interrupted).
"""

import json
import locale
import os
import sys
import traceback
from typing import Any, NoReturn

import click

from halab.core.errors import (
    HalabError,
    LabError,
    UsageError,
    convert_os_error,
    make_unknown_name_error,
)
from halabctl.cli import (
    audit_command,
    class_commands,
    course_commands,
    drill_command,
    incident_commands,
    lab_commands,
    machine_commands,
    own_cluster,
    tour_command,
)
from halabctl.cli.lab_host_entry import INTERRUPTED, handle_signals, restore_default_signals, screen
from halabctl.cli.refusals import explain_unknown_option, require_settings_file
lazy from halab.course import text_layout


class Commands(click.Group):
    """The group of all commands. Every error ends as one message and an exit code."""

    def main(self, *args: Any, **kwargs: Any) -> NoReturn:
        """Run a command and end this process with its exit code."""
        _use_utf8()
        handle_signals()
        screen.stderr = False  # as in a new process
        kwargs["standalone_mode"] = False
        try:
            code = super().main(*args, **kwargs)
        except HalabError as error:
            code = _report(error)
        except click.NoSuchOption as error:
            code = _report(explain_unknown_option(error))
        except click.ClickException as error:
            error.show()
            code = UsageError.exit_code
        except click.Abort:
            click.echo("halab: interrupted; `halab status` shows the lab's state", err=True)
            code = INTERRUPTED
        except OSError as error:
            code = _report(convert_os_error(error))
        except Exception:  # A bug in halab is never the student's fault.
            traceback.print_exc()
            code = LabError.exit_code
        restore_default_signals()
        _forget_interrupts()
        sys.exit(code)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Return the command that the first argument names. Raises UsageError if unknown."""
        name = args[0]
        known = self.list_commands(ctx)
        if name in ("resume", "start"):  # the most similar name, `reset`, would replace the cluster
            raise UsageError(
                f'unknown command "{name}"', fix="`halab up` starts or resumes the lab"
            )
        if name not in known and not name.startswith("-"):
            raise make_unknown_name_error("command", name, known, see="halab --help")
        # `run` does this itself, when it has made the folder that records its errors.
        if name != "run" and not {"-h", "--help"} & set(args):
            require_settings_file()
        # `up` does this itself, and the next incident needs no cluster of the student's.
        if name not in ("incident", "up") and args[1:2] not in (["-h"], ["--help"]):
            own_cluster.bring_back_if_due()
        return super().resolve_command(ctx, args)


def _use_utf8() -> None:
    """Start this command again in Python's UTF-8 mode if the locale has another encoding.

    The texts of the course, and the signs that halab prints, do not exist in every encoding.
    """
    if locale.getencoding().lower() not in ("utf-8", "utf8") and not sys.flags.utf8_mode:
        os.environ["PYTHONUTF8"] = "1"
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])


def _forget_interrupts() -> None:
    """Let `python -m halab` end with its exit code, also after Ctrl-C.

    Python ends itself by SIGINT instead if an interrupt arrived while it ran code from a string, as
    dataclasses do (CPython, Modules/main.c, `exit_sigint`). Any later code from a string resets it.
    """
    exec("")


def _report(error: HalabError) -> int:
    """Print an error for a terminal, or for the cell that runs us, and return its exit code."""
    if text_layout.FOR_CELL in os.environ:
        click.echo(text_layout.ERROR_MARK + json.dumps(error.format_for_notebook()), err=True)
    else:
        click.echo(f"halab: {error}", err=True)
    return error.exit_code


@click.group(cls=Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="halab", prog_name="halab")
def main() -> None:
    """A real three-node HA cluster for the notebooks of this course.

    Example: halab up && halab ssh pacemaker01
    """


for module in (machine_commands, lab_commands, course_commands, class_commands):
    for command in module.COMMANDS:
        main.add_command(command)
main.add_command(incident_commands.incident)
main.add_command(tour_command.tour)
main.add_command(audit_command.audit)
main.add_command(drill_command.drill)
