"""Defines the routines, triggers and events of a catalog.

Dataclass fields are stored by name and must not be renamed.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Creation:
    """The session context in which a stored program was created. Times are Unix microseconds."""

    definer: str = "admin@%"
    sql_mode: str = ""
    charset: str = "utf8mb4"
    collation: str = "utf8mb4_0900_ai_ci"
    database_collation: str = "utf8mb4_0900_ai_ci"
    created_us: int = 0
    changed_us: int = 0


@dataclass(frozen=True, slots=True)
class Routine:
    """A stored procedure or function; `parameters`, `returns` and `body` are source text.

    Attributes:
        kind: PROCEDURE or FUNCTION.
        returns: a function's type, as MySQL shows it; '' for a procedure.
        access: CONTAINS SQL, NO SQL, READS SQL DATA or MODIFIES SQL DATA.
    """

    database: str
    name: str
    kind: str
    parameters: str
    body: str
    returns: str = ""
    deterministic: bool = False
    access: str = "CONTAINS SQL"
    security: str = "DEFINER"
    comment: str = ""
    creation: Creation = Creation()


@dataclass(frozen=True, slots=True)
class Trigger:
    """A row trigger on `table` in the same database. `position` orders those with the same `timing` and `event`."""

    database: str
    name: str
    table: str
    timing: str
    event: str
    body: str
    position: int = 1
    creation: Creation = Creation()


@dataclass(frozen=True, slots=True)
class Event:
    """A scheduled event.

    Attributes:
        at_us: when a one-time event is due, in Unix microseconds.
        interval_value, interval_unit: a recurring event's interval as written ('1:30', 'HOUR_MINUTE'), else ''.
        starts_us, ends_us: the first and the last possible run of a recurring event (0 for no end).
        time_zone: the creating session's zone, used for scheduling, execution and display.
        preserve: True to disable the event after its last run instead of dropping it.
        status: ENABLED, DISABLED or SLAVESIDE_DISABLED.
    """

    database: str
    name: str
    body: str
    at_us: int = 0
    interval_value: str = ""
    interval_unit: str = ""
    starts_us: int = 0
    ends_us: int = 0
    time_zone: str = "SYSTEM"
    preserve: bool = False
    status: str = "ENABLED"
    comment: str = ""
    creation: Creation = Creation()
