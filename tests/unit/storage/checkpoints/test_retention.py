"""Test checkpoint retention: the window is covered and old checkpoints thin out. The redo limit bounds the volume."""

from __future__ import annotations

import itertools

import pytest

from aurora_mysql.storage.checkpoints.retention import (
    RestorePoint,
    choose_retained,
    choose_too_large,
    find_conversion,
    log_floor_lsn,
)
from aurora_mysql.storage.chunks.codec import name_part
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.shared_runs import SharedRuns

MINUTE_US = 60_000_000
NOW = 10_000 * MINUTE_US


def checkpoints_aged(*minutes: float) -> list[RestorePoint]:
    """Return checkpoints of these ages in minutes. Each LSN is 10000 minus the age."""
    return [RestorePoint(10_000 - round(age), NOW - round(age * MINUTE_US)) for age in minutes]


@pytest.mark.parametrize(
    ("minutes", "window", "kept"),
    [
        pytest.param([], 60, [], id="nothing"),
        pytest.param([5], 60, [5], id="one"),
        pytest.param([500, 400], 0, [500, 400], id="the newest two whatever their age"),
        pytest.param([500, 400, 300], 0, [400, 300], id="no window: two"),
        pytest.param([90, 70, 50, 5, 0], 60, [70, 50, 5, 0], id="one that is as old as the window"),
        pytest.param([50, 40, 5, 0], 60, [50, 40, 5, 0], id="none is as old: all"),
        pytest.param([60, 55, 50, 45, 40, 35, 30, 5, 0], 60, [60, 40, 30, 5, 0], id="thinned by age"),
        pytest.param([20, 15, 10, 5, 0], 60, [20, 15, 10, 5, 0], id="the recent ones stay close"),
    ],
)
def test_kept_checkpoints_cover_the_window(minutes: list[float], window: int, kept: list[int]) -> None:
    assert choose_retained(checkpoints_aged(*minutes), NOW, window * MINUTE_US) == {10_000 - age for age in kept}


def test_the_order_of_the_list_does_not_matter() -> None:
    points = checkpoints_aged(0, 90, 5, 70, 50)
    assert choose_retained(points, NOW, 60 * MINUTE_US) == choose_retained(points[::-1], NOW, 60 * MINUTE_US)


def test_checkpoints_thin_out_over_a_day() -> None:
    """With a checkpoint every five minutes, few are kept, the window is covered, and no gap exceeds half its age."""
    window_us, points = 24 * 60 * MINUTE_US, list[RestorePoint]()
    begin_us = NOW
    for number in range(2 * 288):
        now_us = begin_us + number * 5 * MINUTE_US
        points.append(RestorePoint(number + 1, now_us))
        kept = choose_retained(points, now_us, window_us)
        points = [point for point in points if point.lsn in kept]
        assert points[0].time_us <= max(now_us - window_us, begin_us)
        for before, after in itertools.pairwise(points):
            gap_us = after.time_us - before.time_us
            assert gap_us <= max(5 * MINUTE_US, (now_us - after.time_us) / 2), (number, before, after)
    assert 10 <= len(points) <= 30


@pytest.mark.parametrize(
    ("segments", "limit", "floor"),
    [
        ([], 100, 0),
        ([(1, 50), (11, 50)], 100, 0),
        ([(1, 50), (11, 50), (21, 50)], 100, 11),
        ([(1, 50), (11, 50), (21, 50)], 99, 21),
        ([(1, 50), (11, 500)], 100, 11),
        ([(1, 500)], 100, 0),
        ([(1, 50), (11, 50), (21, 50)], 0, 0),
    ],
)
def test_redo_limit_determines_the_floor_lsn(segments: list[tuple[int, int]], limit: int, floor: int) -> None:
    assert log_floor_lsn(segments, limit) == floor


def with_base(lsn: int, base: object, *, chunks: int = 2000, proved: bool = False) -> Checkpoint:
    files = (name_part(f"own-{lsn}".ljust(32), 1), name_part(f"base-{base}".ljust(32), chunks))
    runs = SharedRuns("root", files, has_all_tables=True)
    return Checkpoint(lsn, 1, 1, "cluster", (), proved=proved, runs=runs)


def test_checkpoints_with_their_own_runs_thin_out() -> None:
    lsns = range(100, 2100, 100)
    assert not choose_too_large(with_base(lsn, "shared") for lsn in lsns)
    assert not choose_too_large(with_base(lsn, lsn, chunks=50) for lsn in lsns)
    kept = sorted(set(lsns) - choose_too_large(with_base(lsn, lsn, proved=lsn <= 1700) for lsn in lsns))
    assert len(kept) == 8 and {100, 200, 1700, 1900, 2000} < set(kept)
    gaps = [later - earlier for earlier, later in itertools.pairwise(kept[1:])]
    assert gaps == sorted(gaps, reverse=True)


def test_checkpoints_that_share_a_base_go_until_that_is_freed() -> None:
    checkpoints = [with_base(lsn, lsn // 3) for lsn in range(3, 30)]
    dropped = choose_too_large(checkpoints)
    assert len({one.lsn // 3 for one in checkpoints if one.lsn not in dropped}) in (4, 5)
    assert dropped.isdisjoint({3, 28, 29})


def test_the_first_checkpoint_of_runs_stays_as_long_as_an_earlier_file() -> None:
    runs = [with_base(lsn, lsn, chunks=1) for lsn in (30, 20)]
    assert find_conversion([*runs, Checkpoint(10, 1, 1, "cluster", ())]) == {20} and not find_conversion(runs)
