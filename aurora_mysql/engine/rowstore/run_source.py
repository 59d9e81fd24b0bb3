"""Reads a table's runs as of one LSN and in key order, as rows or as Arrow batches in DuckDB's physical columns."""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable, Generator, Sequence, Sized
from concurrent.futures import Future, wait
from functools import cached_property

import pyarrow as pa

from aurora_mysql.core._native import FetchError, Rows, RunView, ScanPart, StoreError, Table, UnstorableError
from aurora_mysql.engine.columnstore.file_errors import FileAccessError, ScanStoppedError
from aurora_mysql.engine.columnstore.scan_source import Bounds
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout, collation_keys
from aurora_mysql.engine.rowstore.key_ranges import Search, plan_search
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.threads import ThreadPool

#: A scan of remote files reads this many parts at a time, and all such scans together the second number.
_REMOTE_PARTS, _MAX_REMOTE_THREADS = 8, 32
_KILL_CHECK_INTERVAL_S = 0.05


class RunScans:
    """The threads and the counters that an instance's scans share. Any thread may use it.

    Attributes:
        count, rows: the scans, and the rows that they have read.
        fallbacks: how often a table's copy was read although the session had asked for the runs.
    """

    def __init__(self, threads: int) -> None:
        self.threads = threads
        self.local = ThreadPool(threads, "scan", min_threads=0)
        #: A chunk store that hangs must not delay the scans of local files.
        self.remote = ThreadPool(_MAX_REMOTE_THREADS, "remote-scan", min_threads=0)
        self.count = self.rows = self.fallbacks = 0

    def close(self) -> None:
        for pool in (self.local, self.remote):
            pool.shutdown(wait=False, cancel_futures=True)


def record_values(copy: TableCopy, native: Table, layout: ArrowLayout) -> None:
    """Add the rows of one of the copy's native tables to the statistics of `layout`."""
    if copy.recorded_values != (version := (layout.table.id, native.value_stats_version)):
        layout.record_samples(native.sample_values())
        copy.recorded_values = version


class RunSource:
    """Keeps the table's rows as of `lsn` until it is closed. Its reads block, and run on worker threads.

    A read raises FileAccessError, or ScanStoppedError once the statement is killed or the source is closed.

    Attributes:
        failure: the error of the store that has ended a read.
        scanned_rows: the rows that its scans have read.
    """

    def __init__(
        self, scans: RunScans, copy: TableCopy, view: RunView, lsn: Lsn, layout: ArrowLayout, session: Interruptible
    ) -> None:
        self.lsn = lsn
        self._scans, self.copy, self._session, self.layout = scans, copy, session, layout
        self._view, self._is_closed = view, False
        self._native, self._indexes = copy.native, copy.layout.searchable_columns
        self.estimated_rows, self.is_local = max(copy.rows, 1), view.is_local
        self.scanned_rows = 0
        self.failure: StoreError | UnstorableError | None = None

    @property
    def schema(self) -> pa.Schema:
        return self.layout.schema

    @cached_property
    def searched_columns(self) -> frozenset[str]:
        """Arrow has NaN and -0 elsewhere than DuckDB, and has wide decimals as text."""
        names = {name for columns in self._indexes.values() for name in columns} - self.layout.wide_names
        return frozenset(name for name in names if not pa.types.is_floating(self.schema.field(name).type))

    def record_values(self) -> None:
        """Add the table's rows to the statistics that plans depend on, which DuckDB's copy may lag behind."""
        record_values(self.copy, self._native, self.layout)

    def read(self, names: Sequence[str], bounds: Bounds) -> Generator[pa.RecordBatch]:
        """Yield some physical columns of at least the rows within `bounds`."""
        return self._read(self.plan_search(bounds), self._make_reader(names))

    def read_rows(self, search: Search) -> Generator[Rows]:
        """Yield at least the rows of a search, exactly as they are stored."""
        return self._read(search, ScanPart.read_rows)

    def plan_search(self, bounds: Bounds) -> Search:
        return plan_search(self._indexes, bounds, self._list_unordered(bounds))

    def _read[Batch: Sized](self, search: Search, read: Callable[[ScanPart], Batch]) -> Generator[Batch]:
        try:
            yield from self._read_parts(search, read)
        except (FetchError, StoreError, UnstorableError) as error:
            self.failure = None if isinstance(error, FetchError) else error.with_traceback(None)
            raise FileAccessError(error) from error

    def _read_parts[Batch: Sized](self, search: Search, read: Callable[[ScanPart], Batch]) -> Generator[Batch]:
        self._check_running()
        scans, view = self._scans, self._view
        pool, max_parts = (scans.local, scans.threads + 1) if self.is_local else (scans.remote, _REMOTE_PARTS)

        def call[T](work: Callable[[], T], *, is_local: bool) -> T:
            return work() if is_local else self._wait(scans.remote.submit(work))

        scans.count += 1
        scan = call(lambda: view.scan(search.index, search.ranges), is_local=self.is_local and search.index == 0)
        # A lookup or a LIMIT needs only the first part, so the others are read ahead in growing numbers.
        pending: deque[tuple[ScanPart, Future[Batch] | None]] = deque()
        wanted_parts = 1
        try:
            while pending or not scan.is_finished:
                while len(pending) < wanted_parts and not scan.is_finished:
                    part = call(scan.take_part, is_local=self.is_local)
                    pending.append((part, None if self.is_local and wanted_parts == 1 else pool.submit(read, part)))
                part, future = pending.popleft()
                batch = read(part) if future is None else self._wait(future)
                if not part.is_finished:
                    pending.appendleft((part, pool.submit(read, part)))
                self._check_running()
                if len(batch):
                    scans.rows += len(batch)
                    self.scanned_rows += len(batch)
                    yield batch
                wanted_parts = min(2 * wanted_parts, max_parts)
        finally:
            for _, future in pending:
                if future is not None:
                    future.cancel()

    def _list_unordered(self, bounds: Bounds) -> list[str]:
        """Return the columns with dates that the runs sort as MySQL does, and DuckDB after all others."""
        if not any(pa.types.is_temporal(self.schema.field(name).type) for name in bounds):
            return []
        samples = zip(self.layout.names, self._native.sample_values(), strict=True)
        return [name for name, (_, has_irregular_dates) in samples if has_irregular_dates]

    def _make_reader(self, names: Sequence[str]) -> Callable[[ScanPart], pa.RecordBatch]:
        layout, schema = self.layout, pa.schema(map(self.schema.field, names))
        hidden = {name: one for name, one in zip(layout.hidden_names, layout.hidden, strict=True) if name in names}
        sources = [hidden[name][0] if name in hidden else self.schema.get_field_index(name) for name in names]
        positions = sorted(set(sources))
        described = json.dumps([(at, layout.core_types[at]) for at in positions])

        def read(part: ScanPart) -> pa.RecordBatch:
            count, columns = part.read(described)
            arrays = {at: layout.build_array(at, count, one) for at, one in zip(positions, columns, strict=True)}
            selected = [
                collation_keys(arrays[at], hidden[name][1]) if name in hidden else arrays[at]
                for name, at in zip(names, sources, strict=True)
            ]
            return pa.record_batch(selected, schema=schema)

        return read

    def _wait[T](self, future: Future[T]) -> T:
        try:
            while not wait([future], _KILL_CHECK_INTERVAL_S).done:
                self._check_running()
            return future.result()
        finally:
            future.cancel()

    def _check_running(self) -> None:
        if self._is_closed or self._session.kill_query:
            raise ScanStoppedError

    def close(self) -> None:
        self._is_closed = True
        self._view.close()
