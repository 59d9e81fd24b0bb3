"""A subprocess that builds a DuckDB file with the database's state at an earlier time.

``python -m aurora_mysql.backup.materialise --data-dir D --cluster-id C --vdl N --until-us T --file F``

The first line of standard input is the cluster's root key, or empty. :class:`RestoredFile` reads the result.
"""

from __future__ import annotations

import argparse
import itertools
import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import duckdb
import msgpack
import pyarrow as pa

from aurora_mysql.backup.history import BackupHistory, RestorePoint
from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.encryption.core_dumps import disable_core_dumps
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.backlog import measure_batch
from aurora_mysql.engine.columnstore.crashed_tables import decode_crashed_ids
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.filesystem import open_read_only
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.duckdb_values import convert_fetched, fetch_all
from aurora_mysql.engine.rowstore.load_policy import LARGE_TABLE_ROWS
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.catalog_codec import decode_catalog
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.redo.record import Commit, Row
from aurora_mysql.redo.spilled_changes import measure_change
from aurora_mysql.sql.functions.bootstrap import bootstrap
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
#: DuckDB decompresses this many values of a column at once.
_VECTOR_ROWS = 2048


def materialise(
    state: RestorePoint,
    store_file: Path,
    *,
    threads: int,
    memory_bytes: int,
    root: RootKey | None = None,
    checkpoint_bytes: int = sys.maxsize,
) -> None:
    """Write `state` to the new file `store_file`, encrypted with `root` if that is given. See :func:`replay`.

    Raises:
        StorageError: if a chunk or a record can't be read, or the redo can't be applied.
    """
    state.write_file(store_file)
    column_store = ColumnStore(
        store_file, threads=threads, memory_limit_bytes=memory_bytes, bootstrap=bootstrap, root=root
    )
    try:
        # The file is new, so only the row can be at fault if one is rejected.
        replay(state, column_store, failed_before=range(sys.maxsize), checkpoint_bytes=checkpoint_bytes)
    finally:
        column_store.close()


def replay(
    state: RestorePoint,
    column_store: ColumnStore,
    *,
    failed_before: range,
    checkpoint_bytes: int = sys.maxsize,
    formats: Formats | None = None,
) -> None:
    """Apply the redo of `state` to the file of its checkpoint. See `CrashedTables` for `failed_before`.

    A checkpoint needs memory for all rows since the last one, so one follows each `checkpoint_bytes` of rows.
    Only with `formats` may the result have deltas, which :class:`RestoredFile` can't read.
    """
    applier = Applier(column_store, failed_before, LARGE_TABLE_ROWS, formats)
    counters = AutoIncrement(column_store.meta("counters"))
    applied_bytes = 0
    for batch in _batches(_commits(state, column_store.path.parent)):
        for commit in batch:
            counters.record_commit(commit)
        applier.apply(batch, counters.encode_if_changed())
        applied_bytes += sum(map(_measure_commit, batch))
        if applied_bytes >= checkpoint_bytes:
            applier.checkpoint()
            applied_bytes = 0
    applier.checkpoint()


