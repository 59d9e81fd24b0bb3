"""Decide an alarm's state from its recent datapoints, by CloudWatch's rules. This module does no I/O."""

from __future__ import annotations

import operator
from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.manager.services.cloudwatch.definitions import SAMPLE_INTERVAL_S
from aurora_mysql.manager.services.cloudwatch.history import Periods
from aurora_mysql.manager.tables.monitoring import AlarmSettings

OK, ALARM, INSUFFICIENT_DATA = STATES = ("OK", "ALARM", "INSUFFICIENT_DATA")
MISSING_DATA_POLICIES = ("missing", "ignore", "breaching", "notBreaching")
COMPARISONS = {
    "GreaterThanOrEqualToThreshold": (operator.ge, "greater than or equal to"),
    "GreaterThanThreshold": (operator.gt, "greater than"),
    "LessThanThreshold": (operator.lt, "less than"),
    "LessThanOrEqualToThreshold": (operator.le, "less than or equal to"),
}
#: This many earlier periods stand in for evaluation periods that have no data.
_SPARE_PERIODS = 2
#: An alarm whose periods together are longer than this advances by minutes, so that it reads few slots.
_MAX_FINE_WINDOW_S = 900


@dataclass(frozen=True, slots=True)
class Verdict:
    state: str
    reason: str


def plan_evaluation(alarm: AlarmSettings, now_s: float) -> Periods:
    """Return the periods to evaluate. They slide with time, and end with the last complete slot."""
    period_s, count = alarm["Period"], alarm["EvaluationPeriods"]
    step_s = SAMPLE_INTERVAL_S if period_s % 60 or period_s * count <= _MAX_FINE_WINDOW_S else 60
    end_s = int(now_s // step_s * step_s)
    return Periods(end_s - (count + _SPARE_PERIODS) * period_s, end_s, period_s)


def evaluate_alarm(alarm: AlarmSettings, values: Sequence[float | None]) -> Verdict | None:
    """Return the state for the periods' `values`, oldest first, or None if the alarm keeps its current state."""
    count, policy = alarm["EvaluationPeriods"], alarm.get("TreatMissingData", "missing")
    needed = alarm.get("DatapointsToAlarm", count)
    compare, wording = COMPARISONS[alarm["ComparisonOperator"]]
    present = [(age, value) for age, value in enumerate(reversed(values), 1) if value is not None][:count]
    breaches, missing = sum(compare(value, alarm["Threshold"]) for _, value in present), count - len(present)
    reason = f"{breaches} of the last {count} datapoints were {wording} the threshold ({alarm['Threshold']:g})."
    if present:
        reason += f" The newest was {present[0][1]:g}."
    if missing:
        reason += f" {missing} had no data, and TreatMissingData is {policy}."
    if breaches + (missing if policy == "breaching" else 0) >= needed:
        return Verdict(ALARM, reason)
    if breaches < len(present) or policy in ("breaching", "notBreaching"):
        return Verdict(OK, reason)
    if policy == "ignore":
        return None
    if not present:
        return Verdict(INSUFFICIENT_DATA, reason)
    # All known values breach. That counts once it has lasted as long as the required number of datapoints.
    return Verdict(ALARM, reason) if present[-1][0] >= needed else None
