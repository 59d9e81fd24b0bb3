"""Test that the row store survives a restart, and that it is discarded whenever it could be wrong."""

import random
import shutil
from dataclasses import replace
from functools import partial

import pytest

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine import commit_log
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.ordering import load_collation
from aurora_mysql.engine.rowstore import catch_up, layout, save_schedule, table_copy
from aurora_mysql.engine.rowstore.store_file import FILE_NAME, NEWEST
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.engine.verify import check_row_store
from aurora_mysql.errors import QuorumLostError
from aurora_mysql.redo.codec import encode_commit
from tests.support.engine_world import until
from tests.support.exhaustive import mark_seeds, mark_variants
from tests.support.restartable import with_restartable

CREATE = "CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(20), KEY (k))"


async def fill(instance, count=50):
    await instance.run(CREATE, "INSERT INTO t VALUES " + ", ".join(f"({n}, {n % 7}, 'Text {n}')" for n in range(count)))
    await instance.load()
    await instance.save()


@pytest.mark.parametrize("seed", mark_seeds(range(6), default=[0]))
def test_the_store_follows_writes_and_schema_changes_across_crashes(seed, tmp_path, monkeypatch):
    rng, added = random.Random(seed), []
    monkeypatch.setattr(table_copy, "MAX_INLINE_ROWS", rng.choice([3, 2000]))
    monkeypatch.setattr(table_copy, "SMALL_TABLE_ROWS", rng.choice([0, 10_000]))
    monkeypatch.setattr(commit_log, "encode_commit", partial(encode_commit, part_bytes=rng.choice([60, 1 << 20])))

    def make_statement(step):
        key, kind = rng.randrange(80), rng.randrange(12)
        if kind < 5:
            return f"UPDATE t SET k = {rng.randrange(7)}, s = 'é{step}' WHERE id BETWEEN {key} AND {key + 6}"
        if kind < 7:
            return f"REPLACE INTO t (id, k) VALUES ({key}, {step})" if kind == 5 else f"DELETE FROM t WHERE id = {key}"
        if kind == 7 or not added:
            added.append(f"c{step}")
            column = rng.choice([f"INT DEFAULT {step}", "VARCHAR(9) DEFAULT 'Aß'", "DATE"])
            return f"ALTER TABLE t ADD c{step} {column} {rng.choice(['', 'FIRST', 'AFTER k'])}"
        if kind == 8:
            return f"ALTER TABLE t DROP {added.pop(rng.randrange(len(added)))}"
        if kind == 9:
            added.append(f"r{step}")
            return f"ALTER TABLE t RENAME COLUMN {added.pop(0)} TO r{step}"
        return f"ALTER TABLE t ADD INDEX ({rng.choice([*added, 's', 'k, s'])})"

    async def work(instance):
        await fill(instance)
        for step in range(70):
            await instance.run(make_statement(step))
            engine, action = instance.engine, rng.randrange(14)
            if action < 2:
                await instance.save()
            elif action < 4:
                engine.row_store.file.flush(engine.row_store.file.store, engine.visible_lsn)
            elif action == 4:
                await engine.apply_queue.wait(engine.visible_lsn)
            elif action == 5:
                await instance.restart()
            if action in (5, 6):
                await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work, apply_interval_s=100.0)


@pytest.mark.parametrize("collation", ["latin1_general_ci", "latin1_general_cs", "latin1_swedish_ci"])
def test_an_index_that_was_saved_in_the_order_of_release_0_6_is_built_again(collation, tmp_path, monkeypatch, caplog):
    caplog.set_level("INFO")

    async def work(instance):
        with monkeypatch.context() as patch:
            patch.setattr(layout, "LATIN1_ORDERS", ())
            patch.setattr(layout, "find_sort_collation", lambda _: load_collation("utf8mb4_0900_as_cs"))
            await instance.run(f"CREATE TABLE t (s VARCHAR(9) PRIMARY KEY) COLLATE {collation}")
            await instance.run("INSERT INTO t VALUES ('_'), ('äa'), ('az')")
            await instance.load()
            await instance.save()
        for _ in range(2):
            await instance.restart()
            await instance.load()
            stored = instance.get_stored()
            await until(lambda stored=stored: not stored.copy.native.has_unbuilt_indexes)
            await instance.assert_stored()
            assert await check_row_store(instance.engine, instance.session.ctx, stored.keys.table) == []
            assert instance.loads == [] and caplog.text.count("its indexes are built again") == 1
            await instance.save()

    with_restartable(tmp_path, work)


