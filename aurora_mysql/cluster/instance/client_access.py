"""Decide when an instance listens on its own address and on the shared endpoints."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.custom_endpoints import CustomListeners
from aurora_mysql.cluster.instance.endpoints import EndpointListeners
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from replicas.catch_up import wait_until_caught_up

log = logging.getLogger(__name__)


class ClientAccess:
    """The listeners of an instance. Only :meth:`run` takes `role_lock`; the other methods' callers hold it."""

    def __init__(self, instance: InstanceContext, role_lock: asyncio.Lock, stopping: asyncio.Event) -> None:
        self._instance, self._role_lock, self._stopping = instance, role_lock, stopping
        self._endpoints = EndpointListeners(instance.config, instance.state)
        self.custom_endpoints = CustomListeners(instance)
        self.postgresql: PostgresqlEndpoint | None = None
        self._assigned = {"cluster": False, "reader": False}
        self._is_listening = self._has_accepted = False

    async def run(self) -> None:
        """Accept clients once this instance has caught up and while it is warm, until cancelled."""
        instance = self._instance
        engine, receiver, warm_up = instance.engine, instance.receiver, instance.warm_up
        assert receiver is not None and warm_up is not None
        settled_vdl = instance.volume_reader.recoverable_vdl
        await wait_until_caught_up(engine, receiver, settled_vdl, instance.config.writer_wait_s)
        engine.row_store.mark_current()
        warm_up.mark_current()
        async with self._role_lock:
            await self._listen_on_own_address()
        while True:
            await warm_up.wait_until_warm(receiver, self._update_custom_endpoints)
            async with self._role_lock:
                if self._stopping.is_set():
                    return
                await self.accept()
            await warm_up.wait_until_cold()
            async with self._role_lock:
                if not instance.is_writer:
                    log.warning("leaving the shared endpoints until the row store has its large tables")
                    instance.accepts_clients = False  # the supervisor reassigns the endpoints

    async def _listen_on_own_address(self) -> None:
        """Serve the clients that ask for this instance, even while it is cold."""
        if not self._is_listening and not self._stopping.is_set():
            await self._instance.server.add_listener(self._instance.spec.host, self._instance.spec.port)
            self._is_listening = True

    async def accept(self) -> None:
        """Listen on this instance's address and on the endpoints assigned so far."""
        instance = self._instance
        if instance.accepts_clients:
            return
        await self._listen_on_own_address()
        instance.accepts_clients = self._has_accepted = True
        await self.assign(**self._assigned)
        log.info("available at LSN %d on %s:%d", instance.engine.visible_lsn, instance.spec.host, instance.spec.port)

    async def assign(self, *, cluster: bool, reader: bool) -> None:
        """Listen on these endpoints, now or when this instance accepts clients."""
        self._assigned = {"cluster": cluster, "reader": reader}
        if self._has_accepted:
            await self._endpoints.listen(self._instance.server, self.postgresql, **self._assigned)
        await self._update_custom_endpoints()

    async def _update_custom_endpoints(self) -> None:
        await self.custom_endpoints.update(self.postgresql)
