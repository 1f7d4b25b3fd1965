"""Findings about an Apache that cannot start or serve, for the checks from chapter 05 on."""

import re
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

from halab.cluster.redaction import redact_parameters
from halab.core.command import quote
from halab.grading import traffic
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause, add_place
from halab.lab.node import Node

from ..trouble import is_diagnosis_running
from . import _httpd

MAIN_CONFIG = "/etc/apache2/apache2.conf"
PAGE = "/var/www/html/index.html"
SHOW_LISTEN = "grep -Ri '^Listen' /etc/apache2/ports.conf /etc/apache2/*-enabled"
SHOW_WEBSITE = "crm configure show WebSite"
#: Apache's error about a folder that its configuration names. The group is the folder.
MISSING_FOLDER = re.compile(r"No such file or directory: \w+: Cannot access directory '(.+?)'")


def _quote_wrong_listen_lines(node: Node, address: object, port: int) -> str:
    """Quote Apache's `Listen` lines if none covers this address and port; else return ""."""
    lines = _httpd.read_directives(node, "Listen")
    covering = {f"{host}{port}" for host in ("", "*:", "0.0.0.0:", "[::]:", f"{address}:")}
    covered = any(line.text.split()[1] in covering for line in lines)
    return listed(lines) if lines and not covered else ""  # no lines: Apache did not tell


def explain_start_error(node: Node, parameters: Mapping[str, str], error: str) -> Finding:
    """Explain `error`, the first error that the agent printed when it started Apache."""
    name, file = node.name, parameters.get("configfile", MAIN_CONFIG)
    config_test = add_place(quote("apache2ctl -t -f %s", file), f"on {name}")
    rule = f"`configfile` must name Apache's main configuration file, on Debian {MAIN_CONFIG}"
    remedy = (
        f"`crm resource param WebSite set configfile {MAIN_CONFIG}`, then `crm resource cleanup`"
    )
    if "Configuration file" in error and "not found" in error:
        return Finding(
            f"WebSite has `configfile={file}`, but {name} has no such file.",
            f"{rule}, and every node needs that file: the cluster copies none",
            remedy if file != MAIN_CONFIG else "",
            add_place(f"{SHOW_WEBSITE}; {quote('ls -l %s', file)}", f"on {name}"),
        )
    if "No MPM loaded" in error and file != MAIN_CONFIG:
        sentence = f"WebSite has `configfile={file}`, but Apache cannot start from that file alone."
        return Finding(
            sentence, f'it loads no modules ("No MPM loaded"); {rule}', remedy, config_test
        )
    if "status page" in error:
        return _explain_status_page_error(node, parameters)
    sentence = f'Apache cannot start on {name}: "{error.strip().rstrip(".")}".'
    if places := re.findall(r"line \d+ of [^:\s]+", error):
        return Finding(sentence, f"correct {places[-1]} on {name}", command=config_test)
    if "http client" in error:
        hint = f"install wget on {name}: the agent fetches the status page with it"
        return Finding(sentence, hint, command=add_place("type wget curl", f"on {name}"))
    if "failed to run command" in error:
        agent = "/usr/lib/ocf/resource.d/heartbeat/apache"
        return Finding(
            f"{name} cannot run the agent {agent}.",
            "restore it there: reinstall the package that `dpkg -S` names for this file",
            command=add_place(f"ls -l {agent}", f"on {name}"),
        )
    if re.search("(invalid|bad) (user|group)", error):
        hint = "`APACHE_RUN_USER` and `APACHE_RUN_GROUP` in /etc/apache2/envvars must exist there"
        return Finding(
            sentence, hint, command=add_place("grep APACHE_RUN /etc/apache2/envvars", f"on {name}")
        )
    if folder := MISSING_FOLDER.search(error):
        return Finding(
            f"Apache cannot start on {name}, because the folder {folder[1]} is missing there.",
            "create it, or correct the line of Apache's configuration that names it",
            command=config_test,
        )
    suspects = [
        setting for setting in redact_parameters(parameters) if setting.partition("=")[2] in error
    ]
    hint = "correct what this error names" + "".join(
        f"; WebSite has `{setting}`" for setting in suspects
    )
    return Finding(sentence, hint, command=config_test)


