"""Test that the cost of a schema change does not depend on the size of the catalog."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from pathlib import Path

from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements
from aurora_mysql.catalog.model import Catalog, CatalogDelta, Table
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.engine import Engine
from tests.support.engine_world import LINES, World, with_world


def table(number: int) -> Table:
    return replace(LINES, id=number, name=f"line{number}")


async def create(world: World, first: int, count: int, *, stored: bool = False) -> None:
    """Create `count` tables in one schema change, and also in DuckDB if `stored` is set."""
    tables = [table(number) for number in range(first, first + count)]
    delta = CatalogDelta(tables={(t.database, t.name): t for t in tables}, next_table_id=first + count)
    statements = [sql for t in tables for sql in create_table_statements(t)] if stored else []
    await world.engine.schema.commit(world.session(), delta, statements)


def meta_bytes(engine: Engine) -> int:
    rows = engine.column_store.root.execute("SELECT sum(octet_length(v)) FROM vol.main.aurora_meta").fetchall()
    return int(rows[0][0])


def read_stored(engine: Engine, directory: Path) -> tuple[Catalog, int]:
    """Return the catalog and the LSN that a crash would leave in the file."""
    directory.mkdir()
    (directory / "file.duckdb").write_bytes(engine.column_store.path.read_bytes())
    with closing(ColumnStore(directory / "file.duckdb", threads=1, memory_limit_bytes=64 << 20, bootstrap=())) as found:
        return found.catalog(), found.applied_lsn()


def test_only_a_checkpoint_stores_the_catalog(tmp_path: Path) -> None:
    """The metadata would be too old if DuckDB checkpointed by itself, as by default after large transactions."""

    async def work(world: World) -> None:
        engine = world.engine
        await create(world, 10, 2, stored=True)
        checkpointed = engine.catalog, await engine.checkpoint()
        stored_bytes = meta_bytes(engine)
        await create(world, 20, 2, stored=True)
        fill = "CREATE TABLE vol.main.filler AS SELECT hash(range) FROM range(3000000)"
        await engine.apply_queue.run(engine.column_store.root.execute, fill)
        assert meta_bytes(engine) == stored_bytes
        assert read_stored(engine, tmp_path / "before") == checkpointed
        await engine.checkpoint()
        assert read_stored(engine, tmp_path / "after") == (engine.catalog, engine.visible_lsn)

    with_world(tmp_path, work)


def test_rows_of_a_dropped_table_are_not_applied(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        engine = world.engine
        await create(world, 10, 2, stored=True)
        dropped, kept = engine.catalog.tables_by_id[10], engine.catalog.tables_by_id[11]
        await world.put(dropped, (1, 2, 3))
        await world.put(kept, (1, 2, 3))
        delta = CatalogDelta(tables={(dropped.database, dropped.name): None})
        await engine.schema.commit(world.session(), delta, drop_table_statements([dropped]), lock=[dropped])
        assert engine._applier.rows_applied == 1
        assert engine.column_store.root.execute("FROM vol.main.t11").fetchall() == [(1, 2, 3)]

    with_world(tmp_path, work, apply_interval_s=600)


def test_memory_pressure_triggers_a_checkpoint(tmp_path: Path) -> None:
    """Each table takes half a megabyte until the next checkpoint, however few rows it has."""

    async def work(world: World) -> None:
        queue = world.engine.apply_queue
        for number in range(10, 50):
            await create(world, number, 1, stored=True)
            await world.put(world.engine.catalog.tables["d", f"line{number}"], (1, 2, 3))
        await world.engine.apply_queue.wait(world.engine.visible_lsn)
        assert queue.checkpointed_lsn > 0
        assert world.engine.failure is None

    with_world(tmp_path, work, memory_limit_bytes=64 << 20)
