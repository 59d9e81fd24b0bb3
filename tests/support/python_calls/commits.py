"""Start a cluster whose processes count their calls, and commit on one session."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pymysql

from tests.support.cluster import PASSWORD, Cluster, create_encryption_config
from tests.support.machines.fleet import PORTS, Fleet
from tests.support.postgresql import Server
from tests.support.python_calls.counter import Calls, build_environment, count_calls

_INSERT = "INSERT INTO t (k, c) VALUES ({number}, 'row {number}')"
_UPDATE = "UPDATE t SET k = k + 1 WHERE id = {id}"
#: The statements of one commit.
WORKLOADS = {"insert": (_INSERT,), "update": (_UPDATE,), "transaction": ("BEGIN", _INSERT, _UPDATE, "COMMIT")}
_WARM_COMMITS = 100
_POSTGRESQL_PORT = 5432
#: A failover would end the measurement, and counting slows the processes down.
_CONFIG = "[failover]\nhang_timeout_s = 20\nsilence_timeout_s = 30\nmachine_timeout_s = 20\n"


@dataclass(frozen=True)
class Shape:
    """Describes a cluster and its client. Three machines always have two readers."""

    machines: int = 1
    readers: int = 0
    is_encrypted: bool = False
    is_postgresql: bool = False


@dataclass(frozen=True)
class CountedSession:
    """Holds a session on the writer, and the labels of the writer and the storage services by pid."""

    directory: Path
    processes: dict[int, str]
    execute: Callable[[str], object]

    def commit(self, workload: str, commits: int) -> None:
        for number in range(commits):
            for sql in WORKLOADS[workload]:
                self.execute(sql.format(number=number, id=number % _WARM_COMMITS + 1))

    def count(self, workload: str, commits: int, idle_s: float) -> Calls:
        self.commit("insert", _WARM_COMMITS)
        self.commit(workload, _WARM_COMMITS)
        return count_calls(self.directory, self.processes, lambda: self.commit(workload, commits), idle_s)


@contextmanager
def open_counted_session(directory: Path, shape: Shape) -> Iterator[CountedSession]:
    config = _CONFIG + (create_encryption_config(directory) if shape.is_encrypted else "")
    run = _run_one_machine if shape.machines == 1 else _run_three_machines
    with run(directory, shape, config) as (port, processes), _connect(shape, port) as session:
        execute = session.cursor().execute
        key_type = "SERIAL" if shape.is_postgresql else "INT AUTO_INCREMENT"
        execute(f"CREATE TABLE t (id {key_type} PRIMARY KEY, k INT NOT NULL, c VARCHAR(120))")
        execute("CREATE INDEX by_k ON t (k)")
        yield CountedSession(directory, processes, execute)


def _connect(shape: Shape, port: int) -> psycopg.Connection | pymysql.Connection:
    if shape.is_postgresql:
        return Server(port).connect("d", prepare_threshold=None)
    return pymysql.connect(host="127.0.0.1", port=port, user="admin", password=PASSWORD, database="d", autocommit=True)


@contextmanager
def _run_one_machine(directory: Path, shape: Shape, config: str) -> Iterator[tuple[int, dict[int, str]]]:
    if shape.is_postgresql:
        config += "[endpoints]\npostgresql_port = 0\n"
    with closing(Cluster(directory, readers=shape.readers, config=config)) as cluster:
        cluster.environment = build_environment(directory)
        cluster.start(timeout_s=180)
        cluster.query("CREATE DATABASE d")
        _, port = cluster.endpoints["postgresql" if shape.is_postgresql else "cluster"]
        yield port, {cluster.pids()[cluster.writer()]: "writer"}
        cluster.assert_clean_logs()


@contextmanager
def _run_three_machines(directory: Path, shape: Shape, config: str) -> Iterator[tuple[int, dict[int, str]]]:
    if shape.is_postgresql:
        config = f"postgresql_port = {_POSTGRESQL_PORT}\n{config}"  # a fleet's file starts with [endpoints]
    with closing(Fleet(directory, config)) as fleet:
        for number in (1, 2, 3):
            fleet[number].environment = build_environment(directory)
        fleet.start()
        host, writer = fleet.writer()
        fleet.query(host.number, "CREATE DATABASE d")
        processes = {one.pids()["machine.storage"]: "storage" for one in fleet.hosts.values()}
        processes[host.pids()[writer]] = "writer"
        with fleet.network.inside(host.number):
            yield _POSTGRESQL_PORT if shape.is_postgresql else PORTS["cluster"], processes
        assert fleet.writer() == (host, writer), "the writer has changed"
        fleet.assert_clean_logs()
