"""Admission control: limit how many statements start in one event loop iteration during a burst."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from time import perf_counter

#: Time per iteration for starting statements that Python runs.
_TIME_SLICE_S = 0.005
#: Uncached statements started per iteration. Each takes about 0.3 ms, often more.
MAX_UNCACHED_STATEMENTS = 16
#: Of this many short commands, such as logins, only one starts a time slice, which costs an iteration of its own.
_SHORT_COMMANDS_PER_SLICE = 8


class AdmissionControl:
    """Spreads a burst of statements over several event loop iterations, in order of arrival. Otherwise the whole burst
    would run before the loop reads any socket again. Native statements bypass it."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._deferred: deque[Callable[[], None]] = deque()
        self._until_s: float | None = None
        self._short_commands = 0
        #: Tasks waiting in :meth:`wait_for_slot`, and the number of slots left until the next refill.
        self._waiting: deque[asyncio.Future[None]] = deque()
        self._free_slots = MAX_UNCACHED_STATEMENTS

    def try_admit(self, *, is_short: bool = False) -> bool:
        """Return True if a statement may start now. Otherwise the caller must :meth:`defer` it."""
        if self._until_s is None:
            self._short_commands += is_short
            if is_short and self._short_commands % _SHORT_COMMANDS_PER_SLICE:
                return True
            self._until_s = perf_counter() + _TIME_SLICE_S
            self._loop.call_soon(self._run_deferred)
            return True
        return not self._deferred and perf_counter() < self._until_s

    def defer(self, begin: Callable[[], None]) -> None:
        """Call `begin` in a later iteration."""
        self._deferred.append(begin)

    def _run_deferred(self) -> None:
        if not self._deferred:
            self._until_s = None
            return
        until_s = perf_counter() + _TIME_SLICE_S
        self._loop.call_soon(self._run_deferred)
        while self._deferred:
            self._deferred.popleft()()
            if perf_counter() > until_s:
                break

    async def wait_for_slot(self) -> None:
        """Wait until an uncached statement may start."""
        if self._free_slots:
            self._free_slots -= 1
            if not self._free_slots:  # a refill costs an iteration of its own
                self._loop.call_soon(self._wake_waiters)
            return
        waiter = self._loop.create_future()
        self._waiting.append(waiter)
        await waiter

    def _wake_waiters(self) -> None:
        if not self._waiting:
            self._free_slots = MAX_UNCACHED_STATEMENTS
            return
        self._loop.call_soon(self._wake_waiters)
        for _ in range(min(MAX_UNCACHED_STATEMENTS, len(self._waiting))):
            waiter = self._waiting.popleft()
            if not waiter.done():  # done means cancelled: the client disconnected
                waiter.set_result(None)
