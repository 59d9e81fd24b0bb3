"""Run an application's phases on the cluster and on MySQL, and measure them."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime
from statistics import median

from pymysql.cursors import Cursor

from tests.support.applications.answers import compare
from tests.support.applications.capture import Capture
from tests.support.applications.phases import assign_rounds
from tests.support.applications.protocol import Endpoint, Response
from tests.support.applications.recorder import Event
from tests.support.applications.replay import Replayer
from tests.support.applications.report import Cost, PhaseResult, Usage
from tests.support.applications.servers import Target, read_total_cpu_s
from tests.support.process_cost import precise_cpu_s

#: The kernel adds a thread's time to its process's clock when the thread stops running, which is after it has replied.
_PAUSE_S = 0.0003
_REQUEST_INTERVAL_S = 0.25
_IDLE_SAMPLES = 5
_MAX_BACKLOG_S = 180
_BACKLOG = re.compile(r"^[1-9]\d* commits .* wait for the applier", re.MULTILINE)
_PASSWORD = "benchmark"
#: This finds the primary key that the most foreign keys reference, or else the first one.
_CENTRAL_KEY = """
    SELECT c.TABLE_NAME, MIN(c.COLUMN_NAME), MIN(c.COLUMN_TYPE), MIN(c.COLLATION_NAME)
    FROM information_schema.COLUMNS c LEFT JOIN information_schema.KEY_COLUMN_USAGE k
        ON k.TABLE_SCHEMA = c.TABLE_SCHEMA AND k.REFERENCED_TABLE_NAME = c.TABLE_NAME
    WHERE c.TABLE_SCHEMA = '{}' AND c.COLUMN_KEY = 'PRI'
    GROUP BY c.TABLE_NAME HAVING COUNT(DISTINCT c.COLUMN_NAME) = 1 ORDER BY COUNT(k.TABLE_NAME) DESC, 1 LIMIT 1
