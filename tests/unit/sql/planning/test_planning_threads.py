"""Test that cancelled planning stops, whatever code its thread is running."""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from types import SimpleNamespace

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.planning.threads import PlanningThreads, install_unraisable_hook


def test_interrupt_inside_finalizer_is_raised_again(monkeypatch: pytest.MonkeyPatch) -> None:
    printed, disposing, until_s = [], threading.Event(), time.monotonic() + 10
    monkeypatch.setattr(sys, "unraisablehook", printed.append)
    install_unraisable_hook()

    def compute() -> None:
        while time.monotonic() < until_s:
            pass

    class Slow:
        def __del__(self) -> None:
            disposing.set()
            compute()

    class Broken:
        def __del__(self) -> None:
            raise ValueError

    def work() -> None:
        Broken()
        Slow()
        compute()
        printed.append("not ended")

    async def main() -> None:
        threads, ctx = PlanningThreads(threads=1), SimpleNamespace(kill_query=False, on_kill=[])
        planned = asyncio.create_task(threads.run(ctx, 1, work))
        await asyncio.to_thread(disposing.wait)
        ctx.on_kill[0]()
        with pytest.raises(MySQLError):
            await planned
        assert await threads.run(ctx, 1, lambda: "free again") == "free again"

    asyncio.run(main())
    assert [getattr(one, "exc_type", one) for one in printed] == [ValueError]