def _measure_commit(commit: Commit) -> int:
    """Return the approximate size of a commit's rows. The redo of a large one is compressed."""
    return sum(map(measure_change, commit.changes)) if is_large(commit) else commit.size_bytes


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
        try:
            self._connection = open_read_only(path, root)
            if memory_bytes:
                self._limit_memory(memory_bytes)
        except duckdb.Error as error:
            raise StorageError(f"failed to open the restored file: {error}") from error

    def catalog(self) -> Catalog:
        rows = self._connection.execute("SELECT v FROM aurora_meta WHERE k = 'catalog'").fetchall()
        return decode_catalog(bytes(rows[0][0])) if rows else Catalog()

    def counters(self) -> dict[int, int]:
        """Return the next AUTO_INCREMENT values, by table id."""
        rows = self._connection.execute("SELECT v FROM aurora_meta WHERE k = 'counters'").fetchall()
        return msgpack.unpackb(bytes(rows[0][0]), strict_map_key=False) if rows else {}

    def rows(self, table: Table, batch_rows: int) -> Iterator[list[Row]]:
        """Yield all rows of `table`, given by its definition at that time, in batches.

        Raises:
            StorageError: if the table is marked as crashed, and may therefore lack rows.
        """
        self._refuse_crashed(table)
        names = ", ".join(quote(column.name) for column in table.columns)
        cursor = self._connection.cursor()
        cursor.execute("USE vol")
        cursor.execute(f"SELECT {names} FROM main.{table.physical_name}")
        types = [str(d[1]) for d in cursor.description or ()]
        while rows := cursor.fetchmany(batch_rows):
            yield convert_fetched(rows, types)

    def read_batches(self, table: Table, expressions: Sequence[str]) -> Iterator[pa.RecordBatch]:
        """Yield the values of DuckDB `expressions` for all rows of `table`. Raises like :meth:`rows`.

        If very large values exceed `memory_bytes`, this continues with a higher limit and smaller batches.
        """
        self._refuse_crashed(table)
        limit_bytes, batch_rows, done_rows = self._memory_bytes, _VECTOR_ROWS, 0
        query = f"SELECT {', '.join(expressions)} FROM main.{table.physical_name}"
        while True:
            try:
                # With one thread, each scan returns the rows in the same order.
                with self._connection.sql(f"{query} OFFSET {done_rows}").to_arrow_reader(batch_rows) as reader:
                    for batch in reader:
                        done_rows += batch.num_rows
                        yield batch
                break
            except (duckdb.OutOfMemoryException, OSError) as error:
                # Arrow's reader turns DuckDB's errors into OSError.
                if not limit_bytes or "Out of Memory Error" not in str(error):
                    raise
            limit_bytes, batch_rows = 2 * limit_bytes, max(batch_rows // 4, 1)
            if limit_bytes > system_memory.available_bytes() // 3:
                raise StorageError(f"the values of {table.database}.{table.name} are too large for the free memory")
            self._limit_memory(limit_bytes)
        if limit_bytes != self._memory_bytes:
            self._limit_memory(self._memory_bytes)

    def has_row(self, table: Table, condition: str) -> bool:
        """Return True if a row of `table` meets a DuckDB `condition`."""
        query = f"SELECT 1 FROM main.{table.physical_name} WHERE {condition} LIMIT 1"
        return bool(self._connection.execute(query).fetchall())

    def look_up(self, table: Table, keys: Sequence[Key]) -> Iterator[Row]:
        """Yield the rows of `table` that have one of the `keys`. Raises like :meth:`rows`."""
        self._refuse_crashed(table)
        layout = ArrowLayout(table)
        names = ", ".join(f"t.{quote(column.name)}" for column in table.columns)
        match = " AND ".join(f"t.{quote(name)} = k.k{number}" for number, name in enumerate(layout.key_names))
        remaining = iter(keys)
        while batch := list(itertools.islice(remaining, _LOOKUP_BATCH_KEYS)):
            self._connection.register("wanted_keys", layout.keys(batch))
            yield from fetch_all(
                self._connection.execute(
                    f"SELECT {names} FROM main.{table.physical_name} t, wanted_keys k WHERE {match}"
                )
            )
            self._connection.unregister("wanted_keys")

    def count_rows(self, table: Table) -> int:
        """Return the number of rows of `table`. Raises like :meth:`rows`."""
        self._refuse_crashed(table)
        ((count,),) = self._connection.execute(f"SELECT count(*) FROM main.{table.physical_name}").fetchall()
        return int(count)

    def _limit_memory(self, limit_bytes: int) -> None:
        self._connection.execute(f"SET memory_limit = '{limit_bytes} bytes'")

    def _refuse_crashed(self, table: Table) -> None:
        marked = self._connection.execute("SELECT v FROM aurora_meta WHERE k = 'crashed_tables'").fetchall()
        if marked and table.id in decode_crashed_ids(bytes(marked[0][0])):
            raise StorageError(f"{table.database}.{table.name} is marked as crashed")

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
    parser.add_argument("--until-us", type=int, required=True)
    parser.add_argument("--file", type=Path, required=True)
    parser.add_argument("--threads", type=int, default=1)
    options, history = start_replay_process(parser)
    root = history.store.root
    try:
        with history.at(options.until_us) as state:
            materialise(state, options.file, threads=options.threads, memory_bytes=options.memory_bytes, root=root)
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
