"""Analyse and plan the listed statements of PostgreSQL's clients in the background, without running them."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from typing import NoReturn

from aurora_mysql.errors import MySQLError, StalePlanError
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.server.startup import LoginRequest
from aurora_mysql.postgresql.session.native_statements import NativeCaches
from aurora_mysql.postgresql.session.session import ClientSession
from aurora_mysql.postgresql.statement import Client
from aurora_mysql.sql.context.quarantine import encode_text, identify, refuse_if_quarantined, run_as
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo
from aurora_mysql.sql.context.shape_list import Sample, SessionKind
from aurora_mysql.sql.executor.executor import Executor

log = logging.getLogger(__name__)

#: This includes the start of the mirror.
_TIMEOUT_S = 60.0
_IDLE_S = 2.0
#: The errors of these classes concern the connection or the server's resources, and not the shape.
_TEMPORARY_CLASSES = ("08", "40", "53", "57")

OpenSession = Callable[[Client, SessionContext, LoginRequest, AsyncExitStack], Awaitable[ClientSession]]


class _NoClient:
    """Implements `Client` for a session that only plans, whose notices concern nobody."""

    def send(self, message: bytes) -> None:
        return

    async def flush(self) -> None:
        return

    async def receive(self) -> NoReturn:
        raise ConnectionError

    def peek(self) -> bytes:
        return b""


class ShapePlanner:
    """Keeps the session of the last shape for a moment, because a new process of the mirror must fill its caches."""

    def __init__(self, executor: Executor, open_session: OpenSession, native_caches: NativeCaches) -> None:
        self._executor = executor
        self._open_session = open_session
        self._native_caches = native_caches
        self._open: tuple[SessionKind, ClientSession] | None = None
        self._cleanup = AsyncExitStack()
        self._lock = asyncio.Lock()
        self._closing: asyncio.Task[None] | None = None

    async def try_plan(self, sample: Sample) -> bool:
        """Return False if the sample's account can no longer run it, or at the timeout."""
        async with self._lock:
            if self._closing is not None:
                self._closing.cancel()
            try:
                async with asyncio.timeout(_TIMEOUT_S):
                    session = await self._find_session(sample.session)
                    # The quarantine keeps a stored sample that aborts the process from doing so at every start.
                    await run_as(identify(session.ctx, encode_text(sample.sql)), self._plan(session, sample))
            except Exception as error:
                await self._close()
                is_expected = isinstance(error, PgError | MySQLError | StalePlanError | TimeoutError)
                level = logging.DEBUG if is_expected else logging.WARNING
                log.log(level, "a listed shape can't be planned: %s", type(error).__name__)  # it may quote literals
                is_temporary = isinstance(error, PgError) and error.sqlstate.startswith(_TEMPORARY_CLASSES)
                return is_temporary or isinstance(error, StalePlanError)
            self._closing = asyncio.create_task(self._close_when_idle())
            return True

    async def stop(self) -> None:
        async with self._lock:
            if self._closing is not None:
                self._closing.cancel()
            await self._close()

    async def _plan(self, session: ClientSession, sample: Sample) -> None:
        refuse_if_quarantined()
        entry = await session.analyser.look_up(sample.sql, sample.types)
        await session.find_plan(entry)
        await session.mirrors.end_private()
        engine = self._executor.engine
        if entry.statement.schema.catalog is engine.catalog and engine.is_writer:
            self._native_caches.add(self._native_caches.find(session, entry.settings_key), session, entry)

    async def _find_session(self, kind: SessionKind) -> ClientSession:
        if self._open is None or self._open[0] != kind:
            await self._close()
            services = self._executor.services
            if (user := services.engine.catalog.users.get(kind.account)) is None:
                raise PgError("28000", "the account does not exist")
            ctx = SessionContext(0, user, ClientInfo(*kind.account, is_background=True, found_rows_flag=True))
            self._executor.begin_session(ctx)
            ctx.roles = kind.roles
            request = LoginRequest(user.user, kind.database, {name: str(value) for name, value in kind.variables})
            self._open = kind, await self._open_session(_NoClient(), ctx, request, self._cleanup)
        return self._open[1]

    async def _close_when_idle(self) -> None:
        await asyncio.sleep(_IDLE_S)
        async with self._lock:
            await self._close()

    async def _close(self) -> None:
        self._open = None
        await self._cleanup.aclose()
