"""Connections to the source and to the cluster."""

from __future__ import annotations

import contextlib
import re
import socket
import ssl
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pymysql
from pymysql.constants import CLIENT, COMMAND, CR
from pymysql.converters import escape_string

from aurora_mysql.errors import ER, AuroraError
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.system_zone import identify_system_zone

#: Both servers print and read values in the same way, and the cluster accepts whatever the source may have stored.
SESSION_SETTINGS = (
    "SET NAMES utf8mb4, time_zone = '+00:00', sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', "
    "foreign_key_checks = 0, sql_quote_show_create = 1, sql_safe_updates = 0, "
    "sql_select_limit = 18446744073709551615, net_write_timeout = 86400, wait_timeout = 2000000"
)
ACCESS_DENIED = (ER.ACCESS_DENIED_ERROR, ER.SPECIFIC_ACCESS_DENIED_ERROR)
_OVERFLOW = "a row exceeds max_allowed_packet on {}: raise that setting"
_LOST_CONNECTION = (CR.CR_CONN_HOST_ERROR, CR.CR_SERVER_GONE_ERROR, CR.CR_SERVER_LOST, ER.SERVER_SHUTDOWN)
#: These are the first versions with SHOW REPLICA STATUS and with the privileges that the check asks for.
_OLDEST_MYSQL, _OLDEST_MARIADB = "8.0.22", "10.5.9"
_FULL_PACKET_BYTES = 0xFFFFFF
_FILE_PACKET_BYTES = 1 << 20
#: The first bytes of a packet in a result that are not the length of a value.
_NULL, _END, _ERROR = 0xFB, 0xFE, 0xFF
#: The first byte of a long value's length -> the size of that length.
_LENGTH_BYTES = {0xFC: 3, 0xFD: 4, 0xFE: 9}


class MigrationError(AuroraError):
    """The migration can't continue. The message tells the user why."""


class TransientError(MigrationError):
    """Another attempt may succeed, for example after a failover."""


class StatementError(MigrationError):
    """A server has refused a statement."""

    def __init__(self, server: str, errno: int, reason: str) -> None:
        super().__init__(f"{server}: {reason} (error {errno})")
        self.errno, self.reason = errno, reason


@dataclass(frozen=True, slots=True)
class Server:
    """A server's address and login. Messages call it by its `label`."""

    label: str
    host: str
    port: int
    user: str
    password: str = field(repr=False)
    ssl_mode: str = "preferred"
    ssl_ca: str | None = None

    @property
    def address(self) -> str:
        return format_endpoint(self.host, self.port)


def quote_name(*parts: str) -> str:
    return ".".join("`" + part.replace("`", "``") + "`" for part in parts)


def quote_text(text: str) -> str:
    return f"'{escape_string(text)}'"


def quote_list(texts: Iterable[str]) -> str:
    return f"({', '.join(map(quote_text, texts))})"


