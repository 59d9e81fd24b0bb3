"""The queue of commits that DuckDB does not have yet, and the task that applies them in batches.

The event loop owns the queue, and the applier runs on one thread. Back-pressure bounds the queue: callers await
:meth:`ApplyQueue.wait_for_capacity` before adding to it.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
import time
from collections import Counter, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.backlog import Backlog, measure_batch
from aurora_mysql.engine.columnstore.control_scan import ControlScan
from aurora_mysql.engine.columnstore.deferral import RECENT_READ_S, Deferral
from aurora_mysql.engine.columnstore.schema_statements import ignores_rows
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.errors import CheckpointBlockedError, StorageError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import SchemaChange
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.threads import ThreadPool

#: A staged schema change blocks all other commits. It is rolled back if it is not durable within this time.
_SCHEMA_LOG_TIMEOUT_S = 1.0
#: A batch stops growing after an interval with fewer new rows than this, or after `_MAX_INTERVALS` intervals.
_MIN_ROWS_PER_INTERVAL = 250
_MAX_INTERVALS = 4
#: The commits of a light load wait for up to this many intervals instead.
_MAX_DEFERRED_INTERVALS = 60
#: A checkpoint is due when it would free 1/N of DuckDB's memory limit.
_CHECKPOINT_MEMORY_DIVISOR = 8
#: It is also due when the rows since the last one take 1/N of that limit, since DuckDB would soon spill them.
_CHECKPOINT_ROWS_DIVISOR = 2
#: A checkpoint is also due after this many commits, which a restart would need seconds to replay.
_CHECKPOINT_COMMITS = 50_000
#: A tenth of that replay is enough after a pause of this length, and of this many times the last checkpoint's.
_CHEAP_PAUSE_S, _CHEAP_PAUSE_FACTOR = 30.0, 30
#: Replaying this many rows takes as long as one more commit.
_ROWS_PER_COMMIT = 20
#: An overdue checkpoint that is blocked is retried this many times per checkpoint period.
_RETRIES_PER_PERIOD = 60
_BLOCKED_RETRY_S = 15.0
#: A checkpoint waits for DuckDB transactions younger than this, polling at the interval below.
_SHORT_READ_S = 4.0
_POLL_INTERVAL_S = 0.005
#: Applied rows that the event loop processes per iteration (up to a millisecond of work).
_ROWS_PER_CHUNK = 250


class ApplyQueue:
    """Feeds the applier. Invariant: `pending` holds exactly the collected commits after `applied_lsn`, ascending.

    `before_apply(lsn)` is awaited before DuckDB advances to `lsn`. `on_applied(commits)` runs on the event loop after
    DuckDB has committed a batch. `on_failure(error)` runs if the applier fails, which makes the column store unusable.
    """

    def __init__(
        self,
        applier: Applier,
        options: EngineOptions,
        *,
        counters: Callable[[Lsn], bytes | None],
        layout_of: Callable[[Table], ArrowLayout],
        before_apply: Callable[[Lsn], Awaitable[None]],
        on_applied: Callable[[list[CommitBatch]], None],
        on_failure: Callable[[Exception], None],
    ) -> None:
        self._applier = applier
        self._options = options
        self._counters = counters
        self._before_apply = before_apply
        self._on_applied = on_applied
        self._on_failure = on_failure
        self.deferral = Deferral(applier, layout_of)
        self.control_scan = ControlScan(applier, self.run)
        self.pending: deque[CommitBatch] = deque()
        self.backlog = Backlog(options)
        #: For each `storage_name`, the number of callers for which batches leave no delta.
        self._kept_merged = Counter[str]()
        self._jobs: set[asyncio.Task[None]] = set()
        #: The pending commits that the applier has not received yet. Batches are formed on arrival, because visiting
        #: thousands of commits seconds later would miss the CPU cache.
        self._batches: deque[list[CommitBatch]] = deque()
        #: The rows that the last of those batches may still take, or -1 if it is complete.
        self._free_batch_rows = -1
        self.applied_lsn = applier.applied_lsn
        self.checkpointed_lsn = applier.applied_lsn
        self.checkpointed_time_us = applier.applied_time_us
        self._thread = ThreadPool(1, "applier")
        self._work = asyncio.Event()
        self._urgent = asyncio.Event()
        self._waiters: list[tuple[Lsn, int, asyncio.Future[None]]] = []
        self._ticket = itertools.count()
        self._task: asyncio.Task[None] | None = None
        self._failure: Exception | None = None
        self._closing = False
        self._last_read_s = -RECENT_READ_S
        #: Starts at the first change after a checkpoint. Each time it fires, it marks the next checkpoint overdue.
        self._overdue_timer: asyncio.TimerHandle | None = None
        self._is_overdue = False
        self._is_checkpointing = False
        self._commits_since_checkpoint, self._retry_at_s = 0, 0.0
        self._cheap_at_s = time.monotonic() + _CHEAP_PAUSE_S
        #: Held while the file must not be checkpointed (it is about to be frozen).
        self.file_lock = asyncio.Lock()
        #: Held by the task that is changing DuckDB or its file.
        self._apply_lock = asyncio.Lock()
        #: Number of schema changes that hold or wait for `_apply_lock`.
        self._schema_changes = 0
        #: The event of the calls of :meth:`free_memory` that the applier has not begun to serve.
        self._memory_freed: asyncio.Event | None = None

    def start(self) -> None:
        self._task = asyncio.get_running_loop().create_task(self._run(), name="apply-queue")
        self.control_scan.start()

    def add(self, commits: CommitBatch) -> None:
        size = measure_batch(commits)
        self.pending.append(commits)
        self.backlog.add(size)
        if self._batches and size.rows <= self._free_batch_rows and not size.is_large:
            self._batches[-1].append(commits)
            self._free_batch_rows -= size.rows
        else:
            self._batches.append([commits])
            # DuckDB must stop after a large commit, because the read views that follow it don't overlay it.
            self._free_batch_rows = -1 if size.is_large else self._options.apply_batch_rows - size.rows
        self._work.set()
        if self.backlog.is_half_full or (self.pending_rows >= self._options.apply_soon_rows and self._has_full_batch()):
            self._urgent.set()

    @property
    def pending_rows(self) -> int:
        return self.backlog.rows

    def record_read(self) -> None:
        """Record a DuckDB read, which keeps the backlog small for a while."""
        self._last_read_s = time.monotonic()

    def _has_recent_read(self) -> bool:
        return time.monotonic() - self._last_read_s < RECENT_READ_S

    def _has_full_batch(self) -> bool:
        """Return True if enough rows are pending to start a batch."""
        options = self._options
        return self.pending_rows >= (options.apply_soon_rows if self._has_recent_read() else options.apply_unasked_rows)

    @property
    def is_busy(self) -> bool:
        """True if a wait for the applier may be long, because a large commit or a checkpoint comes first."""
        return self.backlog.has_large_commit or self._is_checkpointing

    @property
    def is_awaited(self) -> bool:
        """True while a statement waits for the applier."""
        return bool(self._waiters or self._schema_changes or self._jobs)

    async def wait_for_capacity(self, *, for_large: bool = True) -> None:
        while not self.backlog.has_room(for_large=for_large):
            await self.wait(self.pending[0].lsn, ())

    async def wait(self, lsn: Lsn, tables: Sequence[Table] | None = None) -> None:
        """Wait until everything up to `lsn` is applied, and none of it is in the deltas of `tables`, by default all.

        Merging a delta scans its table, so name only the tables that will be read without a snapshot.

        Raises:
            StorageError: if the applier has failed.
        """
        if lsn > self.applied_lsn:
            self.record_read()
            await self.flush(lsn)
        if self._list_unmerged(lsn, tables):
            await self.run(lambda: self._applier.merge(self._list_unmerged(lsn, tables)))

    def _list_unmerged(self, lsn: Lsn, tables: Sequence[Table] | None) -> list[str]:
        deltas = self._applier.deltas
        names = deltas if tables is None or not deltas else [table.storage_name for table in tables]
        return [name for name in names if name in deltas and deltas[name].first_lsn <= lsn]

    @contextmanager
    def keeping_merged(self, tables: Sequence[Table]) -> Iterator[None]:
        """Make the batches that begin during the block leave no delta for `tables`."""
        names = Counter([table.storage_name for table in tables])
        self._kept_merged += names
        try:
            yield
        finally:
            self._kept_merged -= names

    async def run[*Arguments](self, work: Callable[[*Arguments], None], *arguments: *Arguments) -> None:
        """Run `work` on the applier's thread between two batches. It continues if the caller is cancelled.

        Raises:
            StorageError: if the applier has stopped, as it does if `work` fails.
        """

        async def run_locked() -> None:
            async with self._apply_lock:
                with suppress(StorageError):  # raised again below, if the caller still waits
                    self._check_running()
                    await self._run_step(partial(work, *arguments))

        job = asyncio.create_task(run_locked(), name="apply-queue")
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)
        await asyncio.shield(job)
        self._check_running()

    async def _run_step(self, work: Callable[[], None]) -> None:
        if self._failure is not None:
            raise StorageError("the applier has stopped") from self._failure
        try:
            await asyncio.get_running_loop().run_in_executor(self._thread, work)
        except Exception as error:
            self._fail(error)
            raise StorageError("the applier has stopped") from error

    def _check_running(self) -> None:
        if self._failure is not None or self._closing:
            raise StorageError("the applier has stopped") from self._failure

    async def _write_deltas(self, work: Callable[[], None]) -> None:
        if self._applier.deltas:
            await self._run_step(work)

    async def flush(self, lsn: Lsn) -> None:
        """Apply everything up to `lsn` now, without expecting reads. Raises like :meth:`wait`."""
        if lsn <= self.applied_lsn:
            return
        if self._failure is not None:
            raise StorageError("the applier has stopped") from self._failure
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._waiters, (lsn, next(self._ticket), future))
        self._urgent.set()
        await future

    def free_memory(self) -> asyncio.Event:
        """Start to make room in DuckDB's memory for a query that lacks it, and return an event that marks the end.

        The applier fits the limit to the loaded indexes, and checkpoints if that would free much.
        """
        freed = self._memory_freed = self._memory_freed or asyncio.Event()
        if self._task is None or self._task.done():
            freed.set()
        self._work.set()
        self._urgent.set()
        return freed

    async def run_schema_change(self, change: SchemaChange, commit: Callable[[], Awaitable[Lsn]]) -> Lsn:
        """Stage a schema change in DuckDB, log it by calling `commit`, apply it, and return its LSN.

        Every instance applies the log, now and at each recovery, so a logged statement that DuckDB rejects would stop
        them all permanently. The change is therefore tried first.

        Raises:
            duckdb.Error: if DuckDB rejects the change, which is then not logged.
            StorageError: if the applier has stopped.
        """
        run = partial(asyncio.get_running_loop().run_in_executor, self._thread)
        # A few earlier rows can join the change's transaction, which skips those of the tables that it drops.
        has_few_rows = self.pending_rows <= self._options.apply_soon_rows
        if self.pending and not (has_few_rows and ignores_rows(change) and not any(one.schema for one in self.pending)):
            await self.wait(self.pending[-1].lsn, ())
        async with self._lock_for_schema_change():
            if self._failure is not None:
                raise StorageError("the applier has stopped") from self._failure
            await self._write_deltas(partial(self._applier.merge_for_schema_change, change))
            await run(self._applier.stage_schema_change, change)
            logging = asyncio.ensure_future(commit())
            try:
                await asyncio.wait({logging}, timeout=_SCHEMA_LOG_TIMEOUT_S)
            except BaseException:
                await asyncio.shield(run(self._applier.rollback_schema_change))
                raise
            if logging.done() and logging.exception() is None and not self._has_large_commit_before(logging.result()):
                lsn = logging.result()
                batch: list[CommitBatch] = []
                while self.applied_lsn < lsn and (not batch or batch[-1].lsn < lsn):
                    batch += self._batches.popleft()
                try:
                    await self._apply(batch)
                except Exception as error:
                    self._fail(error)
                    raise
                if self._is_checkpoint_due():
                    self._urgent.set()
                return lsn
            await run(self._applier.rollback_schema_change)
        # Logging failed or is waiting for the quorum, or a large commit needs its own batch. Unblock the applier, which
        # applies a logged change normally.
        lsn = await logging
        await self.wait(lsn, ())
        return lsn

    def _has_large_commit_before(self, lsn: Lsn) -> bool:
        return self.backlog.has_large_commit and any(measure_batch(it).is_large for it in self.pending if it.lsn < lsn)

    @asynccontextmanager
    async def _lock_for_schema_change(self) -> AsyncIterator[None]:
        self._schema_changes += 1
        try:
            async with self._apply_lock:
                yield
        finally:
            self._schema_changes -= 1

    async def checkpoint(self) -> Lsn:
        """Checkpoint the DuckDB file and return the LSN that it durably holds.

        Raises:
            CheckpointBlockedError: while an open transaction predates a schema change.
        """
        async with self.file_lock, self._apply_lock:
            began_s = time.monotonic()
            lsn = await self._write_checkpoint()
            self._cheap_at_s = began_s + max(_CHEAP_PAUSE_S, _CHEAP_PAUSE_FACTOR * (time.monotonic() - began_s))
            if self._overdue_timer is not None:
                self._overdue_timer.cancel()
                self._overdue_timer = None
            self._is_overdue, self._commits_since_checkpoint = False, 0
            self.checkpointed_lsn, self.checkpointed_time_us = lsn, self._applier.checkpointed_time_us
        return lsn

    async def _write_checkpoint(self) -> Lsn:
        run = partial(asyncio.get_running_loop().run_in_executor, self._thread)
        self._is_checkpointing = True
        try:
            await self._write_deltas(self._applier.write_deltas_for_checkpoint)
            await run(self._applier.prepare_checkpoint)
            await self._wait_for_short_reads()
            lsn = await run(self._applier.checkpoint)
        finally:
            self._is_checkpointing = False
        return lsn

    async def _wait_for_short_reads(self) -> None:
        """Pause the applier until the current DuckDB transactions end, unless they are long or the applier is needed.

        With constantly overlapping transactions, no checkpoint would otherwise drop deleted rows.
        """
        began_s = time.monotonic()
        while time.monotonic() - _SHORT_READ_S < self._applier.oldest_read_start_s < began_s:
            if self.is_awaited or self._memory_freed is not None or self._has_full_batch() or self._closing:
                return
            await asyncio.sleep(_POLL_INTERVAL_S)

    async def close(self) -> None:
        """Stop after the batch in progress."""
        self._closing = True
        if self._overdue_timer is not None:
            self._overdue_timer.cancel()
        self._work.set()
        self._urgent.set()
        await self.control_scan.close()
        if self._task is not None:
            await self._task
        await asyncio.gather(*self._jobs)
        if self._failure is None:
            self._thread.submit(self._applier.prepare_close).result()
        self._thread.shutdown(wait=True)
        self._fail_waiters(StorageError("the instance is shutting down"))

    async def _run(self) -> None:
        freed: asyncio.Event | None = None
        try:
            while not self._closing:
                await self._work.wait()
                if self._closing:
                    break
                await self._wait_for_batch()
                self._urgent.clear()
                async with self._apply_lock:
                    if self._failure is not None:
                        break
                    if self._batches:
                        await self._apply(self._batches.popleft())
                    freed, self._memory_freed = self._memory_freed, None
                    if freed is not None:
                        await asyncio.get_running_loop().run_in_executor(self._thread, self._applier.fit_memory_limit)
                if not self.pending and self._memory_freed is None:
                    self._work.clear()
                if self._waiters or self._has_full_batch():  # on a reader, a waiter's commit may not have arrived
                    self._urgent.set()
                due, self._is_overdue = self._is_checkpoint_due(), False
                if due and not self.file_lock.locked():
                    await self._try_checkpoint()
                if freed is not None:
                    freed.set()
        except Exception as error:
            self._fail(error)
        finally:
            for event in filter(None, (freed, self._memory_freed)):
                event.set()

    async def checkpoint_if_due(self) -> None:
        """Free the memory that the jobs of :meth:`run` have filled."""
        if self._is_checkpoint_due() and not self.file_lock.locked():
            await self._try_checkpoint()

    async def _try_checkpoint(self) -> None:
        """Checkpoint, unless that is blocked. An attempt may merge the deltas, so they make it rarer."""
        if self._applier.deltas and time.monotonic() < self._retry_at_s:
            return
        try:
            await self.checkpoint()
        except CheckpointBlockedError:
            self._retry_at_s = time.monotonic() + _BLOCKED_RETRY_S

    def _fail(self, error: Exception) -> None:
        if self._failure is not None:
            return
        self._failure = error
        self._fail_waiters(StorageError("the applier has stopped"))
        self._on_failure(error)

    def _mark_overdue(self) -> None:
        """Mark the checkpoint overdue. This repeats until one succeeds, since memory use grows meanwhile."""
        self._is_overdue, again_s = True, self._options.checkpoint_after_s / _RETRIES_PER_PERIOD
        self._overdue_timer = asyncio.get_running_loop().call_later(again_s, self._mark_overdue)
        self._work.set()

    def _is_checkpoint_due(self) -> bool:
        """Return True if a checkpoint should run now.

        Replaced rows stay in memory until a checkpoint, whose cost grows with the tables' size. One is therefore due
        after about as many applied rows as the tables hold, within bounds. One is also due if it would free much memory
        (each new table takes up to a megabyte), and some time after any change, to trim free blocks from the file.
        """
        replayed = self._commits_since_checkpoint + self._applier.rows_since_checkpoint // _ROWS_PER_COMMIT
        if (
            self._is_overdue
            or (10 * replayed >= _CHECKPOINT_COMMITS and time.monotonic() >= self._cheap_at_s)
            or self._commits_since_checkpoint >= _CHECKPOINT_COMMITS
            or self._applier.reclaimable_bytes > self._options.memory_limit_bytes // _CHECKPOINT_MEMORY_DIVISOR
            or self._applier.unsaved_bytes > self._options.memory_limit_bytes // _CHECKPOINT_ROWS_DIVISOR
        ):
            return True
        max_rows = self._options.checkpoint_rows
        rows = min(max(self._applier.checkpointed_rows, max_rows // 10), max_rows)
        return self._applier.rows_since_checkpoint >= rows

    async def _wait_for_batch(self) -> None:
        """Wait until enough commits have accumulated for a batch, or a caller waits for them."""
        for intervals in range(1, _MAX_DEFERRED_INTERVALS + 1):
            rows = self.pending_rows
            try:
                async with asyncio.timeout(self._options.apply_interval_s):
                    await self._urgent.wait()
                return
            except TimeoutError:
                is_small = self.pending_rows < self._options.apply_soon_rows
                if is_small and not self._is_overdue and self.deferral.try_defer(self.pending):
                    continue
                is_growing = self.pending_rows - rows >= _MIN_ROWS_PER_INTERVAL
                if self._has_recent_read() or not is_growing or intervals >= _MAX_INTERVALS:
                    return

    async def _apply(self, batch: list[CommitBatch]) -> None:
        """Apply `batch`, then report it in chunks so that the event loop is not blocked."""
        if self._overdue_timer is None:
            late_s = self._options.checkpoint_after_s
            self._overdue_timer = asyncio.get_running_loop().call_later(late_s, self._mark_overdue)
        await self._before_apply(batch[-1].lsn)
        counters = self._counters(batch[-1].lsn)
        apply = partial(
            self._applier.apply, counters=counters, urgent=bool(self._waiters), merged=set(self._kept_merged)
        )
        await asyncio.get_running_loop().run_in_executor(self._thread, lambda: apply([one.join() for one in batch]))
        self.deferral.record_batch()
        count = len(batch)
        self._commits_since_checkpoint += sum([one.count for one in batch])
        # Drop these references so that commits are freed chunk by chunk, not in one long pause.
        batch.clear()
        chunk: list[CommitBatch] = []
        rows = 0
        for number in range(1, count + 1):
            commit = self.pending.popleft()
            chunk.append(commit)
            rows += self.backlog.remove_oldest().rows
            if rows < _ROWS_PER_CHUNK and number < count:
                continue
            self.applied_lsn = commit.lsn
            self._on_applied(chunk)
            chunk, rows = [], 0
            while self._waiters and self._waiters[0][0] <= self.applied_lsn:
                _, _, future = heapq.heappop(self._waiters)
                if not future.done():
                    future.set_result(None)
            if number < count:
                await asyncio.sleep(0)

    def _fail_waiters(self, error: Exception) -> None:
        for _, _, future in self._waiters:
            if not future.done():
                future.set_exception(error)
        self._waiters.clear()
