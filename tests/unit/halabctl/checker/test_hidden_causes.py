"""An invisible character or a misspelt option opens the verdict that it explains."""

import re
import subprocess

import pytest

from halab.grading import invisible
from halab.grading.verdict_parts import Parts
from halab.lab.lab import Lab
from halabctl.checker.failure_evidence import gather, opening
from halabctl.checker.failure_evidence.survey import File, NodeAnswer

CONF = "/etc/corosync/corosync.conf"
PASTED = {CONF: File(service="corosync", text="# a\xa0b\ntotem {\n\xa0\xa0version: 2\n}\n")}
NAMED = f"On pacemaker01, line 3 of {CONF} has an invisible character: a no-break space (U+00A0)."


@pytest.fixture
def verdict(settings, monkeypatch):
    """A verdict and its evidence, if each node has these files and these answers."""

    def opened(parts, files=(), **said):
        lab = Lab(settings)
        answer = NodeAnswer(said={"marks": ".", **said}, files=dict(files))
        surveys = {node: answer.as_survey() for node in lab}
        monkeypatch.setattr(gather, "_survey_lab", lambda *_: (surveys, {}))
        evidence = gather.gather_evidence(lab, ["corosync"], parts)
        return opening.put_cause_first(parts, parts.hint, evidence), evidence

    return opened


def test_an_invisible_character_comes_before_the_error_of_the_daemon(verdict):
    dead = {"unit corosync": "failed\n9.0 corosync[7]: parse error in config: no version"}
    parts, _ = verdict(Parts(sentence="The site is down."), PASTED, **dead)
    assert parts.sentence == f"{NAMED} The site is down."
    assert r"s/\xc2\xa0/ /g" in parts.hint


@pytest.mark.parametrize("sentence", [f"{CONF} is wrong.", r"Invalid command '\xc2\xa0Listen'."])
def test_it_opens_a_verdict_that_points_to_it(verdict, sentence):
    assert verdict(Parts(sentence=sentence), PASTED)[0].sentence.startswith(NAMED)


def test_it_is_only_evidence_if_nothing_points_to_it(verdict):
    parts, evidence = verdict(Parts(sentence="The key is open."), PASTED)
    assert (parts.sentence, evidence[0].title) == ("The key is open.", NAMED)


@pytest.mark.parametrize(("error", "named"), [("/bin/sh^M: bad interpreter", True), ("no", False)])
def test_the_line_ends_of_windows_count_only_in_an_error(verdict, error, named):
    files = {"/agent": File(service="agents", text="#!/bin/sh\r\ntrue\r\n")}
    parts, _ = verdict(Parts(sentence=f"/agent fails: {error}"), files)
    assert ("carriage return" in parts.sentence) == named


def test_it_is_named_in_a_value_that_comes_from_no_file(verdict):
    parts, _ = verdict(Parts(sentence="ClusterIP has the ip `10.0.0.1\u200b`."))
    assert "zero width space" in parts.sentence and r"`10.0.0.1\u200b`" in parts.sentence


def test_the_advised_command_repairs_the_file(tmp_path):
    file = tmp_path / "a b"
    file.write_text("\ufefftotem {\n\xa0version:\u202f2\n")
    hint = invisible.explain_in_file("node", str(file), file.read_text()).hint
    subprocess.run(["sh", "-c", re.findall("`(.*)`", hint)[0]], check=True)
    assert file.read_text() == "totem {\n version: 2\n"


MISSPELT = {
    "configuration": '<configuration><rsc_defaults><nvpair name="migration-treshold"/>'
    "</rsc_defaults></configuration>",
    "cmap": "totem.tokn (str) = 1000",
}


@pytest.mark.parametrize(
    ("hint", "start"),
    [
        ("set `migration-threshold`", "Pacemaker ignores `migration-treshold` in `rsc_defaults`"),
        ("lower `token`", "On pacemaker01, corosync ignores `tokn`"),
        ("start Apache", "It is wrong."),
    ],
)
def test_a_misspelt_option_opens_a_verdict_that_asks_for_it(verdict, hint, start):
    parts, _ = verdict(Parts(sentence="It is wrong.", hint=hint), **MISSPELT)
    assert parts.sentence.startswith(start) and hint in (parts.hint, parts.more)
