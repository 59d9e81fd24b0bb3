"""A MySQL client on the event loop, for an instance's port for proxied clients.

PyMySQL has no prepared statements, so it would paste parameters into the text, and needs a thread per statement.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import ssl
import struct
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from pymysql.constants import CLIENT, COMMAND, FIELD_TYPE

from aurora_mysql.catalog.passwords import CACHING_SHA2, NATIVE
from aurora_mysql.errors import ER, AuroraError, MySQLError, mysql_error
from aurora_mysql.manager.services.data_api.values import (
    Cell,
    Column,
    Parameter,
    encode_text,
    parse_binary_row,
    parse_column,
    parse_text_row,
)
from aurora_mysql.session.mysql.protocol.constants import MAX_FRAME, STATUS_AUTOCOMMIT, STATUS_MORE_RESULTS
from aurora_mysql.session.mysql.protocol.wire import Reader, frames, lenenc_bytes

#: A result's size is that of its rows, and this much for each field.
MAX_RESULT_BYTES, _FIELD_BYTES = 1 << 20, 8
#: The rest of a larger result is discarded so that its transaction can continue, but only up to this size.
_MAX_DISCARDED_BYTES = 8 << 20
_ROWS_PER_YIELD = 256
_UTF8MB4_0900_AI_CI = 255
_OK, _EOF, _ERROR = 0, 0xFE, 0xFF
_REQUEST_PUBLIC_KEY, _FULL_LOGIN_NEEDED = b"\x02", b"\x01\x04"
_CAPABILITIES = (
    CLIENT.PROTOCOL_41
    | CLIENT.TRANSACTIONS
    | CLIENT.SECURE_CONNECTION
    | CLIENT.PLUGIN_AUTH
    | CLIENT.CONNECT_WITH_DB
    | CLIENT.CONNECT_ATTRS
    | CLIENT.MULTI_RESULTS
    | CLIENT.PS_MULTI_RESULTS
    | CLIENT.FOUND_ROWS
)
_ATTRIBUTES = lenenc_bytes(lenenc_bytes(b"program_name") + lenenc_bytes(b"rds-data"))


class ResultTooLargeError(AuroraError):
    """A result exceeds MAX_RESULT_BYTES."""


@dataclass(slots=True)
class Result:
    """The first result of a statement. It has no columns unless it is a result set."""

    columns: list[Column] = field(default_factory=list)
    rows: list[list[Cell]] = field(default_factory=list)
    affected_rows: int = 0
    insert_id: int = 0


class SqlClient:
    """One connection, which runs one command at a time.

    Methods raise MySQLError for the server's errors and OSError for a lost connection. After anything but MySQLError,
    also a cancellation, `is_idle` tells whether the connection can still be used.
    """

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._sequence = self._status = self._received_bytes = 0
        self.connection_id = 0
        self.is_idle = False

    @classmethod
    async def connect(
        cls, port: int, header: Mapping[str, object], user: str, password: str, database: str
    ) -> SqlClient:
        """Send the header line of a proxied client, and log in."""
        client = cls(*await asyncio.open_connection("127.0.0.1", port))
        try:
            client._writer.write(json.dumps(header).encode() + b"\n")
            await client._log_in(encode_text(user), encode_text(password), encode_text(database))
        except BaseException:
            client.close()
            raise
        return client

    def close(self) -> None:
        """Disconnect. The server interrupts a running statement, and rolls back."""
        if self.is_idle and not self._writer.is_closing():
            self._send_command(COMMAND.COM_QUIT, b"")
        self.is_idle = False
        self._writer.transport.abort()

    async def set_autocommit(self, is_on: bool) -> None:
        if bool(self._status & STATUS_AUTOCOMMIT) != is_on:
            await self.query(f"SET autocommit = {is_on:d}")

    async def query(self, sql: str) -> Result:
        self._send_command(COMMAND.COM_QUERY, encode_text(sql))
        return await self._read_results(is_binary=False)

    async def execute(self, sql: str, parameter_sets: list[list[Parameter]], *, keeps_rows: bool) -> list[Result]:
        """Prepare a statement, and run it with each set of parameters."""
        self._send_command(COMMAND.COM_STMT_PREPARE, encode_text(sql))
        statement_id, column_count, parameter_count = struct.unpack_from("<xIHH", await self._receive())
        await self._read_columns(parameter_count)
        await self._read_columns(column_count)
        self.is_idle = True
        results = []
        try:
            for parameters in parameter_sets:
                if len(parameters) != parameter_count:
                    raise mysql_error(ER.WRONG_ARGUMENTS, "EXECUTE")
                self._send_command(COMMAND.COM_STMT_EXECUTE, _encode_execution(statement_id, parameters))
                result = await self._read_results(is_binary=True)
                results.append(result if keeps_rows else Result(insert_id=result.insert_id))
        finally:
            if self.is_idle:
                self._send_command(COMMAND.COM_STMT_CLOSE, struct.pack("<I", statement_id))
                self.is_idle = True  # this command has no response
        return results

    # -- results --------------------------------------------------------------------------------------------------

    async def _read_results(self, *, is_binary: bool) -> Result:
        first = await self._read_result(is_binary=is_binary)
        is_too_large = self._received_bytes > MAX_RESULT_BYTES
        while self._status & STATUS_MORE_RESULTS:
            await self._read_result(is_binary=is_binary)
        self.is_idle = True
        if is_too_large:
            raise ResultTooLargeError
        return first

    async def _read_result(self, *, is_binary: bool) -> Result:
        payload = await self._receive()
        if payload[0] == _OK:
            return self._parse_ok(payload)
        result = Result(await self._read_columns(Reader(payload).lenenc_int()))
        parse_row, count = parse_binary_row if is_binary else parse_text_row, 0
        while not ((payload := await self._receive())[0] == _EOF and len(payload) < 9):
            self._received_bytes += _FIELD_BYTES * len(result.columns)
            if self._received_bytes <= MAX_RESULT_BYTES:
                result.rows.append(parse_row(result.columns, payload))
            if (count := count + 1) % _ROWS_PER_YIELD == 0:
                await asyncio.sleep(0)  # reading buffered packets doesn't let other requests run
        self._status = int.from_bytes(payload[3:5], "little")
        return result

    async def _read_columns(self, count: int) -> list[Column]:
        columns = [parse_column(await self._receive()) for _ in range(count)]
        if count:
            await self._receive()  # EOF
        return columns

    def _parse_ok(self, payload: bytes) -> Result:
        reader = Reader(payload, 1)
        result = Result(affected_rows=reader.lenenc_int(), insert_id=reader.lenenc_int())
        self._status = reader.uint(2)
        return result

    # -- login ----------------------------------------------------------------------------------------------------

    async def _log_in(self, user: bytes, password: bytes, database: bytes) -> None:
        if b"\0" in user + database:
            raise mysql_error(ER.HANDSHAKE_ERROR)
        greeting = Reader(await self._receive(), 1)
        greeting.null_terminated()
        self.connection_id, scramble, offered = struct.unpack("<I8sxH16x", greeting.take(31))
        scramble += greeting.null_terminated()
        plugin, has_tls = greeting.null_terminated_or_rest(), bool(offered & CLIENT.SSL)
        start = struct.pack("<IIB23x", _CAPABILITIES | offered & CLIENT.SSL, MAX_FRAME, _UTF8MB4_0900_AI_CI)
        if has_tls:  # the account or the cluster may require it
            self._send(start)
            await self._writer.start_tls(_create_tls_context())
        proof = lenenc_bytes(_prove_password(plugin.decode(), password, scramble))
        self._send(b"".join((start, user, b"\0", proof, database, b"\0", plugin, b"\0", _ATTRIBUTES)))
        while (payload := await self._receive())[0] != _OK:
            if payload[0] == _EOF:
                plugin, scramble = payload[1:].split(b"\0")[:2]
                self._send(_prove_password(plugin.decode(), password, scramble))
            elif payload == _FULL_LOGIN_NEEDED and has_tls:
                self._send(password + b"\0")
            elif payload == _FULL_LOGIN_NEEDED:
                self._send(_REQUEST_PUBLIC_KEY)
                self._send(_encrypt_password(password, scramble, (await self._receive())[1:]))
        self._parse_ok(payload)
        self.is_idle = True

    # -- packets --------------------------------------------------------------------------------------------------

    def _send_command(self, command: int, body: bytes) -> None:
        self.is_idle, self._sequence, self._received_bytes = False, 0, 0
        self._send(bytes((command,)) + body)

    def _send(self, payload: bytes) -> None:
        data, self._sequence = frames(payload, self._sequence)
        if not self._writer.is_closing():  # otherwise the next read reports the loss
            self._writer.write(data)

    async def _receive(self) -> bytes:
        try:
            header = await self._reader.readexactly(4)
            length, self._sequence = int.from_bytes(header[:3], "little"), header[3] + 1 & 0xFF
            self._received_bytes += length
            if self._received_bytes > _MAX_DISCARDED_BYTES:
                raise ResultTooLargeError
            payload = await self._reader.readexactly(length)
        except asyncio.IncompleteReadError:
            raise ConnectionResetError("the instance closed the connection") from None
        if payload[0] == _ERROR:
            self.is_idle = True
            has_state = payload[3:4] == b"#"
            state, message = (payload[4:9].decode(), payload[9:]) if has_state else ("HY000", payload[3:])
            raise MySQLError(int.from_bytes(payload[1:3], "little"), state, message.decode(errors="replace"))
        return payload


def _encode_execution(statement_id: int, parameters: list[Parameter]) -> bytes:
    start = struct.pack("<IBI", statement_id, 0, 1)
    if not parameters:
        return start
    nulls = sum(1 << index for index, (kind, _) in enumerate(parameters) if kind == FIELD_TYPE.NULL)
    types = struct.pack(f"<{len(parameters)}H", *(kind for kind, _ in parameters))
    bitmap = nulls.to_bytes((len(parameters) + 7) // 8, "little")
    return b"".join((start, bitmap, b"\x01", types, *(data for _, data in parameters)))


@cache
def _create_tls_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate, because the cluster's supervisor has named the loopback port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _prove_password(plugin: str, password: bytes, scramble: bytes) -> bytes:
    """Return the first response of a login. Other plugins than the two for passwords get none, and refuse."""
    if not password or plugin not in (NATIVE, CACHING_SHA2):
        return b""
    algorithm = hashlib.sha1 if plugin == NATIVE else hashlib.sha256
    digest = algorithm(password).digest()
    stored = algorithm(digest).digest()
    return _xor(digest, algorithm(scramble + stored if plugin == NATIVE else stored + scramble).digest())


def _encrypt_password(password: bytes, scramble: bytes, public_key_pem: bytes) -> bytes:
    key = serialization.load_pem_public_key(public_key_pem)
    assert isinstance(key, rsa.RSAPublicKey)
    try:
        return key.encrypt(
            _xor(password + b"\0", scramble), padding.OAEP(padding.MGF1(hashes.SHA1()), hashes.SHA1(), None)
        )
    except ValueError:  # the password is longer than the key allows, so the server refuses the login
        return b""


def _xor(data: bytes, key: bytes) -> bytes:
    return bytes(byte ^ key[index % len(key)] for index, byte in enumerate(data))
