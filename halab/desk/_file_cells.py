"""A cell with `--file`, which holds the text of a file on a node: write it, or fetch it."""

import hashlib
import re
from collections.abc import Mapping
from contextlib import suppress

from halab.cluster import corosync
from halab.core.command import Result
from halab.core.errors import CommandFailed, StudentError, UsageError
from halab.core.settings import Settings
from halab.core.shell import Shell

#: A shell variable, as `$NAME` or `${NAME}`, and the backslash that may precede it.
VARIABLE = re.compile(r"(?P<escape>\\?)(?P<variable>\$(?:\{(?P<braced>\w+)\}|(?P<bare>\w+)))")
#: The line of corosync.conf that names the cluster: up to its colon, and the name.
CLUSTER_NAME = re.compile(r"(?m)^([ \t]*cluster_name[ \t]*:)(.*)")
#: Options that a student's cluster may have, and that a reload cannot simply add or remove
#: (remove_ro_entries in corosync's cfg.c, votequorum_readconfig in votequorum.c).
FIXED = """mcastport knet_transport keyfile key ip_version netmtu wait_for_all sched_rr priority
    allow_knet_handle_fallback move_to_root_cgroup qb_ipc_type state_dir""".split()
#: What comes along when somebody pastes from a web page or an editor on Windows.
PASTED = str.maketrans({"\u00a0": " ", "\u202f": " ", "\r": None})
#: Writes its input into a file, unless that file has this digest.
WRITE = "if test -s %s && sha256sum %s | grep -q ^%s; then cat > /dev/null; else cat > %s; fi"
#: The bytes of the longest file that a cell takes: more would not be worth editing there.
LONGEST = 100_000


def filled(text: str, names: Mapping[str, object]) -> str:
    """Put in the course's variables, unless a backslash precedes one. All other text stays."""

    def value(found: re.Match[str]) -> str:
        name = found["braced"] or found["bare"]
        if name not in names:
            return found[0]
        return found["variable"] if found["escape"] else str(names[name])

    return VARIABLE.sub(value, text)


def fetch(node: Shell, path: str, names: Mapping[str, object]) -> str:
    """The text of a cell that writes this file back as it is. Raises UsageError, CommandFailed."""
    path = _absolute(path)
    done = node.run("head --bytes %s -- %s", LONGEST + 1, path)
    if not done.ok:
        raise CommandFailed(f"{node.name} cannot read {path}: {_reason(done)}")
    text, problem = done.stdout, ""
    if len(text.encode()) > LONGEST:
        problem = f"has more than {LONGEST:,} bytes"
    elif re.search("[\0\ufffd]", text) or text != text.translate(PASTED):
        problem = "has characters that a cell would change"
    if problem:
        raise UsageError(f"{path} {problem}", fix="edit it in the node's terminal")

    def escaped(found: re.Match[str]) -> str:
        name = found["braced"] or found["bare"]
        return f"{found['escape']}\\{found['variable']}" if name in names else found[0]

    text = VARIABLE.sub(escaped, text)
    # A hand-in is graded on the usual subnet, where the addresses of another one lead nowhere.
    if "PREFIX" in names and names["PREFIX"] != Settings.model_construct().names["PREFIX"]:
        text = re.sub(rf"(?<![\w.$\\]){re.escape(str(names['PREFIX']))}(?=\.\d)", "$PREFIX", text)
    return text


def for_this_cluster(node: Shell, path: str, text: str, graded: bool) -> str:
    """Give a corosync.conf this cluster's name and `FIXED` options, and in a hand-in no others.

    The text may come from another cluster: our solution runs on the student's, and the student's
    answer runs on ours after a reset or in a hand-in.
    """
    if not _absolute(path).endswith("/corosync.conf"):
        return text
    present = node.run("cat -- %s", _absolute(path)).stdout
    written = CLUSTER_NAME.search(present)
    running = {"totem.cluster_name": written[2].strip()} if written else {}
    with suppress(StudentError):  # the file may be what the student wants to repair
        running = corosync.settings(corosync.ask(node, corosync.ASK))
    name = running.get("totem.cluster_name")
    if not name:
        return text
    for option in FIXED:
        line = re.compile(rf"(?m)^[ \t]*{option}[ \t]*:.*\n")
        if line.search(present) and not line.search(text):
            text = _with_option(text, option, running)
        elif graded and not line.search(present):
            text = line.sub("", text)
    given = CLUSTER_NAME.search(text)
    if not given or given[2].strip() == name:
        return text
    print(f"kept `cluster_name: {name}`, because a reload cannot rename a cluster")
    return CLUSTER_NAME.sub(lambda line: f"{line[1]} {name}", text)


def _with_option(text: str, option: str, running: Mapping[str, str]) -> str:
    """Add an option at the top of its section, wherever the running corosync has it."""
    for key, value in running.items():
        # A key such as `totem.ip_version`, or `totem.interface.0.mcastport` for one link.
        found = re.fullmatch(rf"(\w+)\.(?:interface\.(\d+)\.)?{option}", key)
        if not found:
            continue
        section, link = found.groups()
        lines = f"  {option}: {value}\n"
        if link:
            if not re.search(rf"(?m)^[ \t]*ring{link}_addr", text):
                continue  # the text removes this link, and corosync refuses one without members
            lines = f"  interface {{\n    linknumber: {link}\n  {lines}  }}\n"
        if start := re.search(rf"(?m)^[ \t]*{section}[ \t]*\{{.*\n", text):
            text = text[: start.end()] + lines + text[start.end() :]
        else:
            text += f"{section} {{\n{lines}}}\n"
        print(f"kept `{key}`, because the cluster runs with it")
    return text


def advice(result: Result, cell: str) -> str:
    """What to do if the shell knows no command like the cell's very first word; else empty."""
    first = re.search(r"(?m)^[ \t]*([^#\s]\S*)", cell)
    if not first or f"{first[1]}: command not found" not in result.stdout:
        return ""
    return (
        f"check the spelling of `{first[1]}`; or, if this is the text of a file on a node, add "
        "`--file PATH` to the cell's first line"
    )


def write(node: Shell, path: str, text: str) -> str:
    """Write the file, and say so. An existing file keeps its owner and its mode."""
    path = _absolute(path)
    data = text.encode(errors="replace")
    # IPython ends every cell with a newline, also that of a file which had none.
    same = hashlib.sha256(data.removesuffix(b"\n")).hexdigest()
    done = node.run(WRITE, path, path, same, path, input=data)
    if not done.ok:
        raise CommandFailed(f"{node.name} cannot write {path}: {_reason(done)}")
    return f"wrote {path} on {node.name}"


def _absolute(path: str) -> str:
    path = path.strip("'\"")  # IPython leaves the quotes around an argument
    if not path.startswith("/"):
        raise UsageError(f"--file {path} is no absolute path", fix="begin it with a slash")
    return path


def _reason(done: Result) -> str:
    return (done.stderr or done.stdout).strip().rpartition(": ")[2]
