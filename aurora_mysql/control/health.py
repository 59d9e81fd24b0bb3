"""What load balancers ask: ``/writer``, ``/reader?max_lag_ms=`` and ``/health``. Without I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import parse_qs

PATHS = ("/writer", "/reader", "/health")


def fitting(path: str, query: str, instances: Iterable[Mapping[str, Any]]) -> bool:
    """Whether one of `instances`, as they report themselves, is what is asked for. A lag that was not measured yet is
    too much for any limit.

    Raises:
        ValueError: `query` has something else than a number of milliseconds.
    """
    asked = parse_qs(query, keep_blank_values=True)
    most_ms = float(asked.pop("max_lag_ms")[0]) if "max_lag_ms" in asked and path == "/reader" else None
    if asked or not (most_ms is None or most_ms >= 0):
        raise ValueError("only /reader takes something: max_lag_ms, a number")
    serving = [one for one in instances if one["state"] == "available" and path in ("/health", f"/{one['role']}")]
    return any(most_ms is None or (one["lag_ms"] is not None and one["lag_ms"] <= most_ms) for one in serving)
