"""The writer's commit pipeline: append to the volume, wait for the VDL, then make visible, in LSN order."""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from aurora_mysql.core._native import Rows
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, FencedError, QuorumLostError, StorageError, mysql_error
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.codec import encode_commit, encode_large_commit
from aurora_mysql.redo.column_rows import is_columnar
from aurora_mysql.redo.large_body import CompressedChanges
from aurora_mysql.redo.record import Commit, TableChange
from aurora_mysql.redo.spilled_changes import is_spilled
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.histogram import DurationHistogram

log = logging.getLogger(__name__)


#: A commit with more rows or bytes is encoded on another thread, so that it doesn't block the event loop.
MAX_INLINE_ENCODED_ROWS = 10_000
_MAX_INLINE_ENCODED_BYTES = 2 << 20
#: A batch with this many commits is appended without waiting for more.
FULL_BATCH_COMMITS = 16
#: How often per commit timeout the quorum's progress is checked while commits wait.
_CHECKS_PER_TIMEOUT = 10


class WritableVolume(Protocol):
    """This is the part of `Volume` that the engine uses."""

    @property
    def epoch(self) -> int: ...

    @property
    def vdl(self) -> int: ...

    @property
    def may_grow(self) -> bool: ...

    @property
    def spare_bytes(self) -> int | None: ...

    def append_group(self, commits: Sequence[Sequence[bytes]]) -> list[int]: ...

    def has_room(self, size_bytes: int) -> bool: ...

    def has_quorum_advanced(self) -> bool: ...


#: A completion callback. It receives None, or the error of a commit that has failed or timed out.
Done = Callable[[Exception | None], None]


@dataclass(slots=True)
class InFlight:
    """Holds a commit that is not durable yet.

    `parts` are its encoded records, the last of which has `commit.lsn`. `done` is None once it has been called.
    `begun_s` is the :func:`time.perf_counter` value at the request. The event loop must not read `SpilledRecords`.
    """

    commit: Commit
    parts: Sequence[bytes]
    finish: Callable[[], None] | None = None
    done: Done | None = field(default=None, repr=False)
    begun_s: float = field(default_factory=time.perf_counter)
    #: The native core logs several transactions as one commit.
    transactions: int = 1

    def notify(self, error: Exception | None) -> None:
        """Call the completion callback once. Its failure must not prevent the other commits' callbacks."""
        done, self.done = self.done, None
        if done is not None:
            try:
                done(error)
            except Exception:
                log.exception("the completion callback of commit %d failed", self.commit.lsn)


class BinlogHooks(Protocol):
    """The calls through which the binary log takes part in commits while it is on."""

    #: The table of the rows that :meth:`annotate` adds.
    table_id: int

    def annotate(self, commit: Commit, ctx: ClientSession) -> None:
        """Add what only the committing session knows, such as the text of a schema change."""
        ...

    def build_history_change(self, piece: bytes) -> TableChange:
        """Return the change with which a commit carries a piece of its write history. Any thread may call this."""
        ...

    def assign_gtids(self, commit: Commit) -> None:
        """Number a commit. Calls are in the order of the log."""
        ...

    def add_durable(self, batch: CommitBatch) -> None: ...


