"""Test failover decisions: writer choice, endpoint assignment, hang detection and restart backoff."""

from __future__ import annotations

import random
from dataclasses import dataclass

import pytest

from aurora_mysql.cluster.members.failover import (
    Activity,
    Assignment,
    Candidate,
    HangDetector,
    RestartBackoff,
    assign_endpoints,
    choose_writer,
    is_target_warm,
)


@pytest.mark.parametrize(
    ("candidates", "expected"),
    [
        ([], None),
        ([("a", 5, 1)], "a"),
        ([("a", 5, 0), ("b", 6, 9)], "a"),
        ([("a", 5, 1), ("b", 6, 1)], "b"),
        ([("a", 5, 0), ("b", 20_000, 9), ("c", 19_999, 3)], "c"),
        ([("a", 5, 0, 3000.0), ("b", 6, 9, 2.0)], "b"),
        ([("a", 5, 0, 3000.0), ("b", 6, 9, 2900.0)], "a"),
        ([("a", 6, 0, 3000.0), ("b", 6, 9, 2.0)], "a"),
        ([("a", 5, 2), ("b", 5, 1)], "b"),
        ([("b", 5, 1), ("a", 5, 1)], "a"),
    ],
)
def test_writer_is_chosen_by_tier_then_lsn_unless_it_lags_badly(
    candidates: list[tuple[str, int, int]], expected: str | None
) -> None:
    assert choose_writer([Candidate(*c) for c in candidates]) == expected


def test_reader_endpoint_uses_the_writer_only_without_readers() -> None:
    assert assign_endpoints(["a", "b", "c"], "a") == {
        "a": Assignment(True, False),
        "b": Assignment(False, True),
        "c": Assignment(False, True),
    }
    assert assign_endpoints(["a"], "a") == {"a": Assignment(True, True)}
    assert assign_endpoints(["b"], None) == {"b": Assignment(False, True)}


def detector() -> HangDetector:
    return HangDetector(hang_s=0.5, silence_s=2.0, stall_s=3.0, busy_s=20.0)


def waits() -> Activity:
    """Return the activity of a process that is idle or blocked, for example on a disk."""
    return Activity()


def is_stopped() -> Activity:
    return Activity(stopped=True)


def test_silent_stopped_process_is_hung() -> None:
    judge = detector()
    judge.evaluate(0.0, is_stopped)
    judge.record_heartbeat(0.0, 0.0)
    verdicts = [judge.evaluate(t / 10, is_stopped) for t in range(1, 8)]
    assert verdicts == ["ok"] * 5 + ["hung"] * 2


def test_runnable_process_gets_a_longer_timeout() -> None:
    judge = detector()
    judge.evaluate(0.0, waits)
    judge.record_heartbeat(0.0, 0.0)
    verdicts = [judge.evaluate(t / 10, waits) for t in range(1, 23)]
    assert verdicts == ["ok"] * 20 + ["hung"] * 2


def test_paused_detector_restarts_its_timer() -> None:
    judge = detector()
    judge.evaluate(0.0, is_stopped)
    judge.record_heartbeat(0.0, 0.0)
    assert judge.evaluate(10.0, is_stopped) == "ok"
    assert judge.evaluate(10.2, is_stopped) == "ok"
    judge.record_heartbeat(10.3, 0.0)
    assert judge.evaluate(10.4, is_stopped) == "ok"


def test_pause_just_below_the_timeout_leaves_time_for_a_heartbeat() -> None:
    judge = HangDetector(hang_s=0.5, silence_s=0.3, stall_s=3.0, busy_s=20.0)
    judge.evaluate(0.0, waits)
    judge.record_heartbeat(0.0, 0.0)
    assert [judge.evaluate(now_s, waits) for now_s in (0.49, 0.54, 0.7, 0.75)] == ["ok", "ok", "ok", "hung"]


def test_checks_that_begin_with_a_late_heartbeat_lose_no_time() -> None:
    judge = detector()
    judge.evaluate(0.0, is_stopped)
    judge.record_heartbeat(10.0, 0.0)
    assert judge.check_due_s == 10.25
    assert [judge.evaluate(now_s, is_stopped) for now_s in (10.25, 10.45, 10.51)] == ["ok", "ok", "hung"]
    judge.record_heartbeat(11.0, 0.6)
    assert judge.check_due_s < 11.0


def test_instance_without_a_first_heartbeat_is_not_hung() -> None:
    judge = detector()
    assert [judge.evaluate(t / 10, is_stopped) for t in range(100)] == ["ok"] * 100


def test_blocked_event_loop_is_stalled() -> None:
    judge = detector()
    judge.evaluate(0.0, waits)
    judge.record_heartbeat(0.1, 2.95)
    assert judge.evaluate(0.1, waits) == "ok"
    judge.record_heartbeat(0.2, 3.05)
    assert judge.evaluate(0.2, waits) == "stalled"


