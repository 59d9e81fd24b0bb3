"""Failover decisions without I/O: detect hung instances, choose the writer, and assign endpoints."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from aurora_mysql.util.lsn import Lsn

#: ``hung``: idle and sending no heartbeats. ``stalled``: only the event loop is blocked. ``endless``: the event loop
#: has been busy for too long.
Verdict = Literal["ok", "hung", "stalled", "endless"]

#: A reader that is further behind the most up-to-date one, in records or in time, loses the advantage of its tier.
MAX_TIER_LAG_RECORDS, MAX_TIER_LAG_MS = 10_000, 1000.0


@dataclass(frozen=True, slots=True)
class Candidate:
    """An instance that could be promoted. `lsn`: the highest LSN it has applied (visible to its readers)."""

    id: str
    lsn: Lsn
    tier: int
    lag_ms: float = 0.0
    is_warm: bool = True
    #: False while its row store lacks tables, which is much worse than a catch-up or an index build.
    has_tables: bool = True


def choose_writer(candidates: Sequence[Candidate]) -> str | None:
    """Return the instance to promote, if any: by lowest promotion tier, a warm row store, highest LSN and id.

    Any choice is safe, because the volume has every durable record. A reader that lags badly is passed over, because
    clients would have to wait until it has caught up.
    """
    if not candidates:
        return None
    newest = max(candidates, key=lambda c: (c.lsn, -c.lag_ms))
    current = (c for c in candidates if not _lags_badly(c, newest))
    return min(current, key=lambda c: (c.tier, not c.has_tables, not c.is_warm, -c.lsn, c.id)).id


def is_target_warm(candidates: Sequence[Candidate], target: str | None) -> bool:
    """Return False if a planned failover to `target`, or to the best candidate, should wait for its row store."""
    chosen = target or choose_writer(candidates)
    return all(one.is_warm for one in candidates if one.id == chosen)


def _lags_badly(candidate: Candidate, newest: Candidate) -> bool:
    # The lags are compared, because all of them grow once the writer is gone.
    behind = newest.lsn - candidate.lsn
    return behind > MAX_TIER_LAG_RECORDS or (behind > 0 and candidate.lag_ms - newest.lag_ms > MAX_TIER_LAG_MS)


@dataclass(frozen=True, slots=True)
class Assignment:
    """Which shared endpoints an instance listens on."""

    cluster_endpoint: bool
    reader_endpoint: bool


def assign_endpoints(instances: Sequence[str], writer: str | None) -> dict[str, Assignment]:
    """Give the cluster endpoint to the writer, and the reader endpoint to the readers (or a lone writer)."""
    readers = [instance for instance in instances if instance != writer]
    return {instance: Assignment(instance == writer, instance != writer or not readers) for instance in instances}


@dataclass(frozen=True, slots=True)
class Activity:
    """A sample of a process's scheduling state.

    Attributes:
        stopped: a signal or a debugger has stopped the process.
        is_runnable, is_loop_runnable: any thread, or the event loop's thread, is running or waiting for a CPU.
        cpu_s, loop_cpu_s: the total CPU time of the process and of that thread.
    """

    stopped: bool = False
    is_runnable: bool = False
    is_loop_runnable: bool = False
    cpu_s: float = 0.0
    loop_cpu_s: float = 0.0


class HangDetector:
    """Decides whether an instance is hung, from its heartbeats and, when they are late, from its scheduling state.

    - A stopped process is hung after `hang_s` without a heartbeat.
    - Any other process is hung after `silence_s` of idle time without a heartbeat. Runnable time does not count: one
      long call can hold the GIL, a loaded machine can starve a healthy process, and the statement would be retried on
      the next writer anyway.
    - An instance that sends heartbeats is stalled after its event loop has been blocked and idle for `stall_s`.
    - An event loop that has not ticked for `busy_s` is considered endless, even if it is working.

    Missing heartbeats count only while the detector itself runs. A timer that has expired during a gap between checks
    restarts, and any other keeps at least half of `hang_s`; otherwise a supervisor that was paused would kill a healthy
    writer. Checks must therefore begin at :attr:`check_due_s`, and are needless before.
    """

    def __init__(self, *, hang_s: float, silence_s: float, stall_s: float, busy_s: float) -> None:
        self._hang_s = hang_s
        self._silence_s = max(silence_s, hang_s)
        self._stall_s = max(stall_s, hang_s)
        self._busy_s = max(busy_s, self._silence_s, self._stall_s)
        self._last_heartbeat_s: float | None = None
        self._last_check_s: float | None = None
        self._loop_age_s = 0.0
        self._last_sample: Activity | None = None
        self._silent_idle_s = 0.0
        self._loop_idle_s = 0.0

    def record_heartbeat(self, now_s: float, loop_age_s: float) -> None:
        """Record a heartbeat. `loop_age_s` is the time since the sender's event loop last ticked."""
        self._last_heartbeat_s = now_s
        self._loop_age_s = loop_age_s
        if loop_age_s <= self._hang_s:
            self._last_sample = None

    @property
    def check_due_s(self) -> float:
        """The time from which :meth:`evaluate` must be called regularly, unless another heartbeat arrives."""
        if self._last_heartbeat_s is None:
            return -math.inf
        return self._last_heartbeat_s + min(self._hang_s / 2, self._hang_s - self._loop_age_s)

    def is_responsive(self, now_s: float) -> bool:
        """Return True if the event loop ticked recently, so that a request would be answered."""
        return self._last_heartbeat_s is not None and self._time_since_tick_s(now_s) <= self._hang_s

    def _time_since_tick_s(self, now_s: float) -> float:
        return 0.0 if self._last_heartbeat_s is None else self._loop_age_s + now_s - self._last_heartbeat_s

    def evaluate(self, now_s: float, sample: Callable[[], Activity]) -> Verdict:
        """Return the verdict at `now_s`. `sample` is called only if the event loop appears to be stalled."""
        last_s, self._last_check_s = self._last_check_s, now_s
        if self._last_heartbeat_s is None:
            return "ok"
        if last_s is None or now_s - last_s > self._hang_s / 2:
            if now_s - self._last_heartbeat_s > self._hang_s:
                self._last_heartbeat_s = now_s
            else:  # an instance that was paused too needs time for its next heartbeat
                self._last_heartbeat_s = max(self._last_heartbeat_s, now_s - self._hang_s / 2)
            self._last_sample = None
            return "ok"
        silent_s, since_tick_s = now_s - self._last_heartbeat_s, self._time_since_tick_s(now_s)
        if since_tick_s <= self._hang_s:
            self._last_sample = None
            return "ok"
        previous, self._last_sample = self._last_sample, sample()
        silent = silent_s > self._hang_s
        if silent and self._last_sample.stopped:
            return "hung"
        if previous is None:  # the time before the first sample counts as idle, so that detection is not delayed
            self._silent_idle_s, self._loop_idle_s = silent_s, since_tick_s
        else:
            elapsed_s = now_s - last_s
            idle_s = _idle_delta_s(
                elapsed_s, self._last_sample.cpu_s - previous.cpu_s, is_runnable=self._last_sample.is_runnable
            )
            self._silent_idle_s = max(self._silent_idle_s + idle_s, 0.0) if silent else silent_s
            if not silent:  # without heartbeats, the loop may be waiting for the GIL, so the whole process counts
                used_s = self._last_sample.loop_cpu_s - previous.loop_cpu_s
                idle_s = _idle_delta_s(elapsed_s, used_s, is_runnable=self._last_sample.is_loop_runnable)
            self._loop_idle_s = max(self._loop_idle_s + idle_s, 0.0)
        if self._silent_idle_s > self._silence_s:
            return "hung"
        if self._loop_idle_s > self._stall_s:
            return "stalled"
        return "endless" if since_tick_s > self._busy_s else "ok"


def _idle_delta_s(elapsed_s: float, used_s: float, *, is_runnable: bool) -> float:
    """Return the change in idle time of a process or thread that used `used_s` of CPU during `elapsed_s`.

    Work subtracts from idle time instead of resetting it: a busy thread is sometimes sampled asleep, and a hung one
    sometimes wakes briefly.
    """
    return elapsed_s - 2 * (elapsed_s if is_runnable else min(used_s, elapsed_s))


class RestartBackoff:
    """Exponential backoff for restarts. A process that ran for `healthy_s` is restarted immediately."""

    def __init__(self, *, first_s: float = 0.1, max_s: float = 10.0, healthy_s: float = 10.0) -> None:
        self._first_s, self._max_s, self._healthy_s = first_s, max_s, healthy_s
        self._next_s = 0.0

    def next_delay_s(self, uptime_s: float) -> float:
        """Return the seconds to wait before the restart, given how long the process ran."""
        if uptime_s >= self._healthy_s:
            self._next_s = 0.0
        wait_s = self._next_s
        self._next_s = min(max(self._next_s * 2, self._first_s), self._max_s)
        return wait_s
