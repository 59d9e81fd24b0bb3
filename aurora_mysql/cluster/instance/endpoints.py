"""Manage an instance's listeners on the cluster endpoint and the reader endpoint."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from pathlib import Path

from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.session.mysql.server import SqlServer

log = logging.getLogger(__name__)

_TIMEOUT_S = 2.0


class EndpointListeners:
    """The writer owns the cluster endpoint and the Unix socket. Readers share the reader endpoint (SO_REUSEPORT)."""

    def __init__(self, config: ClusterConfig, state: ClusterState) -> None:
        self._config, self._state = config, state
        self._cluster = self._reader = False

    async def move(self, server: SqlServer, config: ClusterConfig) -> None:
        """Stop listening if `config` has other addresses. The next :meth:`listen` uses those."""
        if (config.host, config.reader_host) != (self._config.host, self._config.reader_host):
            await self.listen(server, None, cluster=False, reader=False)
            self._config = config

    async def listen(
        self, server: SqlServer, postgresql: PostgresqlEndpoint | None, *, cluster: bool, reader: bool
    ) -> None:
        """Make `server` listen on exactly the selected endpoints.

        Raises:
            ControlError: an address can't be bound.
        """
        config, state = self._config, self._state
        if cluster != self._cluster:
            if cluster:
                await _listen_with_retry(lambda: server.add_listener(config.host, state.port))
                await self._listen_on_socket(server)
            else:
                await server.remove_unix_listener()
                await server.remove_listener(config.host, state.port)
            self._cluster = cluster
            await _switch_postgresql(server, postgresql, (config.host, state.postgresql_port), is_on=cluster)
        if reader != self._reader:
            if reader:
                await _listen_with_retry(
                    lambda: server.add_listener(config.reader_host, state.reader_port, reuse_port=True)
                )
            else:
                await server.remove_listener(config.reader_host, state.reader_port)
            self._reader = reader
            address = config.reader_host, state.postgresql_reader_port
            await _switch_postgresql(server, postgresql, address, is_on=reader, reuse_port=True)

    async def _listen_on_socket(self, server: SqlServer) -> None:
        if not self._config.socket:
            return
        try:
            await server.add_unix_listener(Path(self._config.socket))
        except OSError as error:  # clients that use TCP must get their writer in any case
            log.error("cannot listen on the socket %s: %s", self._config.socket, error.strerror or error)


async def _switch_postgresql(
    server: SqlServer,
    endpoint: PostgresqlEndpoint | None,
    address: tuple[str, int],
    *,
    is_on: bool,
    reuse_port: bool = False,
) -> None:
    if endpoint is None or not is_on:
        await server.remove_listener(*address)
        return
    try:
        await _listen_with_retry(
            lambda: server.add_listener(*address, reuse_port=reuse_port, protocol=endpoint.create_protocol)
        )
    except ControlError as error:  # MySQL clients must get their endpoints in any case
        log.error("the PostgreSQL endpoint on port %d is not available: %s", address[1], error)


async def _listen_with_retry(listen: Callable[[], Awaitable[int]]) -> None:
    """Bind an address, retrying while its previous owner is still closing it."""
    deadline_s = asyncio.get_running_loop().time() + _TIMEOUT_S
    while True:
        try:
            await listen()
            return
        except OSError as error:
            if asyncio.get_running_loop().time() > deadline_s:
                raise ControlError(f"cannot listen: {error}") from None
            await asyncio.sleep(0.01)
