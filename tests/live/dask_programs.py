"""A Dask scheduler and its workers as separate programs, connected over TLS on 127.0.0.1."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import mkdtemp

import dask
from distributed import Client

from halab.core.timeouts import eventually

#: Variables of Dask's configuration (distributed, "Configuration").
DASK = "DASK_DISTRIBUTED__"


def configuration(folder: Path) -> dict[str, str]:
    """Make a certificate in a folder, and return the variables of a cluster that uses it."""
    folder.mkdir(exist_ok=True)
    key, certificate = str(folder / "key"), str(folder / "certificate")
    make = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=halab"]
    subprocess.run([*make, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    config = {
        f"{DASK}COMM__TLS__CA_FILE": certificate,
        f"{DASK}COMM__REQUIRE_ENCRYPTION": "true",
        f"{DASK}SCHEDULER__WORKER_SATURATION": "1.0",
        f"{DASK}SCHEDULER__ALLOWED_FAILURES": "1",
    }
    for role in ("SCHEDULER", "WORKER", "CLIENT"):
        config[f"{DASK}COMM__TLS__{role}__KEY"] = key
        config[f"{DASK}COMM__TLS__{role}__CERT"] = certificate
    return config


class Cluster:
    """A scheduler that listens at `address`. Its clients need the variables in `env`."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._stack = stack
        self.env = configuration(folder)
        file = folder / "scheduler.json"
        self.scheduler = self._start("dask_scheduler", "--port=0", f"--scheduler-file={file}")
        self.address: str = eventually(
            lambda: json.loads(file.read_text())["address"],
            within="daemon",
            retry=(OSError, ValueError),
            what="the scheduler listens",
        )

    def worker(self, *options: str, **env: str) -> subprocess.Popen:
        """Start a worker. It has one thread, unless `options` ask for more."""
        usual = ("--nthreads=1", "--no-nanny", "--memory-limit=0")
        return self._start("dask_worker", self.address, *usual, *options, **env)

    @contextmanager
    def client(self) -> Iterator[Client]:
        """Connect this process to the scheduler."""
        settings = {
            name.removeprefix("DASK_").lower().replace("__", "."): value
            for name, value in self.env.items()
        }
        with dask.config.set(settings), Client(self.address) as client:
            yield client

    def wait_for_workers(self, count: int) -> None:
        """Wait until so many workers have joined."""
        with self.client() as client:
            client.wait_for_workers(count, timeout=120)

    def _start(self, program: str, *options: str, **env: str) -> subprocess.Popen:
        command = [sys.executable, "-m", f"distributed.cli.{program}", *options, "--protocol=tls"]
        command += ["--host=127.0.0.1", "--dashboard-address=127.0.0.1:0", "--no-dashboard"]
        process = subprocess.Popen(command, env=os.environ | self.env | env, start_new_session=True)
        self._stack.enter_context(process)
        self._stack.callback(process.terminate)
        return process


@contextmanager
def cluster(folder: Path) -> Iterator[Cluster]:
    """Start a scheduler with its files in `folder`. It ends with the block, as its workers do."""
    with ExitStack() as stack:
        yield Cluster(Path(mkdtemp(dir=folder)), stack)