class CommitLog:
    """Makes commits visible (`on_durable`) in LSN order, when the VDL has reached them.

    A batch costs one sync on each copy, whatever its size. The commits of successive event loop iterations therefore
    form one batch, which ends at the first iteration without a new commit. If the last batch had one commit and is
    durable, the next commit is appended immediately, so that a single session doesn't wait.

    A commit times out when the write quorum has made no progress for `timeout_s` while it waited, however long it has
    waited in all. Commits for which the volume's queue has no room wait here in order, at most one per session.
    The records of a large commit are in a temporary file in `directory`.
    """

    def __init__(
        self,
        volume: WritableVolume,
        *,
        timeout_s: float,
        on_durable: Callable[[list[InFlight]], None],
        last_time_us: int = 0,
        directory: Path | None = None,
    ) -> None:
        self._volume, self._directory = volume, directory
        self._timeout_s = timeout_s
        self._on_durable = on_durable
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()
        self._gathered: list[InFlight] = []
        self._seen = 0
        #: The last batch held one commit.
        self._alone = False
        self._in_flight: deque[InFlight] = deque()
        self._blocked: deque[InFlight] = deque()
        #: When the quorum was last seen to advance, by the clock of `InFlight.begun_s`.
        self._progress_s = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._writable = asyncio.Event()
        self._writable.set()
        self._full = False
        self._fenced: FencedError | None = None
        self._announced = volume.vdl
        self._last_time_us = last_time_us
        self.binlog: BinlogHooks | None = None
        self.commits = 0
        #: From the request until the commit is durable and visible.
        self.durations = DurationHistogram()

    @property
    def epoch(self) -> int:
        return self._volume.epoch

    def annotate(self, commit: Commit, ctx: ClientSession) -> Commit:
        """Add the session's attached rows and what the binary log needs to a commit, and return the commit."""
        if ctx.attached_changes:
            if self._volume.may_grow:  # A full volume would refuse these rows, and with them a commit that frees space.
                commit.changes = [*commit.changes, *ctx.attached_changes]
            ctx.attached_changes = ()
        if self.binlog is not None:
            self.binlog.annotate(commit, ctx)
        return commit

    def vdl_advanced(self, vdl: int) -> None:
        """Called by the volume, on the loop's thread or one of its own, and never within :meth:`append_group`."""
        if threading.get_ident() != self._thread:
            self._loop.call_soon_threadsafe(self._release, vdl)
            return
        try:
            self._release(vdl)
        except Exception as error:  # the volume must continue with its other callbacks
            self._loop.call_exception_handler({"message": f"commits up to {vdl} are not visible", "exception": error})

    def writable_changed(self, writable: bool, *, full: bool = False) -> None:
        """Record, on the event loop, whether the volume has a write quorum, and whether `full` disks are the cause."""
        self._full = full
        if writable:
            self._writable.set()
        else:
            self._writable.clear()

    def fenced(self) -> None:
        """Fail all pending commits, on the event loop, because a newer writer decides their outcome."""
        self._fenced = FencedError("a newer writer has taken over")
        items = [*self._in_flight, *self._blocked, *self._gathered]
        self._in_flight.clear()
        self._blocked.clear()
        self._gathered.clear()
        _fail(items, lambda: mysql_error(ER.READ_ONLY_MODE))

    async def commit(
        self, commit: Commit, finish: Callable[[], None] | None = None, *, ignores_size_limit: bool = False
    ) -> int:
        """Make `commit` durable and visible; returns its LSN. `finish` runs on the loop at the moment it is visible
        (lock release), whether or not the caller still waits. `ignores_size_limit` is for a prepared transaction,
        whose rows the volume has already accepted.

        Raises:
            MySQLError: 1836 when fenced (not written), 1114 when disks are full, or rows are written to a volume that
                is as large as it may be (not written), 1180 when the write quorum stalled for the commit timeout.
                In the last case either nothing was written or the outcome is decided when the copies return; the
                message says which.
        """
        try:
            spare_bytes = None
            if not self._volume.may_grow and not ignores_size_limit:
                if _adds_rows(commit, self.binlog):
                    raise mysql_error(ER.RECORD_FILE_FULL, "volume")
                if self.binlog is None:  # row events need the deleted rows
                    _omit_old_rows(commit)
                elif commit.schema is None and commit.changes:
                    spare_bytes = self._volume.spare_bytes
            changes = None
            if is_large(commit) or spare_bytes is not None:
                changes = await self._loop.run_in_executor(None, self._compress, commit)
                # These rows would take the space of the checkpoints that can free the disk.
                if spare_bytes is not None and changes.raw_bytes > spare_bytes:
                    raise mysql_error(ER.RECORD_FILE_FULL, "binary log")
            if not self._writable.is_set():
                await self._wait_writable()
            if self._fenced is not None:
                raise mysql_error(ER.READ_ONLY_MODE)
            future: asyncio.Future[None] = self._loop.create_future()
            self.enqueue(InFlight(commit, [], finish, _make_resolver(future)), changes)
        except BaseException:
            if finish is not None:
                finish()
            raise
        await future
        return commit.lsn

    def _compress(self, commit: Commit) -> CompressedChanges:
        """Encode the rows of a large commit, on a worker thread."""
        try:
            changes = CompressedChanges(commit.changes, self._directory, yield_gil)
        except OSError as error:
            log.warning("a temporary file of a large commit has failed: %s", error)
            raise mysql_error(ER.RECORD_FILE_FULL, "redo log") from None
        if changes.is_spilled and not self._volume.has_room(changes.size_bytes):
            raise mysql_error(ER.RECORD_FILE_FULL, "redo log")
        return changes

    @property
    def accepts_without_waiting(self) -> bool:
        """Whether :meth:`submit` may be called: there is a write quorum and room for rows, and no newer epoch."""
        return self._fenced is None and self._writable.is_set() and self._volume.may_grow

    def submit(self, commit: Commit, finish: Callable[[], None] | None, done: Done) -> None:
        """Queue a commit without waiting. The commit must not be large, and :attr:`accepts_without_waiting` true.

        `done` is called in a later iteration of the event loop. Except after error 1180, all commits that became
        durable with this one are then visible, and their `finish` callbacks have run.

        Raises:
            TypeError: a row has something that is not a storage value; neither is called then.
        """
        self.enqueue(InFlight(commit, [], finish, done))

    def enqueue(self, item: InFlight, changes: CompressedChanges | None = None) -> None:
        """Encode a commit and queue it as :meth:`submit` does. `changes` are its encoded rows, if known."""
        commit = item.commit
        # Times increase with LSNs even if the clock goes back, so the commits before a time are a prefix of the log.
        commit.commit_time_us = self._last_time_us = max(time.time_ns() // 1000, self._last_time_us + 1)
        if self.binlog is not None:
            self.binlog.assign_gtids(commit)
        item.parts = encode_commit(commit) if changes is None else encode_large_commit(commit, changes)
        self._gathered.append(item)
        if len(self._gathered) > 1:
            return
        if self._alone and not self._in_flight:
            self._append_gathered()
            return
        self._seen = 0
        self._loop.call_soon(self._end_iteration)

    def _end_iteration(self) -> None:
        """Wait for another iteration if the last one has added a commit and the batch isn't full."""
        count = len(self._gathered)
        if self._seen < count < FULL_BATCH_COMMITS:
            self._seen = count
            self._loop.call_soon(self._end_iteration)
        else:
            self._append_gathered()

    def _append_gathered(self) -> None:
        """Append the current batch to the volume."""
        items, self._gathered = self._gathered, []
        self._alone = len(items) == 1
        self._blocked.extend(items if self._blocked else self._append(items))
        if self._timer is None:
            self._schedule_check()

    def _append_blocked(self) -> None:
        self._blocked = deque(self._append(list(self._blocked)))

    def _append(self, items: list[InFlight]) -> list[InFlight]:
        """Append `items` to the volume in order, and return those for which its queue has no room."""
        while items:
            try:
                lsns = self._volume.append_group([item.parts for item in items])
            except QuorumLostError:
                break
            except Exception as error:
                self._loop.call_soon(_fail, items, _make_refusal(error))  # later: see submit
                return []
            for item, lsn in zip(items, lsns, strict=False):
                item.commit.lsn, item.commit.epoch = lsn, self._volume.epoch
                self._in_flight.append(item)
            self.commits += len(lsns)
            items = items[len(lsns) :]
        return items

    def _schedule_check(self) -> None:
        self._timer = self._loop.call_later(self._timeout_s / _CHECKS_PER_TIMEOUT, self._check_progress)

    def _check_progress(self) -> None:
        """Time out the commits that have seen no progress for too long. Those in the volume stay in flight."""
        self._timer = None
        self._append_blocked()
        if not self._blocked and all(item.done is None for item in self._in_flight):
            return
        self._schedule_check()
        now_s = time.perf_counter()
        if self._volume.has_quorum_advanced():
            self._progress_s = now_s
        expired_s = now_s - self._timeout_s
        if self._progress_s > expired_s:
            return
        for item in self._in_flight:
            if item.done is not None and item.begun_s <= expired_s:
                reason = "the volume has lost its write quorum; the transaction commits when copies return"
                item.notify(mysql_error(ER.ERROR_DURING_COMMIT, 5, reason))
        unwritten = []
        while self._blocked and self._blocked[0].begun_s <= expired_s:
            unwritten.append(self._blocked.popleft())
        _fail(
            unwritten,
            lambda: mysql_error(
                ER.ERROR_DURING_COMMIT, 5, "the volume has lost its write quorum; nothing was committed"
            ),
        )

    async def settled(self) -> None:
        """Wait until all commits that are pending now have completed or failed."""
        waiting: list[asyncio.Future[None]] = []
        for item in (*self._in_flight, *self._blocked, *self._gathered):
            if item.done is not None:
                waiting.append(self._loop.create_future())
                item.done = _chain_resolver(item.done, waiting[-1])
        if waiting:
            await asyncio.wait(waiting)

    async def _wait_writable(self) -> None:
        if self._full:
            raise mysql_error(ER.RECORD_FILE_FULL, "redo log")
        await ensure_task()
        try:
            async with asyncio.timeout(self._timeout_s):
                await self._writable.wait()
        except TimeoutError:
            raise mysql_error(
                ER.ERROR_DURING_COMMIT, 5, "the volume has no write quorum; nothing was committed"
            ) from None

    def _release(self, vdl: int) -> None:
        if vdl <= self._announced or self._fenced is not None:
            return
        self._announced = vdl
        done: list[InFlight] = []
        while self._in_flight and self._in_flight[0].commit.lsn <= vdl:
            done.append(self._in_flight.popleft())
        if not done:
            return
        if self._blocked:
            self._loop.call_soon(self._append_blocked)
        # A client that has its OK may read on a core thread at once, so the rows must be visible and unlocked first.
        self._on_durable(done)
        now_s = time.perf_counter()
        for item in done:
            self.durations.add(now_s - item.begun_s, item.transactions)
            if item.finish is not None:
                item.finish()
        for item in done:
            item.notify(None)


def _adds_rows(commit: Commit, binlog: BinlogHooks | None) -> bool:
    """Return True if a commit writes rows. An annotation doesn't count, or DROP TABLE would fail on a full disk."""
    return any(change.upserts and (binlog is None or change.table_id != binlog.table_id) for change in commit.changes)


def _omit_old_rows(commit: Commit) -> None:
    """Omit the old rows, so that a deletion fits on a full disk. Backtrack then reads them from a checkpoint."""
    for change in commit.changes:
        change.before = None


def is_large(commit: Commit) -> bool:
    """Return True if the commit's rows take long to encode."""
    rows = size_bytes = 0
    for change in commit.changes:
        if is_columnar(change) or is_spilled(change):
            return True
        rows += len(change.upserts) + len(change.deletes)
        before = change.before
        for part in (change.upserts,) if before is None else (change.upserts, before.upserts, before.deletes):
            if type(part) is Rows:
                size_bytes += part.size_bytes
    return rows > MAX_INLINE_ENCODED_ROWS or size_bytes > _MAX_INLINE_ENCODED_BYTES


def _make_refusal(error: Exception) -> Callable[[], Exception]:
    """Return a function that builds the error for a client whose commit the volume has refused."""
    if isinstance(error, FencedError):
        return lambda: mysql_error(ER.READ_ONLY_MODE)
    if isinstance(error, StorageError):
        log.error("the volume refused a commit: %s", error)
        return lambda: mysql_error(ER.RECORD_FILE_FULL, "redo log")
    return lambda: error


def _fail(items: Sequence[InFlight], refusal: Callable[[], Exception]) -> None:
    """Release the locks of commits that have failed or whose outcome is unknown, and notify their clients."""
    for item in items:
        if item.finish is not None:
            item.finish()
    for item in items:
        item.notify(refusal())


def _make_resolver(future: asyncio.Future[None]) -> Done:
    """Return a completion callback that resolves `future`, unless it was cancelled."""

    def done(error: Exception | None) -> None:
        if future.done():
            return
        if error is None:
            future.set_result(None)
        else:
            future.set_exception(error)

    return done


def _chain_resolver(done: Done, future: asyncio.Future[None]) -> Done:
    """Return a completion callback that resolves `future` and then calls `done`."""

    def both(error: Exception | None) -> None:
        if not future.done():
            future.set_result(None)
        done(error)

    return both
