"""Test that the applier defers the commits of a light load, and what ends that."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from aurora_mysql.engine.columnstore import apply_queue, deferral
from tests.support.cluster import wait_for
from tests.support.local_server import LocalServer, in_duckdb, query, run_local_server


class Client:
    def __init__(self, server: LocalServer) -> None:
        self.engine = server.services.engine
        self.connection = server.connect(sql_mode="")

    def run(self, sql: str) -> list[tuple[object, ...]]:
        return query(self.connection, sql)

    def write_deferred(self, sql: str) -> None:
        self.run(sql)
        wait_for(lambda: self.engine.apply_queue.deferral.lsn == self.engine.visible_lsn, 10, "the deferral")
        assert self.engine.applied_lsn < self.engine.visible_lsn

    def wait_until_applied(self) -> None:
        wait_for(lambda: self.engine.applied_lsn == self.engine.visible_lsn, 10, "the batch")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("deferral")) as started:
        engine = started.services.engine
        engine.apply_queue._options = replace(engine.options, apply_interval_s=0.005, apply_soon_rows=20)
        yield started


@pytest.fixture
def client(server: LocalServer, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """Yield a client whose row in `t` is deferred without a time limit."""
    monkeypatch.setattr(apply_queue, "_MAX_DEFERRED_INTERVALS", 10**9)
    monkeypatch.setattr(deferral, "MAX_TABLES", 2)
    client = Client(server)
    with client.connection:
        for name in "tuv":
            client.run(f"CREATE TABLE {name} (id INT PRIMARY KEY, s TEXT, d DATE)")
        client.run("INSERT INTO t (id) VALUES (0)")
        client.run("FLUSH ENGINE LOGS")
        client.write_deferred("INSERT INTO t VALUES (1, 'Café', '2024-01-15')")
        yield client
        client.run("DROP TABLE t, u, v")


def test_deferred_commits_share_one_batch(client: Client) -> None:
    batches = client.engine._applier.batches
    assert client.run(in_duckdb("SELECT SUM(id) FROM v")) == [(None,)]
    for key in range(2, 5):
        client.write_deferred(f"INSERT INTO t (id) VALUES ({key})")
    size = "SELECT table_rows FROM information_schema.tables WHERE table_name = 't'"
    assert client.run(size) == [(5,)]
    client.run("FLUSH ENGINE LOGS")
    assert client.engine.applied_lsn == client.engine.visible_lsn
    assert client.engine._applier.batches == batches + 1
    assert client.run(size) == [(5,)]


@pytest.mark.parametrize("start", ["DO 0", "BEGIN"])
def test_scan_sees_deferred_rows_and_keeps_its_table_current(client: Client, start: str) -> None:
    client.run(start)
    assert client.run(in_duckdb("SELECT MAX(s) FROM t")) == [("Café",)]
    client.run("COMMIT")
    client.wait_until_applied()
    client.run("INSERT INTO t (id) VALUES (2)")
    client.wait_until_applied()


LIMITS = {
    "rows": [f"INSERT INTO t (id) VALUES ({key})" for key in range(2, 21)],
    "bytes": ["INSERT INTO t (id, s) VALUES (2, REPEAT('a', 20000))"],
    "tables": ["INSERT INTO u (id) VALUES (1)", "INSERT INTO v (id) VALUES (1)"],
    "irregular string": ["INSERT INTO t (id, s) VALUES (2, 'Straße')"],
}


@pytest.mark.parametrize("limit", LIMITS)
def test_limit_starts_a_batch(client: Client, limit: str) -> None:
    for sql in LIMITS[limit]:
        client.run(sql)
    client.wait_until_applied()


def test_time_limit_starts_a_batch(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(apply_queue, "_MAX_DEFERRED_INTERVALS", 3)
    client.run("FLUSH ENGINE LOGS")
    client.run("INSERT INTO t (id) VALUES (2)")
    client.wait_until_applied()


def test_only_the_first_irregular_value_starts_a_batch(client: Client) -> None:
    client.run("INSERT INTO t VALUES (2, 'Straße', '2024-00-15')")
    client.wait_until_applied()
    client.write_deferred("INSERT INTO t VALUES (3, 'Straße', '2024-00-15')")
