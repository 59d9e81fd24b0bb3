"""This module runs replication from START REPLICA until it stops, and recovers from temporary errors.

Recovery is always the same: drop what is not committed, and request the log again from the committed position.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable
from dataclasses import replace

from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.replication.replica.applier import TEMPORARY_ERRORS, Applier
from aurora_mysql.replication.replica.messages import Batch, Connected, Ended, Request, TableRequest
from aurora_mysql.replication.replica.progress import describe_failure
from aurora_mysql.replication.replica.spellings import SpellingGuard
from aurora_mysql.replication.replica.state_table import StateTable
from aurora_mysql.replication.worker_process import WorkerExitedError, WorkerProcess
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.replica_control import Activity, Failure
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor

log = logging.getLogger(__name__)

_RECEIVER_MODULE = "aurora_mysql.replication.replica.receiver_main"
_FIRST_RETRY_S = 0.25
#: Replication stops if the receiver exits or a table is redefined this often without any progress.
_MAX_RETRIES = 10


class Channel:
    """Applies the source's log in a task of its own."""

    def __init__(self, executor: Executor, store: StateTable, activity: Activity) -> None:
        self._executor, self._services, self._store, self._activity = executor, executor.services, store, activity
        self._ctx = SessionContext(self._services.processes.next_id(), INTERNAL_USER)
        self._is_waiting = False
        self._clock_offset_s = 0.0
        self._spellings = SpellingGuard()
        self.task = asyncio.create_task(self._run())

    async def stop(self) -> None:
        """End the task. It is cancelled only while it waits, so that a commit or schema change is never cut short."""
        self._ctx.interrupt(whole_connection=True)
        if self._is_waiting:
            self.task.cancel()
        await asyncio.wait([self.task])

    async def _wait[T](self, awaitable: Awaitable[T]) -> T:
        if self._ctx.killed:
            self.task.cancel()
        self._is_waiting = True
        try:
            return await awaitable
        finally:
            self._is_waiting = False

    async def _run(self) -> None:
        try:
            failure = await self._follow_with_retries()
        except Exception as error:
            log.exception("replication failed unexpectedly")
            failure = Failure(
                ER.INTERNAL_ERROR, f"Internal error: {type(error).__name__}; see the instance's log", time.time()
            )
        self._activity.failure = Failure()
        if self._ctx.killed:
            return
        if failure.errno:
            log.error("replication stopped with error %d; see SHOW REPLICA STATUS", failure.errno)
        stopped = replace(self._store.state, failure=failure, started_in="")
        try:
            await self._store.save(self._ctx, stopped)
        except MySQLError as error:
            log.warning("failed to record that replication has stopped: %s", error)
            self._store.state = stopped

    async def _follow_with_retries(self) -> Failure:
        """Return the reason for stopping, whose number is 0 if the UNTIL condition was reached."""
        retries = 0
        while not self._ctx.killed:
            applier = Applier(self._executor, self._ctx, self._store, self._spellings)
            start = self._store.state.position
            try:
                return await self._follow(applier)
            except (MySQLError, StalePlanError, WorkerExitedError) as error:
                retries = retries + 1 if self._store.state.position == start else 1
                if isinstance(error, MySQLError):
                    if error.errno not in TEMPORARY_ERRORS:
                        return describe_failure(error, applier.current)
                elif retries > _MAX_RETRIES:
                    return describe_failure(mysql_error(ER.REPLICA_FATAL_ERROR, error), None)
                if not self._ctx.killed:
                    log.warning("replication will retry after: %s", error)
            await self._wait(asyncio.sleep(_FIRST_RETRY_S * min(retries, _MAX_RETRIES)))
        return Failure()

    async def _follow(self, applier: Applier) -> Failure:
        await self._store.load(self._ctx)
        source, activity = self._store.state.source, self._activity
        worker = await WorkerProcess.start(_RECEIVER_MODULE)
        attempts, pause_s = 0, _FIRST_RETRY_S
        try:
            while True:
                await worker.send(self._build_request())
                ended = await self._apply_stream(worker, applier)
                await applier.roll_back()
                attempts, pause_s = (0, _FIRST_RETRY_S) if activity.is_connected else (attempts + 1, pause_s * 2)
                if not ended.is_temporary or 0 < source.retry_count <= attempts:
                    return ended.failure
                activity.is_connected, activity.failure = False, ended.failure
                pause_s = min(pause_s, max(source.connect_retry_s, _FIRST_RETRY_S))
                await self._wait(asyncio.sleep(pause_s))
        finally:
            activity.is_connected = False
            await applier.roll_back()
            await worker.stop()

    def _build_request(self) -> Request:
        server_id, server_uuid, gtids, log_bin = (
            self._services.variables.get(name, self._ctx, "global")
            for name in ("server_id", "server_uuid", "gtid_executed", "log_bin")
        )
        return Request(self._store.state, int(str(server_id)), str(server_uuid), str(gtids), bool(log_bin))

    async def _apply_stream(self, worker: WorkerProcess, applier: Applier) -> Ended:
        activity = self._activity
        while True:
            match message := await self._wait(_receive(worker)):
                case Batch():
                    await self._apply_batch(message, applier)
                case TableRequest():
                    await worker.send(applier.open_table(message.name))
                case Connected():
                    activity.is_connected, activity.failure = True, Failure()
                    activity.source_id, activity.source_uuid = message.server_id, message.server_uuid
                    self._clock_offset_s = message.clock_offset_s
                    self._spellings.source_ignores_case = message.ignores_case
                case Ended():
                    return message

    async def _apply_batch(self, batch: Batch, applier: Applier) -> None:
        if written_s := next((part.time_s for part in batch.parts if part.time_s), 0):
            since_s = self._activity.pending_since_s = written_s + self._clock_offset_s
            if delay_s := self._store.state.source.delay_s:
                await self._wait(asyncio.sleep(delay_s - max(time.time() - since_s, 0)))
        await applier.apply(batch.parts)
        if batch.is_caught_up:
            self._activity.pending_since_s = None


async def _receive(worker: WorkerProcess) -> object:
    await asyncio.sleep(0)  # A buffered message would arrive without giving clients or a cancellation their turn.
    return await worker.receive()
