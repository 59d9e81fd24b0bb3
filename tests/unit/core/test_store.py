"""Test the native store against a model, with concurrent flushes, and with a damaged or full file."""

import os
import random
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest

from aurora_mysql.core._native import Store, StoreError, UnstorableError
from aurora_mysql.engine.rowstore.layout import _copy_buffers
from tests.support.exhaustive import mark_seeds
from tests.support.random_text import make_text

KINDS = ["int", "int", "text"]
SCHEMA = KINDS, 3, [], [[(0, None)], [(1, None)], [(2, None), (1, None)]], []
SCRATCH = tempfile.gettempdir()
EVERYTHING = [((), ())]


@pytest.fixture
def file(tmp_path):
    with tempfile.TemporaryFile(dir=tmp_path) as opened:
        yield opened


def create(file, limit_bytes=1 << 30, cache_bytes=0):
    store = Store(file, b"secret", cache_bytes, limit_bytes)
    return store, store.create_table(SCHEMA)


def load(table, rows, filler=None):
    """Load all rows, or with `filler` a part of them."""
    columns = [_copy_buffers(pa.array([row[at] for row in rows]), kind) for at, kind in enumerate(KINDS)]
    used = filler or table.begin_load(SCRATCH)
    used.load(table.encode_for_load([(len(rows), columns)]))
    if filler is None:
        used.finish()


def read_all(table, lsn, index=0):
    rows = table.scan(index, EVERYTHING, lsn, 10**6, 0, False, True)
    return None if rows is None else list(rows)


@pytest.mark.parametrize("seed", mark_seeds(range(8), default=(0, 1)))
def test_scans_match_a_model_at_every_open_snapshot(seed, file):
    rng = random.Random(seed)
    store, table = create(file)
    table.finish_load(0)
    states, horizon = [{}], 0
    for lsn in range(1, 400):
        keys = rng.sample(range(-30, 30), 4)
        rows = [(key, rng.choice([None, *range(-4, 4)]), rng.choice(["", "a", "a\0", "é" * 200])) for key in keys[1:]]
        table.apply([(keys[0],)], rows, lsn, horizon)
        states.append({key: row for key, row in states[-1].items() if key != keys[0]} | {row[0]: row for row in rows})
        if rng.random() < 0.1:
            horizon = rng.randint(horizon, lsn)
        if rng.random() < 0.1:
            store.flush(horizon)
        at, index, backwards = rng.randint(max(horizon - 5, 0), lsn), rng.randrange(2), rng.random() < 0.5
        low, high, offset, limit = rng.randint(-20, 3), rng.randint(-3, 20), rng.randrange(3), rng.randrange(30)
        expected = [row for row in states[at].values() if row[index] is not None and low <= row[index] <= high]
        expected.sort(key=lambda row: (row[index], row[0]), reverse=backwards)
        found = table.scan(index, [((low,), (high,))], at, limit, offset, backwards, False)
        if found is None:
            assert at < horizon
            continue
        assert list(found) == expected[offset : offset + limit]
        by_prefix = table.scan(2, [(("a",), ("a",))], at, 100, 0, False, True)
        assert list(by_prefix) == sorted(row for row in states[at].values() if row[2] == "a")
    store.flush(lsn)
    assert store.memtable_bytes == 0


def test_reads_are_consistent_while_another_thread_flushes(file):
    store, table = create(file)
    table.finish_load(0)
    stop, lsn, model, rng = threading.Event(), 0, {}, random.Random(1)

    def flush():
        while not stop.is_set():
            store.flush(lsn)

    with ThreadPoolExecutor(1) as pool:
        flushing = pool.submit(flush)
        try:
            while lsn < 300:
                rows = [(key, rng.randrange(50), "x") for key in rng.sample(range(600), 100)]
                table.apply((), rows, lsn + 1, lsn)
                model.update({row[0]: row for row in rows})
                lsn += 1
                assert read_all(table, lsn, lsn % 3) == sorted(model.values())
        finally:
            stop.set()
        flushing.result()