"""


def run_phases(
    capture: Capture, cluster: Target, mysql: Target, phases: Collection[str], warm_up_share: float
) -> Iterator[PhaseResult]:
    """Yield the result of every step. Only those of `phases` have complete costs."""
    name = capture.database
    runners = [_Runner(target, name) for target in (cluster, mysql)]
    steps = {"install": capture.installation}
    for step, numbers in assign_rounds(len(capture.rounds), phases, warm_up_share).items():
        steps[step] = [event for number in numbers for event in capture.rounds[number]]
    days = {date.today(), datetime.now(UTC).date()}
    for step, recorded in steps.items():
        change = _choose_schema_change(step, name, mysql)
        outcomes = []
        for runner in runners:
            events = runner.begin(step, change) + recorded
            interval_s = _REQUEST_INTERVAL_S if step == "light" else 0
            outcomes.append(runner.measure(events, interval_s) if step in phases else runner.replay(events))
        (us, ours), (peer, theirs) = outcomes
        if step in phases:
            us.idle_rate, peer.idle_rate = _measure_idle_rates((cluster, mysql))
        days |= {date.today(), datetime.now(UTC).date()}
        result = PhaseResult(name, step, events, us, peer)
        for event, *responses in zip(events, ours, theirs, strict=True):
            if difference := compare(event, *responses, days):
                result.differences.append((event, difference))
        yield result
    for runner in runners:
        runner.replayer.disconnect()


def _choose_schema_change(step: str, database: str, mysql: Target) -> str | None:
    """Return the statement that precedes a step. The side table references the application's, as a plug-in's does."""
    if step == "first":
        table, column, column_type, collation = mysql.query(_CENTRAL_KEY.format(database))[0]
        definition = f"{column_type} COLLATE {collation}" if collation else column_type
        return (
            f"CREATE TABLE {database}.plugin_notes (id INT PRIMARY KEY, parent {definition}, "
            f"FOREIGN KEY (parent) REFERENCES {database}.`{table}` (`{column}`))"
        )
    return {
        "create-table": f"CREATE TABLE {database}.unrelated_import (id INT PRIMARY KEY, line TEXT)",
        "add-column": f"ALTER TABLE {database}.plugin_notes ADD COLUMN note VARCHAR(100)",
    }.get(step)


class _Runner:
    """One application on one server, with a new database and account."""

    def __init__(self, target: Target, name: str) -> None:
        self._target = target
        target.query(f"CREATE DATABASE {name}")
        target.query(f"CREATE USER {name} IDENTIFIED WITH caching_sha2_password BY '{_PASSWORD}'")
        target.query(f"GRANT ALL ON {name}.* TO {name}")
        self.replayer = Replayer(Endpoint(target.port, name, _PASSWORD))

    def begin(self, step: str, schema_change: str | None) -> list[Event]:
        """Cause what precedes a step, and return the events with which the application reconnects."""
        if schema_change:
            self._target.query(schema_change)
        interrupt = {"failover": self._target.fail_over, "restart": self._target.restart}.get(step)
        if interrupt is None:
            return []
        events = self.replayer.disconnect()
        interrupt()
        self.replayer.endpoint = self.replayer.endpoint._replace(port=self._target.port)
        return events

    def replay(self, events: Sequence[Event], request_interval_s: float = 0) -> tuple[Cost, list[Response]]:
        """Send the events one at a time. Background work counts for the current event."""
        cost = Cost()
        responses = []
        clocks_s = dict.fromkeys(self._target.list_pids(), 0.0)
        _advance_clocks(clocks_s)
        next_request_s = 0.0
        for event in events:
            if event.begins_request and request_interval_s:
                time.sleep(max(0, next_request_s - time.monotonic()))
                next_request_s = time.monotonic() + request_interval_s
                _advance_clocks(clocks_s)
            began_s = time.monotonic()
            responses.append(self.replayer.send(event))
            cost.latencies_s.append(time.monotonic() - began_s)
            time.sleep(_PAUSE_S)
            cost.event_cpu_s.append(_advance_clocks(clocks_s))
        return cost, responses

    def measure(self, events: Sequence[Event], request_interval_s: float) -> tuple[Cost, list[Response]]:
        """Replay the events, and add the totals and the work that the server has deferred to their cost."""
        before = self._target.read_plan_counters()
        with self._target.connect(ssl_disabled=True) as connection, connection.cursor() as cursor:
            _finish_deferred_work(cursor)
            began = _read_clocks(self._target)
            cost, responses = self.replay(events, request_interval_s)
            ended = _read_clocks(self._target)
            _finish_deferred_work(cursor)
            cost.afterwards = _read_clocks(self._target).subtract(ended)
        cost.during = ended.subtract(began)
        if after := self._target.read_plan_counters():
            cost.plan_count = after["built"] - before["built"]
            cost.planning_s = (after["cpu_time_us"] - before["cpu_time_us"]) / 1e6
        return cost, responses


def _read_clocks(target: Target) -> Usage:
    return Usage(read_total_cpu_s(target), time.monotonic())


def _measure_idle_rates(targets: Sequence[Target]) -> list[float]:
    samples = [[] for _ in targets]
    for _ in range(_IDLE_SAMPLES):
        began = [_read_clocks(target) for target in targets]
        time.sleep(1)
        for target, earlier, rates in zip(targets, began, samples, strict=True):
            usage = _read_clocks(target).subtract(earlier)
            rates.append(usage.cpu_s / usage.elapsed_s)
    return [median(rates) for rates in samples]


def _finish_deferred_work(cursor: Cursor) -> None:
    """Make the cluster apply all commits to DuckDB, and give both servers a second for other background work."""
    cursor.execute("FLUSH LOCAL ENGINE LOGS")
    for _ in range(_MAX_BACKLOG_S):  # Releases before 0.6 ignore the FLUSH.
        time.sleep(1)
        cursor.execute("SHOW ENGINE INNODB STATUS")
        if not _BACKLOG.search(cursor.fetchone()[2]):
            return
    raise TimeoutError("the applier has not applied its backlog")


def _advance_clocks(clocks_s: dict[int, float]) -> float:
    """Store each process's CPU time, and return the sum of the increases."""
    before_s = sum(clocks_s.values())
    for pid in clocks_s:
        with suppress(OSError):  # A short-lived child has exited.
            clocks_s[pid] = precise_cpu_s(pid)
    return sum(clocks_s.values()) - before_s
