"""Lend routed sessions to the router's native threads, which relay ordinary commands without Python."""

from __future__ import annotations

import asyncio
import itertools
import socket
from collections.abc import Iterator
from typing import Protocol

from aurora_mysql.core._native import Relay, StateCopy, TlsSession
from aurora_mysql.core.types import RelayDeparture, RelayOptions
from aurora_mysql.util.system_cpus import count_cpus

_MAX_THREADS = 4


class Relayed(Protocol):
    idle_since_s: float

    def continue_in_python(self, left: RelayDeparture) -> None: ...


class Relays:
    """Belongs to the event loop. A read that takes `slow_read_s` returns its session."""

    def __init__(self, counters: dict[str, int], slow_read_s: float) -> None:
        self._loop, self._counters = asyncio.get_running_loop(), counters
        count = min(max(count_cpus() // 2, 1), _MAX_THREADS)
        self._relays = [Relay(slow_read_s) for _ in range(count)]
        self._ids = itertools.count(1)
        self._sessions: dict[int, Relayed] = {}
        for relay in self._relays:
            self._loop.add_reader(relay.fileno(), self._take_stopped, relay)

    def __len__(self) -> int:
        return len(self._sessions)

    def lend(
        self,
        session: Relayed,
        client: tuple[socket.socket, TlsSession | None],
        writer: tuple[socket.socket, StateCopy],
        reader: tuple[socket.socket, StateCopy] | None,
        options: RelayOptions,
    ) -> int:
        """Have a thread serve the sockets, and return the number for :meth:`take_back`. Raises OSError."""
        number = next(self._ids)
        self._relays[number % len(self._relays)].lend(number, client, writer, reader, options)
        self._sessions[number] = session
        return number

    def take_back(self, number: int) -> None:
        if (session := self._sessions.pop(number, None)) is not None:
            left = RelayDeparture(*self._relays[number % len(self._relays)].take_back(number))
            self._counters["statements_on_writer"] += left.statements_on_writer
            self._counters["statements_on_readers"] += left.statements_on_reader
            session.continue_in_python(left)

    def take_back_oldest(self) -> None:
        self.take_back(next(iter(self._sessions)))

    def outdate_routes(self) -> None:
        """Have Python choose the reader for each session's next read."""
        for relay in self._relays:
            relay.outdate_routes()

    def refresh_idle_times(self) -> None:
        for number, idle_s, _, _ in self._list_activity():
            self._sessions[number].idle_since_s = self._loop.time() - idle_s

    def count_statements(self) -> tuple[int, int]:
        """Return the statements on the writer and on readers that the counters don't have yet."""
        activity = list(self._list_activity())
        return sum(one[2] for one in activity), sum(one[3] for one in activity)

    def close(self) -> None:
        for relay in self._relays:
            self._loop.remove_reader(relay.fileno())
            relay.close()

    def _list_activity(self) -> Iterator[tuple[int, float, int, int]]:
        return itertools.chain.from_iterable(relay.list_activity() for relay in self._relays)

    def _take_stopped(self, relay: Relay) -> None:
        for number in relay.list_stopped():
            self.take_back(number)
