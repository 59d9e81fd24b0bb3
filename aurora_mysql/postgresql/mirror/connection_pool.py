"""Keep connections to the mirror for a moment after their use, because a new backend must first fill its caches."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from aurora_mysql.postgresql.mirror.connection import MirrorConnection

_IDLE_S = 2.0


class ConnectionPool:
    """The mirror's own limit on connections bounds the pool. A user returns a connection outside a transaction."""

    def __init__(self, connect: Callable[[], Awaitable[MirrorConnection]]) -> None:
        self._connect = connect
        self._idle: dict[MirrorConnection, asyncio.TimerHandle] = {}

    async def take(self, is_usable: Callable[[MirrorConnection], bool] | None = None) -> MirrorConnection:
        connection = next(filter(is_usable, reversed(self._idle)), None)
        if connection is None:
            return await self._connect()
        self._idle.pop(connection).cancel()
        return connection

    def give_back(self, connection: MirrorConnection) -> None:
        if not connection.is_closed:
            self._idle[connection] = asyncio.get_running_loop().call_later(_IDLE_S, self._expire, connection)

    @asynccontextmanager
    async def use(self) -> AsyncIterator[MirrorConnection]:
        connection = await self.take()
        try:
            yield connection
        except BaseException:
            connection.close()
            raise
        self.give_back(connection)

    def _expire(self, connection: MirrorConnection) -> None:
        del self._idle[connection]
        connection.close()
