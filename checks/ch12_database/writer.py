"""A client outside the nodes that writes numbered rows, and notes what it was told about each."""

import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from threading import Event, Thread
from typing import Any, Literal

from pg8000.native import Connection, DatabaseError, InterfaceError

from halab.access import network_guard
from halab.core import answers
from halab.core.errors import StudentError
from halab.core.timeouts import seconds
from halab.drills import probe
from halab.drills.history import History, Sample

#: The seconds between two rows, and the seconds without an answer until a row counts as unknown.
EVERY, PATIENCE = 0.02, 1
#: What the driver raises. It lets some errors of its socket through.
ERRORS = (DatabaseError, InterfaceError, OSError)
#: What a query has seen if the server did not answer, or did not trust the client.
SILENT, PASSWORD = "no answer", "it asks for a password"
Outcome = Literal["acknowledged", "failed", "unknown"]


@dataclass(frozen=True)
class Write:
    """One row: when it was sent and how long that took (s), and the server that acknowledged it."""

    number: int
    at: float
    took: float
    outcome: Outcome
    server: str = ""


class _WithoutPassword(Connection):
    """A connection that says so if the server asks for a password. The driver would crash."""

    def handle_AUTHENTICATION_REQUEST(self, data: bytes, context: object) -> None:
        if data[:4] != bytes(4):  # AuthenticationOk (PostgreSQL's manual, Message Formats)
            raise DatabaseError({"M": PASSWORD})


def connect(host: object, user: str, patience: str | float) -> Connection:
    network_guard.require_reachable(host)
    return _WithoutPassword(user, str(host), "app", timeout=seconds(patience), ssl_context=False)


def query(host: object, sql: str, user: str = "postgres") -> list[list[Any]]:
    """Run one statement in the database `app`, and return its rows. Raises StudentError."""

    def run() -> list[list[Any]]:
        try:
            with _close_afterwards(connect(host, user, "daemon")) as connection:
                return connection.run(sql) or []
        except ERRORS as error:
            message = error.args[0]["M"] if isinstance(error, DatabaseError) else SILENT
            raise StudentError(f"PostgreSQL answers at {host}", message) from None

    return answers.ask(run, list[list[Any]], "SQL", str(host), user, sql)


@contextmanager
def _close_afterwards(connection: Connection) -> Iterator[Connection]:
    try:
        yield connection
    finally:
        with suppress(*ERRORS):
            connection.close()


class Writer:
    """Writes to the server at `host` while the `with` block runs. Times are monotonic.

    `patience` is the wait for each answer: seconds, or a name from WAITS.
    """

    def __init__(self, host: str, patience: str | float = PATIENCE) -> None:
        self.host, self.patience, self.run = host, patience, secrets.randbits(60)
        self.writes: list[Write] = []
        self._ended = Event()
        self._thread = Thread(target=self._write, daemon=True)

    def __enter__(self) -> Writer:
        network_guard.require_reachable(self.host)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()
        # Hand our writes to whoever collects timelines (`drill_progress.offer_timelines`).
        for collected in probe.collectors:
            zero = self.writes[0].at if self.writes else 0
            collected.append((zero, self._build_history(zero)))

    def _build_history(self, zero: float) -> History:
        """Return the writes as a timeline shows them, on a clock that begins at `zero`."""
        samples = []
        for write in self.writes:
            samples.append(
                Sample(write.at - zero, write.at + write.took - zero, write.server or None)
            )
        return History(samples, answer="write")

    def acknowledged(self, *, since: float = 0) -> list[Write]:
        """Return the acknowledged writes that were sent from this monotonic time on."""
        return [
            write for write in self.writes if write.outcome == "acknowledged" and write.at >= since
        ]

    def stored(self) -> set[int]:
        """Return the numbers of our rows that the server has now. Raises StudentError."""
        return {row[0] for row in query(self.host, f"select n from rows where run = {self.run}")}

    def _write(self) -> None:
        while not self._ended.wait(EVERY):
            began = time.monotonic()
            try:
                connection = connect(self.host, "app", self.patience)
            except ERRORS:
                self._note(began, "failed")
                self._ended.wait(0.2)
                continue
            with _close_afterwards(connection):
                while self._insert(connection) and not self._ended.wait(EVERY):
                    pass

    def _insert(self, connection: Connection) -> bool:
        """Write one row. Returns whether the connection is still of use."""
        # Without parameters, the driver sends one message. Its answer comes after the commit.
        row = f"{self.run}, {len(self.writes)}"
        sql = f"insert into rows values ({row}) returning current_setting('cluster_name')"
        began = time.monotonic()
        try:
            ((server,),) = connection.run(sql)
        except DatabaseError as error:
            # A server that shuts down says FATAL, and may have committed the row before.
            self._note(began, "failed" if error.args[0].get("V") == "ERROR" else "unknown")
        except (*ERRORS, ValueError, TypeError):
            self._note(began, "unknown")
        else:
            self._note(began, "acknowledged", server)
            return True
        return False

    def _note(self, began: float, outcome: Outcome, server: str = "") -> None:
        self.writes.append(
            Write(len(self.writes), began, time.monotonic() - began, outcome, server)
        )
