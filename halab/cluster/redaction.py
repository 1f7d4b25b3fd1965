"""Keep keys and passwords out of verdicts, which end up in reports and hand-ins."""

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
#: corosync's `token` is a time.
TOKEN = r"(?<![a-z])token(?=\ ?=(?!\ ?\d{1,5}(?:m?s)?(?![^\s`,;\"'])))"
#: A secret inside a sentence. The group precedes it.
IN_PROSE = re.compile(
    rf"""(?ix) ( (?:passw(?:or)?d(?:[_-]script)?|secret|[_-]kg|{TOKEN}) \ ?=\ ?
    | \b(?:auth_pass|stats\ auth|shared-secret)\ + )
    (?: '[^'\n]*' | "[^"\n]*" | [^`\n]+(?=`(?!\w)) | [^\s`]+ )"""
)
IN_URL = re.compile(r"(://[^\s/:@]+:)[^\s/]+(?=@)")
#: curl's `-u user:password`. Only a word without quotes and escapes surely ends at the next blank.
IN_OPTION = re.compile(
    r"""(?x) ( (?<!\S) (?:-[a-zA-Z]*[uU]|--(?:proxy-)?user) [\ =]* (["'])? [^\s:]*: )
    (?(2) .+ | (?: [^\s\\"'`$]+(?!\S) | \S.* ) )"""
)
#: In a line of a file or of a log, all that follows such a word may be a secret.
ANNOUNCED = (
    r"""(?P<word> pass(?:w(?:or)?d(?:[_-]script)?|phrase) | (?<![a-z])(?:pass|pwd?|psk|auth)
    | secret\w* | _token | [_-]key | [_-]kg | authorization | credentials? | community """
    rf"""| key(?=\s*[:=]) | {TOKEN} | --token | unknown\ option\ '[\w-]+(?==) ) ["']? [\s:=]+
    (?![\s:=]|$|authentication\ failed|No\ such\ file|Permission\ denied)"""
)
IN_LINE = re.compile(f"(?ix) {ANNOUNCED}")
#: Once a line has spoken of a secret, the value of any unknown name or option may be another one.
IN_REST = re.compile(
    rf"""(?ix) {ANNOUNCED} | (?<![\w-]) (?!(?:{HARMLESS})=) [\w-]+ \s*=\s*
    | (?<!\S) --?[a-z] (?:[\w-]*[\s=]+)? | ["']:\s* | [,;]\s*[\w-]+:\s+
    | ://[^\s/:@]+:(?!\d+/|…@)"""
)
#: Pacemaker logs each change of the CIB, where the id of a parameter ends with its name.
IN_CHANGE = re.compile(
    rf"""(?x) ( -instance_attributes-(?:\d+-)? (?!(?:\d+-)?(?:{HARMLESS}|standby|maintenance)["'])
    [\w-]+ ["'] .*? \bvalue= ) .+"""
)
#: A value whose end is certain: it is in quotes, or we have hidden it already.
CLOSED = re.compile(r"""(?:"[^"\\]*"|'[^'\\]*'|…)(?=[,;)}]*(?:$|\s+(?:[\w-]|"[\w-]+":)))""")
SYSTEM_ERRORS = "|".join(re.escape(os.strerror(number)) for number in errno.errorcode)
#: What follows such a word in a message that only mentions a secret.
MENTION = re.compile(
    rf"""(?ix) (?<=ipc\ credentials)[ ]\( | :[ ](?:{SYSTEM_ERRORS}) (?:$|[.,]|[ ]\()
    | [ ] (?:file|type|method|packet|plugins?) (?:$|[.,:]?[ ])
    | [ ] (?:key|script) (?:\.?$|[.,][ ]|[ ]or[ ])
    | [ ] (?:parameters[ ]for|for[ ]rsc|or[ ]password|\(-\w\)) [ ]
    | [ ] (?:(?:is|was|are)[ ])?
      (?:required|missing|incorrect|mismatch|expired|failed|supplied|not[ ]set|not[ ]found)
      (?:\.?$|\.[ ]|[ ](?:for|in|on)[ ])"""
)


def from_parameters(parameters: Mapping[str, str]) -> list[str]:
    """A resource's parameters as `name=value`, with only the values that we know to be harmless.

    >>> from_parameters({"ip": "10.0.0.1", "hexadecimal_kg": "c0ffee"})
    ['ip=10.0.0.1', 'hexadecimal_kg=…']
    """
    return [
        f"{name}={from_line(value) if re.fullmatch(HARMLESS, name, re.X) else '…'}"
        for name, value in parameters.items()
    ]


def from_prose(text: str) -> str:
    """The text without the values of passwords.

    >>> from_prose("it has `passwd=a b` and `url=http://me:x@host/`")
    'it has `passwd=…` and `url=http://me:…@host/`'
    """
    return _without_logins(IN_PROSE.sub(r"\1…", text))


def from_line(line: str) -> str:
    """Return a line of a log or of a diff with `…` in place of each secret.

    If we cannot tell where a secret ends, the rest of the line is dropped.

    >>> from_line('passwd="a b" ip=10.0.0.1 secret=c d')
    'passwd=… ip=10.0.0.1 secret=…'
    """
    is_diff = line.startswith(("+ ", "- "))  # in a file, any word can be a password
    line = IN_CHANGE.sub(r"\1…", line)
    redacted = ""
    position = 0  # `redacted` covers the line up to here
    key = IN_LINE.search(line)
    while key:
        is_mention = key["word"] and not is_diff and MENTION.match(line, key.end("word"))
        if is_mention:
            key = IN_REST.search(line, key.end("word"))
            continue
        redacted += f"{line[position : key.end()]}…"
        # Without `=` or `:`, a second word may belong to the secret, as in `auth "user" secret`.
        is_assignment = key[0].rstrip().endswith(("=", ":"))
        value = CLOSED.match(line, key.end()) if is_assignment else None
        position = value.end() if value else len(line)
        key = IN_REST.search(line, position)
    return _without_logins(redacted + line[position:])


def _without_logins(text: str) -> str:
    return IN_OPTION.sub(r"\1…", IN_URL.sub(r"\1…", text))
