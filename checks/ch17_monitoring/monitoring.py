"""Query Prometheus, Alertmanager and the pager on a node of chapter 17."""

import json
import re
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from http.client import HTTPConnection, HTTPException
from pathlib import PurePosixPath
from typing import Any
from urllib.parse import urlencode

from halab.access import network_guard
from halab.core import answers
from halab.core.errors import StudentError
from halab.core.timeouts import seconds
from halab.lab.node import Node

UNITS = (
    "ha_cluster_exporter",
    "prometheus-blackbox-exporter",
    "prometheus",
    "prometheus-alertmanager",
)
PORTS = {"Prometheus": 9090, "Alertmanager": 9093}
RULES = "/etc/prometheus/rules"
#: Where the pager writes what Alertmanager has sent.
RECORD = "/var/log/pages"

type Labels = dict[str, str]
#: An alerting or recording rule, as Prometheus's API describes it.
type Rule = dict[str, Any]


def get(node: Node, server: str, path: str, **query: object) -> Any:
    """Ask the API of "Prometheus" or "Alertmanager", and return its JSON. Raises StudentError."""
    target = f"/api/{path}?{urlencode(query)}"

    def fetch() -> str:
        network_guard.require_reachable(node.address)
        try:
            with closing(HTTPConnection(str(node.address), PORTS[server], seconds(10))) as client:
                client.request("GET", target)
                return client.getresponse().read().decode(errors="replace")
        except OSError, HTTPException:
            return ""

    try:
        return json.loads(answers.ask(fetch, str, "GET", node.name, server, target))
    except ValueError:
        expected = f"{server} answers on port {PORTS[server]} of {node.name}"
        raise StudentError(expected, "it does not", "systemctl status 'prometheus*'") from None


def query(node: Node, expression: str, **more: object) -> list[tuple[Labels, str]]:
    """Return the labels and the value of each series that an expression gives."""
    answer = get(node, "Prometheus", "v1/query", query=expression, **more)
    return [
        (series["metric"], series["value"][1])
        for series in answer.get("data", {}).get("result", [])
    ]


def read_clock(node: Node) -> float:
    """Return the time on this node's clock, as its Prometheus has it."""
    return float(query(node, "vector(time())")[0][1])


def format_series(labels: Labels) -> str:
    """Write a series or an alert as PromQL does: `up{job="site"}`."""
    names = ("__name__", "alertname")
    pairs = []
    for key in sorted(labels.keys() - names):
        pairs.append(f"{key}={json.dumps(labels[key], ensure_ascii=False)}")
    name = labels.get("__name__") or labels.get("alertname", "")
    return f"{name}{{{', '.join(pairs)}}}" if pairs else name


def deploy(node: Node, file: str) -> str:
    """Deploy a draft, unless the installed file is newer. Returns what promtool has refused."""
    draft, path = f"/root/{file}.yml", f"{RULES}/{file}.yml"
    result = node.run("test ! %s -nt %s || /usr/local/bin/deploy-rules %s 2>&1", draft, path, draft)
    if not result.ok and "FAILED:" not in result.stdout:
        expected = f"`deploy-rules` installs {draft} on {node.name}"
        raise StudentError(expected, result.stdout.strip(), "run the cell that writes that script")
    return "" if result.ok else result.stdout.partition("FAILED:")[2].strip()


def read_rules(node: Node) -> list[Rule]:
    """Return the loaded rules, each with its group's `interval` and the stem of its `file`."""
    rules = []
    for group in get(node, "Prometheus", "v1/rules")["data"]["groups"]:
        shared = {"file": PurePosixPath(group["file"]).stem, "interval": group["interval"]}
        rules += [rule | shared for rule in group["rules"]]
    return rules


@dataclass(frozen=True)
class Page:
    """One alert in the pager's record. If it does not fire, it is resolved."""

    at: float
    fires: bool
    labels: Labels


def parse_pages(record: str) -> list[Page]:
    """Parse the pager's record. The indented lines have the annotations."""
    pages = []
    for at, status, labels in re.findall(r"(?m)^(\d\S+) (firing|resolved) (\{.*\})$", record):
        time = datetime.fromisoformat(at).timestamp()
        pages.append(Page(time, status == "firing", json.loads(labels)))
    return pages


def read_pages(node: Node) -> list[Page]:
    """Return the latest pages that have arrived on a node."""
    return parse_pages(node.run("tail --lines 2000 %s", RECORD).stdout)


def list_routed_alerts(node: Node) -> list[Labels]:
    """Return the alerts that Alertmanager routes to the pager now."""
    filters = {"silenced": "false", "inhibited": "false", "receiver": "pager"}
    return [alert["labels"] for alert in get(node, "Alertmanager", "v2/alerts", **filters)]


def is_same(alert: Labels, page: Labels) -> bool:
    """Tell whether a page belongs to an alert, which may gain and lose labels on its way."""
    return all(page.get(key, value) == value for key, value in alert.items())
