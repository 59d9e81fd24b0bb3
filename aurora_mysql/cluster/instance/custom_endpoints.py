"""Manage an instance's listeners on the custom endpoints, which their members share through SO_REUSEPORT."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from aurora_mysql.cluster.state.custom_endpoints import ENDPOINTS, CustomEndpoint, is_member
from aurora_mysql.util.addresses import format_endpoint

log = logging.getLogger(__name__)


class CustomListeners:
    def __init__(self, instance: InstanceContext) -> None:
        self._instance = instance
        self._endpoints: list[CustomEndpoint] = []
        self._listening: set[tuple[str, int]] = set()
        self._lock = asyncio.Lock()

    def follow_settings(self) -> None:
        """Read the endpoints. Call this once the process is registered, so that it misses no later change."""
        self._instance.managed.watch(ENDPOINTS, self._set_endpoints)

    def _set_endpoints(self, settings: dict[str, CustomEndpoint] | None) -> None:
        self._endpoints = list((settings or {}).values())

    async def update(self, postgresql: PostgresqlEndpoint | None) -> None:
        """Listen on exactly the endpoints of which the instance is a member. Call this when settings or roles change.

        An address that can't be bound is only logged, because the instance must keep serving its other endpoints.
        """
        instance = self._instance
        async with self._lock:
            if instance.status == "stopping" or (warm_up := instance.warm_up) is None:
                return
            if not (instance.accepts_clients or warm_up.is_overdue):
                return
            # A cold instance serves only the endpoints that have no warm member.
            warm_peers = [] if instance.accepts_clients else [peer for peer in warm_up.peers if peer.has_tables]
            wanted = {
                (endpoint["host"], endpoint["port"]): postgresql.create_protocol
                if postgresql and "protocol" in endpoint
                else None
                for endpoint in self._endpoints
                if is_member(endpoint, instance.spec.id, is_writer=instance.is_writer)
                and not any(is_member(endpoint, peer.id, is_writer=peer.is_writer) for peer in warm_peers)
            }
            for address in self._listening - wanted.keys():
                await instance.server.remove_listener(*address)
                self._listening.remove(address)
            for address in wanted.keys() - self._listening:
                try:
                    await instance.server.add_listener(*address, reuse_port=True, protocol=wanted[address])
                    self._listening.add(address)
                except OSError as error:
                    log.error("cannot listen on the custom endpoint %s: %s", format_endpoint(*address), error.strerror)
