"""An instance's DuckDB file: a disposable columnar copy of the data at `applied_lsn`.

The file is attached as ``vol`` without a write-ahead log. After a crash it reverts to the last CHECKPOINT, including
its `applied_lsn` and catalog, and the redo log is replayed. Between explicit checkpoints DuckDB writes only free
blocks, so the last checkpoint's state can be stored while commits are applied.

The locked configuration keeps SQL away from other files, extensions and Python variables, but it is no sandbox. SQL can
still read the database file itself (``read_blob``), read any table by name (``query_table``) and force a checkpoint.
Privileges and the file's consistency therefore depend on the SQL layer: it writes every statement itself, and passes a
client's text only as a parameter, a quoted literal or a quoted name (tests/unit/sql/bind/test_duckdb_quoting.py).
"""

from __future__ import annotations

import logging
import math
import os
import shutil
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path

import duckdb
import msgpack

from aurora_mysql.catalog.collations.keys import collation_key, evaluate_key_call
from aurora_mysql.catalog.column_conversion import mysql_convert
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.columnstore.arrow_slots import ArrowSlots, Slot
from aurora_mysql.engine.columnstore.block_evictor import BlockEvictor
from aurora_mysql.engine.columnstore.connection import attach, connect, lock_configuration
from aurora_mysql.engine.columnstore.delta import Delta
from aurora_mysql.engine.columnstore.eviction_queues import EvictionQueues
from aurora_mysql.engine.columnstore.memory_limit import MemoryLimit
from aurora_mysql.engine.columnstore.scan_counters import ScanCounters
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.errors import CheckpointBlockedError
from aurora_mysql.redo.catalog_codec import decode_catalog, decode_delta, encode_catalog
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.geometry import HEADER_BYTES
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.temporary_space import SPILL_FOLDER

log = logging.getLogger(__name__)

#: Registers the SQL layer's macros and functions in a new DuckDB instance, before the configuration is locked.
Bootstrap = Callable[[duckdb.DuckDBPyConnection], None]


#: Prefix of the `aurora_meta` keys under which earlier releases stored the changes after the full catalog.
_CATALOG_DELTA_PREFIX = "catalog+"
#: The `aurora_meta` key of :attr:`ColumnStore.uncopied`.
UNCOPIED_KEY = "uncopied_tables"
#: A threshold that disables automatic checkpoints, since the file is frozen between explicit ones.
_NO_AUTO_CHECKPOINT = "1TB"
#: Minimum size that a checkpoint writes.
_CHECKPOINT_BYTES = 4 << 20
#: Niceness added to DuckDB's worker threads.
_WORKERS_NICE = 5


