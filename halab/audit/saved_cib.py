"""Find the configuration in a file that somebody has saved on another cluster.

A file may have passwords, so a message names a line or an id, and never quotes the file.
"""

import bz2
import gzip
import io
import lzma
import re
import tarfile
import zipfile
import zlib
from collections import Counter
from compression import zstd
from pathlib import Path
from typing import BinaryIO

from lxml import etree

from halab.audit import crm_text
from halab.audit.crm_text import CrmText
from halab.audit.wording import escape_controls, join_names
from halab.cluster.pacemaker import Element
from halab.core.errors import UsageError
from halab.core.unicode_files import decode_unicode

MOST_BYTES = 50_000_000
MOST_TAGS = 200_000
#: What the time for all losses grows with -> the most of them, and where a CIB has them.
LIMITS = {
    "cluster nodes": (32, "configuration/nodes/node[not(@type='remote')]"),
    "remote nodes": (64, "configuration//primitive[@type='remote']"),
    "resources": (600, "configuration//primitive"),
}
SAVE = "save the whole CIB with `cibadmin --query > cib.xml` or `pcs cluster cib cib.xml`"
SIMULATE_IT = "run `crm_simulate -S -x FILE --node-fail NODE` on it yourself"
#: The first bytes of a compressed file -> the module that opens it.
COMPRESSIONS = {b"\x1f\x8b": gzip, b"BZh": bz2, b"\xfd7zXZ": lzma, b"\x28\xb5\x2f\xfd": zstd}
DAMAGE = (OSError, EOFError, zlib.error, lzma.LZMAError, zstd.ZstdError)
#: The files of crm_report, sos and supportconfig that have the CIB.
CIB_IN_ARCHIVE = re.compile(r"(^|/)(cib\.xml(\.live)?|ha\.txt|[^/]*cibadmin[^/]*)$")
#: Colours and other escape sequences that a terminal's log keeps.
TERMINAL_CODES = re.compile(r"\x1b(\[[0-9;?]*[A-Za-z]|\][^\a\n]*\a|\(B)")
#: A line that only this kind of text has -> what we call the text.
OTHER_TEXTS = {
    r"(^|[#$] )\s*(sudo )?pcs (-f \S+ )?(resource|stonith|constraint|property) "
    r"(create|set|order|location|colocation|--)": "pcs's text, a list of its commands",
    r"^\s*((Resource|Clone|Group|Master): \S+( \(class=|$)|Stonith Devices:)": (
        "pcs's text, as `pcs config` prints it"
    ),
    r"Current DC:|<crm_mon|<pacemaker-result": "the output of crm_mon or of `pcs status`",
    r"^\s*totem\s*\{": "a corosync.conf, which belongs after --corosync-conf",
}


def read(path: Path) -> Element | CrmText:
    """Return the CIB in a file, or its statements of crmsh. Raises UsageError."""
    return parse(read_bytes(path), str(path))


def read_bytes(path: Path) -> bytes:
    """Return a file's content, but not much more than we accept. Raises UsageError."""
    try:
        with path.open("rb") as file:
            return file.read(MOST_BYTES + 1)
    except IsADirectoryError:
        raise UsageError(
            f"{path} is a folder", fix="name the file in it that has the CIB"
        ) from None
    except FileNotFoundError:
        fix = f"check its name; we looked in {path.absolute().parent}"
        raise UsageError(f"there is no file {path}", fix=fix) from None
    except OSError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}") from None


def parse(content: bytes, name: str) -> Element | CrmText:
    """Return the CIB in the content of the file `name`, or its statements of crmsh.

    Raises UsageError with what the file has instead.
    """
    content = _decompress(content, name)
    _refuse_archive(content, name)
    if len(content) > MOST_BYTES:
        raise UsageError(f"{name} is larger than {MOST_BYTES // 10**6} MB", fix=SIMULATE_IT)
    text = decode_unicode(content, errors="replace")
    # A web page indents with no-break spaces.
    text = TERMINAL_CODES.sub("", text).replace("\r\n", "\n").replace("\xa0", " ")
    if not text.strip():
        raise UsageError(f"{name} is empty", fix=SAVE)
    if "<!ENTITY" in text:  # it could name another file
        raise UsageError(f"{name} has a DOCTYPE with entities, which no CIB has", fix=SAVE)
    if xml := _cut_out(text, "cib") or _cut_out(text, "configuration"):
        cib = _parse_xml(xml, name)
        require_auditable(cib, name)
        return cib
    if crm_text.is_crm_text(text):
        return crm_text.split_statements(text, name, most_resources=LIMITS["resources"][0])
    for pattern, what in OTHER_TEXTS.items():
        if re.search(pattern, text, re.MULTILINE):
            raise UsageError(f"{name} has {what}, and no CIB", fix=SAVE)
    if text.lstrip().startswith("<"):
        raise UsageError(f"{name} has other XML, or only a part of a CIB", fix=SAVE)
    raise UsageError(f"{name} has neither a CIB nor the output of `crm configure show`", fix=SAVE)


