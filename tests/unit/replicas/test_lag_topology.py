"""Test replica lag measurement and the topology rows, which have exactly one writer."""

from __future__ import annotations

from aurora_mysql.core._native import LagMeter
from aurora_mysql.redo.stream import Follower
from replicas import topology

NOW = 1_700_000_000_000_000


def test_lag_before_and_after_measurements() -> None:
    meter = LagMeter()
    assert meter.lag_ms(NOW) is None
    assert meter.summary().samples == 0
    meter.record_visible(NOW - 4000, NOW)
    assert meter.lag_ms(NOW + 1000) == 4.0
    assert meter.lag_ms(NOW + 1_996_000) == 2000.0


def test_lag_is_never_zero_and_percentiles_are_nearest_rank() -> None:
    meter = LagMeter()
    meter.record_visible(NOW + 5, NOW)
    assert meter.lag_ms(NOW) == LagMeter.MIN_LAG_MS
    meter.clear_samples()
    for ms in range(1, 101):
        meter.record_visible(NOW - ms * 1000, NOW)
    summary = meter.summary()
    assert (summary.samples, summary.p50_ms, summary.p99_ms, summary.max_ms) == (100, 50.0, 99.0, 100.0)
    for _ in range(20_000):
        meter.record_visible(NOW - 1000, NOW)
    assert (meter.summary().samples, meter.summary().max_ms) == (10_000, 1.0)


def follower(name: str, lag_ms: float | None, *, heard_us: int = NOW) -> Follower:
    return Follower(name, 5, lag_ms, 2.0, f"uuid-{name}", heard_us)


def test_topology_rows() -> None:
    writer = topology.writer_row("i1", 3.0, NOW)
    followers = [
        follower("i3", 2.5),
        follower("i2", 0.0, heard_us=NOW - 100_000),
        follower("i4", 1.0, heard_us=NOW - 5_000_000),
        follower("i5", None),
        follower("removed", 1.0),
        follower("i1", 1.0),
    ]
    rows = topology.build_status_rows(writer, followers, ["i1", "i2", "i3", "i4", "i5"])
    assert [(r.server_id, r.session_id, r.lag_ms) for r in rows] == [
        ("i1", "MASTER_SESSION_ID", 0.0),
        ("i2", "uuid-i2", 0.01),
        ("i3", "uuid-i3", 2.5),
        ("i4", "uuid-i4", 5000.0),
    ]
    assert topology.from_wire(topology.to_wire(rows)) == rows
    own = topology.build_status_rows(writer, [follower("i3", 9.0)], [])[1]
    assert [r.lag_ms for r in topology.with_own_row(rows, own)] == [0.0, 0.01, 5000.0, 9.0]
