"""Runs the background tasks that load, store, fetch and plan an instance's list of shapes."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.plan_warm_up.exchange import ShapeExchange, add_in_slices
from aurora_mysql.cluster.instance.plan_warm_up.scheduler import WarmUpScheduler
from aurora_mysql.cluster.instance.plan_warm_up.shape_file import ShapeFile
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from aurora_mysql.session.mysql.shape_planner import ShapePlanner
from aurora_mysql.sql.context.shape_list import Sample, Shape
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.util.timers import sleep_aligned
from replicas.peer import Peer

log = logging.getLogger(__name__)

_PLAN_INTERVAL_S = 0.5
_FETCH_INTERVAL_S = 1.0
_COUNT_INTERVAL_S = 15.0
_SAVE_INTERVAL_S = 2.0
#: A large list is stored less often.
_SAVED_BYTES_PER_S = 256 << 10
#: A stopping instance waits this long for the disk.
_STOP_TIMEOUT_S = 3.0
_LAST_REDACTION_S = 0.5


class PlanWarmUp:
    """Belongs to the event loop. It opens no session, so it never keeps a cluster from pausing."""

    def __init__(
        self,
        instance: InstanceContext,
        executor: Executor,
        list_peers: Callable[[], Sequence[Peer]],
        postgresql: PostgresqlEndpoint | None,
    ) -> None:
        self._instance = instance
        self._services = executor.services
        self._shapes = executor.services.shapes
        self._list_peers = list_peers
        self._file = ShapeFile(instance.directory.instance(instance.spec.id), instance.root)
        self._planner = ShapePlanner(executor)
        self._postgresql = postgresql
        self._scheduler = WarmUpScheduler(executor, self._try_plan, self._try_redact)
        self.exchange = ShapeExchange(executor.services, instance.directory.token(), instance.root)
        self._saved_revision = 0
        #: The writer that this instance has last followed.
        self._followed_id = ""
        self._tasks: list[asyncio.Task[None]] = []

    async def start(self) -> None:
        stored = await asyncio.to_thread(self._file.read)
        # Release 0.6 has stored the clients' strings, and a file that can't be decoded may be one of its own.
        if not (stored and all(shape.is_redacted for shape in stored)):
            await asyncio.to_thread(self._file.delete)
        await add_in_slices(self._shapes, stored)
        self._saved_revision = self._shapes.revision
        self._instance.is_planning = bool(stored)
        steps = (
            (self._plan, _PLAN_INTERVAL_S),
            (self._fetch, _FETCH_INTERVAL_S),
            (self._count_uses, _COUNT_INTERVAL_S),
            (self._save_and_pause, _SAVE_INTERVAL_S),
        )
        self._tasks = [asyncio.create_task(_repeat(*step), name="plan-warm-up") for step in steps]

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.exchange.stop()
        await self._count_uses()
        with suppress(TimeoutError):  # the other shapes are listed again when clients repeat them
            async with asyncio.timeout(_LAST_REDACTION_S):
                await self._scheduler.redact_waiting()
        try:
            async with asyncio.timeout(_STOP_TIMEOUT_S):
                await self._save_if_changed()
        except TimeoutError:
            log.warning("stopping before the list of statement shapes is stored")

    async def _try_plan(self, sample: Sample) -> bool:
        planner = self._postgresql if sample.session.is_postgresql else self._planner
        return planner is not None and await planner.try_plan(sample)

    async def _try_redact(self, shape: Shape) -> Shape | None:
        # Only release 0.6 has listed PostgreSQL's statements with their strings, for which no filler has a use.
        return None if shape.sample.session.is_postgresql else await self._planner.try_redact(shape)

    async def _plan(self) -> None:
        # Until it accepts clients, the instance may lack the tables of some shapes.
        if self._instance.status == "available":
            await self._scheduler.plan_due()
            self._instance.is_planning = False

    async def _fetch(self) -> None:
        """Follow the writer's list. A new writer asks its predecessor once more, for the shapes of its last moments."""
        for peer in self._list_peers():
            if self._instance.is_writer:
                if peer.id == self._followed_id and await self.exchange.try_fetch(peer):
                    self._followed_id = ""
            elif peer.is_writer:
                self._followed_id = peer.id
                await self.exchange.try_fetch(peer)

    async def _count_uses(self) -> None:
        self._services.native_statistics.collect()
        self._shapes.count_native_uses()
        self._shapes.remove_unused()

    async def _save_and_pause(self) -> None:
        if self._shapes.clock() < self._shapes.candidate_added_s + _COUNT_INTERVAL_S:
            self._services.native_statistics.collect()  # this lists the candidates that the core has run
        if await self._save_if_changed():
            await asyncio.sleep(self._shapes.size_bytes / _SAVED_BYTES_PER_S)

    async def _save_if_changed(self) -> bool:
        """Write the list if it has changed, and return False if it has not."""
        revision = self._shapes.revision
        if revision == self._saved_revision:
            return False
        if await asyncio.to_thread(self._file.try_write, list(self._shapes)):
            self._saved_revision = revision
        return True


async def _repeat(step: Callable[[], Awaitable[None]], interval_s: float) -> None:
    while True:
        await sleep_aligned(interval_s)
        try:
            await step()
        except Exception:
            log.exception("a step of the background planning failed")
