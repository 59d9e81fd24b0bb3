"""Test an engine whose core has installed records that Python has not collected."""

import asyncio
import random
import select
import sys
from dataclasses import replace
from unittest.mock import Mock

import pytest

from aurora_mysql.catalog.duckdb_schema import KEYS_OPTION
from aurora_mysql.catalog.model import Index, IndexPart
from aurora_mysql.engine import collector
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.columnstore.snapshot import collect_images
from aurora_mysql.engine.private_catalog import PrivateCatalog
from aurora_mysql.engine.rowstore import table_copy
from aurora_mysql.engine.rowstore.row_store import BULK_ROWS
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.read_view import take_view
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.errors import CorruptRecordError, StorageError
from aurora_mysql.redo.batch import join_up_to
from aurora_mysql.redo.codec import encode_commit
from aurora_mysql.redo.record import Commit, RowsBefore, TableChange, diff_rows
from tests.support import engine_world
from tests.support.engine_world import until

ITEMS = replace(engine_world.ITEMS, id=2, name="by_id", options={KEYS_OPTION: "3"})
BY_CODE = replace(ITEMS, name="by_code", indexes=(Index("PRIMARY", (IndexPart("code"),), unique=True),))
#: Only Python can derive the values of this index.
BY_PREFIX = replace(
    ITEMS, name="by_prefix", indexes=(ITEMS.indexes[0], Index("code", (IndexPart("code", 7),), unique=True))
)


def with_table(path, work, table=ITEMS):
    async def create_and_work(w):
        await w.create(table)
        await work(w)

    engine_world.with_world(path, create_and_work)


@pytest.fixture(autouse=True)
def collect_only_on_demand(monkeypatch):
    monkeypatch.setattr(collector, "COLLECT_INTERVAL_S", 3600)


class Source:
    """Passes records to the installer as the core's threads do, and keeps the rows that each LSN should show."""

    def __init__(self, engine, table=ITEMS):
        engine.become_reader()
        self.installer = engine.collector.installer
        self.keys = engine.keys_of(table)
        self.lsn = engine.visible_lsn
        self.rows = {}
        self.states = {self.lsn: []}

    def commit(self, written, deleted=()):
        """Write and delete rows by their ids, and return whether that is visible at once."""
        self.lsn += 1
        old = [self.rows.pop(key) for key in deleted if key in self.rows]
        new = [(key, f"Cöde {key}", self.lsn) for key in written]
        diffs = [diff_rows(self.rows[row[0]], row) if row[0] in self.rows else None for row in new]
        self.rows.update({row[0]: row for row in new})
        self.states[self.lsn] = sorted(self.rows.values())
        before = RowsBefore(diffs if any(diffs) else None, old) if self.lsn % 7 else None
        change = TableChange(self.keys.table.id, new, list(map(self.keys.key_values, old)), before)
        (payload,) = encode_commit(Commit(commit_time_us=self.lsn, changes=[change]))
        return self.installer.install(self.lsn, 1, payload) == self.lsn


async def load(engine, table=ITEMS):
    stored = engine.row_store.table(table.id)
    assert await engine.row_store.require(stored)
    return stored


def scan(stored, lsn, index=0):
    rows = stored.scan(index, [((), ())], lsn, 9999)
    return None if rows is None else sorted(rows)


