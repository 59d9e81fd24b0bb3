"""Select the events that are audited, and format them as Aurora's audit lines."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice

from aurora_mysql.query_logs.escaping import encode_entry, escape_name, escape_quoted
from aurora_mysql.sql.context.statement_record import StatementRecord
from aurora_mysql.sql.context.statistics.connection_events import ConnectionEvent
from aurora_mysql.sql.context.variables.log_variables import AUDIT_EVENTS, split_list
from aurora_mysql.sql.parse.statement_kinds import Trait, list_keywords
from aurora_mysql.sql.parse.tokens.lenient_tokens import scan_tokens

_DML = list_keywords(Trait.AUDITED_AS_DML)
_SCHEMA_CHANGES = ("CREATE", "ALTER", "DROP", "RENAME")
_MAX_CACHED_TABLE_FIELDS = 1024


@dataclass(frozen=True, slots=True)
class AuditFilter:
    """The values of the server_audit variables while auditing is on."""

    events: frozenset[str]
    included_users: frozenset[str] = frozenset()
    excluded_users: frozenset[str] = frozenset()

    @classmethod
    def parse(cls, events: str, included_users: str, excluded_users: str) -> AuditFilter:
        """Return the filter for these variables. No events means all of them."""
        return cls(
            frozenset(split_list(events.upper()) or AUDIT_EVENTS),
            frozenset(split_list(included_users)),
            frozenset(split_list(excluded_users)),
        )

    def may_log(self, record: StatementRecord) -> bool:
        """Return False if the statement certainly has no line. This is cheap enough for the event loop."""
        if record.user not in self.included_users if self.included_users else record.user in self.excluded_users:
            return False
        events = self.events
        return "QUERY" in events or "TABLE" in events or "QUERY_DML" in events or record.shape.type not in _DML


def classify(record: StatementRecord) -> str:
    """Return QUERY_DML, QUERY_DDL or QUERY_DCL, or QUERY for any other statement."""
    if record.shape.type in _DML:
        return "QUERY_DML"
    sql = record.sql if record.shape.dialect is None else record.digest.text
    tokens = scan_tokens(sql, version=record.shape.version)
    words = (sql[start : min(end, start + 20)].upper() for kind, start, end in tokens if kind != "comment")
    first, second, *_ = (*islice(words, 2), "", "")
    if (
        first in ("GRANT", "REVOKE")
        or (first in _SCHEMA_CHANGES and second in ("USER", "ROLE"))
        or (first == "SET" and second in ("PASSWORD", "ROLE", "DEFAULT"))
    ):
        return "QUERY_DCL"
    if first == "TRUNCATE" or (first in _SCHEMA_CHANGES and second != "PREPARE"):
        return "QUERY_DDL"
    return "QUERY_DML" if first in _DML else "QUERY"


#: A statement with the filter that applied to it, or a connection event.
AuditItem = tuple[StatementRecord, AuditFilter] | ConnectionEvent


class AuditFormat:
    """Formats ``timestamp,serverhost,username,host,connectionid,queryid,operation,database,'object',retcode``."""

    def __init__(self, server_id: str) -> None:
        self._server = escape_name(server_id)
        self._table_fields: dict[object, list[str]] = {}

    def rename(self, server_id: str) -> None:
        self._server = escape_name(server_id)

    def format(self, items: Iterable[AuditItem]) -> Iterator[bytes]:
        server = self._server
        for item in items:
            if isinstance(item, ConnectionEvent):
                yield (
                    f"{int(item.time_s * 1e6)},{server},{escape_name(item.user)},{escape_name(item.host)},"
                    f"{item.connection_id},0,{item.operation},{escape_name(item.database)},'',{item.errno}\n"
                ).encode()
                continue
            record, events = item[0], item[1].events
            start = (
                f"{int((record.started_s + record.latency_s) * 1e6)},{server},{escape_name(record.user)},"
                f"{escape_name(record.host)},{record.connection_id},{record.query_id},"
            )
            end = f"',{record.errno}\n"
            if "TABLE" in events and record.privileges:
                for fields in self._get_table_fields(record):
                    yield f"{start}{fields}{end}".encode()
            if "QUERY" in events or classify(record) in events:
                yield encode_entry(f"{start}QUERY,{escape_name(record.database)},'", record.text, escape_quoted, end)

    def format_gap(self, message: str, time_s: float) -> bytes:
        return f"{int(time_s * 1e6)},{self._server},,,0,0,DROPPED,,'{message}',0\n".encode()

    def _get_table_fields(self, record: StatementRecord) -> list[str]:
        """Return ``operation,database,'table`` for each table that the statement uses."""
        write = record.shape.type if record.shape.type in _SCHEMA_CHANGES else "WRITE"
        key = write, frozenset(record.privileges)
        fields = self._table_fields.get(key)
        if fields is None:
            if len(self._table_fields) >= _MAX_CACHED_TABLE_FIELDS:
                self._table_fields.clear()
            fields = self._table_fields[key] = [
                f"{operation},{escape_name(database)},'{escape_quoted(table)}"
                for operation, tables in (("READ", record.tables_read), (write, record.tables_written))
                for database, table in tables
            ]
        return fields
