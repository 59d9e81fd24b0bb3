"""Decide when an instance listens on its own address and on the shared endpoints."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.custom_endpoints import CustomListeners
from aurora_mysql.cluster.instance.endpoints import EndpointListeners
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.errors import ER, mysql_error
from replicas.catch_up import wait_until_caught_up

log = logging.getLogger(__name__)

_RENAME_WAIT_S, _RETRY_S = 1.0, 0.2


class ClientAccess:
    """The listeners of an instance. The callers of :meth:`accept` and :meth:`assign` hold `role_lock`."""

    def __init__(self, instance: InstanceContext, role_lock: asyncio.Lock, stopping: asyncio.Event) -> None:
        self._instance, self._role_lock, self._stopping = instance, role_lock, stopping
        self._endpoints = EndpointListeners(instance.config, instance.state)
        self.custom_endpoints = CustomListeners(instance)
        self.postgresql: PostgresqlEndpoint | None = None
        self._assigned = {"cluster": False, "reader": False}
        self._own_host: str | None = None
        self._should_listen = self._has_accepted = False
        self._names = self._list_names()
        self._moving: asyncio.Task[None] | None = None

    async def run(self) -> None:
        """Accept clients once this instance has caught up and while it is warm, until cancelled."""
        instance = self._instance
        engine, receiver, warm_up = instance.engine, instance.receiver, instance.warm_up
        assert receiver is not None and warm_up is not None
        settled_vdl = instance.volume_reader.recoverable_vdl
        await wait_until_caught_up(engine, receiver, settled_vdl, instance.config.writer_wait_s)
        while instance.regions is not None and not (engine.is_writer or engine.visible_lsn):
            await asyncio.sleep(_RETRY_S)  # a new region has nothing to serve until its seed is complete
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
                    log.warning("leaving the shared endpoints until the row store has its tables")
                    instance.accepts_clients = False  # the supervisor reassigns the endpoints

    async def _listen_on_own_address(self) -> None:
        """Serve the clients that ask for this instance, even while it is cold."""
        spec, self._should_listen = self._instance.spec, True
        if self._own_host is None and not self._stopping.is_set():
            await self._instance.server.add_listener(spec.host, spec.port)
            self._own_host = spec.host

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

    async def follow_settings(self) -> None:
        """Apply the managed settings, which have just been read. A rename continues in the background if it is slow."""
        await self._update_custom_endpoints()
        if self._names != self._list_names():
            if self._moving is None or self._moving.done():
                self._moving = asyncio.create_task(self._follow_renames(), name="rename")
            await asyncio.wait([self._moving], timeout=_RENAME_WAIT_S)

    def _list_names(self) -> tuple[str, ...]:
        instance = self._instance
        return instance.state.name, instance.config.host, instance.name, instance.spec.host

    async def _follow_renames(self) -> None:
        """Listen on the new addresses, as soon as the cluster that had them has released them."""
        instance = self._instance
        while True:
            async with self._role_lock:
                if self._stopping.is_set():
                    return
                try:
                    if self._names != self._list_names():
                        await self._leave_old_addresses()
                    if self._has_accepted:
                        await self._endpoints.listen(instance.server, self.postgresql, **self._assigned)
                    if self._should_listen:
                        await self._listen_on_own_address()
                    if self._names == self._list_names():
                        return
                except (OSError, ControlError) as error:
                    log.info("the new addresses are not free yet: %s", error)
            await asyncio.sleep(_RETRY_S)

    async def _leave_old_addresses(self) -> None:
        """Close the listeners and the sessions. Their clients have asked for a name that may now be another's."""
        instance, self._names = self._instance, self._list_names()
        log.info("this instance is now %s of the cluster %s", instance.name, instance.state.name)
        if instance.services is None:  # it has not listened yet
            self._endpoints = EndpointListeners(instance.config, instance.state)
            return
        await self._endpoints.move(instance.server, instance.config)
        if self._own_host not in (None, instance.spec.host):
            await instance.server.remove_listener(str(self._own_host), instance.spec.port)
            self._own_host = None
        instance.server.close_sessions(None, mysql_error(ER.SERVER_SHUTDOWN))

    async def _update_custom_endpoints(self) -> None:
        await self.custom_endpoints.update(self.postgresql)
