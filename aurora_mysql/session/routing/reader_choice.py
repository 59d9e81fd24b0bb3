"""Spread a router's sessions evenly over the readers, and avoid readers that are lagging."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Hashable, Sequence

from aurora_mysql.session.routing.routes import Target

#: A reader that declined a read gets no others for this long. Trying again is cheap, because it declines at once.
AVOID_LAGGING_S = 0.1
#: Trying a reader that did not answer costs a timeout, so it is avoided for longer.
AVOID_SILENT_S = 5.0


class ReaderChoice:
    """Assigns each session to one reader, and moves it only to even out the load or to bypass that reader.

    `on_change` is called when earlier choices may have to be made again.
    """

    def __init__(self, on_change: Callable[[], None] = lambda: None) -> None:
        self._on_change = on_change
        self._readers: Sequence[Target] = ()
        self._assigned: dict[Hashable, Target] = {}
        self._load: Counter[Target] = Counter()
        self._avoided_until_s: dict[Target, float] = {}

    def set_readers(self, readers: Sequence[Target]) -> None:
        self._readers = readers
        self._assigned = {session: target for session, target in self._assigned.items() if target in readers}
        self._load = Counter(self._assigned.values())
        self._avoided_until_s = {target: s for target, s in self._avoided_until_s.items() if target in readers}

    def list_usable(self, now_s: float) -> Sequence[Target]:
        if not self._avoided_until_s:
            return self._readers
        self._avoided_until_s = {target: s for target, s in self._avoided_until_s.items() if s > now_s}
        return [target for target in self._readers if target not in self._avoided_until_s]

    @property
    def valid_until_s(self) -> float:
        """The time at which an avoided reader becomes usable again."""
        return min(self._avoided_until_s.values(), default=math.inf)

    def choose(self, session: Hashable, now_s: float) -> Target | None:
        """Return the reader for the session's next read, or None if every reader is being avoided."""
        if not (usable := self.list_usable(now_s)):
            return None
        load, current = self._load, self._assigned.get(session)
        best = min(usable, key=load.__getitem__)
        if current is not None and current in usable and load[current] <= load[best] + 1:
            return current
        self.release(session)
        self._assigned[session] = best
        load[best] += 1
        return best

    def avoid(self, target: Target, now_s: float, *, is_silent: bool = False) -> None:
        until_s = now_s + (AVOID_SILENT_S if is_silent else AVOID_LAGGING_S)
        self._avoided_until_s[target] = max(until_s, self._avoided_until_s.get(target, 0.0))
        self._on_change()

    def release(self, session: Hashable) -> None:
        if (target := self._assigned.pop(session, None)) is not None:
            self._load[target] -= 1
            if max(self._load.values()) > self._load[target] + 1:
                self._on_change()
