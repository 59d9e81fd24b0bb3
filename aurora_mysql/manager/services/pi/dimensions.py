"""The groups and dimensions by which Performance Insights divides the load. This module does no I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from aurora_mysql.engine.waits import CPU_WAITS, Wait
from aurora_mysql.load_history.model import OTHER, Activity, Period, clip_text
from aurora_mysql.manager.core.errors import InvalidParameter

#: Returns a dimension's value, or None if the activity has none or its details were not kept.
GetValue = Callable[[Activity, Period], str | None]

#: As in AWS, only GetDimensionKeyDetails returns more of a statement.
_MAX_VALUE_BYTES = 500
_WAIT_TYPES: dict[str, str] = {
    **dict.fromkeys(CPU_WAITS, "CPU"),
    **dict.fromkeys((Wait.ROW_LOCK, Wait.METADATA_LOCK, Wait.NAMED_LOCK), "lock"),
    **dict.fromkeys((Wait.COMMIT, Wait.DISK_READ, Wait.THROTTLING), "io"),
    Wait.CLIENT: "client",
}


def _from_activity(name: str) -> GetValue:
    return lambda activity, _: None if (value := getattr(activity, name)) in ("", OTHER) else value


def _from_statement(name: str) -> GetValue:
    def get(activity: Activity, period: Period) -> str | None:
        statement = period.statements.get(activity.statement)
        return None if statement is None else clip_text(getattr(statement, name), _MAX_VALUE_BYTES)

    return get


def _from_blocker(name: str) -> GetValue:
    def get(activity: Activity, period: Period) -> str | None:
        blocker = period.blockers.get(activity.blocker)
        return None if blocker is None else clip_text(str(getattr(blocker, name)), _MAX_VALUE_BYTES) or None

    return get


def _make_id(get_value: GetValue) -> GetValue:
    def get(activity: Activity, period: Period) -> str | None:
        value = get_value(activity, period)
        return None if value is None else hashlib.sha256(value.encode()).hexdigest()[:40].upper()

    return get


def _get_wait_type(activity: Activity, _: Period) -> str:
    return _WAIT_TYPES.get(activity.wait, "other")


_DIGEST, _HOST, _USER = map(_from_activity, ("statement", "host", "user"))
_BLOCKING_SQL, _BLOCKING_OBJECT = _from_blocker("statement"), _from_blocker("lock")
#: By group, its dimensions without the group's prefix. The first one identifies a member of the group.
GROUPS: dict[str, dict[str, GetValue]] = {
    "db": {"name": _from_activity("database")},
    "db.blocking_object": {"value": _BLOCKING_OBJECT, "id": _make_id(_BLOCKING_OBJECT), "type": _from_activity("wait")},
    "db.blocking_session": {"id": _from_blocker("connection_id")},
    "db.blocking_sql": {"sql": _BLOCKING_SQL, "id": _make_id(_BLOCKING_SQL)},
    "db.host": {"name": _HOST, "id": _make_id(_HOST)},
    "db.sql": {"id": _DIGEST, "db_id": _DIGEST, "statement": _from_statement("example"), "tokenized_id": _DIGEST},
    "db.sql_tokenized": {"id": _DIGEST, "db_id": _DIGEST, "statement": _from_statement("text")},
    "db.user": {"name": _USER, "id": _make_id(_USER)},
    "db.wait_event": {"name": _from_activity("wait"), "type": _get_wait_type},
    "db.wait_event_type": {"name": _get_wait_type},
}
DIMENSIONS = {f"{group}.{name}": get for group, members in GROUPS.items() for name, get in members.items()}


class Grouping(NamedTuple):
    """A validated DimensionGroup of a request. `dimensions` has full names."""

    group: str
    dimensions: Sequence[str]
    limit: int

    @classmethod
    def parse(cls, group: str, names: Sequence[str], limit: int) -> Grouping:
        if group not in GROUPS:
            raise InvalidParameter(f"The dimension groups are {', '.join(GROUPS)}.")
        members = [name.removeprefix(f"{group}.") for name in names or GROUPS[group]]
        if not set(members) <= GROUPS[group].keys():
            raise InvalidParameter(f"The dimensions of {group} are {', '.join(GROUPS[group])}.")
        return cls(group, [f"{group}.{name}" for name in members], limit)

    def identify(self, activity: Activity, period: Period) -> str | None:
        return next(iter(GROUPS[self.group].values()))(activity, period)

    def describe(self, activity: Activity, period: Period) -> dict[str, str]:
        values = {name: DIMENSIONS[name](activity, period) for name in self.dimensions}
        return {name: value for name, value in values.items() if value is not None}


def check_filter(wanted: Mapping[str, str]) -> None:
    if not wanted.keys() <= DIMENSIONS.keys():
        raise InvalidParameter(f"The dimensions of a filter are {', '.join(DIMENSIONS)}.")


def apply_filter(period: Period, wanted: Mapping[str, str]) -> Period:
    if not wanted:
        return period
    return period.select(lambda it: all(DIMENSIONS[name](it, period) == value for name, value in wanted.items()))
