"""The audit finds the configuration in what people save, or says what the file has instead."""

import bz2
import gzip
import io
import lzma
import random
import tarfile
import zipfile
from compression import zstd

import pytest

from halab.audit import saved_cib
from halab.audit.crm_text import CrmText
from halab.core.errors import UsageError

CONFIGURATION = """<configuration><nodes><node id="1" uname="a"/></nodes>
<nvpair name="passwd" value="hunter2"/></configuration>"""
CIB = f"<cib>{CONFIGURATION}</cib>"
WITH_STATUS = f'<cib>{CONFIGURATION}<status><node_state id="1"/></status></cib>'
CRM = "node 1: a\nprimitive Web apache \\\n\tparams passwd=hunter2 \\\n\top monitor interval=10s\n"


def read(content):
    return saved_cib.parse(content if isinstance(content, bytes) else content.encode(), "saved")


def make_tar():
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:bz2") as archive:
        archive.addfile(tarfile.TarInfo("report/ash/cib.xml"), io.BytesIO())
    return buffer.getvalue()


def make_zip():
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        archive.writestr("notes.txt", CIB)
    return buffer.getvalue()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_it_reads_what_windows_saves(encoding):
    text = f'\n<?xml version="1.0"?><!-- für -->{CIB}'.replace("\n", "\r\n")
    assert read(text.encode(encoding)).find(".//node").get("uname") == "a"


@pytest.mark.parametrize(
    "content",
    [
        *(module.compress(CIB.encode()) for module in (gzip, bz2, lzma, zstd)),
        f"\x1b[01;32mroot@a\x1b[00m:~# cibadmin -Q\n{CIB}\nroot@a:~# ",
        f"<pacemaker-result><output>{CIB}</output></pacemaker-result>",
        f"#==[ Command ]==#\n# crm configure show\n{CRM}\n#==[ Command ]==#\n# cibadmin -Q\n{CIB}",
        CONFIGURATION,
    ],
    ids=range(8),
)
def test_it_finds_the_cib(content):
    cib = read(content)
    assert cib.find("configuration/nodes/node") is not None and cib.find("status") is not None


def test_of_several_cibs_it_takes_the_newest_and_then_the_one_with_a_status():
    older, newer = (WITH_STATUS.replace("<cib", f'<cib epoch="{epoch}"') for epoch in (9, 10))
    assert read(f"{older}\n{newer}\n{older}").get("epoch") == "10"
    assert read(f"{CIB}\n{WITH_STATUS}\n{CIB}").find("status/node_state") is not None


@pytest.mark.parametrize(
    "prompt",
    [
        "",
        "[root@a ~]# crm configure show",
        "a:~ # crm configure show",
        "crm(live/a)configure# show",
    ],
)
@pytest.mark.parametrize(
    "text", [CRM, CRM.replace("\\", ""), CRM.replace("\n", "\r\n"), CRM.replace("\t", "\xa0 ")]
)
def test_it_joins_the_lines_of_crmshs_statements(prompt, text):
    statements = [
        (2, "node 1: a"),
        (3, "primitive Web apache params passwd=hunter2 op monitor interval=10s"),
    ]
    assert read(f"{prompt}\n{text}{prompt}") == CrmText("saved", statements)


def test_it_leaves_out_what_other_commands_have_printed():
    status = "a:~ # crm status\nNode List:\n  * Online: [ a ]\n"
    log = f"Last login: Mon\n{status}a:~ # crm configure show\n{CRM}{status}"
    assert [text for _, text in read(log).statements] == [text for _, text in read(CRM).statements]


@pytest.mark.parametrize(
    "content, cause",
    [
        ("", "is empty"),
        ("Dear colleague", "neither a CIB nor"),
        (CRM + "locaton x Web 5: a", "line 5 of saved is no statement"),
        ("pcs resource create Web apache", "pcs's text"),
        ("Cluster Name: x\nResources:\n Resource: Web (class=ocf type=apache)", "pcs's text"),
        ("Cluster Summary:\n  * Current DC: a", "crm_mon"),
        ("<pacemaker-result/>", "crm_mon"),
        ("totem {\n}", "--corosync-conf"),
        ("<resources/>", "only a part"),
        ("<cib/>", "no nodes"),
        (CIB.replace("<nodes>", "<nodes>" + "<node/>" * 32), "more than 32 cluster nodes"),
        (CIB.replace("<nodes>", "<primitive/>" * 601 + "<nodes>"), "600 resources"),
        (CIB.replace("<nodes>", "<a/>" * 200_000 + "<nodes>"), "200,000 tags"),
        ("$ cibadmin -Q\n" + CIB[:-9], "cut off in line 3"),
        (bz2.compress(CIB.encode())[:-20], "cut off"),
        (gzip.compress(CIB.encode())[:-20], "cut off"),
        (b"BZh, and then no bzip2", "damaged"),
        (make_tar(), "(?s)tar archive.*report/ash/cib.xml"),
        (make_zip(), "(?s)zip archive.*its file cib.xml"),
        ('<!DOCTYPE cib [<!ENTITY a SYSTEM "other">]>' + CIB, "DOCTYPE"),
    ],
    ids=range(20),
)
def test_a_refusal_names_its_cause(content, cause):
    with pytest.raises(UsageError, match=cause):
        read(content)


def test_a_huge_file_is_refused_also_if_it_is_compressed(monkeypatch):
    monkeypatch.setattr(saved_cib, "MOST_BYTES", 1_000_000)
    huge = CIB.encode().ljust(1_000_001)
    for content in (huge, gzip.compress(huge)):
        with pytest.raises(UsageError, match="larger than 1 MB"):
            read(content)


def test_a_folder_is_refused(tmp_path):
    with pytest.raises(UsageError, match="is a folder"):
        saved_cib.read(tmp_path)


@pytest.mark.parametrize("text", [CIB, CRM])
def test_no_damage_crashes_it_or_shows_a_value(text):
    chance = random.Random(16)
    for _ in range(300):
        content = bytearray(text.encode())
        content.insert(chance.randrange(len(content)), chance.choice(b'&<>"\0\xff\n\\'))
        try:
            assert read(bytes(content)) is not None
        except UsageError as error:
            assert "hunter" not in str(error)
