"""Read a CIB that somebody has saved on another cluster. No message quotes the file."""

import bz2
import io
from pathlib import Path

from lxml import etree

from halab.cluster.pacemaker import Element
from halab.core.errors import UsageError
from halab.core.unicode_files import decode_unicode

LARGEST = 20_000_000
#: What the time for all losses grows with -> the most of them, and where a CIB has them.
MOST = {
    "nodes": (32, "configuration/nodes/node | configuration//primitive[@type='remote']"),
    "resources": (500, "configuration//primitive"),
}
SAVE = "save the whole CIB with `cibadmin --query > cib.xml` or `pcs cluster cib cib.xml`"
PACKED = (b"\x1f\x8b", b"PK\x03\x04", b"\xfd7zXZ")
OTHERS = {
    "pacemaker-result": "the output of a tool such as crm_mon",
    "crm_mon": "the output of crm_mon",
    "configuration": "only the section `configuration`",
}


def read(path: Path) -> Element:
    """Raises UsageError with the reason why this file is no CIB."""
    if not path.is_file():
        raise UsageError(
            f"there is no file {path}", fix="check its name; a notebook needs it in its folder"
        )
    try:
        with path.open("rb") as file:
            data = file.read(LARGEST + 1)
    except OSError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}") from None
    if data.startswith(b"BZh") and len(data) <= LARGEST:  # as the scheduler saves its inputs
        try:
            data = bz2.BZ2File(io.BytesIO(data)).read(LARGEST + 1)
        except OSError, EOFError:
            raise UsageError(f"{path} is damaged or cut off", fix="copy it again") from None
    if len(data) > LARGEST:
        raise UsageError(f"{path} is larger than 20 MB", fix="run crm_simulate on it yourself")
    if data.startswith(PACKED):
        raise UsageError(f"{path} is compressed", fix="unpack it first")
    text = decode_unicode(data, errors="replace").strip()
    if not text.startswith("<"):
        raise UsageError(f"{path} {'does not begin as XML' if text else 'is empty'}", fix=SAVE)
    if "<!DOCTYPE" in text:  # its entities could name other files
        raise UsageError(f"{path} has a DOCTYPE, which no CIB has", fix=SAVE)
    parser = etree.XMLParser(
        encoding="utf-8", resolve_entities=False, remove_comments=True, remove_pis=True
    )
    try:
        root = etree.fromstring(text.encode(), parser)
    except etree.XMLSyntaxError as error:
        raise UsageError(f"{path} is damaged or cut off in line {error.lineno}", fix=SAVE) from None
    if root.tag == "pacemaker-result" and root.find(".//cib") is not None:
        root = root.findall(".//cib")[0]
    if root.tag != "cib":
        what = OTHERS.get(root.tag, "other XML, or only a part of a CIB")
        raise UsageError(f"{path} has {what}", fix=SAVE)
    if root.find("configuration/nodes/node") is None:
        raise UsageError(f"the CIB in {path} has no nodes", fix=SAVE)
    for what, (most, where) in MOST.items():
        if root.xpath(f"count({where}) > {most}"):
            fix = "run crm_simulate on it yourself"
            raise UsageError(f"the CIB in {path} has more than {most} {what}", fix=fix)
    return root
