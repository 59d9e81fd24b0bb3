"""Test the event scheduler's loop."""

from __future__ import annotations

import asyncio
import time
from unittest.mock import Mock

import pytest

from aurora_mysql.errors import StorageError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.event_scheduler import EventScheduler
from aurora_mysql.sql.executor.executor import Executor
from tests.support.schema_session import with_session


def test_scheduler_logs_an_unexpected_error_and_continues(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def work() -> None:
        scheduler, errors, continued = EventScheduler(Mock()), [StorageError("no write quorum")], asyncio.Event()

        async def tick(now_us: int) -> None:
            if errors:
                raise errors.pop()
            continued.set()

        monkeypatch.setattr(scheduler, "_tick", tick)
        scheduler.start()
        await asyncio.wait_for(continued.wait(), 5)
        await scheduler.stop()

    asyncio.run(work())
    assert "no write quorum" in caplog.text


@pytest.mark.parametrize(("outage_s", "runs"), [(2, 0), (3605, 1), (5000, 0)])
def test_next_scheduler_runs_a_recently_missed_execution_once(tmp_path, outage_s, runs):
    async def work(session):
        services = session.services
        services.variables = SystemVariables(services.cluster, session.engine, {})
        executor, launched = Executor(services), []
        sql = "CREATE EVENT e ON SCHEDULE EVERY 1 HOUR STARTS NOW() + INTERVAL 1 HOUR DO DO 1"
        async for _ in executor.execute(session.ctx, sql):
            pass
        created_us = time.time_ns() // 1000
        for delay_s in (0, outage_s, outage_s + 1):
            scheduler, now_us = EventScheduler(executor), created_us + delay_s * 1_000_000
            scheduler._began_us, scheduler._launch = now_us, lambda event, last: launched.append(event)
            count = len(launched)
            await scheduler._tick(now_us)
            if len(launched) > count:
                await scheduler._record_progress(launched[-1], now_us)
        assert len(launched) == runs

    with_session(tmp_path, work)
