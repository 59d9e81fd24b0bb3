"""Replay recorded commands on a server, each on its own connection."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from pymysql.constants import COMMAND

from tests.support.applications.protocol import WITH_STATEMENT_ID, Channel, Endpoint, Response, log_in
from tests.support.applications.recorder import Event

_SESSION_STATEMENT = re.compile(r"\s*(USE|SET(?!\s+TRANSACTION))\b", re.IGNORECASE)


@dataclass
class _Session:
    """A connection, the events that restore its state, and the server's id for each recorded statement id."""

    channel: Channel
    state: dict[object, Event]
    statement_ids: dict[int, int] = field(default_factory=dict)


class Replayer:
    """The connections of one application to one server."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self._sessions: dict[int, _Session] = {}

    def send(self, event: Event) -> Response:
        if event.command == COMMAND.COM_CONNECT:
            self._sessions[event.connection_id] = _Session(log_in(self.endpoint, event.argument), {"login": event})
            return Response()
        session = self._sessions[event.connection_id]
        argument = event.argument
        if event.command in WITH_STATEMENT_ID:
            argument = session.statement_ids[event.statement_id].to_bytes(4, "little") + argument[4:]
        session.channel.send(bytes([event.command]) + argument)
        response = session.channel.read_response(event.command)
        if event.command == COMMAND.COM_QUIT:
            self._sessions.pop(event.connection_id).channel.close()
        elif event.command == COMMAND.COM_STMT_PREPARE:
            session.statement_ids[event.statement_id] = response.statement_id
            session.state[event.statement_id] = event
        elif event.command == COMMAND.COM_STMT_CLOSE:
            del session.statement_ids[event.statement_id]
            del session.state[event.statement_id]
        elif event.command == COMMAND.COM_INIT_DB or (
            event.command == COMMAND.COM_QUERY and _SESSION_STATEMENT.match(event.sql)
        ):
            session.state.pop(argument, None)  # The last execution decides the order.
            session.state[argument] = event
        return response

    def disconnect(self) -> list[Event]:
        """Close all connections, and return the events that restore them with their settings and statements."""
        events = [event for session in self._sessions.values() for event in session.state.values()]
        for session in self._sessions.values():
            session.channel.close()
        self._sessions.clear()
        return events
