"""The front's copy of a session's state, from which the session can be recreated on any instance."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from aurora_mysql.session.routing.link_protocol import Changes, Counters, decode_message

#: The account and what the client negotiated. It changes only with COM_CHANGE_USER.
IDENTITY: Final = "identity"
#: [wait_timeout, max_allowed_packet], which the front enforces.
LIMITS: Final = "limits"
#: The prefix of a prepared statement's key, which ends with its id. The value is [SQL text, parameter types].
STATEMENT: Final = "statement:"
#: The prefix of the key of a statement made by the SQL statement PREPARE. The value is its SQL text.
PREPARED_SQL: Final = "prepared:"
#: Precedes either of these keys. The value is the [database, sql_mode] in which the statement was prepared.
ORIGIN: Final = "origin:"


class SharedState:
    """The state as of the last completed command. The front treats most values as opaque (see state_tracker.py)."""

    def __init__(self) -> None:
        self.values: dict[str, bytes] = {}
        self.version = 0
        self.counters: Counters = (-1, 0, 0)
        self.lsn = 0

    def update(self, changes: Changes) -> None:
        # An origin ends with its statement, also if an instance that knows no origins closes or replaces that.
        for key, value in changes.items():
            if value is None or key.startswith(PREPARED_SQL):
                self.values.pop(ORIGIN + key, None)
        _apply(self.values, changes)
        self.version += 1

    def decode(self, key: str) -> Any:
        """Return the value of `key`, or None if there is none."""
        value = self.values.get(key)
        return None if value is None else decode_message(value)


class StateCopy:
    """Tracks how much of a :class:`SharedState` one instance has."""

    def __init__(self, state: SharedState) -> None:
        self._state = state
        self._values: dict[str, bytes] = {}
        self._version = -1

    @property
    def is_same_login(self) -> bool:
        return self._values.get(IDENTITY) is self._state.values.get(IDENTITY)

    def catch_up(self) -> Changes | None:
        """Return the changes that the instance lacks, and assume that it gets them."""
        state = self._state
        if self._version == state.version:
            return None
        changes: Changes = {key: value for key, value in state.values.items() if self._values.get(key) is not value}
        changes.update(dict.fromkeys(self._values.keys() - state.values.keys()))
        _apply(self._values, changes)
        self._version = state.version
        return changes

    def publish(self, changes: Changes | None) -> None:
        """Record changes that the instance has made. It must have caught up before it made them."""
        if changes:
            self._state.update(changes)
            _apply(self._values, changes)
            self._version = self._state.version


def _apply(values: dict[str, bytes], changes: Mapping[str, bytes | None]) -> None:
    for key, value in changes.items():
        if value is None:
            values.pop(key, None)
        else:
            values[key] = value
