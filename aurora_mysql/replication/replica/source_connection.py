"""This module logs in to the source, requests its binary log and reads the packets of the events."""

from __future__ import annotations

import os
import select
import socket
import ssl
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, cast

import pymysql

from aurora_mysql.binlog import commands
from aurora_mysql.binlog.gtid import GtidSet, MariadbGtid, MariadbPosition, supports_tags
from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.replication.replica.messages import Connected, Request, TableName
from aurora_mysql.sql.context.replica_control import SourceSettings
from aurora_mysql.util.memory_files import create_memory_file
from aurora_mysql.util.system_zone import identify_system_zone

_LOGIN_TIMEOUT_S = 10
#: The connection counts as lost after two missed heartbeats, but not sooner than this.
_MIN_SILENCE_S = 10
_READ_BYTES = 256 << 10
_HEADER_BYTES, _FULL_PACKET_BYTES, _MAX_EVENT_BYTES = 4, 0xFFFFFF, 1 << 30
_MAX_KEY_BYTES = 64 << 10
_EVENT_PACKET, _ERROR_PACKET = b"\0", b"\xff"
#: With this capability, MariaDB sends its GTID events.
_MARIADB_GTID_CAPABILITY = 4


class SourceConnection:
    """Wraps one connection. Its methods raise PyMySQL's errors and OSError, or 13117 for a wrong configuration."""

    def __init__(self, request: Request) -> None:
        self._request = request
        # PyMySQL has no public way to send a replication command or to read its answer.
        self._client = cast(Any, _log_in(request.state.source))
        self._socket: socket.socket = self._client._sock
        self._is_mariadb = "mariadb" in self._client.get_server_info().lower()
        self._unread = bytearray()
        #: The full packets of an event that has not ended yet.
        self._pieces: list[bytes] = []

    def close(self) -> None:
        if self._client.open:
            self._client.close()

    def _query(self, sql: str, *params: object) -> Any:
        with self._client.cursor() as cursor:
            cursor.execute(sql, params)
            return cursor.fetchone()

    def identify(self) -> Connected:
        server_id, now_s = self._query("SELECT @@global.server_id, UNIX_TIMESTAMP(NOW(6))")
        clock_offset_s = time.time() - float(now_s)
        if server_id == self._request.server_id:
            advice = "choose another one here with SET PERSIST server_id"
            raise mysql_error(
                ER.REPLICA_FATAL_ERROR, f"source and replica have the same server id, {server_id}; {advice}"
            )
        uuid = "" if self._is_mariadb else self._query("SELECT @@global.server_uuid")[0]
        ignores_case = bool(self._query("SELECT @@lower_case_table_names")[0])
        return Connected(server_id, uuid, clock_offset_s, ignores_case)

    def find_system_zone(self) -> str:
        """Return our name for the source's SYSTEM zone. Without one, statements that use the zone fail with 1298."""
        return identify_system_zone(self._query) or f"SYSTEM ({self._query('SELECT @@system_time_zone')[0]})"

    def find_mariadb_gtids(self) -> tuple[MariadbGtid, ...]:
        """Return the GTIDs that precede a file position, which a later change to auto-positioning needs."""
        state = self._request.state
        if not self._is_mariadb or state.source.auto_position or not state.position.file:
            return ()
        (text,) = self._query("SELECT BINLOG_GTID_POS(%s, %s)", state.position.file, state.position.offset)
        return MariadbPosition.parse(text or "").gtids

    def request_log(self) -> None:
        request, source, position = self._request, self._request.state.source, self._request.state.position
        for theirs, ours in (("master", "slave"), ("source", "replica")):
            self._query(
                f"SET @{theirs}_binlog_checksum = @@global.binlog_checksum, @{theirs}_heartbeat_period = %s, "
                f"@{ours}_uuid = %s",
                round(source.heartbeat_period_s * 1e9),
                request.server_uuid,
            )
        if self._is_mariadb:
            self._query("SET @mariadb_slave_capability = %s", _MARIADB_GTID_CAPABILITY)
            if source.auto_position:
                self._query("SET @slave_connect_state = %s", position.mariadb_gtids)
        send = self._client._execute_command
        send(commands.COM_REGISTER_SLAVE, commands.Registration(request.server_id).encode())
        self._client._read_packet()
        if source.auto_position and not self._is_mariadb:
            gtids = GtidSet.parse(f"{position.gtids},{request.executed_gtids}")
            # An older source can't parse tags, and has none. A proxy may put an older version into the greeting.
            if not supports_tags(self._query("SELECT VERSION()")[0]):
                gtids = GtidSet(interval for interval in gtids if ":" not in interval[0])
            send(commands.COM_BINLOG_DUMP_GTID, commands.GtidDump(request.server_id, gtids).encode())
        else:
            dump = commands.PositionDump(request.server_id, position.file, position.offset)
            send(commands.COM_BINLOG_DUMP, dump.encode())
        period_s = source.heartbeat_period_s
        self._socket.settimeout(max(2 * period_s, _MIN_SILENCE_S) if period_s else None)

    def has_data(self) -> bool:
        return bool(select.select([self._socket], [], [], 0)[0])

    def read_events(self) -> Iterator[bytes]:
        """Wait for data, and yield the events that it completes."""
        data = self._socket.recv(_READ_BYTES)
        if not data:
            raise ConnectionError("the source closed the connection")
        self._unread += data
        if len(self._unread) < _HEADER_BYTES + int.from_bytes(self._unread[:3], "little"):
            return
        data, start = bytes(self._unread), 0
        while (end := start + _HEADER_BYTES + int.from_bytes(data[start : start + 3], "little")) <= len(data):
            packet, start = data[start + _HEADER_BYTES : end], end
            if len(packet) == _FULL_PACKET_BYTES:
                self._pieces.append(packet)
                if len(self._pieces) * _FULL_PACKET_BYTES > _MAX_EVENT_BYTES:
                    raise mysql_error(ER.REPLICA_FATAL_ERROR, "the source sent an event of more than 1 GiB")
                continue
            if self._pieces:
                packet, self._pieces = b"".join([*self._pieces, packet]), []
            if packet[:1] != _EVENT_PACKET:
                if packet[:1] == _ERROR_PACKET:
                    pymysql.err.raise_mysql_exception(packet)
                raise ConnectionError("the source ended the stream")
            yield packet[1:]
        del self._unread[:start]


