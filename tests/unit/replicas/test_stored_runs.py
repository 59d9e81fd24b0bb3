"""Test that a checkpoint of runs stays readable, also by a release that computes other keys.

`runs_0.7.tar.zst` has the volume of such a checkpoint. Once that version is released, the file must never change.
Until then, `RECORD_RUNS=1` makes the first test write it again.
"""

import asyncio
import os
import shutil
import tarfile
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from aurora_mysql.backup.history import RestorePoint
from aurora_mysql.cluster.commands.restored_state import verify_state
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore import layout, table_copy
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.store_file import FILE_NAME as ROW_STORE
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.transaction import table_loads
from aurora_mysql.errors import MySQLError, StorageError
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.storage.checkpoints.store import Checkpoint
from replicas.shared_runs import RunAdopter
from replicas.stored_runs import open_stored_runs, prove_runs
from tests.support.engine_world import until
from tests.support.run_world import manual_reviews, with_run_world  # noqa: F401
from tests.support.sharing_world import small_limits  # noqa: F401

RECORDED = Path(__file__).with_name("runs_0.7.tar.zst")
#: This key exists only for the test.
KEY = RootKey.from_line(
    b"a7f7a8526254c1a19697ac85ea265b1c 3c2db95526b6762e33d195cb01295091c3432dab47e7035b45ecf5e8ff6cff82\n"
)
VALUES = {
    "BIGINT": "-9223372036854775808", "BIGINT UNSIGNED": "18446744073709551615", "FLOAT": "1.5", "DOUBLE": "-1e300",
    "DECIMAL(9, 2)": "-12.5", "DECIMAL(60, 20)": "1e30", "BIT(9)": "257", "YEAR": "2155", "DATE": "'2024-02-29'",
    "DATETIME(6)": "'9999-12-31 23:59:59.999999'", "TIMESTAMP": "'2024-01-02 03:04:05'", "TIME(3)": "'-838:00:00.5'",
    "CHAR(9)": "'Straße'", "VARCHAR(9) CHARSET latin1": "'Ärger'", "VARCHAR(9) COLLATE utf8mb4_general_ci": "'é '",
    "VARBINARY(9)": "X'00FF'", "ENUM('b', 'a')": "'a'", "SET('x', 'y')": "'x,y'",
}  # fmt: skip
STATEMENTS = [
    "CREATE TABLE kinds (" + ", ".join(f"c{at} {kind}, KEY (c{at})" for at, kind in enumerate(VALUES)) + ")",
    f"INSERT INTO kinds VALUES ({', '.join(VALUES.values())}), (0{', NULL' * (len(VALUES) - 1)})",
    "CREATE TABLE t (id VARCHAR(9) PRIMARY KEY, gone INT, s LONGTEXT, u VARCHAR(9), UNIQUE (u(2)), KEY (u))",
    "INSERT INTO t VALUES ('A', 1, REPEAT('long', 400000), 'one'), ('b', 2, '', 'two'), ('c', 3, '', 'six')",
    "CREATE TABLE terms (id INT PRIMARY KEY, s TEXT, j JSON, g POINT NOT NULL, FULLTEXT (s), SPATIAL (g),"
    " KEY ((CAST(j AS UNSIGNED ARRAY))))",
    "INSERT INTO terms VALUES (1, 'quick brown', '[1, 2]', POINT(1, 2)), (2, 'lazy brown', '[3]', POINT(9, 9))",
    "ALTER TABLE t DROP gone, ADD added INT DEFAULT 7",
    "DELETE FROM t WHERE id = 'c'",
]
T_ROWS = [("A", 1_600_000, "one", 7), ("b", 0, "two", 7)]
T_QUERY = "SELECT id, LENGTH(s), u, added FROM t"


async def fill(world):
    writer = await world.add("writer")
    for sql in STATEMENTS:
        await writer.run(sql)
        await writer.flush()
    await writer.checkpointer.take()
    return writer


def test_a_recorded_checkpoint_has_todays_rows_and_keys(tmp_path):
    async def work(world):
        writer = await fill(world)
        expected = {name: await world.restore(name) for name in ("kinds", "t", "terms")}
        if os.environ.get("RECORD_RUNS"):
            with tarfile.open(RECORDED, "w:zst") as archive:
                archive.add(tmp_path / "volume", "volume", filter=lambda one: None if ".lock" in one.name else one)
        with tarfile.open(RECORDED) as archive:
            archive.extractall(tmp_path / "recorded")
        store = world.open_store(path=tmp_path / "recorded")
        (checkpoint,) = store.all()
        (directory := tmp_path / "opened").mkdir()
        async with open_stored_runs(store, checkpoint, directory, writer.options, bootstrap) as engine:
            await prove_runs(engine)
        for name, rows in expected.items():
            found = await world.restore(name, store=store, lsn=checkpoint.lsn)
            assert len(found) == 2 and sorted(map(repr, found)) == sorted(map(repr, rows)), name

    with_run_world(tmp_path, work, KEY)


