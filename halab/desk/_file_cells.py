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
FIXED_OPTIONS = """mcastport knet_transport keyfile key ip_version netmtu wait_for_all sched_rr
    priority allow_knet_handle_fallback move_to_root_cgroup qb_ipc_type state_dir""".split()
#: For str.translate: corrects what comes along with text from a web page or from Windows.
PASTE_CORRECTIONS = str.maketrans({"\u00a0": " ", "\u202f": " ", "\r": None})
#: Writes its input into a file, unless that file has a given SHA-256 digest already. The four
#: arguments are the path, the path, the digest and the path.
WRITE_SCRIPT = (
    "if test -s %s && sha256sum %s | grep -q ^%s; then cat > /dev/null; else cat > %s; fi"
)
#: The bytes of the longest file that a cell takes: more would not be worth editing there.
MAX_FILE_BYTES = 100_000


def fill_in_variables(text: str, names: Mapping[str, object]) -> str:
    """Replace the course's variables in a text, except those that a backslash precedes."""

    def replace(match: re.Match[str]) -> str:
        name = match["braced"] or match["bare"]
        if name not in names:
            return match[0]
        return match["variable"] if match["escape"] else str(names[name])

    return VARIABLE.sub(replace, text)


def fetch(node: Shell, path: str, names: Mapping[str, object]) -> str:
    """Return a node's file as the text of a cell that would write it back unchanged.

    Raises CommandFailed if the node cannot read it, and UsageError if it does not fit into a cell.
    """
    path = _require_absolute(path)
    result = node.run("head --bytes %s -- %s", MAX_FILE_BYTES + 1, path)
    if not result.ok:
        raise CommandFailed(f"{node.name} cannot read {path}: {_parse_reason(result)}")
    text, problem = result.stdout, ""
    if len(text.encode()) > MAX_FILE_BYTES:
        problem = f"has more than {MAX_FILE_BYTES:,} bytes"
    elif re.search("[\0\ufffd]", text) or text != text.translate(PASTE_CORRECTIONS):
        problem = "has characters that a cell would change"
    if problem:
        raise UsageError(f"{path} {problem}", fix="edit it in the node's terminal")

    def escape(match: re.Match[str]) -> str:
        name = match["braced"] or match["bare"]
        return f"{match['escape']}\\{match['variable']}" if name in names else match[0]

    text = VARIABLE.sub(escape, text)
    # A hand-in is graded on the usual subnet, where the addresses of another one lead nowhere.
    if "PREFIX" in names and names["PREFIX"] != Settings.model_construct().names["PREFIX"]:
        text = re.sub(rf"(?<![\w.$\\]){re.escape(str(names['PREFIX']))}(?=\.\d)", "$PREFIX", text)
    return text


def adapt_corosync_conf(node: Shell, path: str, text: str, graded: bool) -> str:
    """Give the text of a corosync.conf this cluster's name and its `FIXED_OPTIONS`.

    The text may come from another cluster: our solution runs on the student's, and the student's
    answer runs on ours after a reset or in a grading. With `graded`, fixed options that this
    cluster lacks are removed, too. The text of any other file is returned as it is.
    """
    if not _require_absolute(path).endswith("/corosync.conf"):
        return text
    present_file = node.run("cat -- %s", _require_absolute(path)).stdout
    present_name = CLUSTER_NAME.search(present_file)
    running = {"totem.cluster_name": present_name[2].strip()} if present_name else {}
    # Corosync may be down because of this very file. Then we keep only the name that the file has.
    with suppress(StudentError):
        running = corosync.parse_settings(corosync.ask(node, corosync.SETTINGS_COMMAND))
    name = running.get("totem.cluster_name")
    if not name:
        return text
    for option in FIXED_OPTIONS:
        line = re.compile(rf"(?m)^[ \t]*{option}[ \t]*:.*\n")
        if line.search(present_file) and not line.search(text):
            text = _add_option(text, option, running)
        elif graded and not line.search(present_file):
            text = line.sub("", text)
    given_name = CLUSTER_NAME.search(text)
    if not given_name or given_name[2].strip() == name:
        return text
    print(f"kept `cluster_name: {name}`, because a reload cannot rename a cluster")
    return CLUSTER_NAME.sub(lambda line: f"{line[1]} {name}", text)


def _add_option(text: str, option: str, running: Mapping[str, str]) -> str:
    """Add an option at the top of its section, wherever the running corosync has it."""
    for key, value in running.items():
        # A key such as `totem.ip_version`, or `totem.interface.0.mcastport` for one link.
        match = re.fullmatch(rf"(\w+)\.(?:interface\.(\d+)\.)?{option}", key)
        if not match:
            continue
        section, link = match.groups()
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


def advise_on_unknown_command(result: Result, cell: str) -> str:
    """Say what to do if the shell knows no command like the cell's first word; else return ""."""
    first_word = re.search(r"(?m)^[ \t]*([^#\s]\S*)", cell)
    if not first_word or f"{first_word[1]}: command not found" not in result.stdout:
        return ""
    return (
        f"check the spelling of `{first_word[1]}`; or, if this is the text of a file on a node, "
        "add `--file PATH` to the cell's first line"
    )


def write(node: Shell, path: str, text: str) -> str:
    """Write a file on a node, and return a sentence about it. It keeps its owner and its mode."""
    path = _require_absolute(path)
    data = text.encode(errors="replace")
    # IPython ends every cell with a newline, also that of a file which had none. A file that
    # differs from the cell only by that newline has this digest, and is left as it is.
    digest = hashlib.sha256(data.removesuffix(b"\n")).hexdigest()
    result = node.run(WRITE_SCRIPT, path, path, digest, path, input=data)
    if not result.ok:
        raise CommandFailed(f"{node.name} cannot write {path}: {_parse_reason(result)}")
    return f"wrote {path} on {node.name}"


def _require_absolute(path: str) -> str:
    """Return the path of `--file` without quotes. Raises UsageError unless it is absolute."""
    path = path.strip("'\"")  # IPython leaves the quotes around an argument
    if not path.startswith("/"):
        raise UsageError(f"--file {path} is no absolute path", fix="begin it with a slash")
    return path


def _parse_reason(result: Result) -> str:
    """Return the end of a command's error, such as "Permission denied"."""
    return (result.stderr or result.stdout).strip().rpartition(": ")[2]