def test_reads_are_consistent_during_a_flush_of_several_transactions(file):
    # Without a cache, a scan on a busy machine exceeds its limit for page reads.
    store, table = create(file, cache_bytes=64 << 20)
    table.finish_load(0)
    with ThreadPoolExecutor(1) as pool:
        for lsn in range(1, 4):
            rows = [(key, key * lsn % 97, str(lsn)) for key in range(lsn, 13_000)]
            table.apply([(lsn - 1,)], rows, lsn, lsn)
            flushing, is_done = pool.submit(store.flush, lsn), False
            while not is_done:
                is_done = flushing.done()
                assert read_all(table, lsn, 1) == rows
            assert flushing.result() and store.memtable_bytes == 0


def test_commits_take_precedence_over_rows_that_are_loaded_later(file):
    store, table = create(file)
    table.apply([(1,)], [(2, 21, "new")], 1, 0)
    store.flush(1)
    load(table, [(1, 10, "old"), (2, 20, "old"), (3, 30, "old")])
    assert read_all(table, 1) is None
    table.finish_load(1)
    assert read_all(table, 1) == read_all(table, 1, index=1) == [(2, 21, "new"), (3, 30, "old")]
    assert read_all(table, 0) is None


def test_commits_may_change_loaded_rows_before_their_index_entries_are_written(file):
    store, table = create(file)
    filler = table.begin_load(SCRATCH)
    load(table, [(1, 10, "old"), (2, 20, "old"), (3, 30, "old")], filler)
    table.apply([(3,)], [(1, 25, "old"), (2, 20, "new"), (4, 40, "new")], 1, 0)
    store.flush(1)
    load(table, [(4, 40, "old"), (5, 5, "old")], filler)
    filler.finish()
    table.finish_load(1)
    for index in range(3):
        assert read_all(table, 1, index) == [(1, 25, "old"), (2, 20, "new"), (4, 40, "new"), (5, 5, "old")]


@pytest.mark.parametrize("keys", [(1, 3), (4, 4)])
def test_duplicate_keys_fail_the_load(keys, file):
    _, table = create(file)
    filler = table.begin_load(SCRATCH)
    load(table, [(1, 0, ""), (2, 0, "")], filler)
    load(table, [(key, 0, "") for key in keys], filler)
    with pytest.raises(UnstorableError, match="same primary key"):
        filler.finish()


@pytest.mark.parametrize("key", ["1", 1.0, 10**50, "\udc80", object()], ids=lambda key: type(key).__name__)
def test_keys_of_another_type_are_declined(key, file):
    _, table = create(file)
    table.finish_load(0)
    assert table.get((key,), 0) is None


def test_file_is_encrypted_and_damage_is_detected(file):
    store, table = create(file)
    load(table, [(key, key, f"a secret value {make_text(key, 40)}") for key in range(2000)])
    table.finish_load(0)
    content = os.pread(file.fileno(), store.file_bytes, 0)
    assert len(content) > 50_000 and b"secret" not in content
    for at in range(100, len(content), 4000):
        os.pwrite(file.fileno(), bytes([content[at] ^ 1]), at)
    with pytest.raises(StoreError, match="damaged"):
        read_all(table, 0)


def test_file_stays_within_its_limit(file):
    _, table = create(file, 1 << 20)
    with pytest.raises(StoreError, match="size limit"):
        load(table, [(key, key, make_text(key, 1000)) for key in range(2000)])
    assert os.fstat(file.fileno()).st_size <= 1 << 20


def test_pages_of_replaced_rows_and_dropped_tables_are_reused(file):
    store, kept = create(file, 8 << 20)
    kept.finish_load(0)
    for lsn in range(1, 60):
        rows = [(key, lsn, make_text(key, 200)) for key in range(500)]
        dropped = store.create_table((KINDS, 3, [], [[(0, None)], [(2, None)]], []))
        load(dropped, rows)
        dropped.drop()
        kept.apply((), rows, lsn, lsn)
        store.flush(lsn)
        store.merge(quiet_s=3600)
    assert store.file_bytes < 1 << 20


