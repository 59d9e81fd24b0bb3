"""Record an application's commands in a proxy between it and its server.

The proxy forwards one command at a time, so a replay in the same order generates the same ids. A command that waits
for a lock lets the others pass, and is recorded after the command that released the lock.
"""

from __future__ import annotations

import select
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from itertools import count
from typing import NamedTuple

from pymysql.constants import CLIENT, COMMAND, SERVER_STATUS

from tests.support.applications.protocol import ERROR, FAST_LOGIN, OK, WITH_STATEMENT_ID, WITHOUT_RESPONSE, Channel

_QUERY_ATTRIBUTES = 1 << 27
#: The proxy doesn't offer these capabilities, because they change the format of packets.
_HIDDEN_CAPABILITIES = CLIENT.SSL | CLIENT.COMPRESS | CLIENT.DEPRECATE_EOF | _QUERY_ATTRIBUTES
_LOCK_WAIT_S = 0.5
#: A workload sends one of these instead of a login packet, when it begins a round or a request.
_ROUND = b"round"
_REQUEST = b"request"


class Event(NamedTuple):
    """One command, with the error number that it got. The `argument` of COM_CONNECT is the login packet.

    The commands of a prepared statement have its text and its recorded id.
    """

    connection_id: int
    command: int
    argument: bytes = b""
    sql: str = ""
    statement_id: int = 0
    error: int = 0
    begins_request: bool = False


class Recorder(socketserver.ThreadingTCPServer):
    """The proxy. The first of `rounds` is the installation, and no transaction spans two rounds."""

    def __init__(self, server_port: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.port = self.server_address[1]
        self.rounds: list[list[Event]] = [[]]
        self._server_port = server_port
        self._connection_ids = count(1)
        self._turn = threading.Condition(threading.Lock())
        self._in_transaction: set[int] = set()
        self._begins_request = False

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        with (
            closing(Channel(request)) as client,
            closing(Channel(socket.create_connection(("127.0.0.1", self._server_port)))) as server,
            suppress(ConnectionError),  # Applications often exit without COM_QUIT.
        ):
            client.send(_hide_capabilities(server.read()))
            login = client.read()
            if login in (_ROUND, _REQUEST):
                self._mark(login)
                client.send(OK)
            elif _relay_login(login, client, server):
                self._relay_commands(login, client, server)

    def _mark(self, mark: bytes) -> None:
        with self._turn:
            self._begins_request = True
            if mark == _ROUND:
                if not self._turn.wait_for(lambda: not self._in_transaction, 120):
                    raise TimeoutError("the application keeps a transaction open between rounds")
                self.rounds.append([])

    def _relay_commands(self, login: bytes, client: Channel, server: Channel) -> None:
        connection_id = next(self._connection_ids)
        prepared: dict[int, str] = {}
        with self._turn:
            self._append(Event(connection_id, COMMAND.COM_CONNECT, login))
        try:
            while (packet := client.read())[0] != COMMAND.COM_QUIT:
                with self._turn:
                    self._forward(connection_id, packet, server, prepared)
                client.socket.sendall(server.received)
        finally:
            with self._turn:
                self._append(Event(connection_id, COMMAND.COM_QUIT), status=0)

    def _forward(self, connection_id: int, packet: bytes, server: Channel, prepared: dict[int, str]) -> None:
        command = packet[0]
        server.send(packet)
        if command not in WITHOUT_RESPONSE and not select.select([server.socket], [], [], _LOCK_WAIT_S)[0]:
            self._turn.release()
            select.select([server.socket], [], [])
            self._turn.acquire()
        response = server.read_response(command)
        statement_id = response.statement_id
        sql = ""
        if command in WITH_STATEMENT_ID:
            statement_id = int.from_bytes(packet[1:5], "little")
            sql = prepared[statement_id]
        elif command in (COMMAND.COM_QUERY, COMMAND.COM_STMT_PREPARE):
            sql = packet[1:].decode(errors="surrogateescape")
        if response.statement_id:
            prepared[statement_id] = sql
        self._append(Event(connection_id, command, packet[1:], sql, statement_id, response.error), response.status)

    def _append(self, event: Event, status: int | None = None) -> None:
        self.rounds[-1].append(event._replace(begins_request=self._begins_request))
        self._begins_request = False
        if status is None:
            return
        if status & SERVER_STATUS.SERVER_STATUS_IN_TRANS:
            self._in_transaction.add(event.connection_id)
        else:
            self._in_transaction.discard(event.connection_id)
            self._turn.notify_all()


@contextmanager
def run_recorder(server_port: int) -> Iterator[Recorder]:
    """Run a proxy for a server on a loopback port. The end of the block waits until its clients have disconnected."""
    with Recorder(server_port) as recorder:
        threading.Thread(target=recorder.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield recorder
        finally:
            recorder.shutdown()


def _hide_capabilities(greeting: bytes) -> bytes:
    start = greeting.index(0) + 14
    low, between, high = struct.unpack_from("<H3sH", greeting, start)
    offered = (high << 16 | low) & ~_HIDDEN_CAPABILITIES
    return greeting[:start] + struct.pack("<H3sH", offered & 0xFFFF, between, offered >> 16) + greeting[start + 7 :]


def _relay_login(login: bytes, client: Channel, server: Channel) -> bool:
    """Forward the packets of a login, and return whether it succeeded."""
    if int.from_bytes(login[:4], "little") & _HIDDEN_CAPABILITIES:
        raise ValueError("the client uses a capability that the proxy didn't offer")
    server.send(login, client.sequence)
    while True:
        reply = server.read()
        client.send(reply, server.sequence)
        if reply.startswith((OK, ERROR)):
            return reply.startswith(OK)
        if reply != FAST_LOGIN:
            server.send(client.read(), client.sequence)
