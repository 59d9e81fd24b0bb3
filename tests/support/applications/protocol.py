"""Send the commands of MySQL's protocol unchanged, and read whole responses."""

from __future__ import annotations

import socket
import struct
from dataclasses import dataclass, field
from typing import NamedTuple

from pymysql import _auth
from pymysql.constants import CLIENT, COMMAND, SERVER_STATUS
from pymysql.protocol import MysqlPacket

OK = b"\x00"
EOF = b"\xfe"
ERROR = b"\xff"
FAST_LOGIN = b"\x01\x03"
_FULL_LOGIN = b"\x01\x04"
_MAX_PACKET_BYTES = 0xFFFFFF
WITHOUT_RESPONSE = (COMMAND.COM_QUIT, COMMAND.COM_STMT_CLOSE, COMMAND.COM_STMT_SEND_LONG_DATA)
#: These commands have a statement's id in their bytes 1 to 4.
WITH_STATEMENT_ID = (
    COMMAND.COM_STMT_EXECUTE,
    COMMAND.COM_STMT_CLOSE,
    COMMAND.COM_STMT_RESET,
    COMMAND.COM_STMT_SEND_LONG_DATA,
)


class Endpoint(NamedTuple):
    """A server on a loopback port, and an account of it."""

    port: int
    user: str
    password: str = ""


@dataclass
class Response:
    """The answer to one command. Each of `results` has the types of its columns and the packets of its rows."""

    error: int = 0
    message: str = ""
    row_count: int = 0
    insert_id: int = 0
    statement_id: int = 0
    status: int | None = None
    results: list[tuple[bytes, list[bytes]]] = field(default_factory=list)


class Channel:
    """One end of a connection. `received` collects the bytes that were read since the last `send`."""

    def __init__(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = connection
        self.received = bytearray()
        self.sequence = 0
        self._file = connection.makefile("rb")

    def read(self) -> bytes:
        """Return the next packet's payload. Raises ConnectionError if the other end has closed."""
        header = self._file.read(4)
        size = int.from_bytes(header[:3], "little")
        payload = self._file.read(size)
        if len(header) < 4 or len(payload) < size:
            raise ConnectionError("the connection was closed")
        if size == _MAX_PACKET_BYTES:
            raise ValueError("packets of 16 MiB are not supported")
        self.sequence = header[3]
        self.received += header + payload
        return payload

    def send(self, payload: bytes, sequence: int = 0) -> None:
        self.received.clear()
        self.socket.sendall(struct.pack("<I", len(payload) | sequence << 24) + payload)

    def read_response(self, command: int) -> Response:
        response = Response()
        has_more = command not in WITHOUT_RESPONSE
        while has_more:
            last = self.read()
            if not last.startswith((OK, EOF, ERROR)):
                columns, _ = self._read_list()
                rows, last = self._read_list()
                response.results.append((bytes(column[-6] for column in columns), rows))
                response.row_count += len(rows)
            if last.startswith(ERROR):
                return Response(int.from_bytes(last[1:3], "little"), last[9:].decode(errors="replace"))
            if command == COMMAND.COM_STMT_PREPARE:
                response.statement_id, *lengths = struct.unpack_from("<IHH", last, 1)
                for _ in filter(None, lengths):
                    self._read_list()
                return response
            packet = MysqlPacket(last[1:], None)
            if last.startswith(OK):
                response.row_count += packet.read_length_encoded_integer()
                response.insert_id = packet.read_length_encoded_integer()
            else:
                packet.advance(2)
            response.status = packet.read_uint16()
            has_more = bool(response.status & SERVER_STATUS.SERVER_MORE_RESULTS_EXISTS)
        return response

    def _read_list(self) -> tuple[list[bytes], bytes]:
        """Return the packets of a list of columns or rows, and the packet that ends it."""
        packets = []
        while not (packet := self.read()).startswith((EOF, ERROR)):
            packets.append(packet)
        return packets, packet

    def close(self) -> None:
        self._file.close()
        self.socket.close()


def log_in(endpoint: Endpoint, recorded_login: bytes) -> Channel:
    """Connect with the capabilities, collation, database and attributes of a recorded login packet."""
    channel = Channel(socket.create_connection(("127.0.0.1", endpoint.port), 300))
    greeting = channel.read().partition(b"\0")[2]
    salt = greeting[4:12] + greeting[31:43]
    plugin = greeting[44:].rstrip(b"\0")
    password = endpoint.password.encode()

    def scramble() -> bytes:
        is_native = plugin == b"mysql_native_password"
        return (_auth.scramble_native_password if is_native else _auth.scramble_caching_sha2)(password, salt)

    def exchange(payload: bytes) -> bytes:
        channel.send(payload, channel.sequence + 1)
        return channel.read()

    reply = exchange(_replace_account(recorded_login, endpoint.user, scramble(), plugin))
    if reply.startswith(EOF):
        plugin, _, salt = reply[1:-1].partition(b"\0")
        reply = exchange(scramble())
    if reply == _FULL_LOGIN:
        public_key = exchange(b"\x02")[1:]
        reply = exchange(_auth.sha2_rsa_encrypt(password, salt, public_key))
    if reply == FAST_LOGIN:
        reply = channel.read()
    if not reply.startswith(OK):
        channel.close()
        raise ConnectionError(f"the login failed: {reply!r}")
    return channel


def _replace_account(login: bytes, user: str, scramble: bytes, plugin: bytes) -> bytes:
    rest = login[32:].partition(b"\0")[2]
    has_database = bool(int.from_bytes(login[:4], "little") & CLIENT.CONNECT_WITH_DB)
    *database, _, attributes = rest[1 + rest[0] :].split(b"\0", 1 + has_database)
    account = user.encode() + bytes([0, len(scramble)]) + scramble
    return login[:32] + account + b"\0".join([*database, plugin, attributes])
