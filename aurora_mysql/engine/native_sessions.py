"""Tracks the sessions whose commands the native core runs, and takes them back when Python needs their state."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from aurora_mysql.core._native import Core


class NativeClient(Protocol):
    """The session layer's side of a native session."""

    def continue_in_python(self) -> None:
        """Take the socket and the session's state back, without running a command. The transaction doesn't change."""

    def try_keep_waiting(self) -> bool:
        """Return True if a command waits for a lock. It may then finish in the core, but no later one."""

    def send_commit_response(self, response: bytes) -> None: ...

    def refresh_activity(self) -> object:
        """Update what the process list shows about the session."""


class NativeSessions:
    """Belongs to the event loop. `clients` has the sessions that are in the core, by `session_id`."""

    def __init__(self, core: Core, on_failure: Callable[[Exception], None]) -> None:
        self.core = core
        #: Ends the instance, because a session that neither the core nor Python serves can't be recovered.
        self.on_failure = on_failure
        self.clients: dict[int, NativeClient] = {}
        self.lent_sockets = 0
        #: Receives the routed reads that need a SYNC, with their tickets.
        self.on_waiting_reads: Callable[[list[tuple[int, int]]], None] = lambda _: None

    def take_back(self, session_ids: Iterable[int]) -> None:
        """Let Python serve sessions again. Ids of sessions that it serves already are ignored."""
        try:
            for session_id in session_ids:
                if (client := self.clients.pop(session_id, None)) is not None:
                    client.continue_in_python()
        except Exception as error:
            self.on_failure(error)
            raise

    def take_back_all(self) -> None:
        self.take_back(list(self.clients))

    def take_back_unless_waiting(self) -> None:
        """Take the sessions back before the catalog changes, except those that would lose their place in a queue."""
        self.take_back([session_id for session_id, client in self.clients.items() if not client.try_keep_waiting()])

    def recheck_reads(self) -> None:
        """Let running reads finish, and have the routed reads that have not started prove their freshness again."""
        self.core.resume_reads([(session_id, 0) for session_id in self.clients])

    def refresh_activity(self) -> None:
        for client in self.clients.values():
            client.refresh_activity()
