"""Cooperative scheduling on the event loop, also for coroutines started without a task (see session/eager_tasks.py)."""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from time import perf_counter
from typing import Any

from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.errors import ER, mysql_error

SLICE_S = 0.002
_ITEMS_PER_STEP = 10_000


async def ensure_task() -> None:
    """Make sure that the caller continues inside a task, which asyncio.timeout needs in order to cancel it."""
    if asyncio.current_task() is None:
        await asyncio.sleep(0)


async def wait_unless_killed[Item](
    ctx: Interruptible | None, work: asyncio.Future[Item], timeout_s: float | None = None
) -> None:
    """Wait until `work` is done or the time is up, without cancelling it. Raises 1317 if the statement is killed."""
    ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    callbacks, end = [] if ctx is None else ctx.on_kill, lambda: None if ended.done() else ended.set_result(None)
    callbacks.append(end)
    try:
        if ctx is None or not ctx.kill_query:
            await asyncio.wait((work, ended), timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
    finally:
        callbacks.remove(end)
    if ctx is not None and ctx.kill_query:
        raise mysql_error(ER.QUERY_INTERRUPTED)


async def run_to_end(steps: Iterator[None]) -> None:
    """Run `steps`, and let other sessions run between them. If the task is cancelled, the rest run at once."""
    try:
        for _ in steps:
            await asyncio.sleep(0)
    finally:
        for _ in steps:
            pass


async def clear_in_slices[Item, Value](items: list[Item] | set[Item] | dict[Item, Value]) -> None:
    """Empty a collection, and let other sessions run meanwhile. Freeing a million rows at once takes 0.2 s."""
    remove = items.popitem if isinstance(items, dict) else items.pop
    while len(items) > _ITEMS_PER_STEP:
        for _ in range(_ITEMS_PER_STEP):
            remove()
        await asyncio.sleep(0)
    items.clear()


async def sort_in_slices[Item](items: Sequence[Item], key: Callable[[Item], Any]) -> list[Item]:
    """Return the items in a stable order, and let other sessions run meanwhile. `sorted` would block even a thread."""
    if len(items) <= _ITEMS_PER_STEP:
        return sorted(items, key=key)
    runs: list[list[Item]] = []
    for start in range(0, len(items), _ITEMS_PER_STEP):
        run = sorted(items[start : start + _ITEMS_PER_STEP], key=key)
        if runs and key(runs[-1][-1]) <= key(run[0]):
            runs[-1] += run
        else:
            runs.append(run)
        await asyncio.sleep(0)
    merged, result = heapq.merge(*runs, key=key), list[Item]()
    while part := list(islice(merged, _ITEMS_PER_STEP)):
        result += part
        await asyncio.sleep(0)
    return result


class TimeSlice:
    """The time for which a statement may process rows on the event loop before it must yield.

    Use in a loop: ``if time_slice.is_over(): await time_slice.yield_now()``.
    """

    __slots__ = ("_ctx", "_until_s")

    def __init__(self, ctx: Interruptible) -> None:
        self._ctx = ctx
        self._until_s = perf_counter() + SLICE_S

    def is_over(self) -> bool:
        return perf_counter() > self._until_s

    async def yield_now(self) -> None:
        """Yield for one event loop iteration and start a new slice. Raises error 1317 if the statement was killed."""
        await asyncio.sleep(0)
        if self._ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        self._until_s = perf_counter() + SLICE_S
