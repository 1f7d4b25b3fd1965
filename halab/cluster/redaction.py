"""Keep keys and passwords out of verdicts, which end up in reports and hand-ins.

An announcement is a word such as `password=` or `auth_pass`, after which a secret follows. A line
is searched for one with IN_LINE, and its rest with the stricter IN_REST. MENTION recognises
harmless uses of such words, as in "password is required", and CLOSED a value whose end is certain.
"""

import errno
import os
import re
from collections.abc import Mapping

#: The parameters whose values hold no secret: those of the fencer, the fence agents, IPaddr2,
#: apache, ping, pgsql, Filesystem and drbd. Free options and commands are not among them.
HARMLESS = r"""
    pcmk_(?:host_(?:map|list|check|argument)|delay_(?:base|max)|action_limit)
    | pcmk_[a-z]+_(?:action|timeout|retries) | (?:power_|login_|shell_)?timeout | power_wait
    | action | delay | port | plug | domain | devices | method | lanplus | ipaddr | ipport
    | key_file | hash | multicast_address | ip_family | interface | retrans | use_uuid
    | ip | nic | cidr_netmask | broadcast | iflabel | lvs_support | arp_(?:bg|count|interval|sender)
    | configfile | httpd | statusurl | testurl | testregex | client | envfiles
    | name | host_list | dampen | multiplier | attempts | failure_score
    | pgctl | psql | pgdata | pgdba | pghost | pgport | config | logfile | socketdir | tmpdir
    | rep_mode | node_list | master_ip | repuser | replication_slot_name | restart_on_promote
    | device | directory | fstype | drbd_resource"""
#: The word `token` before a value that may be a secret. A short number is none, because corosync's
#: option `token` is a time.
TOKEN = r"(?<![a-z])token(?=\ ?=(?!\ ?\d{1,5}(?:m?s)?(?![^\s`,;\"'])))"
#: A secret inside a sentence, such as `passwd=abc`. The group is the key in front of it.
IN_PROSE = re.compile(
    rf"""(?ix) ( (?:passw(?:or)?d(?:[_-]script)?|secret|[_-]kg|{TOKEN}) \ ?=\ ?
    | \b(?:auth_pass|stats\ auth|shared-secret)\ + )
    (?: '[^'\n]*' | "[^"\n]*" | [^`\n]+(?=`(?!\w)) | [^\s`]+ )"""
)
#: The password in `scheme://user:password@host`.
IN_URL = re.compile(r"(://[^\s/:@]+:)[^\s/]+(?=@)")
#: curl's `-u user:password`. Only a word without quotes and escapes surely ends at the next blank.
IN_OPTION = re.compile(
    r"""(?x) ( (?<!\S) (?:-[a-zA-Z]*[uU]|--(?:proxy-)?user) [\ =]* (["'])? [^\s:]*: )
    (?(2) .+ | (?: [^\s\\"'`$]+(?!\S) | \S.* ) )"""
)
#: A word that announces a secret in a line of a file or of a log, with the separator behind it.
SECRET_KEY = (
    r"""(?P<word> pass(?:w(?:or)?d(?:[_-]script)?|phrase) | (?<![a-z])(?:pass|pwd?|psk|auth)
    | secret\w* | _token | [_-]key | [_-]kg | authorization | credentials? | community """
    rf"""| key(?=\s*[:=]) | {TOKEN} | --token | unknown\ option\ '[\w-]+(?==) ) ["']? [\s:=]+
    (?![\s:=]|$|authentication\ failed|No\ such\ file|Permission\ denied)"""
)
FIRST_KEY = re.compile(f"(?ix) {SECRET_KEY}")
#: Once a line has spoken of a secret, the value of any unknown name or option may be another one.
FURTHER_KEY = re.compile(
    rf"""(?ix) {SECRET_KEY} | (?<![\w-]) (?!(?:{HARMLESS})=) [\w-]+ \s*=\s*
    | (?<!\S) --?[a-z] (?:[\w-]*[\s=]+)? | ["']:\s* | [,;]\s*[\w-]+:\s+
    | ://[^\s/:@]+:(?!\d+/|…@)"""
)
#: Pacemaker logs each change of the CIB, where the id of a parameter ends with its name.
IN_CIB_CHANGE = re.compile(
    rf"""(?x) ( -instance_attributes-(?:\d+-)? (?!(?:\d+-)?(?:{HARMLESS}|standby|maintenance)["'])
    [\w-]+ ["'] .*? \bvalue= ) .+"""
)
#: A value whose end is certain: it is in quotes, or we have hidden it already.
DELIMITED_VALUE = re.compile(
    r"""(?:"[^"\\]*"|'[^'\\]*'|…)(?=[,;)}]*(?:$|\s+(?:[\w-]|"[\w-]+":)))"""
)
#: Any message of strerror(3), such as "Permission denied".
SYSTEM_ERRORS = "|".join(re.escape(os.strerror(number)) for number in errno.errorcode)
#: What follows an announcing word that only mentions a secret, as in "password is required".
MENTION = re.compile(
    rf"""(?ix) (?<=ipc\ credentials)[ ]\( | :[ ](?:{SYSTEM_ERRORS}) (?:$|[.,]|[ ]\()
    | [ ] (?:file|type|method|packet|plugins?) (?:$|[.,:]?[ ])
    | [ ] (?:key|script) (?:\.?$|[.,][ ]|[ ]or[ ])
    | [ ] (?:parameters[ ]for|for[ ]rsc|or[ ]password|\(-\w\)) [ ]
    | [ ] (?:(?:is|was|are)[ ])?
      (?:required|missing|incorrect|mismatch|expired|failed|supplied|not[ ]set|not[ ]found)
      (?:\.?$|\.[ ]|[ ](?:for|in|on)[ ])"""
)


