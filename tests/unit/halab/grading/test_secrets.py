"""A verdict shows no secret, but it keeps the clues beside one."""

import random
import re

import pytest

from halab.cluster.redaction import redact_line, redact_parameters, redact_prose
from tests.mutants import MUTANTS

#: Messages of libqb, pacemaker, knet and the fence agents.
MENTIONS = [
    "pacemakerd: error: Invalid IPC credentials (/dev/shm/qb-812-815-12-Zk3a9Q/qb).",
    "error: Could not replace secret parameters for validation of Fencing: Invalid argument",
    "error: secret for rsc Fencing parameter port not found in /var/lib/pacemaker/lrm/secrets",
    "Unable to decrypt/auth packet",
    "Unknown credential type: 3",
    "Failed: You have to enter password or password script",
    "Failed: You have to enter passphrase (-p) for identity file",
    "Failed: Incorrect Access Key or Secret Key.",
    "Failed: Keystone auth plugins require keystoneauth1",
    "Failed: failed to read credentials file: [Errno 21] Is a directory: '/root/rc'",
]
NO_SECRETS = [
    "Could not read /etc/corosync/authkey: Is a directory",
    "+ token: 3000",
    "+ token = 3s",
    "see `journalctl -u corosync: it has the reason`",
]


@pytest.mark.parametrize("line", MENTIONS + NO_SECRETS)
def test_a_line_that_only_mentions_a_secret_stays_whole(line):
    assert redact_line(line) == redact_prose(line) == line


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ('passwd="a b" ip=10.0.0.1 failed', "passwd=… ip=10.0.0.1 failed"),
        ('password_script="echo X" plug=2', "password_script=… plug=2"),
        ("+ ExecStart=curl -su a:X http://b/", "+ ExecStart=curl -su a:… http://b/"),
        ("curl --user 'a:X Y' http://b/", "curl --user 'a:…"),
        (r"curl -u a:X\ Y http://b/", "curl -u a:…"),
        ("hexadecimal_kg=X Y", "hexadecimal_kg=…"),
        ("token=X Y", "token=…"),
        ("token=123456789", "token=…"),
        ("Ignoring unknown option 'pasword=X'", "Ignoring unknown option 'pasword=…"),
        ("password = 'it''s X' port=1", "password = …"),
        (r'password="a\" X" port=1', "password=…"),
        ('auth "user" X', "auth …"),
        ('passwd="a" pin=X', "passwd=… pin=…"),
        ("the password is X", "the password …"),
        ("+ password file X", "+ password …"),
    ],
)
def test_a_line_goes_on_only_where_the_end_of_a_secret_is_certain(line, shown):
    assert redact_line(line) == shown


@pytest.mark.parametrize(
    "text", ["`hexadecimal_kg=X`", "`token=X`", 'password_script="echo X"', "`curl -u a:X`"]
)
def test_a_sentence_hides_them_too(text):
    assert "X" not in redact_prose(f"it has {text}, which fails")


def test_only_harmless_parameters_show_their_values():
    given = {"passwd": "X Y", "token": "1", "ip": "10.0.0.1", "ipx": "X", "plug": "a:1;b:2"}
    given |= {"statusurl": "http://a:X@b/", "testregex": "My.Test.Site"}
    shown = (
        "passwd=… token=… ip=10.0.0.1 ipx=… plug=a:1;b:2 statusurl=http://a:…@b/ "
        "testregex=My.Test.Site"
    )
    assert " ".join(redact_parameters(given)) == shown
    assert redact_line(shown) == shown


def test_the_words_that_mutants_must_show_pass_the_filter():
    for words in {one.shows for one in MUTANTS.values()}:
        assert redact_prose(redact_line(words)) == words


# The rules of 0.6.0.
OLD_LINE = re.compile(
    r"(?i)((?:pass(?:w(?:or)?d|phrase)|(?<![a-z])(?:pass|pwd?|psk|auth)|secret\w*|_token|[_-]key"
    r"|authorization|credentials?|community|key(?=\s*[:=]))[\"']?[\s:=]+)"
    r"(?![\s:=]|authentication failed|No such file|Permission denied).+"
)
OLD_PROSE = re.compile(
    r"""(?ix) ( (?:passw(?:or)?d|secret) \ ?=\ ? | \b(?:auth_pass|stats\ auth|shared-secret)\ + )
    (?: '[^'\n]*' | "[^"\n]*" | [^`\n]+(?=`(?!\w)) | [^\s`]+ )"""
)
OLD_URL = re.compile(r"(://[^\s/:@]+:)[^\s/]+(?=@)")
NAMES = (
    "password passwd Passphrase pass pw pwd psk auth auth_pass secret secret_id shared-secret key "
    "api_token api-key Authorization credentials community --password hexadecimal_kg token pin -P"
).split()
SEPARATORS = ["=", " = ", ": ", '": ', " ", "\t", " is ", " for root: ", '" value=']
VALUES = [
    *("@", "a @", "@ @", '"@ @"', "'@ @'", "'a'' @'", r'"a\" @"', "'a'\"@\"", '"a @', "(@)", "/@"),
    *("file@", "key @", "a,@", "Basic @", "type:@", "`a @`", "http://a:@@b", "failed@"),
]


def lines_with_secrets(count):
    """Lines with up to three secrets, each of which contains `s3cr3t` and its number."""
    draw = random.Random(1)
    for _ in range(count):
        parts = [draw.choice(["", "+", "stats", "a: error:", *MENTIONS])]
        for number in range(draw.randint(1, 3)):
            name, separator = draw.choice(NAMES), draw.choice(SEPARATORS)
            if name in ("hexadecimal_kg", "token", "pin", "key"):
                separator = "="  # nothing else makes them the names of values
            value = re.sub("@(?!b)", f"s3cr3t{number}", draw.choice(VALUES))
            parts += [name + separator + value, draw.choice(["", "port=1", "failed"])]
        yield " ".join(filter(None, parts))


@pytest.mark.parametrize(("new", "old"), [(redact_line, OLD_LINE), (redact_prose, OLD_PROSE)])
def test_every_secret_that_an_older_release_hid_stays_hidden(new, old):
    hidden = 0
    for line in lines_with_secrets(3000):
        before, now = OLD_URL.sub(r"\1…", old.sub(r"\1…", line)), new(line)
        for secret in re.findall(r"s3cr3t\d", line):
            hidden += secret not in before
            assert now.count(secret) <= before.count(secret), line
    assert hidden > 300