@pytest.mark.parametrize("table", [ITEMS, BY_CODE, BY_PREFIX], ids=lambda one: one.name)
def test_both_stores_match_a_model_through_loads_and_backlogs(tmp_path, monkeypatch, table):
    monkeypatch.setattr(table_copy, "MAX_INLINE_ROWS", 4)
    sql = f"SELECT id, code, v FROM {table.physical_name} ORDER BY 1"

    async def work(w):
        rng, source, stored = random.Random(table.name), Source(w.engine, table), await load(w.engine, table)

        def commit_some():
            for _ in range(rng.randrange(1, 4)):
                keys = rng.sample(range(30), rng.choice([1, 2, 3, 4] * 5 + [8]))
                cut = rng.randint(0, len(keys))
                source.commit(keys[:cut], keys[cut:])

        for number in range(12):
            commit_some()
            view = w.begin()
            lsn = await take_view(view)
            if number % 2:
                stored.unload()
            loading = asyncio.create_task(load(w.engine, table))
            for _ in range(20):
                commit_some()
                await asyncio.wait([loading], timeout=0.001)
            await loading
            w.engine.collector.drain()
            await load(w.engine, table)
            for index in range(len(stored.layout.indexes)):
                assert scan(stored, NEWEST, index) == source.states[source.lsn]
            assert scan(stored, lsn) in (None, source.states[lsn])
            assert (await run_query(view, sql, tables=[table])).rows == source.states[lsn]
            await view.rollback()
            assert number % 3 or await w.rows(table=table) == source.states[source.lsn]

    with_table(tmp_path, work, table)


def test_a_batch_shows_the_state_at_each_of_its_commits(tmp_path):
    async def work(w):
        rng, source = random.Random(1), Source(w.engine)
        for _ in range(60):
            keys = rng.sample(range(5), 2)
            cut = rng.randint(0, 2)
            assert source.commit(keys[:cut], keys[cut:]), "a table that isn't loaded needs no Python"
        assert w.engine.visible_lsn == source.lsn
        (batch,) = w.engine.apply_queue.pending
        for lsn, expected in source.states.items():
            images = collect_images(source.keys, join_up_to([batch], lsn), 0, lsn)
            assert sorted(filter(None, images.values())) == expected
        assert await w.rows(table=ITEMS) == source.states[source.lsn]

    with_table(tmp_path, work)


def test_versions_of_the_collected_lsn_are_kept(tmp_path):
    async def work(w):
        source, stored, file = Source(w.engine), await load(w.engine), w.engine.row_store.file
        source.commit([1])
        lsn = w.engine.visible_lsn
        assert source.commit([1]) and source.commit([1]) and source.commit([], [1])
        file.flush(file.store, file.get_horizon_lsn())
        assert scan(stored, lsn) == source.states[lsn] and w.engine.collector.lsn == lsn
        assert file.store.get_position() == (source.lsn, source.lsn)
        assert scan(stored, NEWEST) == []

    with_table(tmp_path, work)


def test_a_lookup_outside_the_row_store_finds_uncollected_rows(tmp_path):
    async def work(w):
        source, tx = Source(w.engine), w.begin(isolation="READ-COMMITTED")
        w.engine.row_store.table(ITEMS.id).suspend("a test")
        source.commit([1])
        assert await read_row(tx, ITEMS, (1,)) == source.rows[1]

    with_table(tmp_path, work)


def test_records_wait_behind_one_that_needs_python_but_not_for_its_backlog(tmp_path):
    async def work(w):
        source, stored = Source(w.engine), await load(w.engine)
        assert source.commit([1]) and not source.commit(range(2001)) and not source.commit([], [1])
        assert w.engine.visible_lsn == source.lsn - 2
        w.engine.collector.drain()
        assert stored.readable is None and source.commit([], [2])
        await stored.copy.wait_until_idle()
        assert source.commit([], [3]) and scan(stored, NEWEST) == source.states[source.lsn]

    with_table(tmp_path, work)


def test_a_full_queue_and_a_pause_leave_records_to_the_event_loop(tmp_path):
    async def work(w):
        w.engine.row_store.table(ITEMS.id).suspend("only DuckDB takes such large commits from the core")
        source = Source(w.engine)
        assert [source.commit(range(10_000)) for _ in range(6)] == [True] * 5 + [False]
        await until(lambda: w.engine.collector.lsn == source.lsn)
        with w.engine.collector.pause():
            assert not source.commit([1])
        await until(lambda: w.engine.collector.lsn == source.lsn)

    with_table(tmp_path, work)


