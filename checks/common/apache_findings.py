"""What a verdict says about an Apache that cannot start or serve."""

import re
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

from halab.core.command import quote
from halab.grading import traffic
from halab.grading.expect import Finding, listed
from halab.grading.finding import because
from halab.grading.redaction import from_parameters
from halab.lab.node import Node

from ..trouble import diagnosis_runs
from . import _httpd

MAIN = "/etc/apache2/apache2.conf"
PAGE = "/var/www/html/index.html"
LISTEN = "grep -Ri '^Listen' /etc/apache2/ports.conf /etc/apache2/*-enabled"
SHOW = "crm configure show WebSite"
#: Apache's error about a folder that its configuration names. The group is the folder.
MISSING_FOLDER = re.compile(r"No such file or directory: \w+: Cannot access directory '(.+?)'")


def _deaf(node: Node, address: object, port: int) -> str:
    """Apache's `Listen` lines, if none of them covers this address and port; otherwise empty."""
    lines = _httpd.directives(node, "Listen")
    covering = {f"{host}{port}" for host in ("", "*:", "0.0.0.0:", "[::]:", f"{address}:")}
    covered = any(one.text.split()[1] in covering for one in lines)
    return listed(lines) if lines and not covered else ""  # no lines: Apache did not tell


def not_started(node: Node, parameters: Mapping[str, str], said: str) -> Finding:
    """Explain the first error of the agent's start."""
    name, file = node.name, parameters.get("configfile", MAIN)
    test = f"{quote('apache2ctl -t -f %s', file)}, on {name}"
    main = f"`configfile` must name Apache's main configuration file, on Debian {MAIN}"
    mend = f"`crm resource param WebSite set configfile {MAIN}`, then `crm resource cleanup`"
    if "Configuration file" in said and "not found" in said:
        return Finding(
            f"WebSite has `configfile={file}`, but {name} has no such file.",
            f"{main}, and every node needs that file: the cluster copies none",
            mend if file != MAIN else "",
            f"{SHOW}; {quote('ls -l %s', file)}, on {name}",
        )
    if "No MPM loaded" in said and file != MAIN:
        sentence = f"WebSite has `configfile={file}`, but Apache cannot start from that file alone."
        return Finding(sentence, f'it loads no modules ("No MPM loaded"); {main}', mend, test)
    if "status page" in said:
        return _explain_status_page_error(node, parameters)
    sentence = f'Apache cannot start on {name}: "{said.strip().rstrip(".")}".'
    if place := re.findall(r"line \d+ of [^:\s]+", said):
        return Finding(sentence, f"correct {place[-1]} on {name}", command=test)
    if "http client" in said:
        hint = f"install wget on {name}: the agent fetches the status page with it"
        return Finding(sentence, hint, command=f"type wget curl, on {name}")
    if "failed to run command" in said:
        agent = "/usr/lib/ocf/resource.d/heartbeat/apache"
        return Finding(
            f"{name} cannot run the agent {agent}.",
            "restore it there: reinstall the package that `dpkg -S` names for this file",
            command=f"ls -l {agent}, on {name}",
        )
    if re.search("(invalid|bad) (user|group)", said):
        hint = "`APACHE_RUN_USER` and `APACHE_RUN_GROUP` in /etc/apache2/envvars must exist there"
        return Finding(sentence, hint, command=f"grep APACHE_RUN /etc/apache2/envvars, on {name}")
    if folder := MISSING_FOLDER.search(said):
        return Finding(
            f"Apache cannot start on {name}, because the folder {folder[1]} is missing there.",
            "create it, or correct the line of Apache's configuration that names it",
            command=test,
        )
    named = [one for one in from_parameters(parameters) if one.partition("=")[2] in said]
    hint = "correct what this error names" + "".join(f"; WebSite has `{one}`" for one in named)
    return Finding(sentence, hint, command=test)


