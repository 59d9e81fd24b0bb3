"""Test what the recorded cases of histograms can't: restarts, large tables and round trips."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from tests.support.restartable import Restartable, with_restartable


async def fetch_histograms(server: Restartable) -> dict[str, Any]:
    rows = await server.fetch("SELECT column_name, histogram FROM information_schema.column_statistics")
    return {name: json.loads(text) | {"last-updated": None} for name, text in rows}


def test_histograms_of_many_values_are_durable_and_can_be_loaded(tmp_path: Path) -> None:
    async def work(server: Restartable) -> None:
        await server.run(
            "CREATE TABLE digits (n INT)",
            "INSERT INTO digits VALUES " + ", ".join(f"({n})" for n in range(200)),
            "CREATE TABLE t (v INT, n VARCHAR(9), d DATETIME(3), x DECIMAL(9, 2))",
            "INSERT INTO t SELECT NULLIF(a.n * 200 + b.n, 0), CONCAT(IF(a.n % 2, 'é', 'Z'), b.n), "
            "TIMESTAMP '2020-01-01 00:00:00' + INTERVAL a.n HOUR, a.n / 4 FROM digits a, digits b",
            "SET sql_select_limit = 4",
            "ANALYZE TABLE t UPDATE HISTOGRAM ON v, n, d, x WITH 4 BUCKETS",
        )
        await server.restart()
        histograms = await fetch_histograms(server)
        assert len(histograms) == 4
        assert histograms["v"]["null-values"] == 1 / 40_000
        assert [round(bucket[2], 3) for bucket in histograms["v"]["buckets"]] == [0.25, 0.5, 0.75, 1]
        assert sum(bucket[3] for bucket in histograms["v"]["buckets"]) == 39_999
        await server.run("ANALYZE TABLE t DROP HISTOGRAM ON v, n, d, x")
        assert await fetch_histograms(server) == {}
        for name, histogram in histograms.items():
            await server.run(f"ANALYZE TABLE t UPDATE HISTOGRAM ON {name} USING DATA '{json.dumps(histogram)}'")
        assert await fetch_histograms(server) == histograms

    with_restartable(tmp_path, work)
