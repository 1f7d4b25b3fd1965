"""Read Apache's configuration as Apache does: with its includes, conditions and sections.

`apache_findings` uses this to quote the line that is to blame.
"""

import re
from typing import NamedTuple

from halab.core.shell import Shell

#: mod_info prints the parsed configuration. This starts no server, and changes no file.
DUMP = (
    ". /etc/apache2/envvars; APACHE_RUN_DIR=/run apache2 -t -D DUMP_CONFIG "
    "-C 'LoadModule info_module /usr/lib/apache2/modules/mod_info.so'"
)
DOCUMENT_ROOT = "/var/www/html"
#: The sections that apply to a request for the site's page, and override Debian's defaults.
AROUND_PAGE = re.compile(
    r"(?i)Location /(index\.html)?|Directory /var/www(/html)?/?|Files index\.html"
    r"|VirtualHost .*:(80|\*)|Require(All|Any)"
)


class Directive(NamedTuple):
    """One line of Apache's configuration, its file, and the sections around it."""

    text: str
    file: str
    sections: tuple[str, ...]

    def __str__(self) -> str:
        return f"`{self.text}` in {self.file}"


def parse_dump(dump: str) -> list[Directive]:
    """Return the directives in the output of `DUMP`, in their order."""
    parsed, file = [], ""
    sections: list[str] = []
    for line in map(str.strip, dump.splitlines()):
        if line.startswith("# In file: "):
            file = line.removeprefix("# In file: ")
        elif line.startswith("</"):
            del sections[-1:]
        elif line.startswith("<"):
            sections.append(line.strip("<> ").replace('"', ""))
        elif line and not line.startswith("#"):
            parsed.append(Directive(line, file, tuple(sections)))
    return parsed


def read_directives(node: Shell, pattern: str = r"\w+") -> list[Directive]:
    """Return the node's directives whose name matches; none if Apache refuses its files."""
    parsed = parse_dump(node.run(DUMP).stdout)
    return [
        directive for directive in parsed if re.fullmatch(pattern, directive.text.split()[0], re.I)
    ]


def select_diverting(candidates: list[Directive]) -> list[Directive]:
    """Return the directives that refuse a request for the site's page, or serve another page."""
    return [
        directive for directive in candidates if _applies_to_page(directive) and _diverts(directive)
    ]


def _applies_to_page(directive: Directive) -> bool:
    return all(AROUND_PAGE.fullmatch(section) for section in directive.sections)


def _diverts(directive: Directive) -> bool:
    """Tell whether a directive keeps a request for `/` from getting the site's index.html."""
    name, *arguments = directive.text.replace('"', "").split()
    value = " ".join(arguments)
    match name.lower():
        case "documentroot":
            return value.rstrip("/") != DOCUMENT_ROOT
        case "directoryindex":
            return "index.html" not in arguments
        case "require":
            return value.lower() != "all granted"
        case "redirect" | "alias" | "proxypass":
            return "/" in arguments
        case "deny" | "sethandler":
            return True
    return False
