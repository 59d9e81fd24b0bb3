"""Reads a restored state from the runs of its checkpoint. Only the changes of the later redo take space on the disk."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, closing, contextmanager
from pathlib import Path

import duckdb
import pyarrow as pa

from aurora_mysql.backup.history import RestorePoint
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import FetchError, RunView, StoreError
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.columnstore.arrow_slots import ArrowSlots
from aurora_mysql.engine.columnstore.file_errors import FileAccessError, find_file_failure
from aurora_mysql.engine.columnstore.snapshot import put_rows, put_source
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.run_source import RunSource
from aurora_mysql.errors import ChunkUnavailableError, DamagedFileError, StorageError
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from replicas.replay import ingest_records
from replicas.stored_runs import open_stored_runs, prove_runs, require_all_tables


@asynccontextmanager
async def restore_runs(state: RestorePoint, directory: Path, options: EngineOptions) -> AsyncIterator[Engine]:
    """Yield an engine in the empty `directory` whose runs have `state`. Raises StorageError."""
    async with open_stored_runs(state.store, state.base, directory, options, bootstrap) as engine:
        await ingest_records(engine, state.records())
        await engine.apply_queue.wait(engine.visible_lsn)
        for table in engine.catalog.tables.values():
            if (stored := engine.row_store.table(table.id)) is not None and stored.copy is not None:
                await stored.copy.wait_until_idle()
        require_all_tables(engine)
        yield engine


class RestoredRuns:
    """Blocking access like that of `RestoredFile`, for a thread without an event loop. Raises StorageError."""

    def __init__(self, state: RestorePoint, directory: Path, *, threads: int, memory_bytes: int) -> None:
        options = EngineOptions(duckdb_threads=threads, core_threads=1, memory_limit_bytes=memory_bytes)
        self._runner, self._stack = asyncio.Runner(), AsyncExitStack()
        try:
            self._engine = self._runner.run(self._stack.enter_async_context(restore_runs(state, directory, options)))
        except BaseException:
            self._runner.close()
            raise

    def catalog(self) -> Catalog:
        return self._engine.catalog

    def prove(self) -> None:
        """Compare all rows and indexes with their sums."""
        with _converting_errors():
            self._runner.run(prove_runs(self._engine))

    def count_rows(self, table: Table) -> int:
        return int(self._query(table, "SELECT count(*)", "")[0][0])

    def has_row(self, table: Table, condition: str) -> bool:
        """Return True if a row of `table` meets a DuckDB `condition`."""
        return bool(self._query(table, "SELECT 1", f"WHERE {condition} LIMIT 1"))

    def read_batches(self, table: Table, expressions: Sequence[str]) -> Iterator[pa.RecordBatch]:
        """Yield the values of DuckDB `expressions` for all rows of `table`, in batches of a few megabytes."""
        with self._open(table) as (source, slots):
            for batch in source.read(source.schema.names, {}):
                rows = put_rows(slots, source.layout, pa.Table.from_batches([batch]))
                with slots.cursor.sql(f"SELECT {', '.join(expressions)} FROM {rows}").to_arrow_reader() as reader:
                    yield from reader
                slots.clear()

    def _query(self, table: Table, selection: str, clauses: str) -> list[tuple[int]]:
        with self._open(table) as (source, slots):
            relation = put_source(slots, source.layout, source)
            return list(slots.cursor.sql(f"{selection} FROM {relation} {clauses}").fetchall())

    @contextmanager
    def _open(self, table: Table) -> Iterator[tuple[RunSource, ArrowSlots]]:
        engine, name = self._engine, f"{table.database}.{table.name}"
        if table.id in engine.crashed:
            raise StorageError(f"{name} is marked as crashed")
        stored, lsn = engine.row_store.table(table.id), engine.visible_lsn
        if stored is None or (copy := stored.copy) is None or (view := RunView.open(copy.native, lsn)) is None:
            raise StorageError(f"the runs lack {name}")
        source = RunSource(engine.run_scans, copy, view, lsn, engine.layout_of(table), NoSession())
        with closing(source), engine.column_store.root.cursor() as cursor, _converting_errors(source):
            yield source, ArrowSlots(cursor)

    def close(self) -> None:
        with closing(self._runner):
            self._runner.run(self._stack.aclose())


@contextmanager
def _converting_errors(source: RunSource | None = None) -> Iterator[None]:
    try:
        yield
    except FetchError as error:
        raise ChunkUnavailableError(f"the runs can't be read: {error}") from None
    except StoreError as error:
        raise DamagedFileError(f"the runs are damaged: {error}") from None
    except (FileAccessError, duckdb.Error) as error:
        if source is not None and source.failure is not None:
            raise DamagedFileError(f"the runs are damaged: {source.failure}") from None
        if (cause := error.__cause__ if isinstance(error, FileAccessError) else find_file_failure(error)) is None:
            raise
        raise ChunkUnavailableError(f"the runs can't be read: {cause}") from None
