"""Reads the row store on the event loop without waiting for the disk or the chunk store."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress

from aurora_mysql.core._native import FetchError, MissedPages, call_without_waiting
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.time_slice import wait_unless_killed
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, mysql_error


def convert_fetch_error(reason: object) -> MySQLError:
    return mysql_error(ER.GET_ERRNO, errno.EIO, str(reason)[:200])


async def fetch_pages(executor: Executor, pages: MissedPages, session: Interruptible) -> None:
    """Wait until a failed read can be repeated. Raises 1317 if the statement is killed, or 1030."""
    loop = asyncio.get_running_loop()
    with Waiting(session, Wait.DISK_READ):
        if not pages.is_remote:
            await loop.run_in_executor(executor, pages.fetch)
            return
        # The chunk store may hang, so this takes none of the engine's threads.
        fetched: asyncio.Future[None] = loop.create_future()

        def wake() -> None:
            with suppress(RuntimeError):  # the loop has been closed
                loop.call_soon_threadsafe(fetched.set_result, None)

        if not pages.start_fetch(wake):
            raise convert_fetch_error("too many reads are waiting for the chunk store")
        await wait_unless_killed(session, fetched)


async def read_cached[Result](executor: Executor, read: Callable[[], Result], session: Interruptible) -> Result:
    """Repeat `read` until it finds all its pages in memory. Raises like :func:`fetch_pages`."""
    try:
        while isinstance(result := call_without_waiting(read), MissedPages):
            await fetch_pages(executor, result, session)
    except FetchError as error:
        raise convert_fetch_error(error) from None
    return result
