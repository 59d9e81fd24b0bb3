"""This module starts and stops replication on the writer, and serves the statements that control it."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import replace
from typing import TypedDict

from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.replication.replica.channel import Channel
from aurora_mysql.replication.replica.local_writes import is_local_write
from aurora_mysql.replication.replica.progress import StopCondition, set_gtids
from aurora_mysql.replication.replica.state_table import StateTable
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.replica_control import Activity, Failure, ReplicaState, Until
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor

log = logging.getLogger(__name__)

#: The status variable with which `aurora-mysql migrate` notices that its comparison is outdated.
_LOCAL_WRITE_STATUS = "Aurora_replica_local_write_lsn"


class ReplicationErrorDocument(TypedDict):
    """The last error of replication from a source, as the status document shows it."""

    number: int
    is_stopped: bool
    time_s: float


class ReplicaService:
    """Implements `ReplicaControl`. While a channel runs, nothing else writes the state."""

    def __init__(self, executor: Executor) -> None:
        self._executor, self._services = executor, executor.services
        self._store = StateTable(executor.engine)
        self._lock = asyncio.Lock()
        self._channel: Channel | None = None
        self._resuming: asyncio.Task[None] | None = None
        self.activity = Activity()

    def start(self) -> None:
        """Resume replication in the background if it was running on this cluster's previous writer."""
        self._note_local_write()  # The previous writer's are unknown.
        if self._watch_commits not in (listeners := self._services.engine.collector.listeners):
            listeners.append(self._watch_commits)
        self._resuming = asyncio.create_task(self._resume())

    def _note_local_write(self) -> None:
        self._services.status[_LOCAL_WRITE_STATUS] = self._services.engine.visible_lsn

    def _watch_commits(self, batch: CommitBatch) -> None:
        state, catalog = self._store.state, self._services.engine.catalog
        if state.source.host and any(is_local_write(commit, catalog, state) for commit in batch.commits):
            self._note_local_write()

    async def _resume(self) -> None:
        try:
            async with self._lock:
                await self._store.load(SessionContext(0, INTERNAL_USER))
                if self._store.state.started_in == self._services.cluster.cluster_id and not self.is_running:
                    self._open_channel()
        except MySQLError as error:
            log.error("failed to resume replication: %s", error)

    async def stop(self) -> None:
        """Stop without recording it, so that the next writer resumes."""
        await self.read_state()
        async with self._lock:
            await self._close_channel()
            self._store.state = ReplicaState()

    async def reload(self) -> None:
        """Read the state again after a backtrack, and leave replication stopped."""
        await self.stop()
        await self.change(SessionContext(0, INTERNAL_USER), lambda state: replace(state, started_in=""))

    @property
    def is_running(self) -> bool:
        return self._channel is not None and not self._channel.task.done()

    @property
    def lag_s(self) -> float | None:
        if not self.activity.is_connected:
            return None
        since_s = self.activity.pending_since_s
        return 0.0 if since_s is None else max(time.time() - since_s, 0.0)

    @property
    def failure(self) -> Failure:
        return self.activity.failure if self.is_running else self._store.state.failure

    def describe_error(self) -> ReplicationErrorDocument | None:
        """Return `replication_error` of the status document. It omits the message, which may quote rows."""
        if not (failure := self.failure).errno:
            return None
        return {"number": failure.errno, "is_stopped": failure is self._store.state.failure, "time_s": failure.time_s}

    def executed_gtids(self) -> str:
        return self._store.state.position.gtids

    async def read_state(self) -> ReplicaState:
        if self._resuming is not None and not self._resuming.done():
            await asyncio.wait([self._resuming])
        return self._store.state

    async def change(self, ctx: SessionContext, edit: Callable[[ReplicaState], ReplicaState]) -> None:
        if not self._services.engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        async with self._lock:
            if self.is_running:
                raise mysql_error(ER.REPLICA_CHANNEL_MUST_STOP)
            old = self._store.state
            await self._edit(ctx, edit)
            if (old.position, old.filters) != (self._store.state.position, self._store.state.filters):
                self._note_local_write()  # Changes of the source may be skipped.

    async def set_purged(self, ctx: SessionContext, text: str) -> None:
        if text.strip("+ ") or not self.is_running:
            await self.change(ctx, lambda state: replace(state, position=set_gtids(state.position, text)))

    async def start_replication(self, ctx: SessionContext, until: Until) -> None:
        def mark_started(state: ReplicaState) -> ReplicaState:
            if not state.source.host or not state.source.user:
                raise mysql_error(ER.BAD_REPLICA)
            return replace(state, until=until, failure=Failure(), started_in=self._services.cluster.cluster_id)

        StopCondition(until)  # This validates it.
        async with self._lock:
            if self.is_running:
                ctx.warn("Note", ER.REPLICA_CHANNEL_WAS_RUNNING, mysql_error(ER.REPLICA_CHANNEL_WAS_RUNNING).message)
                return
            await self._edit(ctx, mark_started)
            self._open_channel()

    async def stop_replication(self, ctx: SessionContext) -> None:
        _refuse_table_locks(ctx)
        async with self._lock:
            if not self.is_running:
                ctx.warn(
                    "Note", ER.REPLICA_CHANNEL_WAS_NOT_RUNNING, mysql_error(ER.REPLICA_CHANNEL_WAS_NOT_RUNNING).message
                )
            await self._close_channel()
            await self._edit(ctx, lambda state: replace(state, started_in=""))

    async def _edit(self, ctx: SessionContext, edit: Callable[[ReplicaState], ReplicaState]) -> None:
        _refuse_table_locks(ctx)
        await ensure_task()
        await self._store.load(ctx)
        await self._store.save(ctx, edit(self._store.state))

    def _open_channel(self) -> None:
        self.activity = Activity()
        self._channel = Channel(self._executor, self._store, self.activity)

    async def _close_channel(self) -> None:
        if self._channel is not None:
            await self._channel.stop()
        self._channel, self.activity.failure = None, Failure()


def _refuse_table_locks(ctx: SessionContext) -> None:
    if ctx.table_locks:
        raise mysql_error(ER.LOCK_OR_ACTIVE_TRANSACTION)
