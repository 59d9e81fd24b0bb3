"""A subprocess that builds a DuckDB file with the database's state at an earlier time.

``python -m aurora_mysql.backup.materialise --data-dir D --cluster-id C --vdl N --file F``

The first line of standard input is the cluster's root key, or empty. :class:`RestoredFile` reads the result.
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import sys
import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing
from pathlib import Path

import duckdb
import msgpack
import pyarrow as pa

from aurora_mysql.backup.history import BackupHistory, RestorePoint
from aurora_mysql.backup.restored_runs import restore_runs
from aurora_mysql.backup.table_filter import SkippedRowsError, select_tables
from aurora_mysql.catalog.duckdb_schema import name_delta_tables, quote
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import Rows
from aurora_mysql.encryption.core_dumps import disable_core_dumps
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.backlog import measure_batch
from aurora_mysql.engine.columnstore.connection import open_read_only
from aurora_mysql.engine.columnstore.crashed_tables import decode_crashed_ids
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.file_errors import is_spill_failure
from aurora_mysql.engine.columnstore.local_indexes import LARGE_TABLE_ROWS
from aurora_mysql.engine.columnstore.row_widths import VECTOR_ROWS, RowWidths
from aurora_mysql.engine.columnstore.snapshot import describe
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.duckdb_values import convert_fetched, fetch_batches
from aurora_mysql.errors import AuroraError, MySQLError, StorageError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.catalog_codec import decode_catalog
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.redo.record import Commit, Row
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.util import system_memory
from aurora_mysql.util.formats import Formats
from aurora_mysql.util.private_files import keep_files_private
from aurora_mysql.util.redaction import redact, redacted_traceback
from aurora_mysql.util.unused_packages import hide_pandas

#: Each batch scans the keys of the tables in which it replaces rows.
_BATCH_COMMITS = 50_000
_BATCH_ROWS = 50_000
_LOOKUP_BATCH_KEYS = 10_000
#: A checkpoint follows when the rows since the last one, or the memory that it would free, take 1/N of DuckDB's limit.
_CHECKPOINT_DIVISOR = 2
#: A restored file is read in batches of about this size. Rows are converted in smaller steps, since their sizes vary.
_READ_BYTES = 8 << 20
_STEPS_PER_READ = 16


def materialise(
    state: RestorePoint,
    store_file: Path,
    *,
    threads: int,
    memory_bytes: int,
    root: RootKey | None = None,
    storage_names: Collection[str] | None = None,
) -> None:
    """Write `state` to the new file `store_file`, encrypted with `root` if that is given.

    With `storage_names`, only those tables are sure to have the right rows.

    Raises:
        StorageError: if a chunk or a record can't be read, or the redo can't be applied.
    """
    if state.base.has_only_runs:
        options = EngineOptions(duckdb_threads=threads, core_threads=1, memory_limit_bytes=memory_bytes)
        with tempfile.TemporaryDirectory(dir=store_file.parent) as directory:
            asyncio.run(_copy_from_runs(state, Path(directory), options, storage_names)).rename(store_file)
        return
    state.write_file(store_file)
    column_store = ColumnStore(
        store_file, threads=threads, memory_limit_bytes=memory_bytes, bootstrap=bootstrap, root=root
    )
    try:
        with closing(column_store):
            # The file is new, so only the row can be at fault if one is rejected.
            replay(state, column_store, failed_before=range(sys.maxsize), storage_names=storage_names)
    except SkippedRowsError:
        store_file.unlink(missing_ok=True)
        materialise(state, store_file, threads=threads, memory_bytes=memory_bytes, root=root)


async def _copy_from_runs(
    state: RestorePoint, directory: Path, options: EngineOptions, storage_names: Collection[str] | None
) -> Path:
    """Apply the redo to the runs, and return a DuckDB file with copies of the tables."""
    async with restore_runs(state, directory, options) as engine:
        try:
            for table in engine.catalog.tables.values():
                if storage_names is None or table.storage_name in storage_names:
                    await engine.copy_keeper.build(table, is_final=True)
        except MySQLError as error:
            raise StorageError(f"the runs can't be read: {error.message}") from None
        await engine.checkpoint()
    return engine.column_store.path


def replay(
    state: RestorePoint,
    column_store: ColumnStore,
    *,
    failed_before: range,
    formats: Formats | None = None,
    storage_names: Collection[str] | None = None,
) -> None:
    """Apply the redo of `state` to the file of its checkpoint. See `CrashedTables` for `failed_before`.

    Only with `formats` may the result have deltas, which :class:`RestoredFile` can't read. See :func:`select_tables`
    for `storage_names`.
    """
    applier = Applier(column_store, failed_before, LARGE_TABLE_ROWS, formats)
    counters = AutoIncrement(column_store.meta("counters"))
    commits = _commits(state, column_store.path.parent)
    if storage_names is not None:
        commits = select_tables(commits, applier.catalog, storage_names)
    for batch in _batches(commits):
        for commit in batch:
            counters.record_commit(commit)
        applier.apply(batch, counters.encode_if_changed(batch[-1].lsn))
        unsaved_bytes = max(applier.unsaved_bytes, applier.reclaimable_bytes)
        if unsaved_bytes * _CHECKPOINT_DIVISOR >= column_store.memory.normal_bytes:
            applier.checkpoint()
    applier.checkpoint()


def _commits(state: RestorePoint, directory: Path) -> Iterator[Commit]:
    assembler = CommitAssembler(directory)
    for record in state.records():
        commit = assembler.feed(record)
        if commit is not None:
            yield commit


def _batches(commits: Iterator[Commit]) -> Iterator[list[Commit]]:
    batch: list[Commit] = []
    rows = 0
    for commit in commits:
        batch.append(commit)
        rows += measure_batch(CommitBatch.of(commit)).rows
        if len(batch) >= _BATCH_COMMITS or rows >= _BATCH_ROWS:
            yield batch
            batch, rows = [], 0
    if batch:
        yield batch


class RestoredFile:
    """Read-only, blocking access to a file built by this module. Use from one thread at a time.

    `memory_bytes` limits DuckDB's cache, which otherwise grows with the data that is read.
    """

    def __init__(self, path: Path, root: RootKey | None = None, *, memory_bytes: int = 0) -> None:
        self._memory_bytes = memory_bytes
        self._limit_bytes = 0
        try:
            self._connection = open_read_only(path, root)
            if memory_bytes:
                self._limit_memory(memory_bytes)
        except duckdb.Error as error:
            raise StorageError(f"failed to open the restored file: {error}") from error

    def catalog(self) -> Catalog:
        packed = self._read_meta("catalog")
        return decode_catalog(packed) if packed else Catalog()

    def counters(self) -> dict[int, int]:
        """Return the next AUTO_INCREMENT values, by table id."""
        packed = self._read_meta("counters")
        return msgpack.unpackb(packed, strict_map_key=False) if packed else {}

    def rows(self, table: Table, batch_rows: int) -> Iterator[Rows]:
        """Yield all rows of `table`, given by its definition at that time, in batches of up to about `batch_rows`.

        Raises:
            StorageError: if the table is marked as crashed, and may therefore lack rows.
        """

        def read(query: str, fitting_rows: int) -> Iterator[list[Row]]:
            with self._connection.cursor() as cursor:
                cursor.execute("USE vol").execute(query)
                types = describe(cursor)[1]
                while rows := cursor.fetchmany(min(fitting_rows // _STEPS_PER_READ + 1, batch_rows)):
                    yield convert_fetched(rows, types)

        batch: list[Row] = []
        size_bytes = 0
        for rows in self._scan(table, [quote(column.name) for column in table.columns], read):
            batch += rows
            size_bytes += Rows(rows).size_bytes
            if len(batch) >= batch_rows or size_bytes >= _READ_BYTES:
                yield Rows(batch)
                batch = []
                size_bytes = 0
        if batch:
            yield Rows(batch)

    def read_batches(self, table: Table, expressions: Sequence[str]) -> Iterator[pa.RecordBatch]:
        """Yield the values of DuckDB `expressions` for all rows of `table`. Raises like :meth:`rows`."""

        def read(query: str, fitting_rows: int) -> Iterator[pa.RecordBatch]:
            with self._connection.sql(query).to_arrow_reader(fitting_rows) as reader:
                yield from reader

        return self._scan(table, expressions, read)

    def _scan[Batch: (pa.RecordBatch, list[Row])](
        self, table: Table, expressions: Sequence[str], read: Callable[[str, int], Iterator[Batch]]
    ) -> Iterator[Batch]:
        """Yield the batches that `read` gets from a query, given the number of rows that fit into one.

        If very large values exceed `memory_bytes`, this continues with a higher limit and smaller batches.
        """
        self._refuse_incomplete(table)
        row_bytes = RowWidths(self._read_meta("row_widths")).estimate_bytes(table.storage_name, 1)
        fitting_rows = min(_READ_BYTES // (row_bytes + 1) + 1, VECTOR_ROWS)
        done_rows = 0
        query = f"SELECT {', '.join(expressions)} FROM main.{table.physical_name}"
        while True:
            try:
                # With one thread, each scan returns the rows in the same order.
                for batch in read(f"{query} OFFSET {done_rows}", fitting_rows):
                    done_rows += len(batch)
                    yield batch
                break
            except (duckdb.Error, OSError) as error:
                self._raise_limit(table, error)
            fitting_rows = max(fitting_rows // 2, 1)
        if self._limit_bytes != self._memory_bytes:
            self._limit_memory(self._memory_bytes)

    def _raise_limit(self, table: Table, error: Exception) -> None:
        """Double the memory limit if `error` is a lack of memory, and otherwise raise `error`."""
        # Arrow's reader turns DuckDB's errors into OSError.
        if not self._limit_bytes or not ("Out of Memory Error" in str(error) or is_spill_failure(error)):
            raise error
        if 2 * self._limit_bytes > system_memory.available_bytes() // 3:
            raise StorageError(f"the values of {table.database}.{table.name} are too large for the free memory")
        self._limit_memory(2 * self._limit_bytes)

    def has_row(self, table: Table, condition: str) -> bool:
        """Return True if a row of `table` meets a DuckDB `condition`."""
        query = f"SELECT 1 FROM main.{table.physical_name} WHERE {condition} LIMIT 1"
        return bool(self._connection.execute(query).fetchall())

    def look_up(self, table: Table, keys: Sequence[Key]) -> Iterator[Row]:
        """Yield the rows of `table` that have one of the `keys`, some perhaps twice. Raises like :meth:`rows`."""
        self._refuse_incomplete(table)
        layout = ArrowLayout(table)
        names = ", ".join(f"t.{quote(column.name)}" for column in table.columns)
        match = " AND ".join(f"t.{quote(name)} = k.k{number}" for number, name in enumerate(layout.key_names))
        remaining = iter(keys)
        while batch := list(itertools.islice(remaining, _LOOKUP_BATCH_KEYS)):
            self._connection.register("wanted_keys", layout.keys(batch))
            query = f"SELECT {names} FROM main.{table.physical_name} t, wanted_keys k WHERE {match}"
            while True:
                try:
                    for rows in fetch_batches(self._connection.execute(query)):
                        yield from rows
                    break
                except duckdb.Error as error:
                    self._raise_limit(table, error)
            self._connection.unregister("wanted_keys")

    def count_rows(self, table: Table) -> int:
        """Return the number of rows of `table`. Raises like :meth:`rows`."""
        self._refuse_incomplete(table)
        ((count,),) = self._connection.execute(f"SELECT count(*) FROM main.{table.physical_name}").fetchall()
        return int(count)

    def _limit_memory(self, limit_bytes: int) -> None:
        self._connection.execute(f"SET memory_limit = '{limit_bytes} bytes'")
        self._limit_bytes = limit_bytes

    def _read_meta(self, key: str) -> bytes | None:
        rows = self._connection.execute("SELECT v FROM aurora_meta WHERE k = $1", [key]).fetchall()
        return bytes(rows[0][0]) if rows else None

    def _refuse_incomplete(self, table: Table) -> None:
        marked = self._read_meta("crashed_tables")
        if marked and table.id in decode_crashed_ids(marked):
            raise StorageError(f"{table.database}.{table.name} is marked as crashed")
        con = self._connection
        for name in name_delta_tables(table.id):
            exists = "SELECT 1 FROM duckdb_tables() WHERE 'vol.main.' || table_name = $1"
            if con.execute(exists, [name]).fetchall() and con.sql(f"FROM {name} LIMIT 1").fetchall():
                raise StorageError(f"the file has changes of {table.database}.{table.name} that are not merged")

    def close(self) -> None:
        self._connection.close()


def start_replay_process(parser: argparse.ArgumentParser) -> tuple[argparse.Namespace, BackupHistory]:
    """Set up a subprocess that replays redo. Parse the common options with those of `parser`, and read the root key."""
    parser.add_argument("--data-dir", type=Path, required=True)
    parser.add_argument("--cluster-id", required=True)
    parser.add_argument("--vdl", "--lsn", type=int, required=True)
    parser.add_argument("--medium", type=ChunkBackend.from_json, default=ChunkBackend())
    parser.add_argument("--memory-bytes", type=int, default=512 << 20)
    options = parser.parse_args()
    root = prepare_replay_process()
    return options, BackupHistory(options.data_dir, options.cluster_id, options.vdl, options.medium, root)


def prepare_replay_process() -> RootKey | None:
    """Lower this process's priority, protect its files and memory, and return the root key from standard input."""
    hide_pandas()
    keep_files_private()
    root = RootKey.from_line(sys.stdin.buffer.readline())
    if root is not None:
        disable_core_dumps()
    os.nice(5)  # the running cluster has priority
    return root


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--file", type=Path, required=True)
    parser.add_argument("--threads", type=int, default=1)
    parser.add_argument("--tables", nargs="*", help="the storage names of the tables to replay (default: all)")
    options, history = start_replay_process(parser)
    root = history.store.root
    try:
        with history.at(None) as state:
            materialise(
                state,
                options.file,
                threads=options.threads,
                memory_bytes=options.memory_bytes,
                root=root,
                storage_names=options.tables,
            )
    except AuroraError as error:
        print(error if root is None else redact(error), file=sys.stderr)
        return 1
    except Exception as error:
        if root is None:
            raise
        print(redacted_traceback(error), file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
