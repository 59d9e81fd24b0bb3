"""Test the HTTP health checks that load balancers use."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from aurora_mysql.monitoring.health import HealthCheck
from aurora_mysql.monitoring.metrics_server import MetricsServer

WRITER = {"role": "writer", "state": "available", "lag_ms": None}
READER = {"role": "reader", "state": "available", "lag_ms": 5.0}
STALLED = "stalled"


def fetch_status(target: str, reports: list[Any], is_ready: bool | None = True) -> int:
    async def ask_supervisor() -> bool | None:
        return is_ready

    async def probe(report: Any) -> Any:
        return await asyncio.Event().wait() if report == STALLED else report

    async def ask() -> int:
        server = MetricsServer(
            None, health=HealthCheck("ours", lambda: [probe(report) for report in reports], ask_supervisor)
        )
        reader, writer = await asyncio.open_connection("127.0.0.1", await server.start("127.0.0.1", 0))
        writer.write(f"GET {target} HTTP/1.0\r\n\r\n".encode())
        answer = await reader.read()
        writer.close()
        await server.stop()
        assert asyncio.all_tasks() == {asyncio.current_task()}
        return int(answer.split()[1])

    return asyncio.run(ask())


@pytest.mark.parametrize(
    ("target", "reports"),
    [
        ("/writer", [STALLED, WRITER]),
        ("/reader?max_lag_ms=10", [WRITER, STALLED, None, READER]),
        ("/health", [STALLED, STALLED, READER]),
    ],
)
def test_a_stalled_instance_does_not_delay_the_answer(target: str, reports: list[Any]) -> None:
    assert fetch_status(target, reports) == 200


@pytest.mark.parametrize(
    ("target", "status"),
    [
        ("/writer", 200),
        ("/writer?cluster_id=ours", 200),
        ("/writer?cluster_id=other", 503),
        ("/writer?cluster_id=", 503),
        ("/health?cluster_id=other", 503),
        ("/reader?cluster_id=ours&max_lag_ms=10", 200),
        ("/reader?cluster_id=ours&max_lag_ms=1", 503),
        ("/reader?cluster_id=other&max_lag_ms=10", 503),
        ("/writer?cluster=ours", 400),
        ("/writer?max_lag_ms=10", 400),
    ],
)
def test_a_check_for_another_cluster_fails(target: str, status: int) -> None:
    assert fetch_status(target, [WRITER, READER]) == status


@pytest.mark.parametrize(
    ("is_ready", "reports", "ready", "live"),
    [
        (True, [STALLED, READER], 200, 200),
        (False, [READER], 503, 200),
        (True, [None], 503, 200),
        (None, [WRITER], 503, 503),
    ],
)
def test_live_needs_only_the_supervisor_and_ready_an_instance_too(is_ready, reports, ready, live) -> None:
    assert fetch_status("/ready", reports, is_ready) == ready
    assert fetch_status("/live", reports, is_ready) == live
