"""Keep a connection to the mirror for a moment after its use, because a new backend must first fill its caches."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from aurora_mysql.postgresql.mirror.connection import MirrorConnection

_IDLE_S = 1.0


class SpareConnection:
    """Has one user at a time, who leaves it outside a transaction or raises an error."""

    def __init__(self, connect: Callable[[], Awaitable[MirrorConnection]]) -> None:
        self._connect = connect
        self._idle: tuple[MirrorConnection, asyncio.TimerHandle] | None = None

    @asynccontextmanager
    async def use(self) -> AsyncIterator[MirrorConnection]:
        idle, self._idle = self._idle, None
        if idle is not None:
            idle[1].cancel()
        connection = await self._connect() if idle is None else idle[0]
        try:
            yield connection
        except BaseException:
            connection.close()
            raise
        self._idle = connection, asyncio.get_running_loop().call_later(_IDLE_S, self._expire)

    def _expire(self) -> None:
        assert self._idle is not None
        self._idle[0].close()
        self._idle = None