def list_similar_names(source: SourceSettings, names: list[TableName]) -> list[TableName]:
    """Return the source's databases, and its tables that resemble `names`."""
    with _log_in(source) as client, client.cursor() as cursor:
        cursor.execute(
            "SELECT schema_name, '' FROM information_schema.schemata UNION ALL "
            "SELECT table_schema, table_name FROM information_schema.tables WHERE LOWER(table_name) IN %s",
            ([lower_name(table) for _, table in names],),
        )
        return [(database, table) for database, table in cursor.fetchall()]


def _log_in(source: SourceSettings) -> pymysql.Connection[Any]:
    try:
        tls, public_key = _build_tls_context(source) if source.ssl else None, _read_public_key(source)
    except (OSError, ValueError) as error:
        raise mysql_error(
            ER.REPLICA_FATAL_ERROR, f"the TLS settings or the public key can't be used: {error}"
        ) from None
    return pymysql.connect(
        host=source.host, port=source.port, user=source.user, password=source.password.encode(),
        bind_address=source.bind or None, ssl=tls, ssl_disabled=tls is None, server_public_key=public_key,
        connect_timeout=_LOGIN_TIMEOUT_S, read_timeout=_LOGIN_TIMEOUT_S, write_timeout=_LOGIN_TIMEOUT_S,
        autocommit=True, init_command="SET time_zone = '+00:00'",
    )  # fmt: skip


def _read_public_key(source: SourceSettings) -> bytes | None:
    if not source.public_key_path:
        return None
    with Path(source.public_key_path).open("rb") as file:
        return file.read(_MAX_KEY_BYTES)


def _build_tls_context(source: SourceSettings) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = source.ssl_verify_server_cert
    if source.ssl_ca or source.ssl_capath or source.ca_pem:
        context.load_verify_locations(source.ssl_ca or None, source.ssl_capath or None, source.ca_pem or None)
    elif source.ssl_verify_server_cert:
        context.load_default_certs()
    else:
        context.verify_mode = ssl.CERT_NONE
    # With an empty password, OpenSSL doesn't prompt for that of an encrypted key.
    if source.ssl_cert:
        context.load_cert_chain(source.ssl_cert, source.ssl_key or None, password="")
    elif source.client_pem:
        # The ssl module reads keys only from files, and this one must not reach a disk.
        with os.fdopen(create_memory_file("client-key"), "wb", buffering=0) as file:
            file.write(source.client_pem.encode())
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password="")
    if source.ssl_cipher:
        context.set_ciphers(source.ssl_cipher)
    if versions := [ssl.TLSVersion[name] for name in source.tls_version.replace(".", "_").replace(",", " ").split()]:
        context.minimum_version, context.maximum_version = min(versions), max(versions)
    return context
