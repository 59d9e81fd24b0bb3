"""The health checks for load balancers, and ``/ready`` and ``/live`` for programs that restart machines."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from dataclasses import dataclass
from urllib.parse import parse_qs

PATHS = ("/writer", "/reader", "/health", "/ready", "/live")

InstanceReport = Mapping[str, object]
#: Fetches the report of one instance; None if the instance does not answer.
Probe = Coroutine[object, object, InstanceReport | None]


@dataclass(frozen=True, slots=True)
class HealthQuery:
    """The conditions of one request. None means that the request does not set the condition."""

    path: str
    max_lag_ms: float | None = None
    cluster_id: str | None = None
    generation: int = 1

    @classmethod
    def parse(cls, path: str, query: str) -> HealthQuery:
        """Raises ValueError for an unknown parameter or an invalid lag."""
        params = parse_qs(query, keep_blank_values=True)
        max_lag_ms = float(params.pop("max_lag_ms")[0]) if "max_lag_ms" in params and path == "/reader" else None
        cluster_id = params.pop("cluster_id")[0] if "cluster_id" in params else None
        generation = int(params.pop("generation")[0]) if "generation" in params else 1
        if params or not (max_lag_ms is None or max_lag_ms >= 0):
            raise ValueError("the parameters are cluster_id, generation and, for /reader, max_lag_ms, a number")
        return cls(path, max_lag_ms, cluster_id, generation)

    def matches(self, report: InstanceReport) -> bool:
        """Return whether this instance is what is asked for. A lag that was not measured yet exceeds any limit."""
        if report["state"] != "available" or self.path not in ("/health", "/ready", f"/{report['role']}"):
            return False
        if isinstance(generation := report.get("generation", 1), int) and generation < self.generation:
            return False
        return self.max_lag_ms is None or (
            isinstance(lag_ms := report["lag_ms"], int | float) and lag_ms <= self.max_lag_ms
        )


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """Answers for the instances of one cluster.

    Attributes:
        probes: returns a new probe for each instance.
        ask_supervisor: returns whether the supervisor finds the machine ready, or None if it does not answer.
        list_ids: returns the ids that a query may name, given `cluster_id`. They differ in a global database.
    """

    cluster_id: str
    probes: Callable[[], Iterable[Probe]]
    ask_supervisor: Callable[[], Awaitable[bool | None]]
    list_ids: Callable[[str], Iterable[str]] = lambda cluster_id: (cluster_id,)

    async def passes(self, query: HealthQuery) -> bool:
        """Return True as soon as one instance matches, so that a stalled instance can't delay the answer."""
        if query.cluster_id is not None and query.cluster_id not in self.list_ids(self.cluster_id):
            return False
        if query.path == "/live":
            return await self.ask_supervisor() is not None
        if query.path == "/ready" and not await self.ask_supervisor():
            return False
        tasks = [asyncio.create_task(probe) for probe in self.probes()]
        try:
            for finished in asyncio.as_completed(tasks):
                report = await finished
                if report is not None and query.matches(report):
                    return True
            return False
        finally:
            for task in tasks:
                task.cancel()
