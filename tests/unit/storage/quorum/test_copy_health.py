"""Test the detection of slow copies, without disks or a real clock."""

from __future__ import annotations

from collections.abc import Collection, Mapping

import pytest

from aurora_mysql.storage.quorum.copy_health import CopyHealth, SlowCopyPolicy

ALL = frozenset(range(1, 7))


class SimulatedVolume:
    """A simulated volume whose copies write once per second."""

    def __init__(self, after_s: float = 5.0) -> None:
        self.health = CopyHealth(SlowCopyPolicy(after_s=after_s))
        self.live = set(ALL)
        self.now_s = 100.0

    def second(self, took: Mapping[int, float], pending: Mapping[int, float] | None = None) -> list[int]:
        """Simulate one second and return the excluded copies. Writes take 1 ms unless `took` says otherwise."""
        for copy in self.live - set(pending or {}):
            self.health.record_write(copy, took.get(copy, 0.001))
        out = [verdict.copy for verdict in self.health.evaluate(self.now_s, self.live, pending or {}, can_write)]
        self.live -= set(out)
        self.now_s += 1.0
        return out

    def seconds(self, count: int, took: Mapping[int, float]) -> list[int]:
        return [copy for _ in range(count) for copy in self.second(took)]


def can_write(ids: Collection[int]) -> bool:
    return len(ids) >= 4


def test_persistently_slow_copy_is_excluded() -> None:
    watch = SimulatedVolume()
    assert watch.seconds(5, {}) == []
    assert watch.seconds(4, {6: 0.1}) == []
    assert watch.seconds(1, {6: 0.1}) == [6]
    assert watch.live == ALL - {6}


def test_verdict_reports_the_latencies() -> None:
    watch = SimulatedVolume()
    watch.seconds(4, {6: 0.1})
    for copy in ALL:
        watch.health.record_write(copy, 0.1 if copy == 6 else 0.001)
    (verdict,) = watch.health.evaluate(watch.now_s + 1, watch.live, {}, can_write)
    assert str(verdict) == "a write takes 100.0 ms, with its peers 1.0 ms"
    assert watch.health.latency_ms(6) == 100.0
    assert watch.health.latency_ms(1) == 1.0


def test_one_good_second_is_enough_to_stay() -> None:
    watch = SimulatedVolume()
    for _ in range(4):
        assert watch.seconds(4, {6: 0.1}) == []
        assert watch.seconds(1, {}) == []


@pytest.mark.parametrize("slow_s", [0.009, 0.019])
def test_moderate_latency_is_not_slow(slow_s: float) -> None:
    """A copy is slow only if it is slow both in absolute terms and relative to its peers."""
    assert SimulatedVolume().seconds(30, {6: slow_s}) == []
    assert SimulatedVolume().seconds(30, {**dict.fromkeys(ALL, 0.05), 6: 0.4}) == []


def test_no_copy_is_excluded_when_all_are_slow() -> None:
    assert SimulatedVolume().seconds(30, dict.fromkeys(ALL, 0.5)) == []


def test_two_of_six_can_be_left_out() -> None:
    assert sorted(SimulatedVolume().seconds(6, {5: 0.3, 6: 0.5})) == [5, 6]


def test_no_copy_is_excluded_when_half_are_slow() -> None:
    """Commits would wait for one of them in any case."""
    assert SimulatedVolume().seconds(30, {4: 0.5, 5: 0.5, 6: 0.5}) == []


def test_no_copy_is_left_out_that_the_quorum_needs() -> None:
    watch = SimulatedVolume()
    watch.live = set(ALL) - {1}
    assert watch.seconds(30, {5: 0.3, 6: 0.5}) == []
    assert watch.seconds(2, {6: 0.5}) == [6]
    assert watch.seconds(30, {5: 0.3}) == []
    assert watch.live == {2, 3, 4, 5}