def _explain_status_page_error(node: Node, parameters: Mapping[str, str]) -> Finding:
    """Explain an Apache that starts, although its agent does not get the status page."""
    name, url = node.name, parameters.get("statusurl", "")
    target = urlsplit(url.replace("localhost", "127.0.0.1"))
    port = target.port or (443 if target.scheme == "https" else 80)
    if target.hostname and (lines := _quote_wrong_listen_lines(node, target.hostname, port)):
        return Finding(
            add_cause(
                f"Apache starts on {name}, but the agent gets no page from its `statusurl`, {url}.",
                f"this URL means port {port} of {target.hostname}, but {name} has {lines}",
            ),
            "`statusurl` must name /server-status at an address and a port where Apache listens",
            "`statusurl=http://127.0.0.1/server-status` works with `Listen 80` in "
            "/etc/apache2/ports.conf",
            add_place(f"{SHOW_WEBSITE}; {SHOW_LISTEN}", f"on {name}"),
        )
    given = listed(f"`{setting}`" for setting in redact_parameters(parameters))
    pattern = f"`testregex={parameters['testregex']}`" if "testregex" in parameters else "HTML"
    return Finding(
        f"Apache starts on {name}, but the agent gets no status page that matches {pattern}.",
        f"compare the page at `statusurl` with WebSite's parameters: {given}",
        command=SHOW_WEBSITE,
    )


def explain_wrong_statusurl(node: Node, parameters: Mapping[str, str]) -> Finding:
    """Explain a `statusurl` at which Apache answers with another page."""
    return Finding(
        f"WebSite has `statusurl={parameters['statusurl']}`, where {node.name} has no status page.",
        "correct its path: the status page is /server-status",
        "`crm resource param WebSite set statusurl http://127.0.0.1/server-status`",
        SHOW_WEBSITE,
    )


def describe_symptom_only(node: Node) -> Finding | None:
    """During a diagnosis, return a finding that names only the symptom; otherwise None."""
    if not is_diagnosis_running(node.lab):
        return None
    return Finding(
        f"If {node.name} started Apache now, clients would get no page at the virtual IP.",
        f"{node.name} still has the fault; repair every node, as each may serve",
    )


def explain_taken_port(node: Node, listener: str) -> Finding:
    """Explain another program at Apache's port."""
    return Finding(
        f"On {node.name}, port 80 is taken by {listener}, so the cluster could not start Apache "
        "there.",
        "stop that program, and whatever starts it",
        command=add_place("ss -ltnp", f"on {node.name}"),
    )


def explain_lost_requests(node: Node) -> Finding:
    """Name the rule that drops requests to port 80."""
    name = node.name
    sentence = f"Requests to port 80 of {name} get lost, so no client could reach Apache there."
    hint = f"`tcpdump -n port 80` on {name} shows whether they arrive"
    return traffic.explain_filter(node, traffic.WEB, sentence) or Finding(sentence, hint)


def explain_not_listening(node: Node, sentence: str) -> Finding:
    """Add Apache's `Listen` lines to the sentence, if they leave out the virtual IP."""
    if not (lines := _quote_wrong_listen_lines(node, node.lab.virtual_ip, 80)):
        return Finding(sentence, f"`ss -ltnp` on {node.name} shows where Apache listens now")
    return Finding(
        add_cause(sentence, f"its configuration has only {lines}"),
        "let Apache listen on port 80 of the virtual IP",
        "`Listen 80` covers every address; Apache reads it at `crm resource restart WebSite`",
        add_place(f"{SHOW_LISTEN}; ss -ltn", f"on {node.name}"),
    )


def explain_wrong_page(node: Node, sentence: str, working: Iterable[Node] = ()) -> Finding:
    """Explain why an Apache that answers does not deliver the page that names its node.

    `sentence` is the symptom, and `working` are nodes whose Apache delivers the right page.
    """
    page, on_node = node.run("cat %s", PAGE), f"on {node.name}"
    names = set(re.findall(rf"{node.lab.settings.node_name}\d+", page.stdout))
    if names != {node.name}:
        return Finding(
            sentence if page.ok else add_cause(sentence, f"{PAGE} is missing on {node.name}"),
            f"write {PAGE} on {node.name}, with that node's own name and no other",
            "it must say `My Test Site - ` and the name that `uname -n` prints there",
            add_place(f"cat {PAGE}", on_node),
        )
    if not node.run("setpriv --reuid www-data --regid www-data --clear-groups cat %s", PAGE).ok:
        sentence = add_cause(sentence, f"Apache's user, www-data, cannot read {PAGE}")
        return Finding(
            sentence, "correct the permissions", command=add_place(f"namei -l {PAGE}", on_node)
        )
    # A directive that a working node has, too, cannot be the cause.
    harmless = []
    for other in working:
        harmless += _httpd.read_directives(other)
    hint = f"{PAGE} is right, so ask Apache which site answers, and read its log"
    suspects = _httpd.select_diverting(_httpd.read_directives(node))
    if lines := [directive for directive in suspects if directive not in harmless]:
        sentence = add_cause(sentence, f"Apache's configuration has {listed(lines)}")
        hint = f"correct or remove that setting, so that every client gets {PAGE}"
    return Finding(
        sentence, hint, command=add_place("apache2ctl -S; tail /var/log/apache2/error.log", on_node)
    )
