"""Test that schema changes and bulk writes keep a table in the row store."""


import pytest

from aurora_mysql.engine.rowstore import table_copy
from aurora_mysql.engine.rowstore.store_file import NEWEST
from tests.support.engine_world import until
from tests.support.restartable import with_restartable

DEFAULTS = [
    "INT", "INT NOT NULL", "BIGINT UNSIGNED DEFAULT 18446744073709551615", "FLOAT DEFAULT 0.1", "DOUBLE DEFAULT -1e300",
    "DECIMAL(18,12) DEFAULT 0.000000000001", "DECIMAL(65,30) DEFAULT -1.5", "CHAR(30) DEFAULT 'it''s DEFAULT t1'",
    "VARBINARY(9) DEFAULT x'00ff'", "ENUM('b', 'a') NOT NULL", "SET('x', 'y') DEFAULT 'y,x'", "BIT(3) DEFAULT b'101'",
    "DATE DEFAULT '2024-02-29'", "DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6)", "TIMESTAMP NOT NULL", "YEAR DEFAULT 2000",
    "TIME(3) DEFAULT '-838:00:00.5'", "JSON", "TEXT NOT NULL", "DATE DEFAULT '2024-00-15'",
]  # fmt: skip


async def fill(instance, columns="k INT, s VARCHAR(20)", key="PRIMARY KEY"):
    await instance.run(f"CREATE TABLE t (id INT {key}, {columns})", "SET sql_mode = ''")
    await instance.run("INSERT INTO t VALUES (1, 2, 'a'), (2, 1, 'É '), (3, NULL, NULL), (4, 1, 'ß'), (5, 1, '')")
    await instance.load()


@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_added_columns_have_the_values_that_duckdb_has(key, tmp_path):
    async def work(instance):
        await fill(instance, key=key)
        for number, kind in enumerate(DEFAULTS):
            await instance.run(f"ALTER TABLE t ADD c{number} {kind}", f"INSERT INTO t (id) VALUES ({10 + number})")
        await instance.run("ALTER TABLE t ALTER c0 SET DEFAULT 5, DROP k, ADD k INT DEFAULT 8 FIRST, COMMENT 'new'")
        await instance.run("ALTER TABLE t RENAME COLUMN c0 TO c1, RENAME COLUMN c1 TO c0, RENAME TO u")
        await instance.assert_stored("u")
        assert instance.loads == []

    with_restartable(tmp_path, work)


@pytest.mark.parametrize(
    "collation",
    [
        "utf8mb4_0900_ai_ci",
        "utf8mb4_general_ci",
        "utf8mb4_bin",
        "latin1_swedish_ci",
        "utf8mb3_unicode_ci",
        "cp1250_bin",
    ],
)
def test_a_new_index_has_the_keys_that_a_load_would_give_it(collation, tmp_path):
    async def work(instance):
        await fill(instance, f"k INT, s VARCHAR(20) COLLATE {collation}")
        await instance.run("CREATE INDEX i ON t (s, k)")
        await instance.assert_stored()
        await instance.run("UPDATE t SET s = 'other' WHERE id < 3", "DELETE FROM t WHERE id = 4")
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work)


def test_the_old_indexes_serve_while_a_new_one_is_built(tmp_path, monkeypatch):
    monkeypatch.setattr(table_copy, "SMALL_TABLE_ROWS", 0)

    async def work(instance):
        await fill(instance, "k INT, s VARBINARY(20), KEY (s)")
        async with instance.engine.row_store._workers.large_jobs:
            await instance.run("CREATE INDEX i ON t (k)", "UPDATE t SET k = 9 WHERE id = 2")
            stored = instance.get_stored()
            await until(lambda: stored.readable)
            assert [stored.scan(index, [((), ())], NEWEST, 9) is not None for index in range(3)] == [True, True, False]
            await instance.save()
        await instance.restart()
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work)


@pytest.mark.parametrize(
    "statement",
    [
        "ALTER TABLE t MODIFY k CHAR(5)",
        "ALTER TABLE t DROP PRIMARY KEY",
        "TRUNCATE t",
        "ALTER TABLE t ADD g INT AS (k + 1) STORED",
    ],
)
def test_a_rebuilt_table_is_in_the_store(statement, tmp_path):
    async def work(instance):
        await fill(instance, "k INT, s LONGTEXT")
        await instance.run(statement)
        await until(lambda: instance.get_stored().readable)
        await instance.run("DELETE FROM t WHERE id = 1")
        await instance.assert_stored()

    with_restartable(tmp_path, work)


def test_bulk_writes_keep_a_table_in_the_store(tmp_path):
    async def work(instance):
        await instance.run("CREATE TABLE n (n INT)", "INSERT INTO n VALUES " + ", ".join(f"({n})" for n in range(120)))
        await instance.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, KEY (k))")
        await instance.load()
        await instance.run("INSERT INTO t SELECT a.n * 200 + b.n, b.n FROM n a, n b", "UPDATE t SET k = k + 1")
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work)


def test_every_table_is_in_the_store_without_any_search(tmp_path):
    async def work(instance):
        await instance.run("CREATE TABLE t (k INT)", "INSERT INTO t VALUES (1), (1)")
        await instance.restart()
        store, stored = instance.engine.row_store, instance.get_stored()
        await until(lambda: stored.is_loaded)
        stored.suspend("a test")
        assert not await store.require(stored)

    with_restartable(tmp_path, work)