def test_hanging_write_counts_as_slow() -> None:
    watch = SimulatedVolume()
    watch.seconds(2, {})
    found = [
        copy for second in range(1, 12) for copy in watch.second({}, {6: float(second)} if 6 in watch.live else {})
    ]
    assert found == [6]


def test_after_a_hiccup_one_fast_probe_is_enough() -> None:
    watch = SimulatedVolume()
    watch.seconds(3, {})
    watch.health.record_overflow(6)
    assert watch.health.record_probe(6, 0.001, watch.now_s)
    watch.health.record_rejoin(6, watch.now_s)
    assert watch.seconds(6, {6: 0.1}) == [6]
    assert rejoin(watch) == 5  # not doubled, because the copy was not classified as slow before


def test_after_an_overflow_a_slow_probe_shows_that_it_is_slow() -> None:
    watch = SimulatedVolume()
    watch.seconds(3, {})
    watch.health.record_overflow(6)
    assert not probe(watch, 3, 0.1)
    assert not probe(watch, 5, 0.001)
    assert probe(watch, 1, 0.001)


def test_idle_time_does_not_count() -> None:
    watch = SimulatedVolume()
    watch.seconds(4, {6: 0.1})
    watch.now_s += 3600
    assert watch.seconds(2, {}) == []
    assert watch.seconds(4, {6: 0.1}) == []


def test_zero_threshold_disables_exclusion() -> None:
    assert SimulatedVolume(after_s=0).seconds(100, {6: 10.0}) == []


def exclude_slow_copy() -> SimulatedVolume:
    watch = SimulatedVolume()
    assert watch.seconds(10, {6: 0.1}) == [6]
    return watch


def probe(watch: SimulatedVolume, seconds: int, took_s: float) -> bool:
    """Probe once per second and return True if the copy may rejoin."""
    back = False
    for _ in range(seconds):
        back = watch.health.record_probe(6, took_s, watch.now_s) or back
        watch.now_s += 1.0
    return back


def test_copy_rejoins_after_enough_fast_probes() -> None:
    watch = exclude_slow_copy()
    assert not probe(watch, 100, 0.1)
    assert not probe(watch, 5, 0.002)
    assert probe(watch, 1, 0.002)


def test_rejoining_needs_a_clearly_low_latency() -> None:
    watch = exclude_slow_copy()
    assert not probe(watch, 100, 0.015)  # too slow to rejoin, though not slow enough for exclusion


def test_copy_rejoins_when_its_peers_are_as_slow() -> None:
    watch = exclude_slow_copy()
    assert not probe(watch, 10, 0.1)
    for copy in (1, 2, 3):
        assert not watch.health.record_probe(copy, 0.05, watch.now_s)
    assert probe(watch, 6, 0.1)


def test_slow_probe_restarts_the_wait() -> None:
    watch = exclude_slow_copy()
    for _ in range(5):
        assert not probe(watch, 4, 0.001)
        assert not probe(watch, 1, 0.1)


def rejoin(watch: SimulatedVolume) -> int:
    """Rejoin the copy and return the seconds of fast probes that it needed."""
    waited = 0
    while not watch.health.record_probe(6, 0.001, watch.now_s):
        watch.now_s += 1.0
        waited += 1
    watch.live.add(6)
    watch.health.record_rejoin(6, watch.now_s)
    return waited


def test_a_copy_that_is_slow_again_soon_waits_longer() -> None:
    watch = SimulatedVolume()
    waits = []
    for _ in range(9):
        assert watch.seconds(10, {6: 0.1}) == [6]
        waits.append(rejoin(watch))
    assert waits == [5, 10, 20, 40, 80, 160, 320, 320, 320]
    assert watch.seconds(200, {}) == []
    assert watch.seconds(10, {6: 0.1}) == [6]
    assert rejoin(watch) == 5


def test_forgotten_copy_has_no_latency() -> None:
    watch = exclude_slow_copy()
    watch.health.forget({6})
    assert watch.health.latency_ms(6) is None
