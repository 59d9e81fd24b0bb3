"""Interleaves transactions with running schema changes, kills and failovers, and compares the rows with a model.

MySQL can't be the oracle here, because the order of events differs on each run. Instead, each writer owns some ids and
tracks their rows. Its first row counts its commits, which tells it whether a commit without an answer took effect.
"""

from __future__ import annotations

import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pymysql

from tests.support.cluster import Cluster, wait_for
from tests.support.local_server import in_duckdb, query

#: More rows than an ALTER TABLE changes under its lock.
ROWS, WRITERS = 45_000, 3
#: Each change is followed by the one that undoes it.
CHANGES = (
    ("MODIFY n BIGINT NOT NULL", "MODIFY n INT NOT NULL"),
    ("MODIFY id DECIMAL(9)", "MODIFY id INT"),
    ("ADD UNIQUE by_n (n, id)", "DROP INDEX by_n"),
    ("ADD UNIQUE by_s (s)", "DROP INDEX by_s"),
    ("ADD twice BIGINT AS (n * 2) STORED FIRST", "DROP twice"),
    ("ADD extra INT DEFAULT 7 AFTER id", "DROP extra"),
    ("ADD CONSTRAINT positive CHECK (n >= 0)", "DROP CHECK positive"),
    ("ADD KEY tags ((CAST(JSON_ARRAY(n, id) AS SIGNED ARRAY)))", "DROP INDEX tags"),
    ("DROP PRIMARY KEY, ADD PRIMARY KEY (id, n)", "DROP PRIMARY KEY, ADD PRIMARY KEY (id)"),
    ("CONVERT TO CHARACTER SET latin1", "CONVERT TO CHARACTER SET utf8mb4"),
    ("FORCE", "FORCE"),
)
EVENTS = ("none", "none", "kill query", "kill connection", "kill writer", "kill reader", "failover")
#: The errors of a lost connection or role, of KILL, of a deadlock, and of a snapshot that is older than a copy.
_EXPECTED_ERRORS = (0, 1053, 1180, 1213, 1317, 1412, 1836, 2003, 2006, 2013)


