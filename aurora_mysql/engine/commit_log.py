"""Python's side of the core's commit pipeline: its own commits, the policy for all commits, and their errors."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Protocol

from aurora_mysql.core._native import CommitPipeline, Rows, Throttle, VolumeLog
from aurora_mysql.core.types import CommitOutcome
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.native_sessions import NativeSessions
from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.errors.messages import NOTHING_COMMITTED
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.codec import encode_changes, encode_commit, encode_large_commit
from aurora_mysql.redo.column_rows import is_columnar
from aurora_mysql.redo.large_body import CompressedChanges
from aurora_mysql.redo.record import Commit, TableChange
from aurora_mysql.redo.spilled_changes import is_spilled
from aurora_mysql.util.histogram import BOUNDS_S, DurationHistogram
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

_MAX_FIRST_STEP_US = 100_000


#: A commit with more rows or bytes is encoded on another thread, so that it doesn't block the event loop.
MAX_INLINE_ENCODED_ROWS = 10_000
_MAX_INLINE_ENCODED_BYTES = 2 << 20


class WritableVolume(Protocol):
    """This is the part of `Volume` that the engine uses."""

    @property
    def epoch(self) -> int: ...

    @property
    def vdl(self) -> Lsn: ...

    @property
    def may_grow(self) -> bool: ...

    @property
    def spare_bytes(self) -> int | None: ...

    @property
    def log(self) -> VolumeLog: ...

    def has_room(self, size_bytes: int) -> bool: ...

    def has_quorum_advanced(self) -> bool: ...


#: A completion callback. It receives None, or the error of a commit that has failed or timed out.
Done = Callable[[Exception | None], None]


@dataclass(slots=True)
class _Waiters:
    """Holds the callbacks for one ticket. Those in `finish` get the LSN, or 0 after a failure, and release locks."""

    finish: list[Callable[[Lsn], None]] = field(default_factory=list)
    done: list[Done] = field(default_factory=list)


class BinlogHooks(Protocol):
    """The calls through which the binary log takes part in commits while it is on."""

    #: The table of the rows that :meth:`annotate` adds.
    table_id: int
    #: The first untagged GTID that the core assigns.
    first_gtid: int
    #: The value of the row that precedes a piece of write history.
    empty_annotation: bytes

    def annotate(self, commit: Commit, ctx: ClientSession) -> None:
        """Add what only the committing session knows, such as the text of a schema change."""
        ...

    def build_history_change(self, piece: bytes) -> TableChange:
        """Return the change with which a commit carries a piece of its write history. Any thread may call this."""
        ...

    def assign_tagged_gtids(self, commit: Commit) -> int:
        """Number a commit that has a tag, and return how many untagged GTIDs it needs. Calls are in log order."""
        ...

    def add_durable(self, batch: CommitBatch) -> None: ...


class CommitLog:
    """Belongs to the event loop, which takes no part in a successful commit of a session on a core thread.

    A commit times out when the write quorum has made no progress for `timeout_s` while it waited, however long it has
    waited in all. The records of a large commit are in a temporary file in `directory`.
    """

    def __init__(
        self,
        volume: WritableVolume,
        sessions: NativeSessions,
        collector: Collector,
        throttle: Throttle,
        *,
        timeout_s: float,
        directory: Path,
    ) -> None:
        last_time_us = collector.commit_time_us
        if last_time_us >= time.time_ns() // 1000:
            # Times now count on from the last one. Two histories that fork here must still get different times.
            last_time_us += secrets.randbelow(_MAX_FIRST_STEP_US)
        self.pipeline = CommitPipeline(sessions.core, volume.log, throttle, last_time_us, BOUNDS_S)
        self._volume = volume
        self._sessions = sessions
        self._collector = collector
        self._throttle = throttle
        self._timeout_s = timeout_s
        self._directory = directory
        self._loop = asyncio.get_running_loop()
        self._waiters: defaultdict[int, _Waiters] = defaultdict(_Waiters)
        #: When the quorum was last seen to advance, on the monotonic clock.
        self._progress_s = 0.0
        self._writable = asyncio.Event()
        self._writable.set()
        self._full = False
        self._is_fenced = False
        self.binlog: BinlogHooks | None = None

    @property
    def durations(self) -> DurationHistogram:
        """The times from a request until its commit is durable and visible."""
        return DurationHistogram(*self.pipeline.get_durations())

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

    def set_binlog(self, binlog: BinlogHooks | None) -> None:
        """Start or stop numbering commits."""
        if binlog is not self.binlog:
            self.binlog = binlog
            fields = None if binlog is None else (binlog.table_id, binlog.first_gtid, binlog.empty_annotation)
            self.pipeline.set_binlog(fields)

    def writable_changed(self, writable: bool, *, full: bool = False) -> None:
        """Record, on the event loop, whether the volume has a write quorum, and whether `full` disks are the cause."""
        self._full = full
        self.pipeline.set_writable(writable, full)
        if writable:
            self._writable.set()
        else:
            self._writable.clear()

    def fenced(self) -> None:
        """Complete the durable commits, and fail all others, because a newer writer decides their outcome.

        Close the clients' connections first: they take error 1836 to mean that a retry is safe.
        """
        self._is_fenced = True
        self.pipeline.close()
        self._collector.drain()
        self.poll()

    async def commit(
        self,
        commit: Commit,
        finish: Callable[[], None] | None = None,
        *,
        ignores_size_limit: bool = False,
        compressed: CompressedChanges | None = None,
    ) -> Lsn:
        """Make `commit` durable and visible; returns its LSN. `finish` runs on the loop once it is decided
        (lock release), whether or not the caller still waits. `ignores_size_limit` is for a prepared transaction,
        whose rows the volume has already accepted. `compressed` may have the first of its changes.

        Raises:
            MySQLError: 1836 when fenced (an appended commit may still survive), 1114 when disks are full, or rows are
                written to a volume that is as large as it may be (not written), 1180 when the write quorum stalled for
                the commit timeout. In the last case either nothing was written or the outcome is decided when the
                copies return; the message says which.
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
                changes = await self._loop.run_in_executor(None, self._compress, commit, compressed)
                # These rows would take the space of the checkpoints that can free the disk.
                if spare_bytes is not None and changes.raw_bytes > spare_bytes:
                    raise mysql_error(ER.RECORD_FILE_FULL, "binary log")
            if not self._writable.is_set():
                await self._wait_writable()
            if self._is_fenced:
                raise mysql_error(ER.READ_ONLY_MODE)
            future: asyncio.Future[None] = self._loop.create_future()
            self.submit(commit, finish, _make_resolver(future), changes)
        except BaseException:
            if finish is not None:
                finish()
            raise
        await future
        return commit.lsn

    @property
    def may_grow(self) -> bool:
        """False while the volume is full."""
        return self._volume.may_grow

    def _compress(self, commit: Commit, changes: CompressedChanges | None) -> CompressedChanges:
        """Encode the rows of a large commit, on a worker thread."""
        if changes is None or not changes.is_start_of(commit.changes):
            changes = CompressedChanges(self._directory)
        try:
            changes.complete(commit.changes)
        except OSError as error:
            log.warning("a temporary file of a large commit has failed: %s", error)
            raise mysql_error(ER.RECORD_FILE_FULL, "redo log") from None
        if changes.is_spilled and not self._volume.has_room(changes.size_bytes):
            raise mysql_error(ER.RECORD_FILE_FULL, "redo log")
        return changes

    @property
    def accepts_without_waiting(self) -> bool:
        """Whether :meth:`submit` may be called: there is a write quorum and room for rows, and no newer epoch."""
        return not self._is_fenced and self._writable.is_set() and self._volume.may_grow

    def submit(
        self, commit: Commit, finish: Callable[[], None] | None, done: Done, changes: CompressedChanges | None = None
    ) -> None:
        """Queue a commit without waiting. A large one must come with its encoded `changes`.

        `done` is called in a later iteration of the event loop, and after `finish` unless the outcome is still open.

        Raises:
            TypeError: a row has something that is not a storage value; neither is called then.
        """
        rows = encode_changes(commit.changes) if changes is None else None
        gtid_count = 0 if self.binlog is None else self.binlog.assign_tagged_gtids(commit)
        ticket, commit.commit_time_us, gtid_counter = self.pipeline.reserve(gtid_count)
        try:
            commit.counters.update(gtid_counter)
            parts = encode_commit(commit, rows) if changes is None else encode_large_commit(commit, changes)
            self.pipeline.append(ticket, commit, parts, commit.schema is not None or changes is not None)
        except BaseException:
            self.pipeline.cancel(ticket)
            raise
        self.follow(ticket, partial(self._finish_own, commit, finish), done)

    def _finish_own(self, commit: Commit, finish: Callable[[], None] | None, lsn: Lsn) -> None:
        if lsn:
            commit.lsn = lsn
            commit.epoch = self.epoch
            for change in commit.changes:
                self._throttle.add(change.table_id, len(change.upserts) + len(change.deletes), time.monotonic())
        if finish is not None:
            finish()

    def follow(self, ticket: int, finish: Callable[[Lsn], None], done: Done) -> None:
        """Call `finish` with the LSN, or with 0 after a failure, once a commit is decided. `done` gets its result."""
        waiters = self._waiters[ticket]
        waiters.finish.append(finish)
        waiters.done.append(done)

    def poll(self) -> None:
        """Handle the pipeline's notices."""
        notices, has_slow_commit = self.pipeline.poll()
        for notice in notices:
            self._handle_notice(*notice)
        if has_slow_commit:
            now_s = time.monotonic()
            if self._volume.has_quorum_advanced():
                self._progress_s = now_s
            if now_s - self._progress_s >= self._timeout_s:
                self.pipeline.time_out(self._timeout_s)

    def _handle_notice(self, ticket: int, outcome: CommitOutcome, lsn: Lsn, session_ids: list[int]) -> None:
        # The sessions are first, because one that leaves the core adds its callbacks to the ticket.
        if outcome != "visible":
            self._sessions.take_back(session_ids)
        else:
            for session_id in session_ids:
                if (response := self._sessions.core.finish_commit(session_id)) is not None:
                    _call_safely(self._sessions.clients[session_id].send_commit_response, response)
        if (waiters := self._waiters.pop(ticket, None)) is None:
            return
        if outcome == "stalled":
            self._waiters[ticket].finish = waiters.finish
        else:
            self._collector.collect()
            for finish in waiters.finish:
                _call_safely(finish, lsn if outcome == "visible" else ZERO_LSN)
        for done in waiters.done:
            _call_safely(done, _build_error(outcome))

    async def settled(self) -> None:
        """Wait until all commits that are pending now have completed, failed or timed out."""
        tickets = {*self.pipeline.watch_all(), *(ticket for ticket, waiters in self._waiters.items() if waiters.done)}
        results: list[asyncio.Future[Exception | None]] = []
        for ticket in tickets:
            results.append(self._loop.create_future())
            self._waiters[ticket].done.append(results[-1].set_result)
        if results:
            await asyncio.wait(results)
        self._collector.collect()

    async def _wait_writable(self) -> None:
        if self._full:
            raise mysql_error(ER.RECORD_FILE_FULL, "redo log")
        await ensure_task()
        try:
            async with asyncio.timeout(self._timeout_s):
                await self._writable.wait()
        except TimeoutError:
            raise mysql_error(
                ER.ERROR_DURING_COMMIT, 5, f"the volume has no write quorum; {NOTHING_COMMITTED}"
            ) from None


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


def _build_error(outcome: CommitOutcome) -> MySQLError | None:
    match outcome:
        case "visible":
            return None
        case "fenced":
            return mysql_error(ER.READ_ONLY_MODE)
        case "disks_full":
            return mysql_error(ER.RECORD_FILE_FULL, "redo log")
        case "stalled":
            reason = "the volume has lost its write quorum; the transaction commits when copies return"
        case "unwritten":
            reason = f"the volume has lost its write quorum; {NOTHING_COMMITTED}"
        case "malformed":
            reason = f"the redo record can't be encoded; {NOTHING_COMMITTED}"
    return mysql_error(ER.ERROR_DURING_COMMIT, 5, reason)


def _call_safely[T](callback: Callable[[T], None], argument: T) -> None:
    """Call one commit's callback, whose failure must not prevent those of the others."""
    try:
        callback(argument)
    except Exception:
        log.exception("the completion callback of a commit has failed")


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
