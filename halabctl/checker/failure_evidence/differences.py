"""What differs between the nodes' files, and between a file and its running daemon?"""

import re
from collections.abc import Collection, Iterator
from difflib import SequenceMatcher

from halab.cluster import corosync
from halab.core.plain_values import listed
from halab.grading.verdict_parts import Evidence, Parts
from halab.lab.node import Node
from halabctl.checker.failure_evidence.services import SERVICES
from halabctl.checker.failure_evidence.survey import File, Survey

COROSYNC = "/etc/corosync/corosync.conf"


def relevant(surveys: dict[Node, Survey], parts: Parts) -> list[Evidence]:
    """The files that differ. If the verdict names some of them, the others would only distract."""
    found = list(between_nodes(surveys, parts.right))
    paths = {path.rstrip(".") for path in re.findall(r"/[\w./-]+", parts.sentence)}
    named = [one for one in found if one.title.split()[0] in paths]
    return named or found


def between_nodes(surveys: dict[Node, Survey], right: Collection[str]) -> Iterator[Evidence]:
    """Compare each file with that of the nodes that passed the check, or else of the majority."""
    members = _members(surveys)
    paths = {path: file.service for one in members.values() for path, file in one.files.items()}
    for path, service in paths.items():
        groups: list[list[Node]] = []
        for node, survey in members.items():
            installed = any(file.service == service for file in survey.files.values())
            if path not in survey.files and (survey["console"] or not installed):
                continue
            same = [group for group in groups if not _compare(members, path, node, group[0])]
            if same:
                same[0].append(node)
            else:
                groups.append([node])
        passed = [group for group in groups if any(node.name in right for node in group)]
        usual = max(passed or groups, key=len)
        for group in groups:
            if group is not usual and group not in passed:
                odd, others = (listed(node.name for node in one) for one in (group, usual))
                title = f"{path} on {odd} (+) differs from that on {others} (-):"
                if path not in members[group[0]].files:
                    title = f"{path} is missing on {odd}, but exists on {others}:"
                elif path not in members[usual[0]].files:
                    title = f"{path} exists on {odd}, but not on {others}:"
                yield Evidence(title=title, lines=_compare(members, path, group[0], usual[0]))


def _members(surveys: dict[Node, Survey]) -> dict[Node, Survey]:
    """Leave out a node that neither runs corosync nor is in a nodelist: it differs by design."""
    entry = r"(?m)^nodelist\.node\.\d+\.name .*= (\S+)"  # the quorum device has a `host`, too
    known = re.findall(entry, "\n".join(one["cmap"] for one in surveys.values()))
    return {
        node: one for node, one in surveys.items() if one["cmap"] or node.name in known
    } or surveys


def _compare(surveys: dict[Node, Survey], path: str, node: Node, other: Node) -> list[str]:
    """The lines that only `other` has, with a minus, and those of `node`, with a plus."""
    own, theirs = (surveys[one].files.get(path) for one in (node, other))
    new, old = _lines(own), _lines(theirs)
    if path == "/etc/hosts":  # its order means nothing
        new, old = sorted(new), sorted(old)
    # A line that names its own node on each side is the same line.
    twins = {_anonymous(line, other): line for line in old}
    like_old = [line if line in old else twins.get(_anonymous(line, node), line) for line in new]
    found = []
    for kind, i, j, k, m in SequenceMatcher(None, old, like_old, autojunk=False).get_opcodes():
        if kind != "equal":
            found += [f"- {line}" for line in old[i:j]] + [f"+ {line}" for line in new[k:m]]
    if not own or not theirs:
        only = own or theirs
        return found or ([f"mode and owner {only.mode}"] if only else [])
    if own.digest != theirs.digest:
        return ["(the content is secret)"]
    # Whether root may write makes no difference.
    if own.mode and theirs.mode and own.mode[1:] != theirs.mode[1:]:
        found += [f"- mode and owner {theirs.mode}", f"+ mode and owner {own.mode}"]
    return found


def _lines(file: File | None) -> list[str]:
    """The lines that mean something, without their layout."""
    if file is None:
        return []
    ignored = "|".join(filter(None, ("#", "$", SERVICES[file.service].own)))
    lines = [re.sub(r"[ \t]+", " ", line).strip(" ") for line in file.text.split("\n")]
    return [line for line in lines if not re.match(ignored, line)]


def _anonymous(line: str, node: Node) -> str:
    last = str(node.address).rpartition(".")[2]
    return re.sub(rf"\b{node.name}\b|(?<=\d\.){last}(?![\d.])", "\0", line)


def from_daemons(name: str, survey: Survey) -> Iterator[Evidence]:
    """Files that say something else than their running daemon has read."""
    if survey["cmap"] and COROSYNC in survey.files:
        cmap = corosync.parse_cmap(survey["cmap"])
        if lines := corosync.unloaded_options(survey.files[COROSYNC].text, cmap):
            title = f"On {name}, the running corosync differs from {COROSYNC}:"
            yield Evidence(title=title, lines=lines)
    if paths := [path for path, file in survey.files.items() if file.unread]:
        title = f"On {name}, these files were written after the running daemon had read them:"
        yield Evidence(title=title, lines=paths)