def test_an_old_snapshot_does_not_hold_back_a_save(tmp_path):
    async def work(instance):
        await fill(instance)
        table, old = instance.get_stored().keys.table, instance.engine.begin(instance.session.ctx)
        await read_row(old, table, (1,))
        await instance.run("UPDATE t SET k = 99 WHERE id < 5")
        await instance.engine.checkpoint_for_shutdown()
        assert list(instance.get_stored().get((1,), old.snapshot_lsn)) == [(1, 1, "Text 1")]
        del instance.volume.records[:-1]
        instance.volume.records[0] = replace(instance.volume.records[0], lsn=0)  # no redo is left
        await instance.restart()
        assert list(instance.get_stored().get((1,), NEWEST)) == [(1, 99, "Text 1")] and instance.loads == []

    with_restartable(tmp_path, work)


def test_the_store_is_saved_regularly_and_encrypted(tmp_path, monkeypatch):
    monkeypatch.setattr(save_schedule, "SAVE_INTERVAL_S", 0.01)

    async def work(instance):
        await instance.run(CREATE, "INSERT INTO t VALUES (1, 1, 'a secret value')")
        await instance.load()
        path = tmp_path / FILE_NAME
        await until(lambda: instance.engine.row_store.saver._saved == instance.engine.row_store.saver._summarize())
        assert b"secret" not in path.read_bytes() and path.stat().st_mode & 0o777 == 0o600
        await instance.restart()
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work, root_key=RootKey.generate())


def test_the_cache_is_filled_after_a_restart(tmp_path):
    async def work(instance):
        await fill(instance, 3000)
        instance.engine.row_store.file.flush(instance.engine.row_store.file.store, NEWEST)
        await instance.engine.checkpoint_for_shutdown()
        await instance.run("DELETE FROM t WHERE id = 0")
        await instance.save()
        await instance.restart()
        reads = instance.engine.row_store.file.reads
        await instance.assert_stored()
        assert instance.engine.row_store.file.reads == reads > 20

    with_restartable(tmp_path, work)


def test_the_catch_up_waits_for_a_read_quorum_and_survives_a_shutdown(tmp_path, monkeypatch):
    monkeypatch.setattr(catch_up, "_RETRY_S", 0.001)

    async def work(instance):
        await fill(instance)
        await instance.run("UPDATE t SET k = 8 WHERE id = 1")
        await instance.engine.checkpoint()
        await instance.engine.close()
        attempts = []

        def refuse(*_):
            attempts.append(1)
            raise QuorumLostError("2 of 6 copies")

        redo = catch_up.RedoSource(instance.volume.id, refuse)
        engine = await Engine.open(tmp_path, instance_id="one", options=instance.options, redo=redo)
        await until(lambda: len(attempts) > 3)
        assert not engine.row_store.warming.is_warm
        await engine.checkpoint_for_shutdown()
        await engine.close()
        await instance.start()
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work)


def overwrite(path, offsets, data):
    with path.open("r+b") as file:
        for offset in offsets:
            file.seek(offset)
            file.write(data)


def trim_redo(instance, _):
    del instance.volume.records[:-1]


FAULTS = {
    "belongs to another volume": lambda instance, _: setattr(instance.volume, "id", "clone"),
    "has format 9": lambda _, path: overwrite(path, (12, 4096 + 12), b"\x09"),
    "encrypted with another key": lambda _, path: overwrite(path, (16, 4096 + 16), bytes(16)),
    "header is damaged": lambda _, path: overwrite(path, (900, 4096 + 900), bytes(16)),
    "is damaged": lambda _, path: overwrite(path, range(8192, path.stat().st_size, 512), bytes(32)),
    "has no saved state": lambda _, path: path.write_bytes(b"something else"),
    "which the volume no longer has": trim_redo,
}


@pytest.mark.parametrize("reason", FAULTS)
def test_an_unusable_file_is_discarded_with_a_reason(reason, tmp_path, caplog):
    async def work(instance):
        await fill(instance)
        await instance.run("UPDATE t SET k = 8 WHERE id = 1", "UPDATE t SET k = 9 WHERE id = 2")
        await instance.engine.checkpoint()
        await instance.engine.close()
        FAULTS[reason](instance, tmp_path / FILE_NAME)
        await instance.start()
        await instance.settle()
        (record,) = [one for one in caplog.records if "the row store's file is discarded" in one.msg]
        assert reason in record.args[0], "an encrypted cluster's log would hide the text of an exception"
        await instance.load()
        await instance.assert_stored()
        assert instance.loads == ["t"]

    with_restartable(tmp_path, work)