def require_auditable(cib: Element, name: str) -> None:
    """Raise UsageError if a CIB has no nodes, is beyond our limits, or has an id twice."""
    if not cib.xpath(LIMITS["cluster nodes"][1]):
        raise UsageError(f"the CIB in {name} has no nodes", fix=SAVE)
    for what, (most, where) in LIMITS.items():
        if cib.xpath(f"count({where}) > {most}"):
            raise UsageError(f"the CIB in {name} has more than {most} {what}", fix=SIMULATE_IT)
    resources = cib.iterfind("configuration/resources//primitive")
    for resource_id, count in Counter(resource.get("id", "") for resource in resources).items():
        if count > 1:
            twice = escape_controls(resource_id)
            raise UsageError(f"the CIB in {name} has the id {twice} more than once", fix=SAVE)


def _decompress(content: bytes, name: str) -> bytes:
    """Return the content of a compressed file, and any other content as it is."""
    for first_bytes, module in COMPRESSIONS.items():
        if content.startswith(first_bytes):
            try:
                file: BinaryIO = module.open(io.BytesIO(content))
                return file.read(MOST_BYTES + 1)
            except DAMAGE:
                raise UsageError(f"{name} is damaged or cut off", fix="copy it again") from None
    return content


def _refuse_archive(content: bytes, name: str) -> None:
    """Raise UsageError for a zip or tar archive, and name the files in it that have a CIB."""
    is_zip = content.startswith(b"PK\x03\x04")
    if not is_zip and content[257:262] != b"ustar":
        return
    members = []
    try:
        if is_zip:
            members = zipfile.ZipFile(io.BytesIO(content)).namelist()
        else:
            with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
                for member in archive:
                    members.append(member.name)
    except tarfile.TarError, zipfile.BadZipFile:
        pass  # we have read only the beginning of a large archive
    wanted = [escape_controls(member) for member in members if CIB_IN_ARCHIVE.search(member)]
    take = join_names(wanted, "or") or "cib.xml, or the ha.txt of a supportconfig"
    kind = "zip" if is_zip else "tar"
    raise UsageError(f"{name} is a {kind} archive", fix=f"unpack it, and audit its file {take}")


def _cut_out(text: str, tag: str) -> str:
    """Return the element with this tag from a text, or "". It keeps its line numbers.

    A support file or a log may have the CIB several times. We take the newest.
    """
    sections = list(re.finditer(rf"(?s)<{tag}[\s>/].*?(</{tag}>|\Z)", text))
    if not sections:
        return ""
    chosen = max(reversed(sections), key=lambda section: _rank_by_age(section[0]))
    return "\n" * text.count("\n", 0, chosen.start()) + chosen[0]


def _rank_by_age(xml: str) -> tuple[int, ...]:
    """Return what is larger for a newer CIB, and for the one of two equals that has a status."""
    counters = dict(re.findall(r'\b(\w+)="([0-9]{1,18})"', xml.partition(">")[0]))
    epochs = [int(counters.get(name, 0)) for name in ("admin_epoch", "epoch")]
    return (*epochs, "<node_state" in xml, int(counters.get("num_updates", 0)))


def _parse_xml(xml: str, name: str) -> Element:
    """Parse a `cib` or a `configuration`, and return a `cib` with all sections."""
    if xml.count("<") > MOST_TAGS:
        raise UsageError(f"the CIB in {name} has more than {MOST_TAGS:,} tags", fix=SIMULATE_IT)
    parser = etree.XMLParser(resolve_entities=False, remove_comments=True, remove_pis=True)
    try:
        cib = etree.fromstring(xml.encode(errors="replace"), parser)
    except etree.XMLSyntaxError as error:
        raise UsageError(f"{name} is damaged or cut off in line {error.lineno}", fix=SAVE) from None
    if cib.tag == "configuration":
        configuration, cib = cib, etree.Element("cib")
        cib.append(configuration)
    for configuration in cib.iterfind("configuration"):
        for section in ("crm_config", "resources", "constraints"):
            if configuration.find(section) is None:
                etree.SubElement(configuration, section)
    if cib.find("status") is None:
        etree.SubElement(cib, "status")
    return cib
