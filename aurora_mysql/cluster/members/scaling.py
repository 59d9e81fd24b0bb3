"""Auto scaling decisions without I/O: how many readers to add or remove to keep their average load at a target."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean
from typing import Literal

from aurora_mysql.cluster.process.measurement import Measurement, compute_cpu_percent

Metric = Literal["cpu", "connections"]

#: How often the caller should measure and decide.
INTERVAL_S = 1.0
#: Load is averaged over a policy's cooldown, within these limits.
_MIN_PERIOD_S, _MAX_PERIOD_S = 2.0, 30.0
#: A reader is removed only if the others stay below this share of the target, so that it isn't added again at once.
_SCALE_IN_SHARE = 0.9
_METRIC_NAMES: dict[Metric, str] = {"cpu": "CPU utilization", "connections": "number of connections"}


@dataclass(frozen=True, slots=True)
class Policy:
    """Keeps the readers' average of `metric` at or below `target`. CPU is in percent of an instance's threads."""

    metric: Metric
    target: float
    scale_out_cooldown_s: float = 300.0
    scale_in_cooldown_s: float = 300.0
    disable_scale_in: bool = False


@dataclass(frozen=True, slots=True)
class Rules:
    """The limits count all readers, including those that users added. They apply even without a policy."""

    min_readers: int
    max_readers: int
    policies: Sequence[Policy]
    is_scale_out_suspended: bool = False
    is_scale_in_suspended: bool = False


@dataclass(frozen=True, slots=True)
class Capacity:
    """The cluster's readers.

    Attributes:
        removable: how many of them auto scaling has added.
        is_changing: an instance is being added, removed or restarted.
        since_scale_out_s, since_scale_in_s: the time since auto scaling last added or removed a reader.
    """

    readers: int
    removable: int
    is_changing: bool = False
    since_scale_out_s: float = math.inf
    since_scale_in_s: float = math.inf


@dataclass(frozen=True, slots=True)
class Sample:
    """The load at one time: the sum over the `serving` readers, and the writer's."""

    time_s: float
    serving: int
    readers: Mapping[Metric, float]
    writer: Mapping[Metric, float]


@dataclass(frozen=True, slots=True)
class Decision:
    """Add `change` readers, or remove some if it is negative."""

    change: int
    cause: str


class LoadHistory:
    """Turns measurements into samples. It forgets the samples whenever the serving instances or their roles change."""

    def __init__(self) -> None:
        self.samples: deque[Sample] = deque()
        self._previous: dict[str, Measurement] = {}

    def record(self, now_s: float, measurements: Mapping[str, Measurement]) -> None:
        """Add the answer to a `measure` request."""
        current = {name: one for name, one in measurements.items() if one["state"] == "available"}
        previous, self._previous = self._previous, current
        if not current or _identify(previous) != _identify(current):
            self.samples.clear()
            return
        loads: dict[str, dict[Metric, float]] = {
            role: {"cpu": 0.0, "connections": 0.0} for role in ("reader", "writer")
        }
        for name in current:
            # An instance that is too busy to answer keeps its last known connections and threads.
            measurement = current[name] = {**previous[name], **current[name]}
            load = loads[measurement["role"]]
            load["cpu"] += compute_cpu_percent(previous[name], measurement) or 0.0
            load["connections"] += measurement.get("connections", 0)
        serving = sum(one["role"] == "reader" for one in current.values())
        self.samples.append(Sample(now_s, serving, loads["reader"], loads["writer"]))
        while len(self.samples) > 1 and now_s - self.samples[1].time_s >= _MAX_PERIOD_S:
            self.samples.popleft()


def _identify(measurements: Mapping[str, Measurement]) -> set[tuple[str, int | None, str]]:
    return {(name, one["pid"], one["role"]) for name, one in measurements.items()}


def decide(rules: Rules, capacity: Capacity, samples: Sequence[Sample]) -> Decision | None:
    """Return the change to make now, if any.

    Readers are added if any policy needs them, all at once. They are removed one at a time, and only if every policy
    that may scale in agrees and no other policy would add the reader again.
    """
    if capacity.readers < rules.min_readers:
        return Decision(rules.min_readers - capacity.readers, f"the minimum capacity is {rules.min_readers}")
    if capacity.is_changing:
        return None
    if capacity.readers > rules.max_readers and capacity.removable:
        surplus = min(capacity.readers - rules.max_readers, capacity.removable)
        return Decision(-surplus, f"the maximum capacity is {rules.max_readers}")
    if capacity.readers < rules.max_readers and not rules.is_scale_out_suspended:
        needs = [need for policy in rules.policies if (need := _try_scale_out(policy, capacity, samples))]
        if needs:
            need = max(needs, key=lambda decision: decision.change)
            return Decision(min(need.change, rules.max_readers - capacity.readers), need.cause)
    may_remove = capacity.removable and capacity.readers > rules.min_readers and not rules.is_scale_in_suspended
    if not may_remove or all(policy.disable_scale_in for policy in rules.policies):
        return None
    if not all(_can_spare_reader(policy, capacity, samples) for policy in rules.policies):
        return None
    names = " and ".join(_METRIC_NAMES[policy.metric] for policy in rules.policies)
    return Decision(-1, f"the average {names} stays below the target with one reader less")


def _try_scale_out(policy: Policy, capacity: Capacity, samples: Sequence[Sample]) -> Decision | None:
    recent = _select_period(samples, policy.scale_out_cooldown_s)
    if not recent or capacity.since_scale_out_s < policy.scale_out_cooldown_s:
        return None
    serving = recent[-1].serving
    # Without readers, the writer serves the reads.
    total = fmean((sample.readers if serving else sample.writer)[policy.metric] for sample in recent)
    average = total / max(serving, 1)
    if average <= policy.target:
        return None
    change = math.ceil(min(total / policy.target, 1e6)) - serving if serving else 1
    cause = f"the average {_METRIC_NAMES[policy.metric]} is {average:.1f}, above the target of {policy.target:g}"
    return Decision(max(change, 1), cause)


def _can_spare_reader(policy: Policy, capacity: Capacity, samples: Sequence[Sample]) -> bool:
    recent = _select_period(samples, policy.scale_in_cooldown_s)
    idle_s = min(capacity.since_scale_in_s, capacity.since_scale_out_s)
    if not recent or (idle_s < policy.scale_in_cooldown_s and not policy.disable_scale_in):
        return False
    remaining = recent[-1].serving - 1
    # The last reader's load moves to the writer.
    loads = [one.readers[policy.metric] + (0 if remaining > 0 else one.writer[policy.metric]) for one in recent]
    return max(fmean(loads), loads[-1]) <= _SCALE_IN_SHARE * policy.target * max(remaining, 1)


def _select_period(samples: Sequence[Sample], cooldown_s: float) -> list[Sample]:
    """Return the samples of the period that ends now, or none if they don't cover it yet."""
    period_s = min(max(cooldown_s, _MIN_PERIOD_S), _MAX_PERIOD_S)
    if not samples or samples[-1].time_s - samples[0].time_s < period_s:
        return []
    return [sample for sample in samples if samples[-1].time_s - sample.time_s <= period_s]
