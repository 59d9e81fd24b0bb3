"""Admission control for DuckDB calls, so that long queries can't starve short ones.

Every call starts in the short lane, which has a fixed number of slots. A call that exceeds the threshold moves to the
long lane and frees its slot. A plan whose last run was long starts in the long lane, which admits few calls and queues
the others in FIFO order.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from dataclasses import dataclass, field

from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, mysql_error

#: Default duration after which a call counts as long.
LONG_QUERY_S = 0.05


@dataclass(slots=True)
class _Lane:
    limit: int
    running: int = 0
    waiting: deque[asyncio.Future[None]] = field(default_factory=deque)

    def try_acquire(self) -> bool:
        """Take a slot if one is free and no call is queued. Return True on success."""
        free = self.running < self.limit and not self.waiting
        self.running += free
        return free

    def release(self) -> None:
        self.running -= 1
        while self.waiting and self.running < self.limit:
            waiter = self.waiting.popleft()
            if not waiter.done():
                self.running += 1
                waiter.set_result(None)


@dataclass(slots=True)
class AdmissionSlot:
    """The slot of a running call."""

    lane: _Lane
    began_s: float
    timer: asyncio.TimerHandle | None = None


class AdmissionControl:
    """Limits concurrent DuckDB calls. Used on the event loop.

    At most `short` calls run that have not yet lasted `long_s`. A call that is expected to be long starts only while
    fewer than `long` long calls run.
    """

    def __init__(self, short: int, long: int, long_s: float = LONG_QUERY_S) -> None:
        self._short, self._long, self._long_s = _Lane(short), _Lane(long), long_s

    async def enter(self, ctx: Interruptible, *, expects_long: bool) -> AdmissionSlot:
        """Wait for a slot, which the caller must pass to :meth:`leave`.

        Raises:
            MySQLError: 1317 if the session is killed while waiting.
        """
        lane = self._long if expects_long else self._short
        if not lane.try_acquire():
            await ensure_task()
            if not lane.try_acquire():
                await self._wait(lane, ctx)
        slot = AdmissionSlot(lane, time.monotonic())
        if not expects_long:
            slot.timer = asyncio.get_running_loop().call_later(self._long_s, self._move_to_long_lane, slot)
        return slot

    async def _wait(self, lane: _Lane, ctx: Interruptible) -> None:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def killed() -> None:
            if not waiter.done():
                waiter.set_exception(mysql_error(ER.QUERY_INTERRUPTED))

        lane.waiting.append(waiter)
        ctx.on_kill.append(killed)
        try:
            await waiter
        except asyncio.CancelledError:
            if waiter.done() and not waiter.cancelled() and waiter.exception() is None:
                lane.release()
            raise
        finally:
            ctx.on_kill.remove(killed)

    def _move_to_long_lane(self, slot: AdmissionSlot) -> None:
        slot.lane = self._long
        self._long.running += 1
        self._short.release()

    def leave(self, slot: AdmissionSlot) -> bool:
        """Release the slot and return True if the call was long."""
        if slot.timer is not None:
            slot.timer.cancel()
        slot.lane.release()
        return time.monotonic() - slot.began_s >= self._long_s
