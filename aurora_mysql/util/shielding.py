"""Lets work continue after the task that waits for it is cancelled."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable

log = logging.getLogger(__name__)


async def run_shielded[T](work: Awaitable[T], expected: type[Exception] | tuple[type[Exception], ...]) -> T:
    """Like `asyncio.shield`, which would log an `expected` failure after the cancellation as an error.

    Such a failure is usual during a shutdown, which ends both the caller and the service that the work uses.
    """
    future = asyncio.ensure_future(work)

    def report(done: asyncio.Future[T]) -> None:
        if not done.cancelled() and (error := done.exception()) is not None:
            level = logging.INFO if isinstance(error, expected) else logging.ERROR
            log.log(level, "work that was cancelled has failed: %s", error)

    try:
        await asyncio.wait((future,))
    except asyncio.CancelledError:
        future.add_done_callback(report)
        raise
    return future.result()
