"""A lab as a stand-in for real servers: plain SSH, and installations that start their services."""

import json
import shlex
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from halab.core import manifests
from halab.core.command import Result, run_here
from halab.core.timeouts import WAITS, seconds
from halab.course import optional_packages
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.root_file_system import Image
from tests.live.livelab import Live, finish
from tests.real_servers import Section, Step

#: What the sections install besides the packages of their chapters, and a simulator of IPMI.
PACKAGES = ("chrony", "fence-agents-ipmilan", "ipmitool", "openipmi", "socat")
#: The longest step installs a database on three nodes.
STEP = 4 * WAITS["election"]
#: Commands stop at an error, and at a variable that the section has not set.
START = "set -eu; exec < /dev/null 2>&1\n"
#: What a failed step adds to its message.
STATE = "crm_mon -1 --inactive; systemctl --failed; journalctl --priority warning --lines 30"


def offer(live: Live, record: manifests.Manifest) -> None:
    """Let apt on the nodes know the packages of a record, as a mirror of Debian would."""
    chapter_packages.fetch(Image(live.settings).folder, live.settings, record)
    live.within(lambda: optional_packages.add_apt_source(live.lab, record))


class Servers:
    """The nodes of a running lab. `places` turns the words of a label into names of nodes."""

    def __init__(self, live: Live) -> None:
        self.live = live
        self.addresses = {node.name: node.address for node in live.settings.identities}
        keys = live.settings.paths.keys
        self.ssh = ["ssh", "-F", "/dev/null", "-i", f"{keys}/id_ed25519"]
        self.ssh += ["-o", f"UserKnownHostsFile={keys}/known_hosts"]
        self.places: dict[str, Callable[[], str]] = {
            "every node": lambda: " ".join(self.addresses),
            "the first node": lambda: next(iter(self.addresses)),
            "the node that serves": lambda: str(live.within(lambda: live.lab.holder())),
        }
        self.run("every node", "rm /usr/sbin/policy-rc.d")
        own = {"name": "real-servers", "packages": PACKAGES, "optional": True}
        offer(live, manifests.read_all()["01-environment"].model_copy(update=own))

    def follow(self, section: Section, before: Mapping[str, Callable[[], object]] = {}) -> None:
        """Type all steps of a section. `before` has what happens before a cell, by its id."""
        offer(self.live, manifests.read_all()[section.name])
        waiting = dict(before)
        for step in section.steps():
            waiting.pop(step.cell, lambda: None)()
            if step.commands:
                self.type(section, step)
        assert not waiting, f"{section.name} has no such cells"

    def type(self, section: Section, step: Step) -> None:
        print(f"{step.cell}, on {step.where}", flush=True)
        self.run(step.where, section.variables + step.commands, fails=step.fails)

    def run(self, where: str, commands: str, fails: bool = False) -> str:
        """Run commands, on several nodes side by side. Returns what they have printed."""
        if where in ("a client", "your workstation"):
            results = [finish(self.start_client(commands), seconds(STEP))]
        else:
            names = self.places[where]() if where in self.places else where
            results = self._over_ssh(names.split(), commands)
        for done in results:
            said = f"{done.where}: {commands}\n{done.stdout}{done.stderr}"
            assert done.ok != fails, f"{said}\n{self._state()}"
        return "".join(done.stdout for done in results)

    def start_client(self, commands: str) -> subprocess.Popen:
        """Start commands on the lab host, with the privileges of a notebook and a key for ssh."""
        ssh = f'ssh() {{ command {shlex.join(self.ssh)} "$@"; }}'
        script = f"{ssh}; {START}{commands}"
        return self.live.start("exec", "--", "timeout", f"{seconds(STEP):g}", "bash", "-c", script)

    def _over_ssh(self, names: list[str], commands: str) -> list[Result]:
        limit = seconds(STEP)

        def on(name: str) -> Result:
            login = f"root@{self.addresses[name]}"
            argv = ["timeout", f"{limit:g}", *self.ssh, login, START + commands]
            return run_here(*argv, timeout=2 * limit, where=name)

        def side_by_side() -> list[Result]:
            with ThreadPoolExecutor(len(names)) as pool:
                return list(pool.map(on, names))

        return self.live.within(side_by_side, timeout=2 * limit)

    def failed_checks(self, *names: str) -> dict[str, str]:
        """Grade these chapters. Returns id -> message for each check that did not pass."""
        with tempfile.TemporaryDirectory() as folder:
            report = Path(folder) / "report.json"
            done = self.live.halab("check", *names, "--json", str(report), timeout=seconds(900))
            print(done.stdout)
            assert report.exists(), done.stdout + done.stderr
            graded = json.loads(report.read_text())["chapters"]
        checks = [check for chapter in graded for check in chapter["checks"]]
        assert len(graded) == len(names) and checks
        return {one["id"]: one["message"] for one in checks if one["verdict"] != "passed"}

    def _state(self) -> str:
        (done,) = self._over_ssh(list(self.addresses)[:1], f"set +e; {STATE}")
        return f"--- the first node\n{done.stdout}"
