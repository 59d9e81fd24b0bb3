"""The threads that translate queries. They may wait long for the mirror, so they are not the instance's shared ones."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import cache
from typing import TypeVar

from aurora_mysql.postgresql.mirror.process import MAX_SESSIONS
from aurora_mysql.util.threads import ThreadPool

_T = TypeVar("_T")


@cache
def _get_pool() -> ThreadPool:
    return ThreadPool(MAX_SESSIONS, "postgresql")


async def run_in_thread(work: Callable[[], _T]) -> _T:
    return await asyncio.get_running_loop().run_in_executor(_get_pool(), work)
