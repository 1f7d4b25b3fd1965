"""Cell magics: the text of a cell is what a person would type into a shell on a machine of the lab.

    %%host                        as root on the lab host
    %%node pacemaker01            as root on a node, over SSH
    %%nodes                       on every node at once
    %%console pacemaker01         on a node's console, before there is a network

With `--fails` the command must fail: the cell prints its exit status, and success is an error.
`--exercise NAME` removes what an earlier try of that exercise has left. `--watch LABEL` waits for
the cell's effect, and shows what a client saw meanwhile. With `--file PATH`, the cell is the text
of that file, and the line `%node NAME --file PATH` fetches it into such a cell. `%%node?` shows
the help of a magic.

The shell has these variables from the lab's settings: $BRIDGE, $GATEWAY (the lab host's address on
the bridge), $SUBNET and $PREFIX (the part that all addresses of the subnet begin with), $OUTSIDE,
$VIP, $NODES (names), $OTHERS (all but the first), $ADDRESSES (of the nodes), $TOKEN (ms) and
$DOUBLE_TOKEN, $BRIDGE_TYPE, and with Open vSwitch $DATAPATH.
"""

import re
from argparse import Namespace
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, nullcontext
from functools import partial

from IPython.core.magic import Magics, cell_magic, line_magic, magics_class
from IPython.core.magic_arguments import argument, magic_arguments, parse_argstring

from halab.cluster import pacemaker
from halab.core import manifests
from halab.core.errors import CommandFailed, HalabError, UsageError
from halab.core.long_texts import shorten
from halab.core.shell import Shell
from halab.course import clusters, exercises, own_answers, questions
from halab.course.begin import wait_for_own_cluster
from halab.course.exercises import Exercise
from halab.desk import (
    _directions,
    _file_cells,
    _guide,
    _long_cells,
    _no_terminal,
    _node_cells,
    _power_cells,
    _repeats,
    cell_ends,
    second_try,
)
from halab.desk._blank_cells import BlankCellTransformer, find_running_exercise, is_blank_cell
from halab.desk._cell_output import show, show_all
from halab.desk._cell_scripts import format_assignments, make_host_script, run_on, run_script
from halab.desk._console_cells import describe_missing_end, split_commands, wrap_for_console
from halab.desk._file_cells import PASTE_CORRECTIONS
from halab.desk._variables import NotSet
from halab.host import saved_clusters
from halab.lab.lab import Lab, get_current_lab
from halab.lab.node import Node
lazy from halab.desk._watch import is_skipped, watch_experiment
lazy from halab.experiments.undo import restore_saved_configuration

_fails = argument(
    "--fails", action="store_true", help="the command must fail; print its exit status"
)
_exercise = argument(
    "--exercise", metavar="NAME", help="first remove an earlier try of this exercise"
)
_keep = argument("--keep", action="store_true", help="continue the exercise's last try")
_watch = argument(
    "--watch", metavar="LABEL", help="wait for the effect, and show what a client saw"
)
_target = argument("--target", metavar="URL", help="with --watch: your own service")
_expect = argument("--expect", metavar="TEXT", help="with --watch: a text that its page must have")
_command = argument("--command", metavar="SHELL", help="with --watch: a command as the client")
_verify = argument("--verify", metavar="SHELL", help="with --command: finds its write number $N")
#: The options that describe the client of a watch, as `Probe` calls them.
CLIENT_OPTIONS = ("target", "expect", "command", "verify")
_file = argument("--file", metavar="PATH", help="write the cell's text into this file")


