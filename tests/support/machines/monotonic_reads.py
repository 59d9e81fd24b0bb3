"""Probes that read from every endpoint of every machine, and the check that no state goes back in time.

The state is the number of rows of a table that only grows. Each probe has one query in flight, so its reads are
ordered. It connects again every few reads, because a stale state appears when a process or a route has changed.
"""

from __future__ import annotations

import json
import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import pymysql

from tests.support.cluster import PASSWORD
from tests.support.machines.fleet import Fleet

#: Answers of an instance that lacks the account, the database or the table: a state before the first row.
_EMPTY_STATE_ERRORS = (1045, 1049, 1146)
_CONNECTION_ERRORS = (1053, 2003, 2006, 2013, 2055)
_READS_PER_CONNECTION = 5
_TIMEOUTS = {"connect_timeout": 0.5, "read_timeout": 1.5, "write_timeout": 1.5}


@dataclass(frozen=True)
class Read:
    """One answer. `instance` is empty and `rows` is -1 if the account or the table was missing."""

    endpoint: str
    instance: str
    rows: int
    began_s: float
    ended_s: float


def find_regressions(reads: Sequence[Read]) -> list[str]:
    """Describe each read that saw less than one that had ended before it began.

    Reads are compared within each instance, whichever endpoints led to it, and across all cluster endpoints. A missing
    account or table counts against any earlier read of the same endpoint.
    """
    groups: dict[str, list[Read]] = defaultdict(list)
    for read in reads:
        if read.instance:
            groups[read.instance].append(read)
        if read.endpoint.startswith("cluster"):
            groups["the cluster endpoint"].append(read)
    found = [(name, *pair) for name, group in groups.items() for pair in _older_than_before(group)]
    found += [(later.endpoint, earlier, later) for earlier, later in _by_endpoint(reads) if not later.instance]
    return [f"{name} went back: {earlier}, then {later}" for name, earlier, later in found]


def find_lagging_switches(reads: Sequence[Read]) -> list[tuple[Read, Read]]:
    """Return the pairs of reads in which a shared endpoint led to another reader that lagged behind the first."""
    return [pair for pair in _by_endpoint(reads) if pair[1].instance not in ("", pair[0].instance)]


def _by_endpoint(reads: Sequence[Read]) -> Iterable[tuple[Read, Read]]:
    for endpoint in sorted({read.endpoint for read in reads}):
        yield from _older_than_before([read for read in reads if read.endpoint == endpoint])


def _older_than_before(reads: Sequence[Read]) -> Iterable[tuple[Read, Read]]:
    ended = sorted(reads, key=lambda read: read.ended_s, reverse=True)
    newest: Read | None = None
    for read in sorted(reads, key=lambda read: read.began_s):
        while ended and ended[-1].ended_s < read.began_s:
            earlier = ended.pop()
            if newest is None or earlier.rows >= newest.rows:
                newest = earlier
        if newest is not None and read.rows < newest.rows:
            yield newest, read


class Probes:
    """One thread for the cluster, the reader and each instance endpoint of each machine, until :meth:`stop`."""

    def __init__(self, fleet: Fleet, machines: Sequence[int], table: str, pause_s: float = 0.1) -> None:
        self._fleet, self._table, self._pause_s = fleet, table, pause_s
        self._stop = threading.Event()
        self.reads: list[Read] = []
        self.errors: list[str] = []
        self._threads = [threading.Thread(target=self._run, args=(number, kind), daemon=True)
                         for number in machines for kind in ("cluster", "reader", "instance")]  # fmt: skip

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join(30)

    def _run(self, machine: int, kind: str) -> None:
        endpoint = f"{kind} endpoint of machine {machine}"
        while not self._stop.wait(self._pause_s):
            began_s = time.monotonic()
            try:
                with self._connect(machine, kind) as connection, connection.cursor() as cursor:
                    for _ in range(_READS_PER_CONNECTION):
                        began_s = time.monotonic()
                        cursor.execute(f"SELECT @@aurora_server_id, COUNT(*) FROM {self._table}")
                        self.reads.append(Read(endpoint, *cursor.fetchone(), began_s, time.monotonic()))
                        self._stop.wait(self._pause_s)
            except FileNotFoundError:
                continue  # the machine has not joined yet
            except pymysql.MySQLError as error:
                if error.args[0] in _EMPTY_STATE_ERRORS:
                    self.reads.append(Read(endpoint, "", -1, began_s, time.monotonic()))
                elif error.args[0] not in _CONNECTION_ERRORS:
                    self.errors.append(f"the {endpoint} answered {error!r}")

    def _connect(self, machine: int, kind: str) -> Any:
        if kind != "instance":
            return self._fleet.connect(machine, kind, **_TIMEOUTS)
        return connect_to_instance(self._fleet, machine, **_TIMEOUTS)


def connect_to_instance(fleet: Fleet, machine: int, **options: Any) -> Any:
    """Connect to the endpoint of the machine's first instance, from that machine.

    Raises:
        FileNotFoundError: the machine has no instance yet.
    """
    host = fleet.hosts.get(machine)
    members = [] if host is None else json.loads((host.data_dir / "cluster.json").read_text())["members"]
    if not members:
        raise FileNotFoundError(f"machine {machine} has no instance")
    with fleet.network.inside(machine):
        return pymysql.connect(
            host=members[0]["host"],
            port=members[0]["port"],
            user="admin",
            password=PASSWORD,
            autocommit=True,
            **options,
        )
