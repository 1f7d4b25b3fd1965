"""Turn the output of `crm configure show` into a CIB, with crmsh's own parser."""

import json
import re
from dataclasses import dataclass

from lxml import etree

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import LabError, UsageError
from halab.core.shell import Shell

#: The first words of the statements that `crm configure show` prints (crm(8), `configure`).
KEYWORDS = """node primitive group clone ms master bundle rsc_template location colocation
collocation order rsc_ticket property rsc_defaults op_defaults fencing_topology tag alert role user
acl_target acl_group xml""".split()
#: A shell's or crmsh's prompt: `[root@ash ~]# …`, `ash:~ # …`, `crm(live/ash)configure# …`, `$ …`.
PROMPT = re.compile(r"(\[[^\]]*\]|\S*[@:(]\S*)? ?[#$>]( |$)")
#: Converts the statements on stdin under Debian's Python. It prints the CIB, or the line that it
#: cannot convert. `crm` itself would take any text as its commands, so we call only its parser.
CONVERTER = """
import json, sys
from crmsh import cibconfig, parse, ra, xmlutil
from lxml import etree

def forbid_programs(event, arguments):
    if event in ("subprocess.Popen", "os.system", "os.exec", "os.posix_spawn", "os.fork"):
        raise PermissionError(event)

def attempt(function, argument, line):
    try:
        result = function(argument)
    except Exception:
        result = None
    if result is None or result is False:
        print(line)
        sys.exit(2)
    return result

factory = cibconfig.cib_factory
factory.initialize(cib='''<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0"
admin_epoch="0"><configuration><crm_config/><nodes/><resources/><constraints/></configuration>
<status/></cib>''')
# crmsh would hand an agent's name to a shell, to ask for its provider and its parameters.
ra.ra_providers = lambda *arguments: []
cibconfig.CibPrimitive.normalize_parameters = lambda self: None
cibconfig.CibObject.cli_use_validate = lambda self: True
sys.addaudithook(forbid_programs)
lines = {attempt(parse.parse, text, line): line for line, text in json.load(sys.stdin)}
for element in xmlutil.processing_sort(list(lines)):
    attempt(factory.create_from_cli, element, lines[element])
print(etree.tostring(factory.cib_elem).decode())
"""
SAVE = "correct that line, or save the CIB with `cibadmin --query > cib.xml`"


@dataclass(frozen=True)
class CrmText:
    """The statements in the file `name`, each with the number of its first line."""

    name: str
    statements: list[tuple[int, str]]


def is_crm_text(text: str) -> bool:
    """Tell whether a text defines a resource or a node in the syntax of crmsh."""
    return re.search(r"(?m)^[ \t]*(primitive \S+ \S|node \d+: \S)", text) is not None


def split_statements(text: str, name: str, most_resources: int) -> CrmText:
    """Join the lines of each statement, and leave out comments and prompts. Raises UsageError."""
    statements: list[tuple[int, str]] = []
    is_continued = False
    is_in_configuration = False  # in a terminal's log, other output may precede or follow it
    for number, line in enumerate(text.split("\n"), 1):
        words = line.strip().removesuffix("\\").strip()
        if not words or (words.startswith("#") and not is_continued):
            continue
        if words.split()[0] in KEYWORDS and not is_continued:
            statements.append((number, words))
            is_in_configuration = True
        elif not is_in_configuration or (PROMPT.match(words) and not is_continued):
            is_in_configuration = False
            continue
        elif is_continued or line[0].isspace():
            first_line, beginning = statements.pop()
            statements.append((first_line, f"{beginning} {words}"))
        else:
            raise UsageError(f"line {number} of {name} is no statement of crmsh", fix=SAVE)
        is_continued = line.rstrip().endswith("\\")
    if sum(words.startswith("primitive") for _, words in statements) > most_resources:
        raise UsageError(f"{name} has more than {most_resources} resources")
    return CrmText(name, statements)


def convert(shell: Shell, text: CrmText) -> Element:
    """Return the CIB for these statements. It has no status. Raises UsageError, LabError."""
    statements = json.dumps(text.statements).encode()
    result = shell.run("python3 -B -c %s", CONVERTER, input=statements, timeout=120)
    if result.status == 2 and (line := re.search(r"(\d+)\s*\Z", result.stdout)):
        problem = f"crmsh cannot read the statement in line {line[1]} of {text.name}"
        raise UsageError(problem, fix=SAVE)
    if not result.ok:
        raise LabError(f"crmsh does not run on {shell.name}", fix="halab doctor")
    cib = pacemaker.parse(result.stdout[result.stdout.find("<cib") :], "cib")
    if cib.find("status") is None:
        etree.SubElement(cib, "status")
    for element in cib.iter():  # the user's file has other lines
        element.sourceline = 0  # type: ignore[assignment]
    return cib
