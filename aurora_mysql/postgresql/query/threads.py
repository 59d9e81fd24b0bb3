"""The threads that translate queries. They may wait long for the mirror, so they are not the instance's shared ones."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import cache

from aurora_mysql.postgresql.mirror.process import MAX_SESSIONS
from aurora_mysql.util.threads import ThreadPool


@cache
def _get_pool() -> ThreadPool:
    return ThreadPool(MAX_SESSIONS, "postgresql")


async def run_in_thread[T](work: Callable[[], T]) -> T:
    return await asyncio.get_running_loop().run_in_executor(_get_pool(), work)
