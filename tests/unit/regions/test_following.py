"""Test a secondary's lag, its grouping of records, and the primary's holds."""

from __future__ import annotations

import pytest

from aurora_mysql.cluster.instance.region_role import choose_term_time_us
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.large_body import MEMORY_BYTES
from aurora_mysql.regions.appender import CommitCollector
from aurora_mysql.regions.redo_holds import HOLD_S, RedoHolds
from aurora_mysql.regions.upstream import DurableLag
from aurora_mysql.storage.copies.spilled_records import SpilledRecords


def test_the_lag_ignores_the_difference_of_the_clocks_and_grows_during_a_silence():
    lag, ahead_us = DurableLag(), 3_000_000
    lag.set_clock(0, ahead_us + 35_000, 70_000)
    lag.record(ahead_us + 100_000, 150_000)
    assert [lag.find_lag_ms(ahead_us + 100_000, now_us) for now_us in (150_000, 400_000, 5_100_000)] == [50, 50, 5000]


def test_records_become_whole_commits_and_a_gap_is_refused(tmp_path):
    collector, part = CommitCollector(tmp_path, 4), bytes(MEMORY_BYTES // 2)
    assert collector.feed([(4, 1, True, b"a"), (5, 1, False, b"b")]) == [(b"a",)]
    assert collector.feed([(6, 1, True, b"c"), (7, 2, False, part), (8, 2, False, part)]) == [[b"b", b"c"]]
    (large,) = collector.feed([(9, 2, True, b"d")])
    assert type(large) is SpilledRecords and list(large) == [part, part, b"d"]
    with pytest.raises(StorageError, match="record 11 instead of 10"):
        collector.feed([(11, 2, True, b"e")])


def test_a_wrong_clock_does_not_set_the_time_of_a_failover():
    last_us, complete_us, day_us = 10**15, 10**15 + 5_000_000, 86_400_000_000
    assert choose_term_time_us(complete_us + 9, last_us, complete_us) == complete_us + 9
    for now_us in (last_us - day_us, last_us + day_us):
        times_us = {choose_term_time_us(now_us, last_us, complete_us) for _ in range(20)}
        assert len(times_us) > 10 and last_us < min(times_us) and max(times_us) < complete_us + 61_000_000


def test_only_progress_renews_a_hold():
    holds = RedoHolds()
    for now_s in (0, HOLD_S - 1):
        holds.report("stuck", 5, 90, now_s)
        holds.report("current", 90, 90, now_s)
        holds.report("slow", 10 + int(now_s > 0), 90, now_s)
    assert [holds.find_lowest_lsn(now_s) for now_s in (HOLD_S - 1, HOLD_S + 1, 2 * HOLD_S)] == [5, 11, None]
