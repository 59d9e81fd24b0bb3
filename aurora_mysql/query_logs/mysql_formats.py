"""The file formats of MySQL 8.0's slow query log and general query log."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator
from functools import lru_cache

from aurora_mysql import __version__
from aurora_mysql.errors import ER
from aurora_mysql.query_logs.escaping import encode_entry, escape_line, escape_name, indent_lines
from aurora_mysql.sql.context.statement_record import StatementRecord
from aurora_mysql.sql.context.statistics.connection_events import CONNECT, DISCONNECT, INIT_DB, ConnectionEvent

#: A statement that starts like this would pass for a header line of the slow log.
_LIKE_HEADER = re.compile(r"#|use |SET (?:timestamp|insert_id|last_insert_id)|Tcp |Time\s|.*Version", re.IGNORECASE)
_MAX_HEADER_CHARS = 1024
_ACCESS_DENIED = (ER.DBACCESS_DENIED_ERROR, ER.ACCESS_DENIED_ERROR, ER.ACCOUNT_HAS_BEEN_LOCKED)


def format_banner(port: int, server_version: str) -> bytes:
    """Return the lines that start a file. Log parsers recognize the first one by "/" and "mysqld, Version"."""
    return (
        f"/aurora-mysql/mysqld, Version: {server_version} (aurora-mysql {__version__}). started with:\n"
        f"Tcp port: {port}  Unix socket: (null)\n"
        "Time                 Id Command    Argument\n"
    ).encode()


def _format_time(time_s: float) -> str:
    seconds, microseconds = divmod(int(time_s * 1e6), 1_000_000)
    return f"{_format_second(seconds)}.{microseconds:06d}Z"


@lru_cache(maxsize=16)
def _format_second(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def count_rows_examined(record: StatementRecord) -> int:
    """Return the number of rows that the statement is known to have examined."""
    return max(record.rows_examined, record.rows_sent, record.rows_affected)


class SlowFormat:
    """Formats the entries of the slow log. Each entry names its database, so that it can be read on its own."""

    def format(self, records: Iterable[StatementRecord]) -> Iterator[bytes]:
        for record in records:
            text = record.text.strip().removesuffix(";")
            header = (
                f"# Time: {_format_time(record.started_s + record.latency_s)}\n"
                f"# User@Host: {escape_name(record.account.user)}[{escape_name(record.user)}] @ "
                f"{_format_host(record.host)}  Id: {record.connection_id:5}\n"
                f"# Query_time: {record.latency_s:.6f}  Lock_time: {record.lock_wait_s:.6f} "
                f"Rows_sent: {record.rows_sent}  Rows_examined: {count_rows_examined(record)}\n"
                + (f"use {escape_name(record.database)};\n" if record.database else "")
                + f"SET timestamp={int(record.started_s)};\n"
                + ("\t" if _LIKE_HEADER.match(text, 0, _MAX_HEADER_CHARS) else "")
            )
            yield encode_entry(header, text, indent_lines, ";\n")

    def format_gap(self, message: str, time_s: float) -> bytes:
        return (
            f"# Time: {_format_time(time_s)}\n# User@Host: [] @  []  Id:     0\n"
            "# Query_time: 0.000000  Lock_time: 0.000000 Rows_sent: 0  Rows_examined: 0\n"
            f"SET timestamp={int(time_s)};\n-- {message};\n"
        ).encode()


def _format_host(host: str) -> str:
    return "localhost [127.0.0.1]" if host == "localhost" else f" [{escape_name(host)}]"


class GeneralFormat:
    """Formats the entries of the general log, one line each."""

    def format(self, items: Iterable[StatementRecord | ConnectionEvent]) -> Iterator[bytes]:
        for item in items:
            if isinstance(item, ConnectionEvent):
                yield f"{_format_time(item.time_s)}\t{item.connection_id:5} {_describe(item)}\n".encode()
            else:
                command = "Query" if item.command == "Event" else item.command
                start = f"{_format_time(item.started_s)}\t{item.connection_id:5} {command}\t"
                yield encode_entry(start, item.text, escape_line, "\n")

    def format_gap(self, message: str, time_s: float) -> bytes:
        return f"{_format_time(time_s)}\t    0 Error\t{message}\n".encode()


def _describe(event: ConnectionEvent) -> str:
    """Return the command and the argument of a connection event."""
    user, host, database = escape_name(event.user), escape_name(event.host), escape_name(event.database)
    if event.operation == CONNECT:
        return f"Connect\t{user}@{host} on {database} using {'SSL/TLS' if event.is_tls else 'TCP/IP'}"
    if event.operation == DISCONNECT:
        return "Quit\t"
    if event.operation == INIT_DB:
        return f"Init DB\t{database}"
    outcome = "Access denied" if event.errno in _ACCESS_DENIED else "Login failed"
    return f"Connect\t{outcome} for user '{user}'@'{host}' (error {event.errno})"
