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
from aurora_mysql.regions.seed_switch import finish_switch
from aurora_mysql.sql.events.scheduler import EventScheduler
from replicas.history import RedoUnavailableError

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
        role_lock: asyncio.Lock,
        stopping: asyncio.Event,
    ) -> None:
        self._instance, self._role, self._routing, self._access = instance, role, routing, access
        self._role_lock, self._stopping = role_lock, stopping
        self._following: asyncio.Task[None] | None = None
        self._confirmed_until_s = math.inf
        self._has_stepped_down = False
        self.scheduler: EventScheduler | None = None

    def require_term(self) -> WriterTerm:
        """Return the current writer term. Raises ControlError on a reader, or on a secondary region's leader."""
        if self._role.term is not None and not self._instance.is_writer:
            raise ControlError("this region is a secondary: repeat the request in the primary region")
        return self.require_leader()

    def require_leader(self) -> WriterTerm:
        """Return the term in which this instance has the volume open. Raises ControlError if it hasn't."""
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
        if self._role.term is not None:
            return
        self._instance.phase = "promoting"
        await self._routing.commit_mark.replace(WRITER_CHECK_INTERVAL_S)
        try:
            await self._prepare_region()
            term = self._role.term = await WriterTerm.begin(self._instance, receiver, min_epoch=min_epoch)
        except AuroraError:
            self._instance.phase = "available"
            raise
        if engine.is_writer:
            self._instance.warm_up.mark_current()
        term.stream.confirm_role = self.confirm_writer_role_if_due
        try:
            await term.serve()
        except AuroraError as error:
            log.error("the volume is open, but this instance can't serve as its writer: %s", error)
            self._instance.exit_now(EXIT_FAILED)
        self.confirm_writer_role()
        if engine.is_writer:
            await self._serve_as_writer(term)
        else:
            receiver.follow(term.stream_port, term.volume.epoch)
            self._following = asyncio.create_task(self._follow_primary(term), name="lead-region")
            log.info("leader of this secondary region in epoch %d, from LSN %d", term.volume.epoch, term.volume.vdl)
        self._instance.phase = "available"
        self._role.space_reclaimer = DiskSpaceReclaimer(self._instance, term)

    async def _serve_as_writer(self, term: WriterTerm) -> None:
        self._routing.commit_mark.publish()
        try:
            await self._access.accept()
        except (OSError, ControlError) as error:
            log.error("the volume is open, but this instance can't listen for clients: %s", error)
            self._instance.exit_now(EXIT_FAILED)
        if self.scheduler is not None:
            self.scheduler.start()
        log.info("writer of epoch %d from LSN %d", term.volume.epoch, self._instance.engine.visible_lsn)

    async def _prepare_region(self) -> None:
        """Read the map of the regions, and exit if a seed has replaced the log."""
        instance = self._instance
        instance.regions = instance.locator.node_dir.regions
        if instance.regions is None:
            return
        if await asyncio.to_thread(finish_switch, instance.directory.root, instance.checkpoints):
            instance.on_redo_lost(RedoUnavailableError("the region was seeded"))

    async def _follow_primary(self, term: WriterTerm) -> None:
        """Follow the primary region until this one is the primary, or has received a seed."""
        instance = self._instance
        assert instance.receiver is not None and instance.warm_up is not None
        try:
            if not await term.region.follow():
                log.info("the seed is complete; restarting to switch to it")
                instance.exit_now(0)
            async with self._role_lock:
                await instance.receiver.stop()
                await term.start_writing()
                instance.warm_up.mark_current()
                await self._serve_as_writer(term)
        except Exception as error:  # the next leader continues from the log
            log.exception("leading this region has failed: %s: %s", type(error).__name__, error)
            instance.exit_now(EXIT_FAILED)

    async def demote(self, next_region: str = "") -> DemotionResult:
        """Step down gracefully: let open transactions finish, close all sessions, and exit to restart as a reader.

        With `next_region`, the last record makes that region the primary.
        """
        term = self.require_term() if next_region else self.require_leader()
        epoch = term.volume.epoch
        self._instance.phase = "stopping"
        timeout_s = min(self._instance.config.drain_timeout_s, 2.0)
        events = [] if self.scheduler is None else [self.scheduler.pause(math.inf, timeout_s)]
        await asyncio.gather(self._instance.server.drain(timeout_s), *events)
        self._instance.server.close_sessions(None, mysql_error(ER.SERVER_SHUTDOWN))
        if next_region:
            await self._stop_services()
            await term.hand_over(next_region)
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
        if (following := self._following) is not None:
            following.cancel()
            await asyncio.wait([following])
        await self._stop_services()
        if self._instance.started_engine is not None:
            self._instance.started_engine.become_reader()
        reclaimer, self._role.space_reclaimer = self._role.space_reclaimer, None
        if reclaimer is not None:
            reclaimer.stop()
        term, self._role.term = self._role.term, None
        if term is not None:
            await term.end(finish_backup=finish_backup)

    async def _stop_services(self) -> None:
        for service in (self.scheduler, self._instance.replication):
            if service is not None:
                await service.stop()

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
