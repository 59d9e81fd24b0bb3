"""Test that no checkpoint gets runs that came from DuckDB or from replayed redo before both forms are compared."""

import pytest

from aurora_mysql.engine.copy_policy import Absence
from aurora_mysql.engine.rowstore.store_file import FILE_NAME
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.errors import CheckpointBlockedError
from aurora_mysql.storage.cache.block_file import INCOMPLETE_MARKER
from aurora_mysql.util.formats import READABLE_FORMATS, Format
from replicas.shared_runs import RunAdopter
from tests.support.run_world import manual_reviews, with_run_world  # noqa: F401
from tests.support.sharing_world import small_limits  # noqa: F401
from tests.unit.engine.rowstore.test_drafts import begin_with_columns


async def load_without_a_row(instance):
    loader = instance.engine.row_store.loader
    fetch = loader._fetch
    loader._fetch = lambda *arguments: (batch.slice(1) for batch in fetch(*arguments))
    instance.get_stored().unload()
    await instance.load()
    loader._fetch = fetch


async def assert_blocked(writer):
    kept = writer.checkpoints.all()
    await writer.run("UPDATE t SET k = k + 1 WHERE id = 200")
    with pytest.raises(CheckpointBlockedError):
        await writer.checkpointer.take()
    assert writer.checkpointer.rank == 0 and writer.checkpoints.all() == kept
    assert writer.checkpointer.describe_problem() == "the columnar copy and the runs of 'd.t' differ"


@pytest.mark.parametrize("lost", ["row store", "DuckDB file"])
def test_a_wrong_load_reaches_no_checkpoint_even_after_a_restart(tmp_path, lost):
    async def work(world):
        writer = await world.add_writer()
        await load_without_a_row(writer)
        for _ in range(2):
            await assert_blocked(writer)
            await writer.engine.checkpoint_for_shutdown()
            await writer.restart()
        assert writer.loads == ["t"]

        await writer.stop()
        (writer.path / FILE_NAME).unlink() if lost == "row store" else (writer.path / INCOMPLETE_MARKER).touch()
        await writer.start()
        await writer.warm()
        await writer.checkpointer.take()
        assert writer.checkpoints.all()[0].lsn == writer.engine.visible_lsn and len(await world.restore()) == 300

    with_run_world(tmp_path, work)


def test_a_wrong_load_that_was_saved_stays_unverified_if_its_replacement_is_not(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        await load_without_a_row(writer)
        await writer.save()
        writer.get_stored().unload()
        await writer.load()
        await writer.engine.copy_keeper.verify_tables()
        await writer.engine.checkpoint()
        await writer.restart()
        await assert_blocked(writer)

    with_run_world(tmp_path, work)


def test_a_copy_stays_if_its_table_is_loaded_again_before_the_drop(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        assert await writer.engine.copy_keeper.begin_drop(writer.get_table(), Absence.WRITTEN)
        await load_without_a_row(writer)
        await writer.engine.copy_keeper.review()
        assert writer.has_copy()
        await assert_blocked(writer)

    with_run_world(tmp_path, work)


def test_a_crashed_table_is_not_loaded_from_its_outdated_copy(tmp_path):
    async def work(world):
        writer, reader = await world.add_writer(), await world.add("reader")
        await reader.build_copy()
        reader.engine._applier.crashed.add(reader.get_table().id)
        await writer.insert(300, 400)
        await reader.follow()
        await reader.engine.apply_queue.flush(reader.engine.visible_lsn)
        reader.get_stored().unload()
        await reader.checkpointer.take()
        assert reader.loads == [] and reader.checkpoints.all()[0].lsn == writer.engine.visible_lsn
        await writer.engine.checkpoint_for_shutdown()
        await writer.restart(FILE_NAME)
        assert await writer.fetch("SELECT id FROM t WHERE id = 350") == [(350,)]

    with_run_world(tmp_path, work)


def test_the_whole_redo_rebuilds_no_runs_of_an_upgraded_cluster(tmp_path):
    async def work(world):
        writer = await world.add("writer", READABLE_FORMATS - {Format.RUN_CHECKPOINTS})
        adopter = RunAdopter(writer.engine, writer.file.shared, writer.volume.read)
        assert adopter.has_whole_log()
        await writer.checkpointer.take()
        assert not adopter.has_whole_log()

    with_run_world(tmp_path, work)


def test_a_correct_load_is_compared_and_then_published(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        writer.get_stored().unload()
        await writer.load()
        assert writer.engine.row_store.list_unverified() == [writer.get_stored()]
        await writer.run("DELETE FROM t WHERE id = 0")
        await writer.checkpointer.take()
        assert not writer.engine.row_store.list_unverified()
        assert writer.checkpoints.all()[0].lsn == writer.engine.visible_lsn and len(await world.restore()) == 299

    with_run_world(tmp_path, work)


def test_tables_of_redo_before_the_conversion_are_loaded_from_duckdb(tmp_path):
    async def work(world):
        writer = await world.add("writer")
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, KEY (k))")
        await writer.insert(0, 100)
        reader = await world.add("reader")
        assert (writer.loads, reader.loads) == ([], ["t"])
        assert writer.engine.copy_keeper.is_ready and not reader.engine.copy_keeper.is_ready
        await reader.engine.copy_keeper.review()
        assert reader.engine.copy_keeper.is_ready

        await writer.run("CREATE TABLE later (id INT PRIMARY KEY)")
        await reader.follow()
        assert reader.get_stored("later").readable is not None and reader.loads == ["t"]

    with_run_world(tmp_path, work)


def test_a_save_from_before_the_conversion_takes_later_tables_from_the_checkpoint(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add("writer")
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, KEY (k))")
        await writer.insert(0, 100)
        reader = await world.add("reader")
        await reader.save()
        await reader.stop()
        await writer.run("CREATE TABLE later (id INT PRIMARY KEY)")
        await writer.run("INSERT INTO later VALUES (7)")
        await writer.checkpointer.take()

        replayed, create = [], TableCopy.create_empty
        monkeypatch.setattr(TableCopy, "create_empty", lambda *given: replayed.append(create(*given)) or replayed[-1])
        (reader.path / INCOMPLETE_MARKER).touch()
        await reader.start()
        await reader.warm()
        assert await reader.fetch("SELECT id FROM later WHERE id = 7") == [(7,)]
        assert [one.is_dropped for one in replayed] == [True]

    with_run_world(tmp_path, work)


def test_a_difference_also_counts_for_a_draft_of_the_table(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        _, draft = await begin_with_columns(writer, "added")
        await writer.engine.copy_keeper.record_difference(writer.get_table())
        await draft.commit()
        await writer.settle()
        assert writer.engine.row_store.list_unverified() == [writer.get_stored()]

    with_run_world(tmp_path, work)