@pytest.mark.parametrize("later_commits", mark_variants([0, 1, 3], default=[1]))
@pytest.mark.parametrize("is_applied", [False, True])
def test_a_file_from_another_history_is_discarded(later_commits, is_applied, tmp_path, caplog):
    async def work(instance):
        await fill(instance)
        await instance.engine.checkpoint()
        await instance.engine.close()
        shutil.copytree(instance.path, tmp_path / "earlier")
        volume, lsn = instance.volume, instance.volume.vdl
        await instance.start()
        await instance.settle()
        await instance.run("UPDATE t SET s = 'lost' WHERE id = 1")
        await instance.save()
        await instance.engine.close()
        lost, instance.path = instance.path / FILE_NAME, tmp_path / "earlier"
        volume.records = list(volume.read(1, lsn))
        await instance.start()
        await instance.run(*[f"UPDATE t SET k = {10 + n} WHERE id = 2" for n in range(later_commits)])
        if is_applied:
            await instance.engine.checkpoint()
        await instance.engine.close()
        shutil.copy(lost, instance.path / FILE_NAME)
        await instance.start()
        await instance.settle()
        assert "is not in the volume's history" in caplog.text
        await instance.assert_stored()  # a table that was in the store returns by itself

    with_restartable(tmp_path / "first", work, apply_interval_s=100.0)


def test_the_catch_up_follows_copied_dropped_and_renamed_tables(tmp_path):
    async def work(instance):
        await fill(instance)
        for name in ("copied", "dropped", "renamed"):
            await instance.run(f"CREATE TABLE {name} SELECT * FROM t")
            await instance.load(name)
        await instance.save()
        await instance.run("UPDATE t SET k = k + 1", "UPDATE t SET k = k + 1", "ALTER TABLE copied MODIFY k CHAR(3)")
        await instance.run("DROP TABLE dropped", "RENAME TABLE renamed TO moved")
        await instance.engine.close()
        instance.loads.clear()
        await instance.start()
        for name in ("t", "copied", "moved"):
            await instance.assert_stored(name)
        assert instance.loads == []

    with_restartable(tmp_path, work)


@pytest.mark.parametrize("waiting_bytes", [0, 3000, 1 << 20])
def test_a_large_table_catches_up_however_far_it_is_behind(waiting_bytes, tmp_path, monkeypatch):
    monkeypatch.setattr(catch_up, "_MAX_WAITING_BYTES", waiting_bytes)

    async def work(instance):
        await fill(instance)
        await instance.run("UPDATE t SET k = k + 1", "UPDATE t SET k = k + 1")
        await instance.engine.checkpoint()
        await instance.run(*[f"UPDATE t SET k = k + 1 WHERE id = {n}" for n in range(30)])
        await instance.restart()
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work)


def test_a_table_that_was_saved_with_a_prepared_index_is_kept(tmp_path):
    async def work(instance):
        await fill(instance)
        await until(instance.engine.row_store.prepare_indexes(instance.get_stored().keys.table, [["id", "k"]]))
        await instance.run("UPDATE t SET k = 8 WHERE id = 1")
        await instance.save()
        await instance.run("ALTER TABLE t ADD KEY (id, k)")
        await instance.restart()
        await instance.assert_stored()
        assert instance.loads == []

    with_restartable(tmp_path, work)


@pytest.mark.parametrize(("failures", "loads"), [(3, []), (1000, ["t"])])
def test_a_large_table_survives_a_few_failed_reads_of_the_redo(failures, loads, tmp_path, monkeypatch):
    monkeypatch.setattr(catch_up, "_RETRY_S", 0)

    async def work(instance):
        await fill(instance)
        await instance.run("UPDATE t SET k = k + 1")
        await instance.engine.checkpoint()
        read, empty_results = instance.volume.read, [iter(())] * failures
        instance.volume.read = lambda *lsns: empty_results.pop() if empty_results else read(*lsns)
        await instance.restart()
        await instance.load()
        await instance.assert_stored()
        assert instance.loads == loads

    with_restartable(tmp_path, work)