def test_copies_of_a_file_encrypt_equal_pages_differently(file, tmp_path):
    store, table = create(file)
    load(table, [(key, key, make_text(key, 200)) for key in range(100)])
    store.save("volume", [(table, b"")], False)
    saved, written = os.pread(file.fileno(), store.file_bytes, 0), []
    for _ in range(2):
        with tempfile.TemporaryFile(dir=tmp_path, buffering=0) as copy:
            copy.write(saved)
            store = Store(copy, b"secret", 0, 1 << 30)
            table = store.open_table(store.read_saved()[1][0], SCHEMA)
            table.apply((), [(key, 0, make_text(100 + key, 200)) for key in range(100)], 1, 1)
            store.flush(1)
            store.save("volume", [(table, b"")], False)
            written.append(os.pread(copy.fileno(), store.file_bytes, 0))
    assert len(written[0]) == len(written[1]) and len(written[0]) % 4096 == 0
    # With a repeated key and nonce, the same change would give the same ciphertext.
    old, first, second = ({data[at : at + 4096] for at in range(0, len(data), 4096)} for data in (saved, *written))
    assert len(first - old) > 5 and first & second <= old | {bytes(4096)}


def test_a_longer_index_serves_the_scans_of_one_that_is_not_built_yet(file):
    store, table = create(file)
    rows = [(key, -key, "ab"[key % 2]) for key in range(10)]
    load(table, rows)
    table.finish_load(0)
    indexes = [*SCHEMA[3], [(2, None)], [(1, None), (2, None)]]
    new = table.redefine((KINDS, 3, [], indexes, []), [0, 1, 2], [1, 2, None, None], None, 1)
    assert read_all(table, 1) is None and read_all(new, 0) is None and read_all(new, 1, index=4) is None
    for _ in ("before the build", "after it"):
        assert list(new.scan(3, [(("a",), ("a",))], 1, 3, 1, False, False)) == rows[2:8:2]
        assert list(new.scan(3, EVERYTHING, 1, 2, 0, True, False)) == [rows[9], rows[7]]
        filler = new.begin_build(SCRATCH, 1)
        assert not filler.build()
        filler.finish()
    assert read_all(new, 1, index=4) == rows and store.memtable_bytes == 0


@pytest.mark.parametrize("seed", mark_seeds(range(8), default=(0, 1)))
def test_loads_and_builds_leave_no_outdated_entries(seed, file):
    rng, (store, table), lsn = random.Random(seed), create(file), 0
    initial = [(key, key % 3, "a") for key in range(60)]
    model = {row[0]: row for row in initial}

    def commit():
        nonlocal lsn
        for _ in range(rng.randrange(1, 5)):
            lsn, (deleted, *keys) = lsn + 1, rng.sample(range(70), 6)
            model.pop(deleted, None)
            model.update({key: (key, rng.randrange(3), rng.choice("ab")) for key in keys})
            table.apply([(deleted,)], [model[key] for key in keys], lsn, 0)
            store.flush(rng.randint(max(lsn - 2, 0), lsn))

    filler = table.begin_load(SCRATCH)
    for start in range(0, 60, 20):
        load(table, initial[start : start + 20], filler)
        commit()
    filler.finish()
    table.finish_load(lsn)
    table = table.redefine((KINDS, 3, [], [*SCHEMA[3], [(2, None)]], []), [0, 1, 2], [1, 2, None], None, lsn)
    filler = table.begin_build(SCRATCH, lsn)
    for step in (filler.build, filler.finish, lambda: store.flush(lsn)):
        commit()
        step()
        assert all(read_all(table, lsn, index) == sorted(model.values()) for index in range(4))


def test_an_old_snapshot_cannot_fill_the_file(file):
    store, table = create(file, 8 << 20)
    table.finish_load(0)
    for lsn in range(1, 100):
        table.apply((), [(key, 0, make_text(50 * lsn + key, 1000)) for key in range(50)], lsn, 1)
        store.flush(1, moves_all=True)
        assert lsn > 3 or read_all(table, 1, index=2) == [(key, 0, make_text(50 + key, 1000)) for key in range(50)]
    assert read_all(table, 1) is None and len(read_all(table, lsn)) == 50