@pytest.mark.parametrize(
    ("renamed", "work_done"),
    [("order in", "indexes are built"), ("of the first", "rows are stored"), ("equality in", "rows are stored")],
)
@pytest.mark.parametrize("lost_files", [(), (ROW_STORE,)])
def test_other_keys_are_computed_from_the_rows(
    tmp_path, monkeypatch, caplog, renamed, work_done, lost_files
):
    name_indexes = StoreLayout.name_indexes

    def name_differently(one):
        return [[(name, key.replace(renamed, "new")) for name, key in parts] for parts in name_indexes(one)]

    async def work(world):
        writer = await fill(world)
        await writer.drop_copy()
        await writer.run("INSERT INTO t VALUES ('d', '', 'ten', 8)")
        await writer.engine.row_store.saver.save(5)
        await writer.run("UPDATE t SET added = 9 WHERE id = 'D'")
        await writer.stop()
        monkeypatch.setattr(StoreLayout, "name_indexes", name_differently)
        for name in lost_files:
            (writer.path / name).unlink()
        await writer.start()
        await writer.warm()
        rows = [*T_ROWS, ("d", 0, "ten", 9)]
        assert await writer.fetch(f"{T_QUERY} ORDER BY id") == rows and not writer.has_copy()
        assert f"other keys for 'd.t', so its {work_done} again" in caplog.text
        await until(lambda: not writer.get_stored().copy.native.has_unbuilt_indexes)
        assert await writer.fetch(f"{T_QUERY} WHERE u >= 'TEN' ORDER BY u") == [rows[2], rows[1]]
        for values in ("'a', '', 'new', 0", "'e', '', 'TWENTY', 0"):
            with pytest.raises(MySQLError, match="Duplicate entry"):
                await writer.run(f"INSERT INTO t VALUES ({values})")
        await writer.checkpointer.take(needs_proof=True)
        caplog.clear()
        assert len(await world.restore()) == 3 and "other keys" not in caplog.text

    monkeypatch.setattr("replicas.checkpointer.verify_checkpoint", prove_in_process)
    with_run_world(tmp_path, work)


def test_keys_that_become_equal_lose_no_row(tmp_path, monkeypatch):
    name_indexes, project_normalized = StoreLayout.name_indexes, layout.project_normalized

    async def work(world):
        writer = await world.add("writer")
        await writer.run("CREATE TABLE t (id VARCHAR(9) COLLATE utf8mb4_0900_as_ci PRIMARY KEY)")
        await writer.run("CREATE TABLE other (id VARCHAR(9) PRIMARY KEY)", "INSERT INTO t VALUES ('e'), ('é'), ('x')")
        await writer.checkpointer.take()
        await writer.drop_copy()
        other = writer.get_table("other")
        await writer.stop()
        with monkeypatch.context() as patch:
            patch.setattr(StoreLayout, "name_indexes", lambda one: [[("id", "new")], *name_indexes(one)[1:]])
            patch.setattr(layout, "project_normalized", lambda _, *it, **more: project_normalized(other, *it, **more))
            patch.setattr(table_loads, "MAX_ABSENT_S", 0.2)
            patch.setattr(RunAdopter, "has_whole_log", lambda _: False)
            await writer.start()
            writer.warm_up.start([])
            writer.warm_up.mark_current()
            with pytest.raises(MySQLError, match="no checkpoint can be opened"):
                await writer.fetch("SELECT * FROM t")
        await writer.restart()
        assert len(await writer.fetch("SELECT * FROM t")) == 3

    with_run_world(tmp_path, work)


def test_a_verification_needs_no_checkpoint_and_tells_a_full_disk_from_damage(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer(10)
        await writer.insert(10, 3000)
        store, config = world.open_store(), SimpleNamespace(duckdb_threads=1, memory_limit_bytes=256 << 20)

        async def verify(base):
            point = RestorePoint(store, world.volume.read, base, world.volume.records[-1].lsn, None)
            with tempfile.TemporaryDirectory(dir=tmp_path) as directory:
                return await asyncio.to_thread(verify_state, point, Path(directory), None, config)

        for base in (store.all()[0], Checkpoint(0, 0, 1, "cluster", ())):
            assert (await verify(base)).rows == 3000
        monkeypatch.setattr(StoreFile, "is_full", lambda *_: True)
        monkeypatch.setattr(StoreFile, "update_limit", lambda _, native: native.set_file_limit(1 << 20) or 1 << 20)
        monkeypatch.setattr(table_copy, "MAX_INLINE_ROWS", 50)
        with pytest.raises(StorageError, match="No space left on device"):
            await verify(store.all()[0])

    with_run_world(tmp_path, work)


async def prove_in_process(store, checkpoint, directory, *_):
    """A subprocess would have the unpatched names."""
    (directory := directory / "opened").mkdir()
    async with open_stored_runs(store, checkpoint, directory, EngineOptions(), bootstrap) as engine:
        await prove_runs(engine)
    shutil.rmtree(directory)
    return 0.0
