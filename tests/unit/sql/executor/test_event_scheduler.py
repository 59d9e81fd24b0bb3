"""Test the event scheduler's loop."""

from __future__ import annotations

import asyncio
from unittest.mock import Mock

import pytest

from aurora_mysql.errors import StorageError
from aurora_mysql.sql.executor.event_scheduler import EventScheduler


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