def test_the_timer_collects_once_and_then_stops(tmp_path, monkeypatch):
    monkeypatch.setattr(collector, "COLLECT_INTERVAL_S", 0.001)

    async def work(w):
        source, batches = Source(w.engine), []
        w.engine.collector.listeners.append(batches.append)
        assert source.commit([1]) and source.commit([2])
        await until(lambda: batches)
        assert [batch.count for batch in batches] == [2]
        assert not select.select([source.installer], [], [], 0.02)[0]

    with_table(tmp_path, work)


def test_collecting_makes_no_python_call_for_each_record(tmp_path):
    async def work(w):
        w.engine.collector.listeners.clear()  # the world would list every commit
        await load(w.engine)
        source, events = Source(w.engine), []
        for key in range(200):
            source.commit([key], [key - 1])
        sys.setprofile(lambda _frame, event, _argument: events.append(event))
        w.engine.collector.drain()
        sys.setprofile(None)
        assert w.engine.collector.lsn == source.lsn and events.count("call") < 60

    with_table(tmp_path, work)


def test_nothing_becomes_visible_after_a_malformed_record(tmp_path):
    async def work(w):
        source = Source(w.engine)
        source.lsn += 1
        source.installer.install(source.lsn, 1, b"\x01\x00\x94")
        with pytest.raises(CorruptRecordError):
            w.engine.collector.drain()
        assert not source.commit([1])
        w.engine.collector.drain()
        assert w.engine.failure is not None and w.engine.visible_lsn == source.lsn - 2

    with_table(tmp_path, work)


def test_a_view_that_is_renewed_for_a_draft_gains_no_other_commit(tmp_path, monkeypatch):
    async def work(w):
        tx = w.engine.begin(NoSession())
        first_lsn = await take_view(tx)
        await w.create(table := replace(ITEMS, id=3, name="drafted"))
        draft = SchemaDraft(w.engine, tx, PrivateCatalog(w.engine))
        draft._drafts[table.id] = table
        source = Source(w.engine)

        def commit_and_take_view(tx):
            source.commit([1])
            return take_view(tx)

        monkeypatch.setattr("aurora_mysql.engine.schema_draft.take_view", commit_and_take_view)
        await draft.renew_view()
        assert first_lsn < tx.snapshot_lsn < source.lsn
        await until(lambda: w.engine.visible_lsn == source.lsn)
        assert await read_row(tx, ITEMS, (1,)) is None

    with_table(tmp_path, work)


def test_a_renewed_view_gains_no_commit_while_it_waits_for_duckdb(tmp_path, monkeypatch):
    async def work(w):
        tx = w.engine.begin(NoSession())
        await take_view(tx)
        await w.create(table := replace(ITEMS, id=3, name="drafted"))
        draft = SchemaDraft(w.engine, tx, PrivateCatalog(w.engine))
        draft._drafts[table.id] = table
        commits = [(table, range(BULK_ROWS + 1)), (ITEMS, [1])]
        wait = w.engine.apply_queue.wait

        async def wait_and_commit(*arguments):
            await wait(*arguments)
            while commits:
                changed, keys = commits.pop()
                Source(w.engine, changed).commit(keys)
                w.engine.collector.drain()

        monkeypatch.setattr(w.engine.apply_queue, "wait", wait_and_commit)
        await draft.renew_view()
        assert not commits and tx.snapshot_lsn < w.engine.row_store.changes.last_lsn(ITEMS.id)

    with_table(tmp_path, work)


def test_a_failed_collection_leaves_no_stale_state_to_read(tmp_path, monkeypatch):
    async def work(w):
        assert Source(w.engine).commit([1])
        monkeypatch.setattr(w.engine.row_store, "add", Mock(side_effect=MemoryError))
        with pytest.raises(MemoryError):
            w.engine.collector.drain()
        with pytest.raises(StorageError, match="has stopped"):
            w.begin()

    with_table(tmp_path, work)
