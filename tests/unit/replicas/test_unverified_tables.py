"""Test that no checkpoint gets runs that came from DuckDB or from replayed redo before both forms are compared."""

import pytest

from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.store_file import FILE_NAME
from aurora_mysql.engine.rowstore.unverified_tables import MARKER_NAME
from aurora_mysql.errors import CheckpointBlockedError
from tests.support.run_world import manual_reviews, with_run_world  # noqa: F401
from tests.support.sharing_world import small_limits  # noqa: F401


def lose_a_row_in_loads(patch):
    fetch = TableLoader._fetch
    patch.setattr(TableLoader, "_fetch", lambda *arguments: (batch.slice(1) for batch in fetch(*arguments)))


def test_a_wrong_load_reaches_no_checkpoint_even_after_a_restart(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer()
        await writer.engine.row_store.save_for_shutdown()
        assert (writer.path / MARKER_NAME).exists()
        with monkeypatch.context() as patch:
            lose_a_row_in_loads(patch)
            await writer.restart()
            assert writer.checkpointer.rank > 0
            writer.get_stored().unload()
            await writer.load()
        kept = writer.checkpoints.all()
        for _ in range(2):
            await writer.run("UPDATE t SET k = k + 1 WHERE id = 200")
            with pytest.raises(CheckpointBlockedError):
                await writer.checkpointer.take()
            assert writer.checkpointer.rank == 0 and writer.checkpoints.all() == kept
            assert writer.checkpointer.describe_problem() == "the columnar copy and the runs of 'd.t' differ"
            await writer.engine.checkpoint_for_shutdown()
            await writer.restart()
        assert writer.loads == ["t"]

        await writer.restart(FILE_NAME)
        await writer.checkpointer.take()
        assert writer.checkpoints.all() != kept and len(await world.restore()) == 300

    with_run_world(tmp_path, work)


def test_a_correct_load_is_compared_and_then_published(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        writer.get_stored().unload()
        await writer.load()
        assert writer.engine.copy_keeper.list_unverified() == {writer.get_table().storage_name}
        await writer.run("DELETE FROM t WHERE id = 0")
        await writer.checkpointer.take()
        assert not writer.engine.copy_keeper.list_unverified()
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
