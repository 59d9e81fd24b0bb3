"""Measure many sessions that update one row, and what they cost another session, on the cluster or on a peer."""

from __future__ import annotations

import multiprocessing
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from multiprocessing.synchronize import Event
from pathlib import Path
from statistics import quantiles
from typing import NamedTuple

import pymysql

from tests.support.cluster import ROOT, wait_for
from tests.support.process_cost import precise_cpu_s
from tests.support.sysbench import Server, run

BY_KEY = "UPDATE hot SET n = n + 1 WHERE id = 1"
BY_INDEX = "UPDATE hot SET n = n + 1 WHERE k = 1"
_LOOKUP = "SELECT n FROM quiet WHERE id = 7"
#: How long the holder keeps the row after all sessions have begun to wait.
_HOLD_S = 2.0


class Cost(NamedTuple):
    """The updates per second, the server's CPU time for each, and the other session's lookups meanwhile."""

    rate: float
    cpu_us: float
    lookup_p99_ms: float = float("nan")
    lookup_max_ms: float = float("nan")


class HotRow:
    """Creates its tables in the database of `server`, whose process is `pid`."""

    def __init__(self, server: Server, pid: int) -> None:
        self._server = server
        self._pid = pid
        with self._connect() as session:
            session.query("SET GLOBAL max_connections = 10000")
            for table in ("hot", "quiet"):
                session.query(f"CREATE TABLE {table} (id INT PRIMARY KEY, k INT, n INT, KEY (k))")
                session.query(f"INSERT INTO {table} VALUES " + ", ".join(f"({key}, {key}, 0)" for key in range(1000)))
            for sql in (BY_KEY, BY_INDEX, _LOOKUP) * 100:
                session.query(sql)

    def repeat(self, update: str, clients: int, seconds: int) -> Cost:
        """Have sysbench's clients repeat an update."""
        script = str(ROOT / "scripts/bench/conditions.lua")
        with tempfile.NamedTemporaryFile() as file:
            Path(file.name).write_text(update)
            began_s = precise_cpu_s(self._pid)
            done = run(self._server, script, "run", threads=clients, seconds=seconds, options={"file": file.name})
        return Cost(done.rate, (precise_cpu_s(self._pid) - began_s) / done.statements * 1e6)

    def queue(self, update: str, clients: int) -> Cost:
        """Have new sessions wait behind an open transaction. The rate counts from its commit."""
        with ThreadPoolExecutor(clients) as pool, ExitStack() as stack:
            holder, *waiters = (stack.enter_context(self._connect()) for _ in range(clients + 1))
            cursor = holder.cursor()

            def are_all_waiting() -> bool:
                cursor.execute("SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'")
                return cursor.fetchall() == ((clients,),)

            cursor.execute("BEGIN")
            cursor.execute(update)
            began_s = precise_cpu_s(self._pid)
            results = [pool.submit(waiter.query, update) for waiter in waiters]
            wait_for(are_all_waiting, 45, "all sessions to wait", every_s=0.5)
            time.sleep(_HOLD_S)
            released_s = time.perf_counter()
            cursor.execute("COMMIT")
            assert [result.result() for result in results] == [1] * clients
            rate = clients / (time.perf_counter() - released_s)
            return Cost(rate, (precise_cpu_s(self._pid) - began_s) / clients * 1e6)

    def observe(self, workload: Callable[[HotRow], Cost]) -> Cost:
        """Run a workload while another process reads another table every millisecond."""
        processes = multiprocessing.get_context("fork")
        ready = processes.Event()
        stop = processes.Event()
        results = processes.Queue()
        observer = processes.Process(target=self._look_up, args=(ready, stop, results))
        observer.start()
        try:
            assert ready.wait(60), "the lookups did not start"
            cost = workload(self)
        finally:
            stop.set()
            observer.join()
        return Cost(cost.rate, cost.cpu_us, *results.get(timeout=10))

    def _look_up(self, ready: Event, stop: Event, results: multiprocessing.Queue[tuple[float, float]]) -> None:
        times_ms = []
        with self._connect() as session:
            for _ in range(100):
                session.query(_LOOKUP)
            ready.set()
            while not stop.wait(0.001):
                began_s = time.perf_counter()
                session.query(_LOOKUP)
                times_ms.append((time.perf_counter() - began_s) * 1000)
        results.put((quantiles(times_ms, n=100, method="inclusive")[-1], max(times_ms)))

    def _connect(self) -> pymysql.Connection:
        server = self._server
        return pymysql.connect(
            host=server.host,
            port=server.port,
            user=server.user,
            password=server.password,
            database=server.database,
            autocommit=True,
            ssl_disabled=True,
        )
