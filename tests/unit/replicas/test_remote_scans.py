"""Test scans of runs that are not on the instance's disk."""

import pytest

from aurora_mysql.engine.rowstore import table_copy
from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.errors import ChunkUnavailableError, MySQLError
from tests.support.sharing_world import ROWS, make_text, small_limits, with_world  # noqa: F401

SCAN = "SELECT COUNT(*), SUM(k), SUM(LENGTH(s)) FROM t"
TOTALS = [(ROWS, sum(number % 7 for number in range(ROWS)), ROWS * len(make_text(0)))]


@pytest.fixture(autouse=True)
def keep_runs_remote(monkeypatch):
    monkeypatch.setattr(SharedFiles, "is_idle", lambda *_: True)
    monkeypatch.setattr(table_copy.TableCopy, "start_prefetch", lambda _: None)


async def add_reader(world):
    await world.add_writer()
    reader = await world.add("reader")
    await reader.follow()
    await reader.warm()
    assert reader.list_remote()
    await reader.run("SET aurora_memory_plans = OFF, aurora_columnar_copy = OFF")
    return reader


def test_a_scan_fetches_whole_parts_and_leaves_the_caches_alone(tmp_path):
    async def work(world):
        reader = await add_reader(world)
        before, cache_bytes = reader.file.fetches, reader.file.store.cache_bytes
        assert await reader.fetch(SCAN) == TOTALS
        assert reader.file.fetches.requests - before.requests <= 2 * len(reader.list_remote())
        assert (reader.file.fetches.blocks, reader.file.store.cache_bytes) == (before.blocks, cache_bytes)
        assert reader.engine.run_scans.rows == ROWS

    with_world(tmp_path, work)


def test_a_failed_fetch_is_an_error_of_the_statement_alone(tmp_path, monkeypatch):
    def fail(*_, **__):
        raise ChunkUnavailableError("the bucket is unreachable")

    async def work(world):
        reader = await add_reader(world)
        store = reader.file.store
        monkeypatch.setattr(reader.checkpoints.chunks, "read_part", fail)
        with pytest.raises(MySQLError) as raised:
            await reader.fetch(SCAN)
        assert raised.value.errno == 1030 and reader.file.store is store
        await reader.run("SET aurora_columnar_copy = ON")
        assert await reader.fetch(SCAN) == TOTALS

    with_world(tmp_path, work)


def test_searches_in_the_order_of_the_keys_fetch_growing_ranges(tmp_path):
    async def work(world):
        reader = await add_reader(world)
        await reader.run("SET aurora_memory_plans = ON")
        before = reader.file.fetches
        for number in range(0, ROWS, 3):
            assert await reader.fetch(f"SELECT s FROM t WHERE id = {number}") == [(make_text(number),)]
        after = reader.file.fetches
        assert 4 * (after.requests - before.requests) < after.blocks - before.blocks, (before, after)

    with_world(tmp_path, work)
