"""Run sysbench on replicated servers: three machines, one machine with two readers, and semi-synchronous MySQL."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, TypedDict

from tests.support.cluster import PASSWORD, Cluster, wait_for
from tests.support.machines.fleet import PORTS, Fleet
from tests.support.machines.network import Network, address
from tests.support.mysql_server import MySqlServer
from tests.support.process_cost import precise_cpu_s
from tests.support.sysbench import Figures, Server, run
from tests.support.sysbench_targets import DATABASE

Query = Callable[[str], list[tuple[Any, ...]]]
#: The costs of a run include the background work of this time after it.
_SETTLE_S = 1.0
_MACHINES = (1, 2, 3)
_SEMI_SYNCHRONOUS_SOURCE = (
    "--plugin-load-add=semisync_source.so",
    "--rpl-semi-sync-source-enabled=ON",
    "--rpl-semi-sync-source-timeout=3600000",
)
_SEMI_SYNCHRONOUS_REPLICA = ("--plugin-load-add=semisync_replica.so", "--rpl-semi-sync-replica-enabled=ON")


class Sample(TypedDict):
    """Holds one run's figures. CPU times are per statement, and MySQL reports no lag."""

    rate: float
    cpu_us: float
    writer_cpu_us: float
    lag_p99_ms: float | None


@dataclass(frozen=True)
class Route:
    """Describes replicated servers, and the machine from which clients reach them."""

    server: Server
    enter_machine: Callable[[], AbstractContextManager[None]]
    writer_pid: int
    pids: Sequence[int]
    wait_for_replicas: Callable[[], object]
    readers: Sequence[Query] = ()

    def run(self, script: str, command: str = "run", **options: Any) -> Figures:
        with self.enter_machine():
            figures = run(self.server, script, command, **options)
        self.wait_for_replicas()
        return figures

    def measure(self, script: str, **options: Any) -> Sample:
        for query in self.readers:
            query("FLUSH STATUS")
        before_s = {pid: precise_cpu_s(pid) for pid in self.pids}
        figures = self.run(script, **options)
        time.sleep(_SETTLE_S)
        cpu_us = {pid: (precise_cpu_s(pid) - before_s[pid]) * 1e6 / figures.statements for pid in self.pids}
        lags_ms = [float(query("SHOW GLOBAL STATUS LIKE 'Aurora_replica_lag_p99'")[0][1]) for query in self.readers]
        return Sample(
            rate=figures.rate,
            cpu_us=sum(cpu_us.values()),
            writer_cpu_us=cpu_us[self.writer_pid],
            lag_p99_ms=max(lags_ms, default=None),
        )


def find_cluster_route(cluster: Cluster) -> Route:
    writer = cluster.writer()
    pids = cluster.pids()
    names = [name for name in cluster.endpoints if name.startswith("instance") and name != writer]
    readers = [partial(cluster.query, endpoint=name) for name in names]
    server = Server(*cluster.endpoints["cluster"], "admin", PASSWORD, DATABASE)
    return Route(server, nullcontext, pids[writer], list(pids.values()), cluster.wait_caught_up, readers)


def find_fleet_route(fleet: Fleet, *, is_local: bool) -> Route:
    """Return the route through the cluster endpoint of the writer's machine, or else of another machine."""
    host, writer = fleet.writer()
    others = [number for number in _MACHINES if number != host.number]
    number = host.number if is_local else others[0]

    def wait_for_readers() -> None:
        vdl = fleet.wait_healthy(host.number)["volume"]["vdl"]
        wait_for(lambda: all(one["applied_lsn"] >= vdl for one in host.ask("status")["instances"]), 120, "the readers")

    return Route(
        Server(address(number), PORTS["cluster"], "admin", PASSWORD, DATABASE),
        partial(fleet.network.inside, number),
        host.pids()[writer],
        [pid for one in fleet.hosts.values() for pid in one.pids().values()],
        wait_for_readers,
        [partial(fleet.query, other, endpoint="reader") for other in others],
    )


@contextmanager
def pause_fleet(fleet: Fleet) -> Iterator[None]:
    """Keep the idle machines from taking CPU time from another server. Afterwards, the writer may be elsewhere."""
    for host in fleet.hosts.values():
        host.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for host in fleet.hosts.values():
            host.signal(signal.SIGCONT)
    # At first, the status is still that from before the pause.
    fleet.eventually(1, f"DELETE FROM {DATABASE}.sbtest1 WHERE id = 0")
    time.sleep(2 * _SETTLE_S)
    fleet.wait_healthy(timeout_s=180)


class SemiSynchronousMySql:
    """Runs a source on machine 1 and a replica on each other machine. As in the cluster, a commit needs two of them."""

    def __init__(self, stack: ExitStack, directory: Path, network: Network) -> None:
        self._network = network
        self._servers: dict[int, MySqlServer] = {}
        for number in _MACHINES:
            options = [f"--server-id={number}", f"--bind-address=127.0.0.1,{address(number)}"]
            options += _SEMI_SYNCHRONOUS_SOURCE if number == 1 else _SEMI_SYNCHRONOUS_REPLICA
            server = MySqlServer(directory / f"mysql-{number}", options=options, needs_time_zones=False)
            self._servers[number] = stack.enter_context(closing(server))
            with network.inside(number):
                server.start()
        self._start_replication()
        self._query(1, f"CREATE DATABASE {DATABASE}")

    def _start_replication(self) -> None:
        with self._network.inside(1), self._servers[1].connect() as session:
            session.query("SET sql_log_bin = 0")
            session.query(f"CREATE USER admin IDENTIFIED WITH mysql_native_password BY '{PASSWORD}'")
            session.query("GRANT ALL ON *.* TO admin")
        source = f"SOURCE_HOST = '{address(1)}', SOURCE_PORT = {self._servers[1].port}"
        login = f"SOURCE_USER = 'admin', SOURCE_PASSWORD = '{PASSWORD}'"
        for number in _MACHINES[1:]:
            self._query(number, f"CHANGE REPLICATION SOURCE TO {source}, {login}")
            self._query(number, "START REPLICA")
        wait_for(lambda: self._read_status("clients") == "2", 60, "two semi-synchronous replicas")

    def find_route(self, *, is_local: bool) -> Route:
        pids = [server.process_id for server in self._servers.values()]
        server = Server(address(1), self._servers[1].port, "admin", PASSWORD, DATABASE)
        enter_machine = partial(self._network.inside, 1 if is_local else 2)
        return Route(server, enter_machine, pids[0], pids, self._wait_for_replicas)

    def _wait_for_replicas(self) -> None:
        file, position = self._query(1, "SHOW MASTER STATUS")[0][:2]
        for number in _MACHINES[1:]:
            ((events,),) = self._query(number, f"SELECT SOURCE_POS_WAIT('{file}', {position}, 600)")
            assert events is not None and events >= 0, f"MySQL's replica on machine {number} has not caught up"
        assert self._read_status("no_tx") == "0", "MySQL has committed without a replica's acknowledgement"

    def _read_status(self, name: str) -> str:
        return self._query(1, f"SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_{name}'")[0][1]

    def _query(self, number: int, sql: str) -> list[tuple[Any, ...]]:
        with self._network.inside(number):
            return self._servers[number].query(sql)
