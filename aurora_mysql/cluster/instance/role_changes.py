"""Promote and demote an instance, and confirm that a writer still is one before it serves."""

from __future__ import annotations

import asyncio
import logging
import math
import time

from aurora_mysql.cluster.instance.client_access import ClientAccess
from aurora_mysql.cluster.instance.context import EXIT_FAILED, EXIT_FENCED, InstanceContext
from aurora_mysql.cluster.instance.full_disk import DiskSpaceReclaimer
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.instance.routing import InstanceRouting
from aurora_mysql.cluster.instance.writer_role import WriterTerm
from aurora_mysql.cluster.process.instance_rpc import DemotionResult
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.errors import ER, AuroraError, FencedError, StorageError, mysql_error
from aurora_mysql.sql.events.scheduler import EventScheduler

log = logging.getLogger(__name__)

#: The writer may serve this long between two liveness checks. No hung writer is replaced sooner.
WRITER_CHECK_INTERVAL_S = 0.2
_SUCCESSOR_WAIT_S, _SUCCESSOR_POLL_S = 3.0, 0.05


class RoleChanges:
    """Changes `role`. Callers of :meth:`promote`, :meth:`demote` and :meth:`release_writer_role` hold the role lock.

    Attributes:
        scheduler: runs the events while this instance is the writer; None during startup.
    """

    def __init__(
        self,
        instance: InstanceContext,
        role: WriterRole,
        routing: InstanceRouting,
        access: ClientAccess,
        stopping: asyncio.Event,
    ) -> None:
        self._instance, self._role, self._routing, self._access = instance, role, routing, access
        self._stopping = stopping
        self._confirmed_until_s = math.inf
        self._has_stepped_down = False
        self.scheduler: EventScheduler | None = None

    def require_term(self) -> WriterTerm:
        """Return the current writer term. Raises ControlError on a reader."""
        if self._role.term is None:
            raise ControlError(f"{self._instance.spec.id} is not the writer")
        return self._role.term

    async def promote(self, min_epoch: int) -> None:
        """Become the writer, unless this instance is that already. Raises AuroraError if it stays a reader."""
        try:
            await self._promote(min_epoch)
        except AuroraError:
            raise
        except Exception as error:  # the instance would stay "promoting", and never be elected or restarted
            log.exception("the promotion failed: %s: %s", type(error).__name__, error)
            self._instance.exit_now(EXIT_FAILED)

    async def _promote(self, min_epoch: int) -> None:
        engine, receiver = self._instance.engine, self._instance.receiver
        if receiver is None or self._instance.warm_up is None or self._stopping.is_set():
            raise ControlError("not ready")
        if not engine.is_writer:
            self._instance.phase = "promoting"
            await self._routing.commit_mark.replace(WRITER_CHECK_INTERVAL_S)
            try:
                self._role.term = await WriterTerm.begin(self._instance, receiver, min_epoch=min_epoch)
            except AuroraError:
                self._instance.phase = "available"
                raise
            self._instance.warm_up.mark_current()
            self._role.term.stream.confirm_role = self.confirm_writer_role_if_due
            try:
                await self._role.term.serve()
            except AuroraError as error:
                log.error("the volume is open, but this instance can't serve as its writer: %s", error)
                self._instance.exit_now(EXIT_FAILED)
            self.confirm_writer_role()
            self._routing.commit_mark.publish()
            try:
                await self._access.accept()
            except (OSError, ControlError) as error:
                log.error("the volume is open, but this instance can't listen for clients: %s", error)
                self._instance.exit_now(EXIT_FAILED)
            self._instance.phase = "available"
            self._role.space_reclaimer = DiskSpaceReclaimer(self._instance, self._role.term)
            if self.scheduler is not None:
                self.scheduler.start()
            log.info("writer of epoch %d from LSN %d", self._role.term.volume.epoch, engine.visible_lsn)

    async def demote(self) -> DemotionResult:
        """Step down gracefully: let open transactions finish, close all sessions, and exit to restart as a reader."""
        epoch = self.require_term().volume.epoch
        self._instance.phase = "stopping"
        timeout_s = min(self._instance.config.drain_timeout_s, 2.0)
        events = [] if self.scheduler is None else [self.scheduler.pause(math.inf, timeout_s)]
        await asyncio.gather(self._instance.server.drain(timeout_s), *events)
        self._instance.server.close_sessions(None, mysql_error(ER.SERVER_SHUTDOWN))
        await self.release_writer_role()
        self._has_stepped_down = True
        self._stopping.set()
        return {"epoch": epoch, "lsn": self._instance.engine.visible_lsn}

    async def wait_for_successor(self) -> None:
        """After :meth:`demote`, wait briefly until the next writer has opened the volume.

        Clients wait for its syncs, which this instance's last save and checkpoint would delay on a shared disk.
        """
        if not self._has_stepped_down:
            return
        reader, lsn = self._instance.volume_reader, self._instance.engine.visible_lsn
        try:
            async with asyncio.timeout(_SUCCESSOR_WAIT_S):
                while max(await asyncio.to_thread(reader.list_epoch_starts), default=0) <= lsn:
                    await asyncio.sleep(_SUCCESSOR_POLL_S)
        except (StorageError, OSError) as error:  # a timeout is an OSError
            log.info("stopping before the next writer has opened the volume (%s)", type(error).__name__)

    async def release_writer_role(self, *, finish_backup: bool = False) -> None:
        """Give up the writer role: reject new commits, resolve those in flight, and close the volume."""
        for service in (self.scheduler, self._instance.replication):
            if service is not None:
                await service.stop()
        if self._instance.started_engine is not None:
            self._instance.started_engine.become_reader()
        reclaimer, self._role.space_reclaimer = self._role.space_reclaimer, None
        if reclaimer is not None:
            reclaimer.stop()
        term, self._role.term = self._role.term, None
        if term is not None:
            await term.end(finish_backup=finish_backup)

    def confirm_writer_role_if_due(self) -> None:
        if time.monotonic() > self._confirmed_until_s:
            self.confirm_writer_role()

    def confirm_writer_role(self) -> None:
        """Confirm that this instance is still the writer before it serves. It may have been replaced during a stall."""
        now_s, lease = time.monotonic(), None if self._role.term is None else self._role.term.lease
        if lease is not None:
            # This blocks the event loop on purpose, so that no client is served without a lease.
            if not lease.is_valid(self._instance.config.machine_silence_s):
                log.warning("the writer lease expired because too few machines renewed it; exiting")
                self._instance.exit_now(EXIT_FENCED)
            self._serve_until(lease.until_s)
            return
        if now_s > self._confirmed_until_s and self._role.volume is not None:
            try:
                self._role.volume.verify_epoch()
            except FencedError as error:
                self._instance.on_fenced(str(error))
        self._serve_until(now_s + WRITER_CHECK_INTERVAL_S)

    def _serve_until(self, deadline_s: float) -> None:
        self._confirmed_until_s = deadline_s
        # An idle instance must learn of the next command before it runs (see ticker.py).
        self._instance.server.awake_until_s = -math.inf if self._instance.idleness.is_idle else deadline_s
        self._instance.server.services.engine.native.core.set_deadline(deadline_s)