class ColumnStore:
    """A DuckDB instance with one attached file.

    Any thread may borrow a cursor, which belongs to one thread at a time. Only the applier's connection writes ``vol``.

    Args:
        root: the root key of an encrypted cluster, used for the file and for spilled data.
        file: the file at `path`, if it is open already. It is closed with the column store.
        metadata: the result of `Applier.describe_state`, with which a new file begins.
    """

    def __init__(
        self,
        path: Path,
        *,
        threads: int,
        memory_limit_bytes: int,
        bootstrap: Sequence[Bootstrap],
        root: RootKey | None = None,
        file: BlockFile | None = None,
        metadata: bytes | None = None,
    ) -> None:
        self.path = path
        self.threads = threads
        #: The id of the applier's thread while that is changing DuckDB. See :meth:`working`.
        self._working_thread: int | None = None
        #: The changes up to `applied_lsn` that the tables lack, by `Table.storage_name`. It is replaced, never changed.
        self.deltas: Mapping[str, Delta] = {}
        #: True while a checkpoint could claim commits that neither the tables nor the delta tables have.
        self.may_lack_rows = False
        #: True while `aurora_meta` is older than the tables, so that the file must not be checkpointed.
        self.has_old_metadata = False
        #: The storage names of new tables to which the applier has not written yet. Reading one needs no query.
        self.unwritten: set[str] = set()
        #: Held while a COMMIT changes `deltas`, and while a snapshot that needs the matching ones begins.
        self.delta_lock = threading.Lock()
        self.file = file or BlockFile(path, root)
        spill = path.with_name(SPILL_FOLDER)
        spill.mkdir(exist_ok=True)
        self.scans = ScanCounters(spill)
        before = _list_native_threads()
        self._root = connect(
            threads,
            {
                # DuckDB keeps freed memory up to these sizes, whose defaults suit a limit of 1 GiB.
                "allocator_flush_threshold": f"{min(memory_limit_bytes, 1 << 30) // 8} bytes",
                "allocator_bulk_deallocation_flush_threshold": f"{min(memory_limit_bytes, 1 << 30) // 2} bytes",
                "checkpoint_threshold": _NO_AUTO_CHECKPOINT,
            },
        )
        # DuckDB's threads mostly run long queries, so threads that serve clients and commits get priority.
        for thread in _list_native_threads() - before:
            with suppress(ProcessLookupError):  # the thread has already exited
                # Add to the current niceness: the service may run under `nice`, and only root can lower it.
                niceness = os.getpriority(os.PRIO_PROCESS, thread)
                os.setpriority(os.PRIO_PROCESS, thread, niceness + _WORKERS_NICE)
        connection = self._root
        # With a cursor of its own, the limit can be raised even after the applier's transaction has failed.
        self.memory = MemoryLimit(connection.cursor(), memory_limit_bytes, self.file.size)
        files = attach(connection, path, root, self.file, is_read_only=False, before_read=self._pause_for_eviction)
        # Only :meth:`close` knows whether the tables have all the commits that the file would claim.
        connection.execute("PRAGMA disable_checkpoint_on_shutdown")
        connection.create_function("mysql_collation_key", evaluate_key_call, ["VARCHAR", "VARCHAR"], "VARCHAR")
        connection.create_function("mysql_collation_key_4", collation_key, ["VARCHAR", "VARCHAR"], "VARCHAR")
        connection.create_function("mysql_convert", mysql_convert, ["VARCHAR", "VARCHAR"], "VARCHAR")
        connection.execute("CREATE TABLE IF NOT EXISTS vol.main.aurora_meta (k VARCHAR, v BLOB)")
        connection.execute("CREATE TABLE IF NOT EXISTS vol.main.aurora_applied (lsn UBIGINT)")
        if connection.execute("SELECT count(*) FROM vol.main.aurora_applied").fetchall() == [(0,)]:
            lsn, entries = (0, {}) if metadata is None else msgpack.unpackb(metadata)
            connection.execute(f"INSERT INTO vol.main.aurora_applied VALUES ({lsn:d})")
            if entries:
                self.put_meta(entries)
        #: The estimated rows of the tables that DuckDB lacks, by `Table.storage_name`. It is replaced, never changed.
        self.uncopied: Mapping[str, int] = msgpack.unpackb(self.meta(UNCOPIED_KEY) or b"\x80")
        for step in bootstrap:
            step(connection)
        lock_configuration(connection)
        #: A cursor outside ``vol``. Inside it, each query would count as a commit newer than all open transactions.
        self._stats_cursor = connection.cursor()
        self._eviction_queues = EvictionQueues(self._stats_cursor)
        self._pool: list[duckdb.DuckDBPyConnection] = []
        self._pool_lock = threading.Lock()
        #: Borrow time of each cursor by its `id`, oldest first.
        self._borrowed: dict[int, float] = {}
        self._slots: dict[int, ArrowSlots] = {}
        #: The rows or keys that a statement of the applier reads.
        self.input = Slot("aurora_apply_input")
        connection.register(self.input.name, self.input)
        self._evictor = BlockEvictor(connection.cursor(), self._get_block_budget, files)
        files.get_reserve_share = self._get_reserve_share
        self.memory.on_raised = self._evictor.wake
        self.choose_prefetch()

    def _get_block_budget(self) -> int | None:
        return self.memory.get_budget_bytes() if self._working_thread is not None or self._borrowed else None

    def _get_reserve_share(self) -> float:
        """Let work that must not fail spill into the disk's reserve.

        That is a COMMIT or a CHECKPOINT, and the applying of logged commits when more memory wouldn't help.
        """
        thread = self.memory.relaxed_thread or (self._working_thread if self.memory.is_at_maximum else None)
        if thread is None or self._evictor.is_current_thread:
            return 1.0
        # DuckDB's other threads help with that work, but also run queries.
        return 0.5 if threading.get_ident() != thread and self.has_open_cursors else 0.0

    def _pause_for_eviction(self) -> None:
        if (working_thread := self._working_thread) is not None:
            self._evictor.pause(is_applier=threading.get_ident() == working_thread)

    def _wake_evictor(self) -> None:
        if self.memory.get_budget_bytes() is not None:
            self._evictor.wake()

    @contextmanager
    def working(self) -> Iterator[None]:
        """Run a step of the applier, which waits for an unreachable chunk store, and keeps to the blocks' budget."""
        before = self._working_thread
        self._working_thread = threading.get_ident()
        self._wake_evictor()
        try:
            with self.file.waiting_out_outages():
                yield
        finally:
            self._working_thread = before

    @property
    def root(self) -> duckdb.DuckDBPyConnection:
        """The applier's connection."""
        return self._root

    def _execute_cached(self, sql: str, parameters: Sequence[object]) -> duckdb.DuckDBPyConnection:
        return self._root.execute(parse_cached(self._root, sql), parameters)

    def choose_prefetch(self) -> None:
        """Let DuckDB prefetch whole row groups only for scans that wait for the chunk store.

        It takes our file system for a remote one, and prefetching makes a selective read of local blocks much slower.
        """
        mode = "NEVER" if self.file.is_complete else "REMOTE_ONLY"
        self.memory.run_repeatable(lambda: self._stats_cursor.execute(f"SET storage_block_prefetch = '{mode}'"))

    def roll_back(self) -> None:
        """End the applier's transaction, if it has one. A failed BEGIN may leave one, and a failed COMMIT does not."""
        with suppress(duckdb.TransactionException):
            self.memory.run_repeatable(lambda: self._root.execute("ROLLBACK"))

    def applied_lsn(self) -> Lsn:
        return Lsn(self._root.execute("SELECT lsn FROM vol.main.aurora_applied").fetchall()[0][0])

    def meta(self, key: str) -> bytes | None:
        rows = self._execute_cached("SELECT v FROM vol.main.aurora_meta WHERE k = $1", [key]).fetchall()
        return bytes(rows[0][0]) if rows else None

    def put_meta(self, entries: Mapping[str, bytes]) -> None:
        """Store metadata entries in the applier's open transaction."""
        placeholders = ", ".join(f"${number}" for number in range(1, len(entries) + 1))
        rows = ", ".join(f"(${number}, ${number + 1})" for number in range(1, 2 * len(entries), 2))
        self._execute_cached(f"DELETE FROM vol.main.aurora_meta WHERE k IN ({placeholders})", list(entries))
        self._execute_cached(f"INSERT INTO vol.main.aurora_meta VALUES {rows}", list(chain(*entries.items())))

    def catalog(self) -> Catalog:
        blob = self.meta("catalog")
        catalog = Catalog() if blob is None else decode_catalog(blob)
        changes = self._root.execute(
            f"SELECT v FROM vol.main.aurora_meta WHERE k LIKE '{_CATALOG_DELTA_PREFIX}%' ORDER BY k"
        ).fetchall()
        for (delta,) in changes:
            catalog = catalog.apply(decode_delta(bytes(delta)))
        return catalog

    def put_catalog(self, catalog: Catalog) -> None:
        """Store the full catalog and drop the incremental changes, in the applier's open transaction."""
        self._root.execute(f"DELETE FROM vol.main.aurora_meta WHERE k LIKE '{_CATALOG_DELTA_PREFIX}%'")
        self.put_meta({"catalog": encode_catalog(catalog)})

    def unevictable_bytes(self) -> int:
        """Return the memory of indexes and rows that only a checkpoint can free. Call on the applier thread."""
        sql = "SELECT sum(memory_usage_bytes) FROM duckdb_memory() WHERE tag IN ('ART_INDEX', 'IN_MEMORY_TABLE')"
        cursor = self._stats_cursor
        rows = self.memory.run_repeatable(lambda: cursor.execute(parse_cached(cursor, sql)).fetchall())
        return int(rows[0][0])

    def reserve_for_values(self, vector_bytes: int) -> None:
        """Make room for vectors of this size on DuckDB's threads, and on the applier's, which calls this."""
        was_wide = self.memory.has_wide_vectors
        self.memory.reserve_for_values(vector_bytes, self.threads + 1)
        if self.memory.has_wide_vectors and not was_wide:
            # Each of DuckDB's threads would otherwise keep the memory of its last vectors.
            self.memory.run_repeatable(lambda: self._stats_cursor.execute("SET allocator_background_threads = true"))
        self._pause_for_eviction()

    def has_headroom(self, indexes: int) -> bool:
        """Return True if a COMMIT that changes that many `indexes` fits the limit. Call on the applier thread."""
        if not self.memory.has_headroom(0, indexes):
            return False  # the limit is too low for any memory use, so skip the query
        sql = "SELECT sum(memory_usage_bytes + temporary_storage_bytes) FROM duckdb_memory() WHERE tag <> 'BASE_TABLE'"
        ((used_bytes,),) = self._stats_cursor.execute(parse_cached(self._stats_cursor, sql)).fetchall()
        return self.memory.has_headroom(used_bytes, indexes)

    def table_rows(self) -> dict[str, int]:
        """Return the estimated row counts by `Table.storage_name`, also those of the tables that DuckDB lacks."""
        cursor = self.borrow()
        try:
            rows = cursor.execute(
                "SELECT table_name, estimated_size FROM duckdb_tables() WHERE database_name = 'vol'"
            ).fetchall()
        finally:
            self.release(cursor)
        return {**self.uncopied, **{str(name): int(size) for name, size in rows}}

    def used_bytes(self) -> int:
        """Return the size of the file's used blocks at its last checkpoint."""
        return self._measure_blocks("used_blocks")

    def _measure_blocks(self, column: str) -> int:
        cursor = self.borrow()
        try:
            sql = f"SELECT block_size * {column} FROM pragma_database_size() WHERE database_name = 'vol'"
            rows = cursor.execute(sql).fetchall()
        finally:
            self.release(cursor)
        return int(rows[0][0])

    def borrow(self) -> duckdb.DuckDBPyConnection:
        """Return a cursor with no open transaction. The caller must pass it to :meth:`release`."""
        with self._pool_lock:
            is_new = not self._pool
            cursor = self._root.cursor() if is_new else self._pool.pop()
            self._borrowed[id(cursor)] = time.monotonic()
        self._wake_evictor()
        if is_new:
            self._slots[id(cursor)] = ArrowSlots(cursor)
            try:
                cursor.execute("USE vol")
            except duckdb.Error:
                self.release(cursor, reusable=False)
                raise
        return cursor

    def get_slots(self, cursor: duckdb.DuckDBPyConnection) -> ArrowSlots:
        """Return the slots of a borrowed cursor."""
        return self._slots[id(cursor)]

    def release(self, cursor: duckdb.DuckDBPyConnection, *, reusable: bool = True) -> None:
        """Return a cursor to the pool, or close it if it is not `reusable`."""
        pooled = reusable and len(self._pool) < 64
        if pooled:
            cursor.abort()  # An unfinished result would fail the next borrower's query.
        else:
            del self._slots[id(cursor)]
            cursor.close()
        with self._pool_lock:
            if pooled:
                self._pool.append(cursor)
            del self._borrowed[id(cursor)]

    @property
    def has_open_cursors(self) -> bool:
        return bool(self._borrowed)

    @property
    def oldest_read_start_s(self) -> float:
        """The monotonic time at which the oldest open cursor was borrowed, or infinity if there is none."""
        with self._pool_lock:
            return next(iter(self._borrowed.values()), math.inf)

    def checkpoint(self, vacuum_tasks: int = 1) -> None:
        """Write all applied changes to the file. Call on the applier thread.

        DuckDB compacts up to `vacuum_tasks` runs of row groups in each table, which changes their row ids.

        Raises:
            CheckpointBlockedError: while an open transaction predates a schema change, or if the disk is too full. A
                checkpoint that fails halfway would leave DuckDB unusable.
        """
        assert not (self.may_lack_rows or self.has_old_metadata), "a checkpoint has all changes up to its LSN"
        if shutil.disk_usage(self.path.parent).free < self.unevictable_bytes() + _CHECKPOINT_BYTES:
            raise CheckpointBlockedError("the disk is full: not enough space for a checkpoint")
        try:
            with self.memory.relaxed():
                self._stats_cursor.execute(f"SET max_vacuum_tasks = {vacuum_tasks}")
                has_readers = self.has_open_cursors  # an older transaction keeps the marks of deleted rows
                self._root.execute("CHECKPOINT vol")
                if not has_readers:
                    self.memory.release_deletes()
        except duckdb.TransactionException as error:
            raise CheckpointBlockedError("an older transaction is open: no checkpoint until it has ended") from error
        self.file.truncate(HEADER_BYTES + self.memory.run_repeatable(lambda: self._measure_blocks("total_blocks")))
        self.memory.run_repeatable(self._eviction_queues.purge)

    def close(self) -> None:
        """Close the file. It reverts to its last checkpoint if it lacks a delta or metadata, or DuckDB has failed."""
        with self._pool_lock:
            for cursor in self._pool:
                cursor.close()
            self._pool.clear()
        if not (self.may_lack_rows or self.has_old_metadata):
            self._working_thread = threading.get_ident()
            self._wake_evictor()
            try:
                self._stats_cursor.execute("SET max_vacuum_tasks = 0; CHECKPOINT vol")
            except duckdb.Error as error:
                log.info("the DuckDB file stays at its last checkpoint (%s)", type(error).__name__)
        self._evictor.close()
        self._stats_cursor.close()
        self._root.close()
        self.file.close()


def _list_native_threads() -> set[int]:
    """Return the ids of this process's threads that Python did not start."""
    return set(map(int, os.listdir("/proc/self/task"))) - {t.native_id for t in threading.enumerate()}
