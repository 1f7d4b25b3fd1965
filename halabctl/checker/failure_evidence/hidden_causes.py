"""Mistakes that the eye passes over: invisible characters, and options that a daemon ignores."""

import re
from collections.abc import Iterator
from contextlib import suppress

from halab.cluster import corosync, pacemaker
from halab.cluster.ignored_options import find_ignored
from halab.core.errors import StudentError
from halab.grading import invisible
from halab.grading.finding import Finding
from halab.grading.verdict_parts import Evidence, Parts
from halabctl.checker.failure_evidence.daemon_errors import Failure
from halabctl.checker.failure_evidence.services import SERVICES
from halabctl.checker.failure_evidence.survey import Survey


class HiddenCause(Evidence):
    """A mistake that explains the verdict, and so opens it with its `title`."""

    hint: str
    command: str = ""

    @classmethod
    def of(cls, finding: Finding) -> HiddenCause:
        """The cause with the sentence and the advice of a finding."""
        return cls(title=finding.sentence, hint=finding.hint, command=finding.command)


def text_of(parts: Parts) -> str:
    """All that a verdict says."""
    texts = [parts.sentence, parts.expected, *map(str, parts.observed), parts.hint, parts.more]
    return "\n".join(texts)


def invisible_characters(
    surveys: dict[str, Survey], parts: Parts, evidence: list[Evidence]
) -> Iterator[Evidence]:
    """The first file with an invisible character. `surveys` come by the name of their node.

    It is the cause if the verdict or an error quotes that character or names that file, or if the
    file's daemon is dead. Otherwise it may be harmless, and is only evidence.
    """
    lines = [line for piece in evidence for line in piece.lines if line[:2] not in ("+ ", "- ")]
    said = "\n".join([text_of(parts), *lines])
    dead = {piece.subject for piece in evidence if isinstance(piece, Failure)}
    # Many programs accept the line ends of Windows, so these count only in an error.
    line_ends = ["\r"] if re.search(r"\r|\\r\b|\^M", said) else []
    suspects = []
    for node, survey in surveys.items():
        for path, file in survey.files.items():
            wanted = invisible.characters_in(file.text) + line_ends
            if not wanted or not (finding := invisible.in_file(node, path, file.text, wanted)):
                continue
            is_quoted = any(invisible.is_quoted(sign, said) for sign in wanted)
            if is_quoted or path in said or dead.intersection(SERVICES[file.service].units.split()):
                yield HiddenCause.of(finding)
                return
            suspects.append(Evidence(title=finding.sentence, lines=[finding.hint]))
    yield from suspects[:1]


def ignored_options(surveys: dict[str, Survey], parts: Parts) -> Iterator[HiddenCause]:
    """The first misspelt or misplaced option whose right name the verdict mentions."""
    said = text_of(parts)
    is_explained = "ignores" in parts.sentence or "does not know" in parts.sentence
    for node, survey in surveys.items():
        for written, meant, finding in (*_of_pacemaker(survey), *_of_corosync(node, survey)):
            if _has_word(said, meant) and not (is_explained and written in parts.sentence):
                yield HiddenCause.of(finding)
                return


def _of_pacemaker(survey: Survey) -> Iterator[tuple[str, str, Finding]]:
    with suppress(StudentError):
        for option in find_ignored(pacemaker.parse(survey["configuration"], "configuration")):
            yield option.written, option.meant, Finding(option.sentence, option.hint)


def _of_corosync(node: str, survey: Survey) -> Iterator[tuple[str, str, Finding]]:
    cmap = corosync.parse_cmap(survey["cmap"])
    for unknown in corosync.unknown_options(cmap):
        guess = re.fullmatch(r"(\S+\.)(\S+) \(did you mean (\S+)\?\)", unknown)
        if guess and guess[1] + guess[3] not in cmap:
            _, written, meant = guess.groups()
            sentence = f"On {node}, corosync ignores `{written}`, because it is spelt `{meant}`."
            hint = "correct that name in corosync.conf on every node, and restart corosync on each"
            yield written, meant, Finding(sentence, hint)


def _has_word(text: str, word: str) -> bool:
    return bool(re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text))