@magics_class
class LabMagics(Magics):
    """The magics. Each raises CommandFailed when a command ends otherwise than it should."""

    #: The exercise whose cell ran last.
    last_exercise: Exercise | None = None
    #: The chapter whose shell cell ran last.
    _chapter = ""

    @magic_arguments()
    @_fails
    @_exercise
    @_keep
    @_watch
    @_target
    @_expect
    @_command
    @_verify
    @cell_magic
    def host(self, line: str, cell: str) -> None:
        """Run the cell as root on the lab host."""
        args = parse_argstring(self.host, line)
        lab = self._enter_lab()
        _no_terminal.warn_if_endless(cell)

        def run_shell(text: str) -> str:
            # `exec`, because timeout(1) would leave the process group that we end at an interrupt.
            run = partial(lab.host.run, input=_long_cells.encode(make_host_script(lab, text)))
            result = run_script("host", run, "exec bash -s")
            return show_all(lab, {"host": result}, args.fails, text, named=False)

        self._execute(
            lab, args, cell, lab.host.run, lambda text: _power_cells.run(lab, text, run_shell)
        )

    @magic_arguments()
    @argument("node", help="the name of a node")
    @_fails
    @_exercise
    @_keep
    @_file
    @argument("--fetched", metavar="DIGEST", help="halab's note of the text that it has fetched")
    @argument("--creates", metavar="ID", help="skip the cell if the CIB has this object already")
    @argument("--removes", metavar="ID", help="skip the cell if the CIB lacks this object")
    @argument("--shadow", metavar="NAME", help="work on this shadow CIB, cut off from the cluster")
    @_watch
    @_target
    @_expect
    @_command
    @_verify
    @cell_magic
    def node(self, line: str, cell: str) -> None:
        """Run the cell as root on a node, over SSH."""
        args = parse_argstring(self.node, line)
        lab = self._enter_lab()
        if args.node.startswith("{"):  # IPython leaves an expression that fails as it is
            raise NotSet.for_argument(args.node)
        node = lab.node(args.node)
        if args.file:
            self._write(lab, args, (node,), cell)
            return
        if _is_done(node, args):
            return

        def run_commands(text: str) -> str:
            text = _node_cells.wrap_for_shadow_cib(args.shadow, text) if args.shadow else text
            return show_all(lab, run_on(lab, (node,), text), args.fails, cell, named=False)

        self._execute(lab, args, cell, node.run, run_commands)

    @magic_arguments()
    @argument("node", help="the name of a node")
    @_exercise
    @_keep
    @argument("--file", metavar="PATH", help="the file to fetch")
    @line_magic("node")  # type: ignore[arg-type]
    def _fetch(self, line: str) -> None:
        """Fetch a node's file into a cell that writes it back, so that you can edit it there."""
        line = own_answers.FETCHED.sub("", line).strip()
        args = parse_argstring(self._fetch, line)
        if not args.file:
            fix = "to run commands, begin the cell with `%%node`, with two percent signs"
            raise UsageError("`%node` only fetches a file, so it needs `--file PATH`", fix=fix)
        assert self.shell and self.shell.payload_manager
        lab = self._enter_lab()
        text = _file_cells.fetch(lab.node(args.node), args.file, lab.settings.names)
        # Only the browser knows what the cell has by now, so we always ask for a new cell. If this
        # one still has the blank text, cells.js moves the file's text into it.
        running_code = questions.get_execute_request().get("content", {}).get("code", "")
        is_blank = is_blank_cell(
            running_code.strip().partition("\n")[2]
        ) and running_code.lstrip().startswith("%")
        digest = own_answers.compute_fingerprint(text, lab.settings.node_name)
        new_cell = {
            "source": "set_next_input",
            "text": f"%%node {line} --fetched {digest}\n{text}",
            "replace": False,
            "halab_blank": running_code if is_blank else None,
        }
        self.shell.payload_manager.write_payload(new_cell)
        print("Edit the file's text, and run its cell to write the file.")
        if args.exercise:
            print(
                "If the text is in a new cell, move it here: only this cell counts as your answer."
            )

    @magic_arguments()
    @argument("node", nargs="*", help="the names of nodes; without one, all nodes")
    @_fails
    @_exercise
    @_keep
    @_file
    @_watch
    @_target
    @_expect
    @_command
    @_verify
    @cell_magic
    def nodes(self, line: str, cell: str) -> None:
        """Run the cell as root on several nodes at once. Equal answers are shown once."""
        args = parse_argstring(self.nodes, line)
        lab = self._enter_lab()
        chosen = tuple(lab.node(name) for name in args.node) or lab.nodes
        if args.file:
            self._write(lab, args, chosen, cell)
            return

        def run_commands(text: str) -> str:
            return show_all(lab, run_on(lab, chosen, text), args.fails, cell, named=True)

        def run_undo(undo: str) -> object:
            return lab.each(lambda node: node.run(undo), chosen)

        self._execute(lab, args, cell, run_undo, run_commands)

    @magic_arguments()
    @argument("node", help="the name of a node")
    @_fails
    @_exercise
    @_keep
    @_file
    @cell_magic
    def console(self, line: str, cell: str) -> None:
        """Type the cell on a node's console, one command at a time. This needs no network."""
        args = parse_argstring(self.console, line)
        lab = self._enter_lab()
        if args.file:
            self._write(lab, args, (lab.node(args.node),), cell, console=True)
            return
        text = cell.translate(PASTE_CORRECTIONS)
        _long_cells.require_fit(len(text.splitlines()), "lines")
        commands = split_commands(text)
        missing = describe_missing_end(commands[-1]) if commands else ""
        if missing:  # the console would wait for the rest
            start = commands[-1].splitlines()[0]
            raise CommandFailed(f"nothing was typed, because `{start}` has no end: {missing}")
        with lab.node(args.node).console() as console, self._begin_try(lab, args, console.run):
            for command in commands:
                print(f"root@console:~# {shorten(command, 'the cell has them')}")
                _no_terminal.warn_if_endless(command)
                typed = wrap_for_console(lab, command)
                show(run_script(f"{args.node} console", console.run, typed), args.fails, command)

    def _write(
        self, lab: Lab, args: Namespace, nodes: tuple[Node, ...], cell: str, console: bool = False
    ) -> None:
        """Write the cell into a file. A node without its address gets it through its console."""
        text = _file_cells.fill_in_variables(cell.translate(PASTE_CORRECTIONS), lab.settings.names)
        with ExitStack() as stack:
            shells: list[Shell] = []
            for node in nodes:
                by_ssh = node.has_address and not console
                shells.append(node if by_ssh else stack.enter_context(node.console()))
            with self._begin_try(lab, args, lambda undo: [shell.run(undo) for shell in shells]):
                if args.exercise and self.last_exercise and self.last_exercise.edits_file:
                    graded = saved_clusters.is_grading_lab(lab.settings.paths)
                    text = _file_cells.adapt_corosync_conf(shells[0], args.file, text, graded)
                for shell in shells:
                    print(_file_cells.write(shell, args.file, text))

    def _execute(
        self,
        lab: Lab,
        args: Namespace,
        cell: str,
        run_undo: Callable[[str], object],
        run_commands: Callable[[str], str],
    ) -> None:
        """Run a cell as a try of its exercise, and as an experiment if it has `--watch`.

        `run_commands` runs and shows the cell's text, and `run_undo` runs the exercise's `undo`.
        """
        for option in CLIENT_OPTIONS:
            if getattr(args, option) and not args.watch:
                raise UsageError(f"`--{option}` only says what to watch", fix="add `--watch LABEL`")
        attempt = self._begin_try(lab, args, run_undo)
        # A practice is an exercise without points, in which the student only tries a command.
        is_practice = args.exercise and self.last_exercise and self.last_exercise.kind == "practice"
        if is_practice and saved_clusters.is_grading_lab(lab.settings.paths):
            print("This exercise gives no points and must cost none, so grading leaves it out.")
            return
        try:
            _long_cells.require_fit(
                len(_long_cells.encode(cell.translate(PASTE_CORRECTIONS))), "bytes"
            )
            with (
                attempt,
                _repeats.explain_only_real_repeat(cell) if args.exercise else nullcontext(),
            ):
                if args.watch:
                    self._run_experiment(lab, args, cell, run_commands)
                else:
                    run_commands(cell)
        except HalabError as error:
            if isinstance(error, CommandFailed) and _guide.is_outdated(self.shell):
                print(_directions.OUTDATED)
                return
            if not is_practice or questions.is_interactive():
                raise
            reason = cell_ends.remove_quotes(error.one_line)
            print(f"This exercise gives no points, so we go on: {reason}")

    def _run_experiment(
        self, lab: Lab, args: Namespace, cell: str, run_commands: Callable[[str], str]
    ) -> None:
        """Run a cell with `--watch`, with the experiment's variables set in its shell."""
        assert self.shell
        label = _unquote(args.watch)
        client = {name: _unquote(getattr(args, name) or "") for name in CLIENT_OPTIONS}
        if is_skipped(lab, label):
            return
        with watch_experiment(lab, label, self.shell.user_ns, **client) as watch:
            watch.output = run_commands(format_assignments(watch.variables) + cell)

    def _begin_try(
        self, lab: Lab, args: Namespace, run_undo: Callable[[str], object]
    ) -> AbstractContextManager[None]:
        """Note the cell's exercise, if any, and return a context that undoes its last try."""
        self._leave_earlier_chapter(lab)
        if not args.exercise:
            return nullcontext()
        clusters.refuse_tour(lab)
        self.last_exercise = find_running_exercise(args.exercise) or exercises.find(args.exercise)
        if not self.last_exercise.checks:  # no check will count this try
            tried = self.last_exercise
            exercises.record_attempt(tried.name, lab.settings, tried.chapter)
        return second_try.begin_try(lab, self.last_exercise, run_undo, args.keep)

    def _leave_earlier_chapter(self, lab: Lab) -> None:
        """Restore a configuration that was set aside, before an optional chapter's first cell."""
        manifest = manifests.read_all().get(exercises.this_kernel.chapter)
        if manifest and manifest.optional and manifest.name != self._chapter:
            restore_saved_configuration(lab)
            self._chapter = manifest.name

    def _enter_lab(self) -> Lab:
        """Return the notebook's `lab`, to share its connections, or else the current lab.

        This also records that a person works on the cluster. Raises UsageError for a chapter's cell
        on the tour's cluster.
        """
        lab = self.shell.user_ns.get("lab") if self.shell else None
        is_chapter = isinstance(lab, Lab) or re.match(r"\d\d-", questions.get_running_cell_id())
        lab = lab if isinstance(lab, Lab) else get_current_lab()
        wait_for_own_cluster(lab)
        if is_chapter:
            clusters.refuse_tour(lab)
        clusters.enter(lab)  # this kernel may be older than the cluster
        return lab


def _is_done(node: Node, args: Namespace) -> bool:
    """Tell whether the CIB is already as `--creates` or `--removes` says, and print that if so.

    crm would refuse to do it a second time.
    """
    name = args.creates or args.removes
    if not name:
        return False
    exists = any(
        element.get("id") == name for element in pacemaker.cib(node).iterfind("configuration//*")
    )
    is_done = exists if args.creates else not exists
    if is_done:
        print(f"{name} {'exists' if exists else 'is gone'} already")
    return is_done


def register(shell) -> None:
    """Add the magics to an IPython shell, and the message for exercises without an answer."""
    shell.register_magics(LabMagics)
    if not any(
        isinstance(transformer, BlankCellTransformer)
        for transformer in shell.input_transformers_cleanup
    ):
        shell.input_transformers_cleanup.append(BlankCellTransformer())


def _unquote(word: str) -> str:
    """Remove the pair of quotes that IPython leaves around an option's value."""
    is_quoted = len(word) > 1 and word[0] == word[-1] and word[0] in "\"'"
    return word[1:-1] if is_quoted else word