TICK_S = 0.05


@dataclass
class Condition:
    """A condition of an instance. Some probes catch a busy process while it is not running."""

    name: str
    beats: bool = False
    stopped: bool = False
    runs: bool = False
    is_loop_runnable: bool = False
    share: float = 0.0  # of a processor, for the thread that computes
    verdict: str = "ok"
    within_s: float = 100.0


KINDS = [
    Condition(
        "one call keeps the interpreter", runs=True, is_loop_runnable=True, share=1.0, verdict="endless", within_s=20.7
    ),
    Condition("another thread's does", runs=True, share=1.0, verdict="endless", within_s=20.7),
    Condition("the machine starves it", runs=True, is_loop_runnable=True, share=0.01, verdict="endless", within_s=20.7),
    Condition(
        "the loop computes", beats=True, runs=True, is_loop_runnable=True, share=0.5, verdict="endless", within_s=20.7
    ),
    Condition("stopped", stopped=True, verdict="hung", within_s=0.7),
    Condition("deadlocked, or a disk does not answer", verdict="hung", within_s=2.3),
    Condition("the loop waits for a lock", beats=True, verdict="stalled", within_s=3.3),
    Condition("the loop does, beside busy threads", beats=True, runs=True, verdict="stalled", within_s=3.3),
]


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
@pytest.mark.parametrize("seed", range(8))
def test_busy_instances_live_and_hung_ones_do_not(kind: Condition, seed: int) -> None:
    """Apply `kind` first for a while, which a busy instance survives, and then permanently."""
    chance = random.Random(seed)
    judge, now_s, cpu_s, loop_cpu_s = detector(), 0.0, 0.0, 0.0

    def live(kind: Condition, for_s: float) -> tuple[str, float]:
        """Return the first verdict that is not ok and the seconds until it."""
        nonlocal now_s, cpu_s, loop_cpu_s
        began_s = now_s
        while now_s < began_s + for_s:
            passed_s = TICK_S * chance.uniform(1, 2)
            now_s += passed_s
            cpu_s += kind.share * passed_s
            loop_cpu_s += kind.share * passed_s if kind.is_loop_runnable else 0.0
            shown = chance.random() > 0.1  # otherwise it is descheduled or waits for a page fault
            ticks = Activity(
                kind.stopped,
                kind.runs and shown,
                kind.is_loop_runnable and shown,
                round(cpu_s, 2),
                round(loop_cpu_s, 2),
            )
            if kind.beats:
                judge.record_heartbeat(now_s, now_s - began_s)
            verdict = judge.evaluate(now_s, lambda ticks=ticks: ticks)
            if verdict != "ok":
                return verdict, now_s - began_s
        judge.record_heartbeat(now_s, 0.0)
        return "ok", for_s

    for _ in range(5):
        assert live(Condition("healthy"), 0.3)[0] == "ok"
        if kind.verdict == "endless":
            assert live(kind, chance.uniform(0.1, 17.0))[0] == "ok"
    verdict, after_s = live(kind, 100.0)
    assert verdict == kind.verdict and after_s <= kind.within_s


def test_stalled_instance_is_not_responsive() -> None:
    judge = detector()
    assert not judge.is_responsive(0.0)
    judge.record_heartbeat(0.0, 0.0)
    assert judge.is_responsive(0.4) and not judge.is_responsive(0.6)
    judge.record_heartbeat(0.7, 0.6)
    assert not judge.is_responsive(0.7)


def test_backoff_grows_after_crashes_and_resets_after_a_long_run() -> None:
    backoff = RestartBackoff(first_s=0.1, max_s=0.4, healthy_s=10)
    assert [backoff.next_delay_s(1) for _ in range(5)] == [0.0, 0.1, 0.2, 0.4, 0.4]
    assert backoff.next_delay_s(60) == 0.0


def test_a_warm_reader_is_preferred_within_its_tier_and_a_planned_failover_waits_for_its_target() -> None:
    cold, warm = Candidate("cold", 9, 1, is_warm=False), Candidate("warm", 8, 1)
    first_tier = Candidate("first", 8, 0, is_warm=False)
    assert choose_writer([cold, Candidate("empty", 10, 1, is_warm=False, has_tables=False)]) == "cold"
    assert [choose_writer(all_) for all_ in ([cold, warm], [cold, warm, first_tier])] == ["warm", "first"]
    assert [is_target_warm([cold, warm], target) for target in (None, "cold", "unknown")] == [True, False, True]
    assert not is_target_warm([warm, first_tier], None) and is_target_warm([], None)