def parse_version(version: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", version)[:3]))


def require_supported_version(label: str, version: str) -> None:
    if parse_version(version) < parse_version(_OLDEST_MARIADB if "MariaDB" in version else _OLDEST_MYSQL):
        raise MigrationError(
            f"{label} has version {version}, but a live migration needs MySQL {_OLDEST_MYSQL}, Aurora MySQL 3, "
            f"MariaDB {_OLDEST_MARIADB} or a later one. Upgrade it, or migrate with a dump (docs/operate/migrating.md)"
        )


def _create_tls_context(server: Server) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = server.ssl_mode == "verify-identity"
    if server.ssl_ca:
        context.load_verify_locations(server.ssl_ca)
    else:
        context.verify_mode = ssl.CERT_NONE
    return context


class Client:
    """A session that returns every value as text, and NULL as an empty string."""

    def __init__(self, server: Server, *, timeout_s: float | None = None) -> None:
        self.server = server
        #: How the other server spells the databases and tables that this one has in lower case, by their folded name.
        self.spellings: dict[tuple[str, ...], str] = {}
        with self._translate_errors():
            # Unlike PyMySQL's local_infile option, the flag alone doesn't let a server ask for this machine's files.
            self._connection = self._connect(read_timeout=timeout_s, client_flag=CLIENT.LOCAL_FILES)
        self.uses_tls = isinstance(self._connection._sock, ssl.SSLSocket)
        if not self.uses_tls and server.ssl_mode not in ("disabled", "preferred"):
            raise MigrationError(f"{server.label} doesn't support TLS")
        self.version = self.fetch_value("SELECT VERSION()")  # a proxy may put an older one into the greeting
        require_supported_version(server.label, self.version)
        self.is_mariadb = "MariaDB" in self.version
        self.has_84_syntax = not self.is_mariadb and parse_version(self.version) >= (8, 4)
        self.run(SESSION_SETTINGS)
        self.run("SET max_statement_time = 0" if self.is_mariadb else "SET max_execution_time = 0")
        if not self.is_mariadb:
            self.run("SET information_schema_stats_expiry = 0")
        if self.has_84_syntax:  # Existing tables may have such foreign keys.
            self.run("SET restrict_fk_on_non_standard_key = OFF")

    def _connect(self, **options: Any) -> Any:
        server = self.server
        options.update(host=server.host, port=server.port, user=server.user, password=server.password.encode())
        options.update(autocommit=True, use_unicode=False, conv={})
        if server.ssl_mode != "disabled":
            try:
                return pymysql.connect(ssl=_create_tls_context(server), **options)
            except pymysql.OperationalError as error:
                if server.ssl_mode != "preferred" or error.args[0] != CR.CR_SSL_CONNECTION_ERROR:
                    raise
        return pymysql.connect(ssl_disabled=True, **options)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the session, also if another thread is waiting for its result."""
        if (stream := self._connection._sock) is not None:
            with contextlib.suppress(OSError):  # the server may have closed it
                socket.socket.shutdown(stream, socket.SHUT_RD)
            self._connection.close()

    @contextlib.contextmanager
    def _translate_errors(self) -> Iterator[None]:
        name = f"{self.server.label} at {self.server.address}"
        try:
            yield
        except (OSError, pymysql.InterfaceError) as error:
            raise TransientError(f"{name}: the connection was lost") from error
        except pymysql.Error as error:
            errno, reason = error.args[0], str(error.args[-1])
            if errno in (*_LOST_CONNECTION, ER.READ_ONLY_MODE):
                raise TransientError(f"{name}: {reason}") from error
            raise StatementError(self.server.label, errno, reason) from error

    def _execute(self, sql: str) -> tuple[list[str], list[list[str]]]:
        with self._translate_errors(), self._connection.cursor() as cursor:
            cursor.execute(sql.encode(errors="surrogateescape"))
            rows = [[(value or b"").decode(errors="surrogateescape") for value in row] for row in cursor.fetchall()]
            return [column[0] for column in cursor.description or ()], rows

    def run(self, sql: str) -> list[list[str]]:
        return self._execute(sql)[1]

    def fetch_value(self, sql: str) -> str:
        return self.run(sql)[0][0]

    def fetch_record(self, sql: str) -> dict[str, str]:
        """Return the first row by column name, or an empty dictionary if there is none."""
        names, rows = self._execute(sql)
        return dict(zip(names, rows[0], strict=True)) if rows else {}

    def fetch_variables(self) -> dict[str, str]:
        return {name: value for name, value in self.run("SHOW GLOBAL VARIABLES")}

    @cached_property
    def ignores_case(self) -> bool:
        return self.fetch_value("SELECT @@lower_case_table_names") != "0"

    @cached_property
    def system_zone(self) -> str | None:
        """The cluster's name for this server's SYSTEM time zone, or None if it knows no such zone."""
        return identify_system_zone(lambda sql: self.run(sql)[0])

    def stream_values(self, sql: str, batch_bytes: int) -> Iterator[list[bytes]]:
        """Yield the values of a one-column query in batches. PyMySQL's cursors take several times as long per row."""
        with self._translate_errors():
            self._connection._execute_command(COMMAND.COM_QUERY, sql)
            while not self._connection._read_packet().is_eof_packet():
                pass
            is_complete = False
            while not is_complete:
                values, is_complete = self._read_values(batch_bytes)
                if values:
                    yield values
        self.check_overflow()

    def check_overflow(self) -> None:
        """Fail if the last query has replaced a long string with NULL, which is only a warning."""
        if any(int(code) == ER.WARN_ALLOWED_PACKET_OVERFLOWED for _, code, _ in self.run("SHOW WARNINGS")):
            raise MigrationError(_OVERFLOW.format(self.server.label))

    def _read_values(self, batch_bytes: int) -> tuple[list[bytes], bool]:
        """Return the next values of a result, and whether they are the last."""
        read, values = self._connection._rfile.read, list[bytes]()
        while batch_bytes > 0:
            size = last_size = int.from_bytes(read(4), "little") & _FULL_PACKET_BYTES
            packet = read(size)
            while last_size == _FULL_PACKET_BYTES:
                last_size = int.from_bytes(read(4), "little") & _FULL_PACKET_BYTES
                packet, size = packet + read(last_size), size + last_size
            if not size or len(packet) < size:
                raise ConnectionError
            first = packet[0]
            if first < _NULL:
                values.append(packet[1:])
            elif first == _NULL:
                raise MigrationError(_OVERFLOW.format(self.server.label))
            elif first == _ERROR:
                pymysql.err.raise_mysql_exception(packet)
            elif first == _END and size < _FULL_PACKET_BYTES:
                return values, True
            else:
                values.append(packet[_LENGTH_BYTES[first] :])
            batch_bytes -= size
        return values, False

    def load(self, sql: str, parts: Iterable[bytes]) -> int:
        """Run LOAD DATA LOCAL with a file that consists of `parts`, and return the number of inserted rows."""
        with self._translate_errors():
            self._connection._execute_command(COMMAND.COM_QUERY, sql)
            self._connection._read_packet()
            for part in parts:
                for start in range(0, len(part), _FILE_PACKET_BYTES):
                    self._connection.write_packet(part[start : start + _FILE_PACKET_BYTES])
            self._connection.write_packet(b"")
            return int(self._connection._read_query_result())

    @contextlib.contextmanager
    def skip_binary_log(self) -> Iterator[None]:
        """Keep the statements of a block from this server's replicas."""
        previous = int(self.fetch_value("SELECT @@sql_log_bin + 0"))
        self.run("SET sql_log_bin = 0")
        try:
            yield
        finally:
            if self._connection.open:
                self.run(f"SET sql_log_bin = {previous}")
