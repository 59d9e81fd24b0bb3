"""Interruption of DuckDB calls, and cleanup of those that ignore the interrupt.

DuckDB can't be interrupted while it plans a query. A killed session therefore abandons such a call, and its cursor is
released once the worker thread finishes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from typing import Any

import duckdb

from aurora_mysql.errors import ER, mysql_error

#: DuckDB ignores an interrupt that arrives before the query starts, so it is repeated until the query ends.
_INTERRUPT_INTERVAL_S = 0.02
#: Interrupts sent before a call is abandoned. Most calls end on the first, and their cursors stay usable.
_INTERRUPTS_BEFORE_ABANDON = 5
#: Each abandoned query occupies a thread and a CPU core.
_MAX_ABANDONED = 4


class AbandonedQueries:
    """Tracks cursors that worker threads still use for abandoned queries. Used on the event loop."""

    def __init__(self, executor: Executor, limit: int = _MAX_ABANDONED) -> None:
        self._executor, self._limit = executor, limit
        #: The last operation queued on each cursor.
        self._last: dict[duckdb.DuckDBPyConnection, asyncio.Future[Any]] = {}

    def __contains__(self, cursor: duckdb.DuckDBPyConnection) -> bool:
        return cursor in self._last

    def __len__(self) -> int:
        return len(self._last)

    @property
    def has_capacity(self) -> bool:
        return len(self._last) < self._limit

    def add[T](self, cursor: duckdb.DuckDBPyConnection, call: asyncio.Future[T]) -> None:
        self._last[cursor] = call
        call.add_done_callback(partial(self._on_done, cursor))

    def _on_done[T](self, cursor: duckdb.DuckDBPyConnection, call: asyncio.Future[T]) -> None:
        if not call.cancelled():
            call.exception()  # retrieved so that asyncio doesn't log it
        if self._last.get(cursor) is call:
            del self._last[cursor]

    def run_when_idle(self, cursor: duckdb.DuckDBPyConnection, work: Callable[[], object]) -> None:
        """Run `work` once `cursor` is idle: immediately, or on a worker thread after the abandoned query ends."""
        last = self._last.get(cursor)
        if last is None:
            work()
        else:
            self.add(cursor, asyncio.ensure_future(self._run_after(last, work)))

    async def _run_after(self, last: asyncio.Future[object], work: Callable[[], object]) -> None:
        await asyncio.wait([last])
        await asyncio.get_running_loop().run_in_executor(self._executor, work)

    async def wait(self) -> None:
        """Wait until all abandoned queries have ended. They keep being interrupted meanwhile."""
        while self._last:
            await asyncio.wait(list(self._last.values()))


class InterruptibleCall[T]:
    """An interruptible DuckDB call that runs on a worker thread."""

    __slots__ = ("_abandoned", "_cursor", "_done", "_interrupts", "_loop", "_waiter", "is_abandoned")

    def __init__(self, abandoned: AbandonedQueries, cursor: duckdb.DuckDBPyConnection, done: asyncio.Future[T]) -> None:
        self._abandoned, self._cursor, self._done = abandoned, cursor, done
        self._loop = done.get_loop()
        self._interrupts = 0
        self._waiter: asyncio.Future[None] | None = None
        #: True once :class:`AbandonedQueries` is responsible for the cursor.
        self.is_abandoned = False
        done.add_done_callback(self._wake)

    def interrupt(self) -> None:
        """Interrupt the call repeatedly until it ends."""
        if not self._interrupts:
            self._send_interrupt()

    async def result(self) -> T:
        """Wait for the result. Cancelling the wait interrupts the call.

        Raises:
            MySQLError: 1317 if the call was abandoned. Exceptions of the worker thread propagate.
        """
        try:
            await self._wait()
        except asyncio.CancelledError:
            self.interrupt()
            try:
                await self._wait()
            finally:
                if not self._done.done():
                    self._abandon()
                elif not self._done.cancelled():
                    self._done.exception()
            raise
        if self.is_abandoned:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        return self._done.result()

    async def _wait(self) -> None:
        """Wait until the worker thread is done with the cursor or the call is abandoned."""
        while not self._done.done() and not self.is_abandoned:
            self._waiter = self._loop.create_future()
            await self._waiter

    def _wake(self, _: object = None) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def _send_interrupt(self) -> None:
        if self._done.done():
            return
        self._cursor.interrupt()
        self._interrupts += 1
        if self._interrupts > _INTERRUPTS_BEFORE_ABANDON and self._abandoned.has_capacity:
            self._abandon()
        self._loop.call_later(_INTERRUPT_INTERVAL_S, self._send_interrupt)

    def _abandon(self) -> None:
        if not self.is_abandoned:
            self.is_abandoned = True
            self._abandoned.add(self._cursor, self._done)
            self._wake()