def _explain_status_page_error(node: Node, parameters: Mapping[str, str]) -> Finding:
    """Explain an Apache that starts, although its agent does not get the status page."""
    name, url = node.name, parameters.get("statusurl", "")
    target = urlsplit(url.replace("localhost", "127.0.0.1"))
    port = target.port or (443 if target.scheme == "https" else 80)
    if target.hostname and (lines := _deaf(node, target.hostname, port)):
        return Finding(
            because(
                f"Apache starts on {name}, but the agent gets no page from its `statusurl`, {url}.",
                f"this URL means port {port} of {target.hostname}, but {name} has {lines}",
            ),
            "`statusurl` must name /server-status at an address and a port where Apache listens",
            "`statusurl=http://127.0.0.1/server-status` works with `Listen 80` in "
            "/etc/apache2/ports.conf",
            f"{SHOW}; {LISTEN}, on {name}",
        )
    given = listed(f"`{setting}`" for setting in from_parameters(parameters))
    pattern = f"`testregex={parameters['testregex']}`" if "testregex" in parameters else "HTML"
    return Finding(
        f"Apache starts on {name}, but the agent gets no status page that matches {pattern}.",
        f"compare the page at `statusurl` with WebSite's parameters: {given}",
        command=SHOW,
    )


def no_status_page(node: Node, parameters: Mapping[str, str]) -> Finding:
    """Explain a `statusurl` at which Apache answers with another page."""
    return Finding(
        f"WebSite has `statusurl={parameters['statusurl']}`, where {node.name} has no status page.",
        "correct its path: the status page is /server-status",
        "`crm resource param WebSite set statusurl http://127.0.0.1/server-status`",
        SHOW,
    )


def planted(node: Node) -> Finding | None:
    """During a diagnosis, name only the symptom."""
    if not diagnosis_runs(node.lab):
        return None
    return Finding(
        f"If {node.name} started Apache now, clients would get no page at the virtual IP.",
        f"{node.name} still has the fault; repair every node, as each may serve",
    )


def port_taken(node: Node, listener: str) -> Finding:
    """Explain another program at Apache's port."""
    return Finding(
        f"On {node.name}, port 80 is taken by {listener}, so the cluster could not start Apache "
        "there.",
        "stop that program, and whatever starts it",
        command=f"ss -ltnp, on {node.name}",
    )


def requests_lost(node: Node) -> Finding:
    """Name the rule that drops requests to port 80."""
    name = node.name
    sentence = f"Requests to port 80 of {name} get lost, so no client could reach Apache there."
    hint = f"`tcpdump -n port 80` on {name} shows whether they arrive"
    return traffic.filtered(node, traffic.WEB, sentence) or Finding(sentence, hint)


def not_listening(node: Node, sentence: str) -> Finding:
    """Quote the lines that say where Apache listens, if they leave out the virtual IP."""
    if not (lines := _deaf(node, node.lab.virtual_ip, 80)):
        return Finding(sentence, f"`ss -ltnp` on {node.name} shows where Apache listens now")
    return Finding(
        because(sentence, f"its configuration has only {lines}"),
        "let Apache listen on port 80 of the virtual IP",
        "`Listen 80` covers every address; Apache reads it at `crm resource restart WebSite`",
        f"{LISTEN}; ss -ltn, on {node.name}",
    )


def no_page(node: Node, sentence: str, working: Iterable[Node] = ()) -> Finding:
    """Find out why an Apache that answers does not deliver the page that names its node."""
    page, there = node.run("cat %s", PAGE), f", on {node.name}"
    names = set(re.findall(rf"{node.lab.settings.node_name}\d+", page.stdout))
    if names != {node.name}:
        return Finding(
            sentence if page.ok else because(sentence, f"{PAGE} is missing on {node.name}"),
            f"write {PAGE} on {node.name}, with that node's own name and no other",
            "it must say `My Test Site - ` and the name that `uname -n` prints there",
            f"cat {PAGE}{there}",
        )
    if not node.run("setpriv --reuid www-data --regid www-data --clear-groups cat %s", PAGE).ok:
        sentence = because(sentence, f"Apache's user, www-data, cannot read {PAGE}")
        return Finding(sentence, "correct the permissions", command=f"namei -l {PAGE}{there}")
    # A directive that a working node has, too, cannot be the cause.
    harmless = []
    for other in working:
        harmless += _httpd.directives(other)
    hint = f"{PAGE} is right, so ask Apache which site answers, and read its log"
    suspects = _httpd.diverting(_httpd.directives(node))
    if lines := [directive for directive in suspects if directive not in harmless]:
        sentence = because(sentence, f"Apache's configuration has {listed(lines)}")
        hint = f"correct or remove that setting, so that every client gets {PAGE}"
    return Finding(sentence, hint, command=f"apache2ctl -S; tail /var/log/apache2/error.log{there}")
