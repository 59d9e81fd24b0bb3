"""Run the binary log on the writer as the variable log_bin says, and answer the sessions' requests for it."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncGenerator, Callable
from functools import partial

from aurora_mysql.catalog.model import BINLOG_STATE_KEY
from aurora_mysql.engine.gtid_tags import TagNumbers, read_tag_numbers
from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.replication.source import store
from aurora_mysql.replication.source.capture import CommitCapture
from aurora_mysql.replication.source.dump import Dump, refuse_dump
from aurora_mysql.replication.source.event_list import list_events
from aurora_mysql.replication.source.layout import CHUNK_TABLE_KEY, LogState, build_gtids, count_gtids
from aurora_mysql.replication.source.writer import FindCutoff, LogWriter, ReadRedo
from aurora_mysql.replication.worker_process import WorkerExitedError
from aurora_mysql.sql.context.binary_log import LogStatus
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn

log = logging.getLogger(__name__)

_FIRST_RETRY_S, _MAX_RETRY_S = 0.25, 30.0
#: After this many failures without progress, sessions get an error instead of waiting.
_MAX_SILENT_FAILURES = 3


class BinlogService:
    """Implements `BinaryLog`. While the log is off, it has no process and takes no part in commits."""

    def __init__(self, services: InstanceServices, read_first_lsn: Callable[[], Lsn]) -> None:
        self._services, self._engine, self._read_first_lsn = services, services.engine, read_first_lsn
        self._cluster_id = services.cluster.cluster_id
        self._task: asyncio.Task[None] | None = None
        self._capture: CommitCapture | None = None
        self._writer: LogWriter | None = None
        #: Wakes the task that writes the log.
        self._wakeup = asyncio.Event()
        #: Wakes the waiting sessions.
        self._changed = asyncio.Event()
        self._failures = 0
        self._failed_lsn = ZERO_LSN
        services.variables.watch(self._wakeup.set)

    # -- lifecycle --------------------------------------------------------------------------------------------------

    def start(self, read_redo: ReadRedo, find_cutoff_us: FindCutoff) -> None:
        self._task = asyncio.create_task(self._run(read_redo, find_cutoff_us), name="binlog")

    async def stop(self) -> None:
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
        self._notify()

    @property
    def _exists(self) -> bool:
        return CHUNK_TABLE_KEY in self._engine.catalog.tables

    def update_capture(self) -> None:
        """Number all commits from now on if the log exists. A new writer calls this before its first commit."""
        if not self._exists:
            self._capture = self._writer = None
        elif self._capture is None:
            self._capture = CommitCapture(self._engine, self._engine.catalog.tables[BINLOG_STATE_KEY], self._wakeup)
        self._engine.commit_log.set_binlog(self._capture)
        self._engine.native.core.record_history(self._capture is not None)
        self._notify()

    async def _run(self, read_redo: ReadRedo, find_cutoff_us: FindCutoff) -> None:
        while True:
            try:
                await self._step(read_redo, find_cutoff_us)
            except StalePlanError:
                log.info("a backtrack has discarded the binary log")
            except Exception as error:
                if isinstance(error, MySQLError | WorkerExitedError):  # such as a lost quorum or a full disk
                    log.warning("failed to write the binary log; trying again: %s", error)
                else:
                    log.exception("failed to write the binary log; trying again")
                self._failures += 1
                self._failed_lsn = self.needed_lsn or ZERO_LSN
                self._notify()
                await asyncio.sleep(min(_FIRST_RETRY_S * self._failures**2, _MAX_RETRY_S))

    async def _step(self, read_redo: ReadRedo, find_cutoff_us: FindCutoff) -> None:
        """Create, discard or write the log, or wait for a change of log_bin."""
        engine = self._engine
        self._wakeup.clear()
        self.update_capture()
        if self._capture is None:
            await (store.create_log(engine, self._cluster_id) if self.is_active else self._wakeup.wait())
            return
        await store.wait_for_earlier_commits(engine)
        state = await store.load_state(engine) if self.is_active else None
        if state is None or not await self._can_continue(state):
            await store.discard_log(engine)
            return
        lsn = engine.visible_lsn  # first, so that the count of transactions includes it
        if state.progress.transactions == self._transactions:  # nothing is pending, so older redo may be gone
            state = LogState(state.progress._replace(lsn=lsn), state.files)
        await engine.apply_queue.wait(engine.visible_lsn, ())  # the catalog follows a schema change only after this
        stored = store.LogStore(engine, state, self._handle_write) if self._writer is None else self._writer.store
        stored.reset(state)  # running dumps keep using the store of a writer that has failed
        self._writer = LogWriter(self._services, stored, self._capture, read_redo, self._wakeup, find_cutoff_us)
        self._notify()
        await self._writer.run()

    async def _can_continue(self, state: LogState) -> bool:
        progress = state.progress
        if progress.cluster_id != self._cluster_id:
            log.info("starting a new binary log, because this cluster is a copy of another one")
            return False
        if progress.lsn < self._engine.catalog.failover_lsn:
            log.info("starting a new binary log, because consumers may have commits that the failover has lost")
            return False
        is_behind = progress.transactions < self._transactions
        if is_behind and progress.lsn + 1 < await asyncio.to_thread(self._read_first_lsn):
            log.error("starting a new binary log, because the redo after LSN %d is gone", progress.lsn)
            return False
        return True

    def _handle_write(self) -> None:
        if self._failures and (self.needed_lsn != self._failed_lsn or not self.pending_transactions):
            self._failures = 0
        self._notify()

    def _notify(self) -> None:
        self._changed.set()
        self._changed.clear()

    # -- state ------------------------------------------------------------------------------------------------------

    @property
    def is_active(self) -> bool:
        return self._task is not None and bool(self._services.variables.global_value("log_bin"))

    @property
    def is_readable(self) -> bool:
        """True if the log is on, and will have every commit from now on."""
        return self.is_active and self._state is not None

    @property
    def _state(self) -> LogState | None:
        """The state of the log, or None until clients can read it."""
        writer = self._writer
        if writer is None or not writer.store.is_current or not writer.store.state.files:
            return None
        return writer.store.state

    @property
    def _next_gtid(self) -> int:
        table = self._engine.catalog.tables.get(BINLOG_STATE_KEY)
        return 1 if table is None else self._engine.auto_increment.peek(table)

    @property
    def _tags(self) -> TagNumbers:
        return read_tag_numbers(self._engine.auto_increment.counters.get)

    @property
    def _transactions(self) -> int:
        return count_gtids(self._next_gtid, self._tags)

    @property
    def needed_lsn(self) -> Lsn | None:
        """The oldest redo that the log still needs, or None if there is no log."""
        if not self._exists:
            return None
        return FIRST_LSN if self._writer is None else self._writer.store.state.progress.lsn + 1

    @property
    def size_bytes(self) -> int:
        return 0 if (state := self._state) is None else state.progress.end_offset - state.files[0].start_offset

    @property
    def pending_transactions(self) -> int:
        return 0 if (state := self._state) is None else self._transactions - state.progress.transactions

    def get_executed_gtids(self) -> str:
        return str(build_gtids(self._cluster_id, self._next_gtid, self._tags))

    def get_purged_gtids(self) -> str:
        if not self._exists:
            return self.get_executed_gtids()
        return "" if (state := self._state) is None else str(state.list_gtids_before(state.files[0]))

    # -- sessions' requests -----------------------------------------------------------------------------------------

    async def _wait_for_change(self, ctx: SessionContext, timeout_s: float | None = None) -> None:
        if ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        ctx.on_kill.append(self._notify)
        try:
            await ensure_task()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._changed.wait()
        finally:
            ctx.on_kill.remove(self._notify)

    async def _wait_for_progress(self, ctx: SessionContext) -> None:
        if self._failures >= _MAX_SILENT_FAILURES:
            raise MySQLError(
                ER.BINLOG_LOGGING_IMPOSSIBLE,
                "HY000",
                "The binary log can't be written at the moment; see the server's log",
            )
        await self._wait_for_change(ctx)

    async def _wait_until(self, ctx: SessionContext, is_done: Callable[[LogWriter, LogState], bool]) -> LogWriter:
        while self._writer is None or self._state is None or not is_done(self._writer, self._state):
            if not self.is_active:
                raise mysql_error(ER.NO_BINARY_LOGGING)
            await self._wait_for_progress(ctx)
        return self._writer

    async def _catch_up(self, ctx: SessionContext) -> LogWriter:
        self._engine.collector.collect()  # a dump is not a statement, so nothing has collected for it
        transactions = self._transactions
        return await self._wait_until(ctx, lambda _, state: state.progress.transactions >= transactions)

    async def apply_setting(self, ctx: SessionContext) -> None:
        self._failures = 0
        if self.is_active:
            await self._catch_up(ctx)
        while self._task is not None and not self.is_active and self._exists:
            await self._wait_for_progress(ctx)

    async def read_status(self, ctx: SessionContext) -> LogStatus:
        state = (await self._catch_up(ctx)).store.state
        files = [(file.name, state.get_size(file)) for file in state.files]
        is_encrypted = self._engine.options.root_key is not None
        return LogStatus(files, str(state.progress.gtids), is_encrypted)

    async def rotate(self, ctx: SessionContext) -> None:
        state = (await self._catch_up(ctx)).store.state
        await self._change_files(ctx, min_last=state.files[-1].number + 1)

    async def purge(self, ctx: SessionContext, *, to_file: str | None = None, before_us: int = 0) -> None:
        state = (await self._wait_until(ctx, lambda *_: True)).store.state
        kept = state.find_file_at(before_us) if to_file is None else state.find_file(to_file)
        if kept is None:
            raise MySQLError(ER.UNKNOWN_TARGET_BINLOG, "HY000", "Target log not found in binlog index")
        await self._change_files(ctx, min_first=kept.number)

    async def _change_files(self, ctx: SessionContext, *, min_first: int = 0, min_last: int = 0) -> None:
        def request(writer: LogWriter, state: LogState) -> bool:
            writer.request_files(min_first=min_first, min_last=min_last)  # repeated, since the writer may be new
            return state.files[0].number >= min_first and state.files[-1].number >= min_last

        await self._wait_until(ctx, request)

    async def list_events(self, ctx: SessionContext, file: str, position: int) -> AsyncGenerator[list[Row]]:
        async for rows in list_events((await self._catch_up(ctx)).store, file, position):
            if ctx.kill_query:
                raise mysql_error(ER.QUERY_INTERRUPTED)
            yield rows

    async def dump(self, ctx: SessionContext, command: bytes) -> AsyncGenerator[list[bytes]]:
        if not self.is_active:
            raise refuse_dump("Binary log is not open. Connect to the cluster endpoint, and SET PERSIST log_bin = ON")
        stored = (await self._catch_up(ctx)).store
        dump = Dump(stored, ctx, command, self._services.variables, partial(self._wait_for_change, ctx))
        async for events in dump.run():
            yield events
