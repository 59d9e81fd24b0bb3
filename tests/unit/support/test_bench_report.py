"""Test the benchmark report table and the comparison of TPC-H results."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal
from typing import Any

import pytest

from tests.support.bench_report import Line, build_lines, markdown
from tests.support.tpch import NUMBERS, difference, query

DOCUMENTS: dict[str, Any] = {
    "sysbench": [
        {"script": "oltp_insert", "mode": "text", "threads": 8, "us": [50, 80, 60], "peer": [100, 100, 100]},
        {"script": "select_random_points", "mode": "text", "threads": 1, "us": [1], "peer": [4]},
    ],
    "failover": {"killed_s": [0.4]},
    "bulk": [{"test": "load", "us_s": [2.0], "peer_s": [6.0]}],
    "tpch": {
        "scale": 1.0,
        "queries": [{"query": 1, "us_s": [0.1], "peer_s": [5.0]}],
        "geometric_mean": 50.0,
        "total_ratio": 19.0,
        "beside_writes": {"alone": [100, 100], "beside": [90, 70], "geometric_mean": 21.0, "point_p99_ms": 4.0},
    },
    "memory": {
        "resident_mib": {"instance-1": 120.0, "instance-2": 151.0, "supervisor": 200.0},
        "share_mib": {"instance-1": 70.0, "instance-2": 75.0, "supervisor": 200.0},
        "connections": 9,
        "connection_kib": 40.0,
        "loaded": {"instance-1": {"middle": 200.0, "last": 230.0}, "instance-2": {"middle": 100.0, "last": 99.0}},
    },
    "scale": {
        "reads": [{"cost_us": 50.0}, {"cost_us": 55.0}, {"cost_us": 70.0}],
        "reader_rates": {"oltp_point_select": [4000.0, 5000.0], "select_random_ranges": [1000.0, 1750.0]},
        "beside_reads": {
            "its reader": {"cost": 0.35, "rate": -0.3},
            "another cluster": {"cost": 0.2, "rate": -0.2},
        },
        "start_s": 4.0,
    },
    "statements": [{"statement": "SELECT 1", "us_s": 1.0, "peer_s": 2.0}, {"us_s": 4.0, "peer_s": 0.5}],
    "lag": [{"readers": 2, "rate": 500.0, "p50": 2.0, "p99": 9.0, "max": 14.0}],
}


@pytest.mark.parametrize(
    ("work", "value", "verdict"),
    [
        ("oltp_insert text 8", 0.6, "no"),
        ("select_random_points text 1", 0.25, ""),
        ("bulk load", 3.0, "yes"),
        ("TPC-H query 1", 50.0, ""),
        ("TPC-H SF1 geometric mean", 50.0, "yes"),
        ("TPC-H SF1 total", 19.0, "no"),
        ("TPC-H SF1 during writes, geometric mean", 21.0, "yes"),
        ("write slowdown during TPC-H", 20.0, "yes"),
        ("idle instance, resident", 151.0, "no"),
        ("idle instance, proportional", 75.0, "yes"),
        ("idle connection", 40.0, "yes"),
        ("memory growth under load", 15.0, "no"),
        ("point read, CPU time", 55.0, ""),
        ("read throughput, two readers vs one", 1.5, ""),
        ("extra CPU time per write during reads on a reader", 12.5, "no"),
        ("restart with data", 4.0, ""),
        ("application statements", 0.5, ""),
        ("lag p99, 2 readers, 500 tx/s", 9.0, "yes"),
    ],
)
def test_report_lines_have_values_and_verdicts(work: str, value: float, verdict: str) -> None:
    line = next(line for line in build_lines(DOCUMENTS) if line.work == work)
    assert line.value == pytest.approx(value)
    assert line.verdict == verdict


def test_markdown_has_one_row_per_line() -> None:
    table = markdown([Line("a", 0.5, 0.4, 0.6, at_least=0.7), Line("b", 3, 2, 4, "ms", at_most=10)])
    assert table.splitlines()[2:] == [
        "| a | 0.50 | 0.40-0.60 | ≥ 0.7 | no |",
        "| b | 3.00 ms | 2.00-4.00 | ≤ 10 | yes |",
    ]


@pytest.mark.parametrize(
    ("ours", "theirs", "same"),
    [
        ([(1, "a")], [(1, "a")], True),
        ([(1, "a")], [(1, "b")], False),
        ([(1,)], [(1,), (2,)], False),
        ([(Decimal("1.2345"),)], [(Decimal("1.2346"),)], True),
        ([(Decimal("1.2345"),)], [(Decimal("1.2347"),)], False),
        ([(0.1 + 0.2,)], [(0.3,)], True),
        ([(0.31,)], [(0.3,)], False),
        ([(dt.date(1995, 1, 1), None)], [(dt.date(1995, 1, 1), None)], True),
        ([(None,)], [(0,)], False),
    ],
)
def test_result_comparison_tolerates_only_rounding(ours: Any, theirs: Any, same: bool) -> None:
    assert (difference(ours, theirs) == "") is same


def test_every_query_is_there() -> None:
    texts = [query(n, 0.01) for n in NUMBERS]
    assert len(set(texts)) == 22
    assert "0.0100000000" in texts[10]
