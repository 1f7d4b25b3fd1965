"""Find configuration files that differ between the nodes, or from what their daemon has read."""

import re
from collections.abc import Collection, Iterator
from difflib import SequenceMatcher

from halab.cluster import corosync
from halab.core.plain_values import listed
from halab.grading.verdict_parts import Evidence, Parts
from halab.lab.node import Node
from halabctl.checker.failure_evidence.services import SERVICES
from halabctl.checker.failure_evidence.survey import File, Survey

COROSYNC_CONF = "/etc/corosync/corosync.conf"
#: A node's name in the output of corosync-cmapctl.
NODELIST_NAME = re.compile(r"(?m)^nodelist\.node\.\d+\.name .*= (\S+)")


class FileDifference(Evidence):
    """Evidence that the file at `path` differs between nodes."""

    path: str


def find_relevant_differences(surveys: dict[Node, Survey], parts: Parts) -> list[FileDifference]:
    """Return the files that differ between nodes; only those that the verdict names, if any."""
    differences = list(compare_nodes(surveys, parts.right))
    named_paths = {path.rstrip(".") for path in re.findall(r"/[\w./-]+", parts.sentence)}
    named = [difference for difference in differences if difference.path in named_paths]
    return named or differences


def compare_nodes(
    surveys: dict[Node, Survey], right_nodes: Collection[str]
) -> Iterator[FileDifference]:
    """Yield the differences between each file and its *model*, the version that we take for right.

    That is the version of the nodes that passed the check (`right_nodes`), or else of the majority.
    """
    members = _select_members(surveys)
    service_by_path: dict[str, str] = {}
    for survey in members.values():
        service_by_path |= {path: file.service for path, file in survey.files.items()}
    for path, service in service_by_path.items():
        groups = _group_by_content(members, path, service)
        right_groups = [
            group for group in groups if any(node.name in right_nodes for node in group)
        ]
        model_group = max(right_groups or groups, key=len)
        for group in groups:
            if group is not model_group and group not in right_groups:
                yield _describe_difference(members, path, group, model_group)


def _select_members(surveys: dict[Node, Survey]) -> dict[Node, Survey]:
    """Leave out a node that neither runs corosync nor is in a nodelist: it differs by design."""
    nodelist = NODELIST_NAME.findall("\n".join(survey.cmap for survey in surveys.values()))
    members = {
        node: survey for node, survey in surveys.items() if survey.cmap or node.name in nodelist
    }
    return members or surveys


def _group_by_content(surveys: dict[Node, Survey], path: str, service: str) -> list[list[Node]]:
    """Group the nodes whose file at `path` is the same, or is missing alike."""
    groups: list[list[Node]] = []
    for node, survey in surveys.items():
        has_service = any(file.service == service for file in survey.files.values())
        if path not in survey.files and (survey.is_from_console or not has_service):
            continue  # we have not asked for this file, or the node need not have it
        for group in groups:
            if not _diff_file(surveys, path, node, group[0]):
                group.append(node)
                break
        else:
            groups.append([node])
    return groups


def _describe_difference(
    surveys: dict[Node, Survey], path: str, odd_nodes: list[Node], model_nodes: list[Node]
) -> FileDifference:
    odd_names = listed(node.name for node in odd_nodes)
    model_names = listed(node.name for node in model_nodes)
    if path not in surveys[odd_nodes[0]].files:
        title = f"{path} is missing on {odd_names}, but exists on {model_names}:"
    elif path not in surveys[model_nodes[0]].files:
        title = f"{path} exists on {odd_names}, but not on {model_names}:"
    else:
        title = f"{path} on {odd_names} (+) differs from that on {model_names} (-):"
    lines = _diff_file(surveys, path, odd_nodes[0], model_nodes[0])
    return FileDifference(path=path, title=title, lines=lines)


def _diff_file(surveys: dict[Node, Survey], path: str, node: Node, model: Node) -> list[str]:
    """Return how `node`'s file differs from that of the node `model`, which we take for right.

    Lines that only `model` has get a minus, and lines that only `node` has get a plus.
    """
    file, model_file = surveys[node].files.get(path), surveys[model].files.get(path)
    lines, model_lines = _list_significant_lines(file), _list_significant_lines(model_file)
    if path == "/etc/hosts":  # its order means nothing
        lines, model_lines = sorted(lines), sorted(model_lines)
    diff = _diff_lines(lines, node, model_lines, model)
    if not file or not model_file:
        existing = file or model_file
        if existing and not diff:  # it has no lines to show
            return [f"mode and owner {existing.mode}"]
        return diff
    if file.digest != model_file.digest:
        return ["(the content is secret)"]
    # Skip the mode's first digit: the owner's own permissions make no difference to root.
    if file.mode and model_file.mode and file.mode[1:] != model_file.mode[1:]:
        diff += [f"- mode and owner {model_file.mode}", f"+ mode and owner {file.mode}"]
    return diff


def _diff_lines(lines: list[str], node: Node, model_lines: list[str], model: Node) -> list[str]:
    """Diff two nodes' lines. Lines that differ only in naming their own node count as equal."""
    model_line_by_mask = {_mask_node(line, model): line for line in model_lines}
    comparable_lines = [
        line if line in model_lines else model_line_by_mask.get(_mask_node(line, node), line)
        for line in lines
    ]
    diff = []
    matcher = SequenceMatcher(None, model_lines, comparable_lines, autojunk=False)
    for kind, model_start, model_end, start, end in matcher.get_opcodes():
        if kind != "equal":
            diff += [f"- {line}" for line in model_lines[model_start:model_end]]
            diff += [f"+ {line}" for line in lines[start:end]]
    return diff


def _list_significant_lines(file: File | None) -> list[str]:
    """Return a file's lines without layout, comments, and the lines that differ by design."""
    if file is None:
        return []
    # A pattern for a comment, for an empty line (`$`), and for the service's per-node lines.
    ignored = "|".join(filter(None, ("#", "$", SERVICES[file.service].per_node_lines)))
    lines = [re.sub(r"[ \t]+", " ", line).strip(" ") for line in file.text.split("\n")]
    return [line for line in lines if not re.match(ignored, line)]


def _mask_node(line: str, node: Node) -> str:
    """Replace the node's name, and the last number of its address, by a placeholder."""
    last_number = str(node.address).rpartition(".")[2]
    return re.sub(rf"\b{node.name}\b|(?<=\d\.){last_number}(?![\d.])", "\0", line)


def find_unloaded_changes(node_name: str, survey: Survey) -> Iterator[Evidence]:
    """Yield the changes in files that the running daemon has not read.

    Each title continues the words "On pacemaker01, ", which `gather` puts in front of it.
    """
    if survey.cmap and COROSYNC_CONF in survey.files:
        cmap = corosync.parse_cmap(survey.cmap)
        if lines := corosync.find_unloaded_options(survey.files[COROSYNC_CONF].text, cmap):
            yield Evidence(title=f"the running corosync differs from {COROSYNC_CONF}:", lines=lines)
    if paths := [path for path, file in survey.files.items() if file.unread]:
        title = "these files were written after the running daemon had read them:"
        yield Evidence(title=title, lines=paths)
