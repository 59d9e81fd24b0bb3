"""The sessions of an instance, for SHOW PROCESSLIST and KILL."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.sql.context.session import SessionContext

#: Size of the range of connection ids that an instance reserves for itself.
_RESERVED_IDS = 1 << 24


class ProcessList:
    """Registry of live sessions by connection id. Invariant: a session is in it from login to close."""

    def __init__(self) -> None:
        self._sessions: dict[int, SessionContext] = {}
        self._ids = itertools.count(1)
        self._first = 1
        self.total_connections = 0
        self.max_used_connections = 0
        #: Updates the activity of the sessions that are in the native core.
        self.refresh: Callable[[], None] = lambda: None
        #: Every session receives this, whether it has logged in here or was transferred.
        self.get_engine_version: Callable[[], EngineVersion] = lambda: MYSQL_80

    def next_id(self) -> int:
        """Return a connection id that is never reused while this instance runs."""
        while (number := next(self._ids)) in self._sessions:
            pass
        return number

    def set_first_id(self, first: int) -> None:
        """Start ids at `first`, leaving lower ones to sessions transferred from other processes."""
        self._ids, self._first = itertools.count(first), first

    def is_free(self, connection_id: int) -> bool:
        """Return True if a transferred session can keep this id: it is neither in use nor in the reserved range."""
        return not self._first <= connection_id <= self._first + _RESERVED_IDS and connection_id not in self._sessions

    def add(self, context: SessionContext) -> None:
        self._sessions[context.connection_id] = context
        context.get_engine_version = self.get_engine_version
        self.total_connections += 1
        self.max_used_connections = max(self.max_used_connections, len(self._sessions))

    def remove(self, connection_id: int) -> None:
        self._sessions.pop(connection_id, None)

    def get(self, connection_id: int) -> SessionContext | None:
        return self._sessions.get(connection_id)

    def copy_sessions(self) -> list[SessionContext]:
        """Return the sessions without refreshing them. Any thread may call this."""
        return list(self._sessions.values())

    def __iter__(self) -> Iterator[SessionContext]:
        self.refresh()
        return iter(sorted(self._sessions.values(), key=lambda s: s.connection_id))

    def __len__(self) -> int:
        return len(self._sessions)
