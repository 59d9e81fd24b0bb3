"""Timers for periodic work, which expire at multiples of their interval on the monotonic clock.

Waking a process costs more than most periodic checks do. With intervals that divide each other, such as 0.25, 0.5 and
1 s, the checks of a process share one wake-up.
"""

from __future__ import annotations

import asyncio
import time

#: An event loop rounds its timers, so one may expire just before its multiple, which must not count again.
_EARLY_S = 0.005


def compute_aligned_delay_s(interval_s: float) -> float:
    """Return the time until the next multiple of `interval_s`."""
    return interval_s + _EARLY_S - (time.monotonic() + _EARLY_S) % interval_s


async def sleep_aligned(interval_s: float) -> None:
    await asyncio.sleep(compute_aligned_delay_s(interval_s))


async def wait_aligned(event: asyncio.Event, interval_s: float) -> None:
    """Wait for `event` or for the next multiple of `interval_s`, and clear the event. It must have no other waiter."""
    timer = asyncio.get_running_loop().call_later(compute_aligned_delay_s(interval_s), event.set)
    try:
        # Waiting for an event that is already set would let no other task run.
        await (asyncio.sleep(0) if event.is_set() else event.wait())
    finally:
        timer.cancel()
    event.clear()
