"""Test that an instance applies commits to shared runs without fetching the rows that they replace."""

import asyncio

import pytest

from aurora_mysql.engine.rowstore import store_file, table_copy
from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.engine.rowstore.store_file import NEWEST
from tests.support.sharing_world import small_limits, with_world  # noqa: F401

CREATE = """CREATE TABLE u (name VARCHAR(20) PRIMARY KEY, n INT, tag VARCHAR(20), price DECIMAL(8, 2), day DATE,
    twice INT AS (2 * n), KEY (n), KEY (tag, price), KEY (day), KEY (twice){})"""
FILL = """INSERT INTO u (name, n, tag, price, day)
    SELECT CONCAT('Row', a.id, '-', b.id), a.id * 100 + b.id, ELT(1 + a.k, 'é', 'E', 'b '), b.id / 4, '2020-01-01'
    FROM t a, t b WHERE a.id >= {} AND a.id < {} AND b.id < 100"""
WRITES = (
    "UPDATE u SET n = -1, tag = 'É' WHERE name = 'row1-1'",
    "UPDATE u SET n = -2, day = '0000-00-00' WHERE name = 'row1-1'",
    "UPDATE u SET name = 'ROW2-2', price = NULL WHERE name = 'row2-2'",
    "UPDATE u SET name = 'other' WHERE name = 'row3-3'",
    "DELETE FROM u WHERE name = 'row4-4'",
    "REPLACE INTO u (name, n, tag) VALUES ('row5-5', 5, 'x'), ('row4-4', 4, 'y'), ('new', 0, NULL)",
    "INSERT INTO u (name, n) VALUES ('row6-6', 1) ON DUPLICATE KEY UPDATE tag = 'z'",
    "UPDATE u SET price = price + 1, day = day + INTERVAL 1 DAY WHERE n >= 1000",
    "ALTER TABLE u ADD extra INT DEFAULT 7",
    "UPDATE u SET extra = 8, n = n + 1 WHERE n BETWEEN 700 AND 800",
    "DELETE FROM u WHERE n >= 3000",
    FILL.format(100, 160),
)


@pytest.fixture(autouse=True)
def keep_runs_remote(monkeypatch):
    monkeypatch.setattr(SharedFiles, "is_idle", lambda *_: True)
    monkeypatch.setattr(table_copy.TableCopy, "start_prefetch", lambda _: None)
    monkeypatch.setattr(table_copy, "_MIN_INGESTED_ROWS", 2500)


async def add_writer(world, more_indexes=""):
    writer = await world.add("writer")
    await writer.insert(0, 200)
    await writer.run("SET sql_mode = ''", CREATE.format(more_indexes), FILL.format(0, 90))
    await writer.settle()
    await writer.checkpointer.take()
    return writer


async def assert_stored(instance):
    await instance.settle()
    await instance.flush()
    assert instance.loads == []
    assert [text for *_, text in await instance.fetch("CHECK TABLE u EXTENDED")] == ["OK"]
    assert await instance.fetch("SELECT name FROM u WHERE n < 0") == [("Row1-1",)]


async def install_natively(instance):
    """Apply the new commits as a reader's receiver does, which leaves only the larger ones to Python."""
    records = instance.volume.records
    while (lsn := instance.engine.visible_lsn + 1) <= records[-1].lsn:
        record = next(instance.volume.read(lsn, lsn))
        if record.cpl and instance.engine.collector.installer.install(lsn, record.epoch, record.payload) == lsn:
            instance.engine.collector.collect()
        else:
            raise AssertionError(f"the core has not installed LSN {lsn}")


@pytest.mark.parametrize("is_running", [False, True])
def test_a_reader_applies_commits_without_a_fetch(tmp_path, is_running):
    async def work(world):
        writer = await add_writer(world)
        if not is_running:
            await writer.run(*WRITES)
        reader = await world.add("reader")
        await reader.warm()
        if is_running:
            await writer.run(*WRITES[:2], *WRITES[3:7])
            await install_natively(reader)
            await writer.run(WRITES[2], *WRITES[7:])
            await reader.follow()
        await reader.settle()
        await asyncio.to_thread(reader.file.flush, reader.file.store, NEWEST)
        assert reader.file.fetches.requests < 10 and reader.file.store.memtable_bytes == 0
        await assert_stored(reader)

    with_world(tmp_path, work)


def test_a_table_with_an_inverted_index_fetches_its_replaced_rows(tmp_path):
    async def work(world):
        writer = await add_writer(world, ", FULLTEXT (tag)")
        await writer.run(*WRITES[:7], "UPDATE u SET tag = 'searched' WHERE n = 707")
        reader = await world.add("reader")
        await reader.warm()
        await assert_stored(reader)
        assert await reader.fetch("SELECT n FROM u WHERE MATCH (tag) AGAINST ('searched')") == [(707,)]

    with_world(tmp_path, work)


@pytest.mark.parametrize("is_native", [False, True])
def test_a_table_with_an_unindexed_virtual_column_fetches_its_replaced_rows(tmp_path, monkeypatch, is_native):
    """The before-image has the updating session's value, which would leave a wrong entry in a later index."""
    monkeypatch.setattr(store_file, "_FLUSH_INTERVAL_S", 1e6)

    async def work(world):
        writer = await world.add("writer")
        await writer.insert(0, 200)
        await writer.run(
            "SET time_zone = '+00:00'",
            "CREATE TABLE u (id INT PRIMARY KEY, n INT, at TIMESTAMP, local DATETIME AS (at))",
            "INSERT INTO u (id, n, at) SELECT id, 0, TIMESTAMP '2020-01-01 00:00:00' + INTERVAL id DAY FROM t",
        )
        await writer.settle()
        await writer.checkpointer.take()
        reader = await world.add("reader")
        await reader.warm()
        await writer.run("SET time_zone = '+05:00'", "UPDATE u SET n = 1 WHERE id = 7")
        await (install_natively(reader) if is_native else reader.follow())
        await reader.flush()
        assert reader.file.fetches.blocks > 0 and reader.loads == []

    with_world(tmp_path, work)