class Writer:
    """Changes the rows whose ids have the remainder `number`. `rows` maps each id to its value."""

    def __init__(self, cluster: Cluster, seed: int, number: int) -> None:
        self._cluster, self._random, self.number = cluster, random.Random(f"{seed} {number}"), number
        self.rows = dict.fromkeys(range(number, ROWS, WRITERS), 0)
        self._unconfirmed: dict[int, int | None] = {}

    def run(self, stop: threading.Event) -> None:
        while self._unconfirmed or not stop.is_set():
            try:
                with wait_for(self._connect, 120, "a writer") as connection:
                    ((commits,),) = query(connection, f"SELECT n FROM d.t WHERE id = {self.number} FOR UPDATE")
                    self._settle(is_committed=commits != self.rows[self.number])
                    assert commits == self.rows[self.number], f"writer {self.number} has lost a commit"
                    while not stop.is_set():
                        self._write(connection)
            except pymysql.MySQLError as error:
                if error.args[0] not in _EXPECTED_ERRORS:
                    raise

    def _connect(self) -> pymysql.Connection | None:
        try:
            return self._cluster.connect(autocommit=False)
        except pymysql.OperationalError:
            return None

    def _settle(self, *, is_committed: bool) -> None:
        for key, value in self._unconfirmed.items() if is_committed else ():
            self.rows.pop(key, None) if value is None else self.rows.update({key: value})
        self._unconfirmed = {}

    def _write(self, connection: pymysql.Connection) -> None:
        changes: dict[int, int | None] = {self.number: self.rows[self.number] + 1}
        statements = [f"UPDATE d.t SET n = n + 1 WHERE id = {self.number}"]
        for _ in range(self._random.randint(1, 4)):
            key, other = (self._random.randrange(self.number + WRITERS, ROWS + ROWS // 4, WRITERS) for _ in "ab")
            value, kind = changes.get(key, self.rows.get(key)), self._random.random()
            if value is None:
                statements.append(f"INSERT INTO d.t (id, n, s) VALUES ({key}, 1, 'row{key}')")
                changes[key] = 1
            elif changes.get(other, self.rows.get(other)) is None:
                statements.append(f"UPDATE d.t SET id = {other}, s = 'row{other}' WHERE id = {key}")
                changes[key], changes[other] = None, value
            else:
                action = "DELETE FROM d.t" if kind < 0.2 else "UPDATE d.t SET n = n + 1"
                statements.append(f"{action} WHERE id = {key}")
                changes[key] = None if kind < 0.2 else value + 1
        with connection.cursor() as cursor:
            for sql in statements:
                assert cursor.execute(sql) == 1, f"{sql} has not changed exactly one row"
        if self._random.random() < 0.1:
            connection.rollback()
            return
        self._unconfirmed = changes
        connection.commit()
        self._settle(is_committed=True)


def _alter(cluster: Cluster, clauses: str, event: str, rng: random.Random) -> bool:
    """Run a change, and the event once the change has reached a random row. Return whether the change has answered."""
    with cluster.connect() as connection, ThreadPoolExecutor(1) as pool:
        altering, rows = pool.submit(query, connection, f"ALTER TABLE d.t {clauses}"), rng.randrange(ROWS)
        progress = f"SELECT 1 FROM performance_schema.events_stages_current WHERE work_completed >= {rows}"
        wait_for(lambda: altering.done() or cluster.query(progress), 120, "the change to progress")
        if event in ("kill query", "kill connection"):
            cluster.query(f"{event} {connection.thread_id()}")
        elif event == "failover":
            cluster.cli("failover").check_returncode()
        elif event != "none":
            role = event.split()[1]
            cluster.kill(next(one["id"] for one in cluster.status()["instances"] if one["role"] == role))
        error: Any = altering.exception(300)
        if error is not None and (event in ("none", "kill reader") or error.args[0] not in _EXPECTED_ERRORS):
            raise error
    cluster.wait_all_available(120)
    return error is None


def _check_rows(cluster: Cluster, expected: dict[int, int], rng: random.Random) -> None:
    cluster.assert_equal_tables("d")
    found = cluster.query(in_duckdb("SELECT id, n FROM d.t ORDER BY id"))
    differences = set(found).symmetric_difference(expected.items())
    assert len(found) == len(expected) and not differences, f"{len(found)} rows: {sorted(differences)[:10]}"
    for endpoint in ("cluster", "reader"):
        with cluster.connect(endpoint) as connection:
            for key in rng.sample(range(ROWS + ROWS // 4), 30):
                for condition in (f"id = {key}", f"MATCH (s) AGAINST ('row{key}')"):
                    rows = query(connection, f"SELECT n FROM d.t WHERE {condition}")
                    assert rows == [(expected[key],)] if key in expected else not rows, (endpoint, condition, rows)


def _describe(cluster: Cluster) -> str:
    return cluster.query("SHOW CREATE TABLE d.t")[0][1]


def run_schema_changes(cluster: Cluster, seed: int, events: list[str]) -> Counter[str]:
    """Run a random change under writes for each event. Return how the changes have ended. Raises AssertionError."""
    rng, outcomes, stop, applied = random.Random(seed), Counter[str](), threading.Event(), set[tuple[str, str]]()
    for sql in (
        "DROP DATABASE IF EXISTS d",
        "CREATE DATABASE d",
        "CREATE TABLE d.t (id INT PRIMARY KEY, n INT NOT NULL, s VARCHAR(20), KEY (n), FULLTEXT (s))",
        "INSERT INTO d.t VALUES " + ",".join(f"({key}, 0, 'row{key}')" for key in range(ROWS)),
    ):
        cluster.query(sql)
    writers = [Writer(cluster, seed, number) for number in range(WRITERS)]
    with ThreadPoolExecutor(WRITERS) as pool:
        running = [pool.submit(writer.run, stop) for writer in writers]
        try:
            for event in events:
                change, before = rng.choice(CHANGES), _describe(cluster)
                has_answered = _alter(cluster, change[change in applied], event, rng)
                # This statement waits for a change whose connection was killed.
                cluster.query("ALTER TABLE d.t COMMENT ''")
                is_applied = has_answered or _describe(cluster) != before
                applied ^= {change} if is_applied else set()
                outcomes[f"{event}: {'applied' if is_applied else 'interrupted'}"] += 1
                if any(one.done() for one in running):
                    break
        finally:
            stop.set()
    for one in running:
        one.result()
    _check_rows(cluster, {key: value for writer in writers for key, value in writer.rows.items()}, rng)
    outcomes["commits"] += sum(writer.rows[writer.number] for writer in writers)
    return outcomes
