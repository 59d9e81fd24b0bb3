"""Generated AUTO_INCREMENT values in bulk statements, after a restart, and in tables of earlier versions."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.redo.record import Commit, RowsBefore, TableChange
from tests.support.sessions_script import Sessions, Step
from tests.support.statement_scripts import run_text

MANY = 600
DIGITS = "(SELECT 0 d " + "".join(f"UNION ALL SELECT {d} " for d in range(1, 10)) + ")"
NUMBERS = f"SELECT a.d * 100 + b.d * 10 + c.d + 1 n FROM {DIGITS} a, {DIGITS} b, {DIGITS} c WHERE a.d < 6"


class Database:
    """An engine in this process."""

    def __init__(self, runner: asyncio.Runner, path: Path) -> None:
        self.runner = runner
        self.sessions = runner.run(Sessions(path).__aenter__())
        self.engine = self.sessions.engine

    def run(self, *statements: str) -> str:
        """Run `statements` and return the outcome of the last. The others must succeed."""
        outcomes = [self.runner.run(self.sessions.step(Step("a", sql)))[0] for sql in statements]
        assert not any(outcome.startswith("error") for outcome in outcomes[:-1]), outcomes
        return outcomes[-1]

    def log_inserts(self, name: str, *rows: tuple[Any, ...]) -> None:
        """Log each row as an insert, without checks and without advancing the counter, as earlier versions could."""
        table = self.engine.catalog.tables["txn_case", name]

        async def log() -> None:
            commits = [Commit(changes=[TableChange(table.id, [row], (), RowsBefore())]) for row in rows]
            await asyncio.gather(*(self.engine.commit_log.commit(commit) for commit in commits))
            await self.engine.apply_queue.wait(self.engine.visible_lsn)
            self.engine.row_store.table(table.id).unload()  # after an upgrade, the rows come from DuckDB

        self.runner.run(log())


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    with asyncio.Runner() as runner:
        database = Database(runner, tmp_path_factory.mktemp("engine"))
        yield database
        runner.run(database.sessions.__aexit__())


@pytest.fixture
def db(shared: Database) -> Iterator[Database]:
    yield shared
    shared.runner.run(shared.sessions.reset())


def values(count: int) -> str:
    return ", ".join(f"({n})" for n in range(1001, 1001 + count))


@pytest.mark.parametrize(
    "statements",
    [
        ["INSERT INTO t (u) VALUES (1001)"],
        ["BEGIN", "INSERT INTO t (u) VALUES (1001)"],
        ["REPLACE INTO t (u) VALUES (1001)"],
        [f"INSERT INTO t (u) VALUES {values(20)}"],
        [f"INSERT INTO t (u) VALUES {values(MANY)}"],
        [f"REPLACE INTO t (u) VALUES {values(MANY)}"],
        [f"INSERT INTO t (u) SELECT n + 1000 FROM ({NUMBERS}) q"],
    ],
    ids=["one", "transaction", "replace", "batch", "columns", "replace columns", "select"],
)
def test_generated_value_in_use_is_a_duplicate(db: Database, statements: list[str]) -> None:
    db.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE)")
    for u in range(1, 7):  # so that the statement has its fast path
        db.run(f"INSERT INTO t (u) VALUES ({u})")
    db.log_inserts("t", (7, 7))
    assert db.run(*statements) == "error 1062"
    assert db.run("COMMIT", "SELECT COUNT(*), SUM(u) FROM t") == "7,28"


def test_bulk_upsert_does_not_insert_a_value_in_use(db: Database) -> None:
    db.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, n INT)", "INSERT INTO t (u) VALUES (1)")
    db.log_inserts("t", (5, 5, None))
    db.run(f"INSERT INTO t (u) VALUES {values(MANY)} ON DUPLICATE KEY UPDATE n = 1")
    assert db.run("SELECT COUNT(*) - COUNT(DISTINCT id + 0) FROM t") == "0"
    assert db.run("SELECT * FROM t WHERE id = 5") == "5,5,1"


def test_bulk_update_advances_the_counter(db: Database) -> None:
    rows = f"SELECT n + 600 * d FROM ({NUMBERS}) q, {DIGITS} m"
    db.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY)", f"INSERT INTO t {rows}")
    db.run("UPDATE t SET id = id + 6000", "INSERT INTO t VALUES ()")
    assert db.run("SELECT COUNT(DISTINCT id), MAX(id) FROM t") == "6001,12001"


@pytest.mark.parametrize("count", [1, 20, MANY])
def test_a_counter_that_was_stored_too_low_is_raised(db: Database, count: int) -> None:
    db.run("CREATE TABLE t (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, u INT)")
    db.log_inserts("t", (1, 0), (40, 0))
    assert db.run(f"INSERT INTO t (u) VALUES {values(count)}") == f"ok {count}"
    assert db.run("SELECT COUNT(*), MIN(id) FROM t WHERE u > 0") == f"{count},41"


def test_a_hidden_key_that_was_stored_too_low_is_raised(db: Database) -> None:
    db.run("CREATE TABLE t (w CHAR(1))")
    db.log_inserts("t", ("a", 1), ("b", 2))
    assert db.run("INSERT INTO t VALUES ('c')", "UPDATE t SET w = 'x' WHERE w = 'c'", "SELECT * FROM t") == "a | b | x"


def test_the_counter_is_in_the_log_and_in_the_file(tmp_path: Path) -> None:
    with asyncio.Runner() as runner:
        db = Database(runner, tmp_path / "writer")
        commits: list[Commit] = []
        db.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY)", "CREATE TABLE m (id INT PRIMARY KEY)")
        db.engine.collector.listeners.append(lambda batch: commits.extend(batch.commits))
        db.run("INSERT INTO t VALUES ()", "UPDATE t SET id = 9", "DELETE FROM t")
        db.run("INSERT INTO m VALUES (4)", "ALTER TABLE m MODIFY id INT AUTO_INCREMENT", "DELETE FROM m")
        t, m = (db.engine.catalog.tables["txn_case", name] for name in "tm")
        assert max(commit.counters.get(t.id, 0) for commit in commits) == 10, "a promoted reader continues here"
        runner.run(db.engine.checkpoint())
        runner.run(db.sessions.__aexit__())

        async def reopen() -> list[int]:
            engine = await type(db.engine).open(tmp_path / "writer", instance_id="again", options=db.engine.options)
            try:
                return [engine.auto_increment.peek(table) for table in (t, m)]
            finally:
                await engine.close()

        assert runner.run(reopen()) == [10, 5]


@pytest.fixture
def doubled(db: Database) -> Database:
    db.run("CREATE TABLE guest (id INT AUTO_INCREMENT PRIMARY KEY, nm VARCHAR(9))")
    db.log_inserts("guest", (1, "ann"), (2, "bob"), (1, "cy"), (900, "dee"))
    return db


def test_rows_with_the_same_key_are_all_read(doubled: Database) -> None:
    for _ in range(4):  # the load of the row store fails meanwhile
        assert doubled.run("SELECT * FROM guest") == "1,ann | 1,cy | 2,bob | 900,dee"
        assert doubled.run("SELECT nm FROM guest WHERE id = 1") == "ann | cy"
        assert doubled.run("SELECT nm FROM guest WHERE id BETWEEN 1 AND 5") == "ann | bob | cy"
        assert doubled.run("SELECT COUNT(*) FROM guest WHERE id IN (1, 900)") == "3"


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE guest SET nm = 'x' WHERE id = 1",
        "UPDATE guest SET id = 3 WHERE nm = 'cy'",
        "DELETE FROM guest WHERE nm = 'cy'",
        "REPLACE INTO guest VALUES (1, 'x')",
    ],
)
def test_write_to_duplicate_key_row_keeps_the_other_row(doubled: Database, sql: str) -> None:
    assert doubled.run(sql) == "error 1194"
    assert doubled.run("UPDATE guest SET nm = 'b' WHERE id = 2", "INSERT INTO guest (nm) VALUES ('eve')") == "ok 1"
    assert doubled.run("SELECT * FROM guest") == "1,ann | 1,cy | 2,b | 900,dee | 901,eve"


def test_check_table_reports_duplicates_and_documented_repair_works(doubled: Database) -> None:
    found = "txn_case.guest,check,Error,Duplicate entry '1' for key 'guest.PRIMARY' in row"
    assert doubled.run("CHECK TABLE guest EXTENDED").split(" | ") == [
        f"{found} (1, ann)",
        f"{found} (1, cy)",
        "txn_case.guest,check,error,Corrupt",
    ]
    assert doubled.run("ALTER TABLE guest FORCE") == "error 1062"
    doubled.run(
        "CREATE TABLE visit (guest INT, FOREIGN KEY (guest) REFERENCES guest (id))",
        "INSERT INTO visit VALUES (1)",
        "ALTER TABLE guest DROP PRIMARY KEY, ADD KEY repair (id)",
        "SET foreign_key_checks = 0",
        "UPDATE guest SET id = 901 WHERE id = 1 AND nm = 'cy'",
        "SET foreign_key_checks = 1",
        "ALTER TABLE guest ADD PRIMARY KEY (id), DROP KEY repair",
    )
    assert doubled.run("INSERT INTO guest (nm) VALUES ('eve')", "SELECT * FROM guest ORDER BY id") == (
        "1,ann | 2,bob | 900,dee | 901,cy | 902,eve"
    )
    assert doubled.run("CHECK TABLE guest EXTENDED") == "txn_case.guest,check,status,OK"


def test_other_keys_are_checked_too(db: Database) -> None:
    db.run("CREATE TABLE t (s VARCHAR(9), UNIQUE start (s(2)))")
    db.log_inserts("t", ("abc", 1), ("ABd", 2), ("x", 3), ("y", 3), (None, 4), (None, 5))
    report = db.run("CHECK TABLE t EXTENDED")
    assert report.count("for key 't.start'") == 2 and report.count("for key 't.(internal row id)'") == 2
    db.run("ALTER TABLE t DROP KEY start, FORCE", "DELETE FROM t WHERE s = 'x'")
    assert db.run("SELECT s FROM t WHERE s > 'b'") == "y"


def test_a_stored_nondeterministic_generated_column_stays_usable(db: Database) -> None:
    db.run("CREATE TABLE t (id INT PRIMARY KEY, g BIGINT AS (id) STORED)")
    table = db.engine.catalog.tables["txn_case", "t"]
    stored = replace(table, columns=(table.columns[0], replace(table.columns[1], generated="unix_timestamp()")))
    delta = CatalogDelta(tables={("txn_case", "t"): stored})
    db.runner.run(db.engine.schema.commit(db.sessions.context("a"), delta, (), lock=[table]))
    db.run("INSERT INTO t (id) VALUES (1)", "ALTER TABLE t ADD n INT, ADD KEY (g)", "UPDATE t SET n = 2")
    assert db.run("SELECT id, n, g > 1700000000 FROM t") == "1,2,1"


@pytest.mark.parametrize("values", ["(NULL)", "(NULL), (NULL)", "(7)", "(7), (8)"])
def test_the_insert_id_of_a_double_column_is_an_integer(db: Database, values: str) -> None:
    db.run("CREATE TABLE t (id DOUBLE AUTO_INCREMENT PRIMARY KEY)")

    async def insert() -> list[Any]:
        results = run_text(db.sessions.executor, db.sessions.context("a"), f"INSERT INTO t VALUES {values}")
        return [result async for result in results]

    (result,) = db.runner.run(insert())
    assert type(result.insert_id) is int and result.insert_id > 0
