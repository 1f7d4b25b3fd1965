"""Find mistakes that are easy to overlook: invisible characters, and options that are ignored.

`gather` calls the two `find_` functions after a failed check. Both take node name -> survey.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from halab.cluster import corosync, pacemaker
from halab.cluster.ignored_options import find_ignored
from halab.core.errors import StudentError
from halab.grading import invisible
from halab.grading.finding import Finding
from halab.grading.verdict_parts import Evidence, Parts
from halabctl.checker.failure_evidence.daemon_errors import Failure
from halabctl.checker.failure_evidence.differences import FileDifference
from halabctl.checker.failure_evidence.services import SERVICES
from halabctl.checker.failure_evidence.survey import Survey

#: A carriage return, as an error message may show it.
CARRIAGE_RETURN = re.compile(r"\r|\\r\b|\^M")


class HiddenCause(Evidence):
    """A mistake that explains the verdict. `opening` makes its title the verdict's first words."""

    hint: str
    command: str = ""


class InvisibleCharacter(HiddenCause):
    """An invisible character that explains the verdict."""

    @classmethod
    def from_finding(cls, finding: Finding) -> InvisibleCharacter:
        """Take the sentence and the advice of a finding of `halab.grading.invisible`."""
        return cls(title=finding.sentence, hint=finding.hint, command=finding.command)


class IgnoredOption(NamedTuple):
    """An option's name as it was written and as it was meant, and what we tell the student."""

    written: str
    meant: str
    cause: HiddenCause


def join_texts(parts: Parts) -> str:
    """Return all that a verdict says as one text, in which to search."""
    texts = [parts.sentence, parts.expected, *map(str, parts.observed), parts.hint, parts.more]
    return "\n".join(texts)


def find_invisible_characters(
    surveys: dict[str, Survey], parts: Parts, evidence: list[Evidence]
) -> list[Evidence]:
    """Return evidence for at most one file that has an invisible character.

    It is a `HiddenCause` if the verdict or an error quotes that character or names that file, or
    if the file's daemon is dead. Otherwise it may be harmless, and is plain evidence.
    """
    messages = join_texts(parts)
    for piece in evidence:
        if not isinstance(piece, FileDifference):
            messages = "\n".join([messages, *piece.lines])
    failed_units = {piece.subject for piece in evidence if isinstance(piece, Failure)}
    # Many programs accept the line ends of Windows, so these count only if an error shows one.
    line_ends = ["\r"] if CARRIAGE_RETURN.search(messages) else []
    suspects = []
    for node_name, survey in surveys.items():
        for path, file in survey.files.items():
            characters = invisible.find_characters(file.text) + line_ends
            finding = invisible.explain_in_file(node_name, path, file.text, characters)
            if not finding:
                continue
            is_quoted = any(invisible.is_quoted(character, messages) for character in characters)
            is_daemon_dead = failed_units.intersection(SERVICES[file.service].units.split())
            if is_quoted or path in messages or is_daemon_dead:
                return [InvisibleCharacter.from_finding(finding)]
            suspects.append(Evidence(title=finding.sentence, lines=[finding.hint]))
    return suspects[:1]


def find_ignored_options(surveys: dict[str, Survey], parts: Parts) -> list[HiddenCause]:
    """Return at most one misspelt or misplaced option, whose right name the verdict mentions."""
    verdict_text = join_texts(parts)
    names_ignored_option = parts.cause == "ignored option"
    for node_name, survey in surveys.items():
        for option in (*_find_in_pacemaker(survey), *_find_in_corosync(node_name, survey)):
            is_explained_already = names_ignored_option and option.written in parts.sentence
            if _has_word(verdict_text, option.meant) and not is_explained_already:
                return [option.cause]
    return []


def _find_in_pacemaker(survey: Survey) -> Iterator[IgnoredOption]:
    with suppress(StudentError):  # pacemaker does not answer
        for option in find_ignored(pacemaker.parse(survey.configuration_xml, "configuration")):
            cause = HiddenCause(title=option.sentence, hint=option.hint)
            yield IgnoredOption(option.written, option.meant, cause)


def _find_in_corosync(node_name: str, survey: Survey) -> Iterator[IgnoredOption]:
    cmap = corosync.parse_cmap(survey.cmap)
    for written_key, meant_key in corosync.find_misspelt_options(cmap).items():
        if meant_key in cmap:
            continue
        written, meant = written_key.rpartition(".")[2], meant_key.rpartition(".")[2]
        cause = HiddenCause(
            title=f"On {node_name}, corosync ignores `{written}`, because it is spelt `{meant}`.",
            hint="correct that name in corosync.conf on every node, and restart corosync on each",
        )
        yield IgnoredOption(written, meant, cause)


def _has_word(text: str, word: str) -> bool:
    return bool(re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text))
