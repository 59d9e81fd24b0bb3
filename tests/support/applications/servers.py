"""Control the two servers of the benchmark, and read their CPU time and counters."""

from __future__ import annotations

import os
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

from tests.support.cluster import Cluster
from tests.support.mysql_server import MySqlServer
from tests.support.process_cost import precise_cpu_s

_MAX_WARM_UP_S = 30
_READER_WARM_UP_S = 15


class ClusterTarget:
    """A cluster that has a reader only to fail over to it, because MySQL has no replica either."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.query = cluster.query
        self.connect = partial(cluster.connect, autocommit=True)

    @property
    def port(self) -> int:
        return self._cluster.endpoints["cluster"][1]

    def list_pids(self) -> set[int]:
        return set().union(*map(_list_process_tree, self._cluster.pids().values()))

    def read_plan_counters(self) -> dict[str, int]:
        """Return the counters `Aurora_plans_*` without that prefix. Releases before 0.6 have none."""
        rows = self.query("SHOW GLOBAL STATUS LIKE 'Aurora_plans_%'")
        return {name.removeprefix("Aurora_plans_"): int(value) for name, value in rows}

    def fail_over(self) -> None:
        old_writer = self._cluster.writer()
        self._run("reader", "add")
        time.sleep(_READER_WARM_UP_S)
        self._run("failover")
        self._cluster.wait_all_available(120)
        self._run("reader", "remove", old_writer)

    def restart(self) -> None:
        self._cluster.stop()
        self._cluster.start()
        deadline_s = time.monotonic() + _MAX_WARM_UP_S
        time.sleep(2)
        while self.read_plan_counters().get("pending") and time.monotonic() < deadline_s:
            time.sleep(0.5)

    def _run(self, *arguments: str) -> None:
        if (done := self._cluster.cli(*arguments)).returncode:
            raise RuntimeError(f"{' '.join(arguments)} failed: {done.stderr}")


class MySqlTarget:
    def __init__(self, server: MySqlServer) -> None:
        self._server = server
        self.port = server.port
        self.query = server.query
        self.connect = server.connect
        self.restart = server.restart

    def list_pids(self) -> set[int]:
        return {self._server.process_id}

    def read_plan_counters(self) -> dict[str, int]:
        return {}

    def fail_over(self) -> None:
        """Close the tables but keep the buffer pool, which resembles a promoted replica."""
        self.query("FLUSH TABLES")


class PostgresqlTarget:
    def __init__(self, pid: int) -> None:
        self._pid = pid

    def list_pids(self) -> set[int]:
        return _list_process_tree(self._pid)


Target = ClusterTarget | MySqlTarget


def read_total_cpu_s(target: Target | PostgresqlTarget) -> float:
    """Return the CPU time of a server's processes, including that of their children that have exited."""
    total_s = 0.0
    for pid in target.list_pids():
        with suppress(OSError):  # The process has just exited.
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            total_s += precise_cpu_s(pid) + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
    return total_s


def _list_process_tree(pid: int) -> set[int]:
    pids = {pid}
    for file in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
            pids.update(*(_list_process_tree(int(child)) for child in file.read_text().split()))
    return pids