def redact_parameters(parameters: Mapping[str, str]) -> list[str]:
    """Return a resource's parameters as `name=value`, with only the values known to be harmless.

    >>> redact_parameters({"ip": "10.0.0.1", "hexadecimal_kg": "c0ffee"})
    ['ip=10.0.0.1', 'hexadecimal_kg=…']
    """
    return [
        f"{name}={redact_line(value) if re.fullmatch(HARMLESS, name, re.X) else '…'}"
        for name, value in parameters.items()
    ]


def redact_prose(text: str) -> str:
    """Return a sentence of a verdict with `…` in place of each password.

    >>> redact_prose("it has `passwd=a b` and `url=http://me:x@host/`")
    'it has `passwd=…` and `url=http://me:…@host/`'
    """
    return _redact_logins(IN_PROSE.sub(r"\1…", text))


def redact_line(line: str) -> str:
    """Return a line of a log or of a diff with `…` in place of each secret.

    If we cannot tell where a secret ends, the rest of the line is dropped.

    >>> redact_line('passwd="a b" ip=10.0.0.1 secret=c d')
    'passwd=… ip=10.0.0.1 secret=…'
    """
    is_diff = line.startswith(("+ ", "- "))  # in a file, any word can be a password
    line = IN_CIB_CHANGE.sub(r"\1…", line)
    redacted = ""
    position = 0  # `redacted` covers the line up to here
    announcement = FIRST_KEY.search(line)
    while announcement:
        is_mention = (
            announcement["word"] and not is_diff and MENTION.match(line, announcement.end("word"))
        )
        if is_mention:
            announcement = FURTHER_KEY.search(line, announcement.end("word"))
            continue
        redacted += f"{line[position : announcement.end()]}…"
        # Without `=` or `:`, a second word may belong to the secret, as in `auth "user" secret`.
        is_assignment = announcement[0].rstrip().endswith(("=", ":"))
        value = DELIMITED_VALUE.match(line, announcement.end()) if is_assignment else None
        position = value.end() if value else len(line)
        announcement = FURTHER_KEY.search(line, position)
    return _redact_logins(redacted + line[position:])


def _redact_logins(text: str) -> str:
    """Hide the passwords in URLs, and in curl's `-u user:password`."""
    return IN_OPTION.sub(r"\1…", IN_URL.sub(r"\1…", text))
