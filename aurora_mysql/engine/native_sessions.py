"""Tracks the sessions that are in the native core, and recalls them when Python needs their state."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from aurora_mysql.core._native import Core

#: The applier waits this long for native read views to end, which is much cheaper than keeping them in DuckDB.
_VIEW_WAIT_S = 0.1
_VIEW_POLL_S = 0.005
#: The core takes more ranges than this as the whole table, because it compares rows with each one under its latch.
_MAX_RANGES = 32

#: The positions and values of an index's leading integer columns. Empty means unbounded.
IntegerBound = Sequence[tuple[int, int]]


class IndexRange(Protocol):
    def get_integer_bounds(self) -> tuple[IntegerBound, IntegerBound]:
        """Return inclusive bounds that contain the range."""


class NativeClient(Protocol):
    """The session layer's side of a native session."""

    def leave_core(self) -> None:
        """Move the session's state and transaction to Python, without running a command or releasing a lock."""

    def send_commit_response(self, response: bytes) -> None: ...

    def refresh_activity(self) -> None:
        """Update what the process list shows about the session."""


class NativeSessions:
    """Belongs to the event loop. While a session is in `clients`, its transaction exists only in the core."""

    def __init__(self, core: Core, on_failure: Callable[[Exception], None]) -> None:
        self.core = core
        #: Ends the instance, because a transaction that is neither in the core nor in Python can't be recovered.
        self.on_failure = on_failure
        self.clients: dict[int, NativeClient] = {}
        self.ids = itertools.count()
        self.lent_sockets = 0
        self._to_recall: deque[int] = deque()
        self._is_recalling = False

    def recall(self, session_ids: Iterable[int]) -> None:
        """Move sessions to Python. Ids of sessions that are there already are ignored."""
        self._to_recall.extend(session_ids)
        # Taking over a shared lock recalls its other holders, which may be too many for recursion.
        if self._is_recalling:
            return
        self._is_recalling = True
        try:
            while self._to_recall:
                if (client := self.clients.pop(self._to_recall.popleft(), None)) is not None:
                    client.leave_core()
        except Exception as error:
            self.on_failure(error)
            raise
        finally:
            self._is_recalling = False

    def recall_all(self) -> None:
        self.recall(self.clients)

    def recall_writers(self, table_id: int) -> None:
        """Make a table's uncommitted rows visible to Python."""
        self.recall(self.core.find_writers(table_id))

    def recall_inserters(self, table_id: int, ranges: Sequence[IndexRange]) -> None:
        """Make the uncommitted rows that have entered `ranges` visible to Python."""
        if len(ranges) > _MAX_RANGES:
            self.recall(self.core.find_inserters(table_id, (), ()))
        elif self.clients:
            for searched in ranges:
                self.recall(self.core.find_inserters(table_id, *searched.get_integer_bounds()))

    def add_gap(self, table_id: int, owner_id: int, gap: IndexRange, earlier_gaps: int) -> None:
        """Keep native writes out of a gap, and recall those in it. The owner has `earlier_gaps` in the table."""
        if earlier_gaps <= _MAX_RANGES:
            low, high = gap.get_integer_bounds() if earlier_gaps < _MAX_RANGES else ((), ())
            self.recall(self.core.add_gap(table_id, owner_id, low, high))

    async def wait_for_views(self, lsn: int, is_urgent: Callable[[], bool]) -> None:
        """Give the read views before `lsn` a moment to end, unless a statement waits for the applier."""
        deadline_s = time.monotonic() + _VIEW_WAIT_S
        while self.core.find_views_before(lsn) and not is_urgent() and time.monotonic() < deadline_s:
            await asyncio.sleep(_VIEW_POLL_S)

    def refresh_activity(self) -> None:
        for client in self.clients.values():
            client.refresh_activity()
