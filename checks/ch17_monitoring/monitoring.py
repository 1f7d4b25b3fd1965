"""What Prometheus, Alertmanager and the pager say on a node."""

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
    """The JSON of an answer. Raises StudentError."""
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
    """The labels and the value of each series that an expression returns."""
    answer = get(node, "Prometheus", "v1/query", query=expression, **more)
    return [(one["metric"], one["value"][1]) for one in answer.get("data", {}).get("result", [])]


def now(node: Node) -> float:
    """The time on this node's clock."""
    return float(query(node, "vector(time())")[0][1])


def written(labels: Labels) -> str:
    """A series or an alert as PromQL writes it: `up{job="site"}`."""
    names = ("__name__", "alertname")
    pairs = []
    for key in sorted(labels.keys() - names):
        pairs.append(f"{key}={json.dumps(labels[key], ensure_ascii=False)}")
    name = labels.get("__name__") or labels.get("alertname", "")
    return f"{name}{{{', '.join(pairs)}}}" if pairs else name


def deploy(node: Node, file: str) -> str:
    """Deploy a draft, unless the installed file is newer. Returns what promtool has refused."""
    draft, path = f"/root/{file}.yml", f"{RULES}/{file}.yml"
    done = node.run("test ! %s -nt %s || /usr/local/bin/deploy-rules %s 2>&1", draft, path, draft)
    if not done.ok and "FAILED:" not in done.stdout:
        expected = f"`deploy-rules` installs {draft} on {node.name}"
        raise StudentError(expected, done.stdout.strip(), "run the cell that writes that script")
    return "" if done.ok else done.stdout.partition("FAILED:")[2].strip()


def rules(node: Node) -> list[Rule]:
    """The rules that Prometheus has loaded. `file` is the name without its suffix."""
    found = []
    for group in get(node, "Prometheus", "v1/rules")["data"]["groups"]:
        shared = {"file": PurePosixPath(group["file"]).stem, "interval": group["interval"]}
        found += [rule | shared for rule in group["rules"]]
    return found


@dataclass(frozen=True)
class Page:
    """One alert in the pager's record. If it does not fire, it is resolved."""

    at: float
    fires: bool
    labels: Labels


def pages(record: str) -> list[Page]:
    """Parse the pager's record. The indented lines have the annotations."""
    found = []
    for at, status, labels in re.findall(r"(?m)^(\d\S+) (firing|resolved) (\{.*\})$", record):
        time = datetime.fromisoformat(at).timestamp()
        found.append(Page(time, status == "firing", json.loads(labels)))
    return found


def record(node: Node) -> list[Page]:
    """The latest pages that have arrived on a node."""
    return pages(node.run("tail --lines 2000 %s", RECORD).stdout)


def passed_on(node: Node) -> list[Labels]:
    """The alerts that Alertmanager routes to the pager now."""
    asked = {"silenced": "false", "inhibited": "false", "receiver": "pager"}
    return [one["labels"] for one in get(node, "Alertmanager", "v2/alerts", **asked)]


def is_same(alert: Labels, page: Labels) -> bool:
    """On its way to the pager, an alert may gain and lose labels."""
    return all(page.get(key, value) == value for key, value in alert.items())
