"""Test that a statement with many rows locks those rows, and not its table."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server
from tests.support.native_server import list_waiters

LEVELS = ("READ COMMITTED", "REPEATABLE READ")
ROWS = 12_000
VALUES = ", ".join(f"({-number}, 1, 0)" for number in range(1, 5001))
#: Each statement needs parent 1, and none reads the children below 100.
BATCHES = {
    "500 values": f"INSERT INTO child VALUES {VALUES[: VALUES.index(', (-501')]}",
    "5000 values": f"INSERT INTO child VALUES {VALUES}",
    "select": "INSERT INTO child SELECT -n, 1, 0 FROM number",
    "replace": "REPLACE INTO child SELECT -n, 1, 0 FROM number",
    "upsert": "INSERT INTO child SELECT -n, 1, 0 FROM number ON DUPLICATE KEY UPDATE v = 1",
    "update": "UPDATE child SET p = 1 WHERE id >= 100",
    "joined update": "UPDATE number STRAIGHT_JOIN child ON id = n SET p = 1",
    "reordered join": "UPDATE child JOIN few ON id = n SET p = 1",
    "subquery": "UPDATE child SET p = 1 WHERE id IN (SELECT n FROM few)",
    "load": "LOAD DATA LOCAL INFILE '{file}' INTO TABLE child",
}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as admin:
        query(admin, "SET GLOBAL local_infile = ON")
        query(admin, "CREATE TABLE number (n INT PRIMARY KEY)")
        query(admin, f"INSERT INTO number VALUES {', '.join(f'({100 + n})' for n in range(ROWS))}")
        query(admin, "CREATE TABLE few (n INT PRIMARY KEY) SELECT n FROM number LIMIT 3500")
        query(admin, "CREATE TABLE parent (id INT PRIMARY KEY, v INT)")
        query(admin, "INSERT INTO parent VALUES (1, 0), (2, 0)")
        yield server


@pytest.mark.parametrize(
    ("level", "autocommit"),
    [(LEVELS[0], True), pytest.param(LEVELS[1], True, marks=pytest.mark.exhaustive), (LEVELS[1], False)],
)
@pytest.mark.parametrize("name", BATCHES)
def test_other_rows_stay_free_while_a_batch_waits(server, tmp_path, name, level, autocommit):
    file = tmp_path / "rows"
    file.write_text("".join(f"{-number}\t1\t0\n" for number in range(1, 6000)))
    with (
        server.connect(autocommit=autocommit, local_infile=True) as batch,
        ThreadPoolExecutor(1) as pool,
        server.connect() as holder,
        server.connect() as other,
    ):
        query(other, "DROP TABLE IF EXISTS child")
        query(other, "CREATE TABLE child (id INT PRIMARY KEY, p INT, v INT, FOREIGN KEY (p) REFERENCES parent (id))")
        query(other, "INSERT INTO child VALUES (1, 2, 0), (2, 2, 0), (50, 2, 0)")
        query(other, "INSERT INTO child SELECT n, 2, 0 FROM number")
        query(other, "SET innodb_lock_wait_timeout = 1")
        query(batch, f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
        query(holder, "BEGIN")
        query(holder, "SELECT * FROM parent WHERE id = 1 FOR UPDATE")
        running = pool.submit(query, batch, BATCHES[name].format(file=file))
        wait_for(lambda: running.done() or list_waiters(server), 60, "the batch to wait for its parent")
        assert not running.done(), running.result()

        assert query(other, "SELECT id FROM child WHERE id IN (1, 2) FOR UPDATE SKIP LOCKED") == [(1,), (2,)]
        query(other, "INSERT INTO child VALUES (3, 2, 0)")
        query(holder, "INSERT INTO child VALUES (4, 1, 0)")
        query(holder, "COMMIT")
        running.result()
        query(other, "UPDATE child SET v = 1 WHERE id = 1")
        batch.commit()
        assert query(other, "SELECT COUNT(*) > 500 FROM child WHERE p = 1") == [(1,)]


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("option", ["", "SKIP LOCKED"])
def test_a_large_scan_locks_through_a_view(server, level, option):
    with server.connect(autocommit=False) as worker, server.connect() as other:
        query(other, "CREATE OR REPLACE VIEW job AS SELECT n FROM number WHERE n % 5000 = 0")
        query(worker, f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
        assert query(worker, f"SELECT n FROM job FOR UPDATE {option}") == [(5000,), (10000,)]
        assert query(other, "SELECT n FROM job FOR UPDATE SKIP LOCKED") == []
        worker.rollback()


@pytest.mark.parametrize("sql", ["SELECT n FROM number WHERE {} FOR SHARE", "DELETE FROM number WHERE {}"])
def test_a_large_scan_at_read_committed_waits_for_new_rows(server, sql):
    with server.connect() as scanner, ThreadPoolExecutor(1) as pool, server.connect(autocommit=False) as inserter:
        query(scanner, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        query(inserter, "INSERT INTO number VALUES (50000)")
        running = pool.submit(scanner.query, sql.format("n % 50000 = 0"))
        wait_for(lambda: running.done() or list_waiters(server), 60, "the scan to wait")
        inserter.commit()
        count = running.result()
        query(scanner, "DELETE FROM number WHERE n = 50000")
        assert count == 1
