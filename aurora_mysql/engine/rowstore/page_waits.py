"""Reads the row store on the event loop without waiting for the disk."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from typing import TypeVar

from aurora_mysql.core._native import MissedPages, call_without_waiting
from aurora_mysql.engine.waits import Wait, Waiting, WaitingSession

_Result = TypeVar("_Result")


async def fetch_pages(executor: Executor, pages: MissedPages, session: WaitingSession) -> None:
    with Waiting(session, Wait.DISK_READ):
        await asyncio.get_running_loop().run_in_executor(executor, pages.fetch)


async def read_cached(executor: Executor, read: Callable[[], _Result], session: WaitingSession) -> _Result:
    """Repeat `read` until it finds all its pages in memory. A worker thread fetches each page that it has missed."""
    while isinstance(result := call_without_waiting(read), MissedPages):
        await fetch_pages(executor, result, session)
    return result
