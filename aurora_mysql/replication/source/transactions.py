"""Convert a commit into the events of binary log transactions, which don't have positions yet."""

from __future__ import annotations

import struct
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

from aurora_mysql.binlog import events, query_settings
from aurora_mysql.binlog.encoder import TableEncoder, encode_incident, encode_query, encode_xid
from aurora_mysql.binlog.events import EventType
from aurora_mysql.binlog.query_settings import QuerySettings
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.catalog.collations.charsets import get_collation
from aurora_mysql.catalog.model import BINLOG_STATE_KEY, INTERNAL_DATABASE, Catalog, Table
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.redo.record import Commit, TableChange
from aurora_mysql.replication.source.layout import Annotation, unpack_state_row
from aurora_mysql.replication.source.row_order import RowChange, order_rows

#: A rows event ends with the first row beyond this size.
_ROWS_EVENT_BYTES = 32 << 10
#: Rows are not in the order of their foreign keys, and the effects of cascades are among them.
_ROWS_FLAGS = events.STATEMENT_END | events.NO_FOREIGN_KEY_CHECKS
#: All statements are logged in UTF-8. MariaDB knows this collation too.
_CLIENT_COLLATION_ID = get_collation("utf8mb4_general_ci").id
_PLAIN_SETTINGS = QuerySettings(sql_mode="", collation_ids=(_CLIENT_COLLATION_ID,) * 3)


class EventBody(NamedTuple):
    type: int
    data: bytes
    flags: int = 0


class Transaction(NamedTuple):
    """The events after a GTID event. `server_id` is 0 for this server, and `began_us` is the events' timestamp."""

    events: Sequence[EventBody]
    began_us: int
    server_id: int = 0
    is_ddl: bool = False


_BEGIN = EventBody(EventType.QUERY, encode_query("", b"BEGIN", _PLAIN_SETTINGS), events.SUPPRESS_USE)
_COMMIT = EventBody(EventType.QUERY, encode_query("", b"COMMIT", _PLAIN_SETTINGS), events.SUPPRESS_USE)


class TransactionBuilder:
    """Follows the catalog through the redo. It must be given every commit that changes the schema."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._state_table_id = catalog.tables[BINLOG_STATE_KEY].id
        self._tables: dict[tuple[int, bool], tuple[TableKeys, TableEncoder]] = {}

    def build(self, commit: Commit, next_gtid: int, *, full_metadata: bool) -> list[Transaction]:
        """Return one transaction for each GTID from `next_gtid` to the commit's last."""
        if commit.schema is not None:
            self._catalog = self._catalog.apply(commit.schema.delta)
            self._tables.clear()
        count = commit.counters.get(self._state_table_id, 0) - next_gtid
        if count <= 0:
            return []
        by_table: dict[int, list[TableChange]] = defaultdict(list)
        for change in commit.changes:
            by_table[change.table_id].append(change)
        annotated = by_table.get(self._state_table_id)
        annotation = Annotation(*unpack_state_row(annotated[0].upserts[0])) if annotated else Annotation()
        transactions = list(_build_statements(annotation))
        if annotation.has_rows:
            bodies = self._encode_rows(by_table, commit.lsn, full_metadata)
            transactions.append(Transaction(bodies, commit.commit_time_us, annotation.server_id))
        failed = [Transaction((_BEGIN, _COMMIT), commit.commit_time_us)] * (count - len(transactions))
        return failed + transactions

    def _encode_rows(
        self, by_table: Mapping[int, Sequence[TableChange]], xid: int, full_metadata: bool
    ) -> list[EventBody]:
        bodies: list[EventBody] = []
        for table_id, changes in by_table.items():
            table = self._catalog.tables_by_id[table_id]
            if table.database == INTERNAL_DATABASE:
                continue
            try:
                bodies += self._encode_table(table, changes, full_metadata)
            except (BinlogError, ValueError, KeyError, ArithmeticError, struct.error):
                # The transaction is committed, and another attempt would fail too. Replicas stop at an incident.
                message = f"a row of {table.database}.{table.name} has a value that MySQL can't store"
                return [EventBody(EventType.INCIDENT, encode_incident(message))]
        return [_BEGIN, *bodies, EventBody(EventType.XID, encode_xid(xid)) if bodies else _COMMIT]

    def _encode_table(self, table: Table, changes: Sequence[TableChange], full_metadata: bool) -> Iterator[EventBody]:
        key = table.id, full_metadata
        if key not in self._tables:
            self._tables[key] = TableKeys(table), TableEncoder(table, full_metadata=full_metadata)
        keys, encoder = self._tables[key]
        for event_type, rows in groupby(order_rows(keys, changes), _choose_event_type):
            while images := _take_images(encoder, rows):
                yield EventBody(EventType.TABLE_MAP, encoder.table_map)
                yield EventBody(event_type, encoder.encode_rows(event_type, images, _ROWS_FLAGS))


def _choose_event_type(change: RowChange) -> int:
    if change[0] is None:
        return EventType.WRITE_ROWS
    return EventType.DELETE_ROWS if change[1] is None else EventType.UPDATE_ROWS


def _take_images(encoder: TableEncoder, changes: Iterator[RowChange]) -> list[bytes]:
    images, size_bytes = [], 0
    for change in changes:
        for row in change:
            if row is not None:
                images.append(encoder.encode_row(row))
                size_bytes += len(images[-1])
        if size_bytes >= _ROWS_EVENT_BYTES:
            break
    return images


def _build_statements(annotation: Annotation) -> Iterator[Transaction]:
    for database, sql in annotation.statements:
        settings = annotation.settings
        assert settings is not None
        flags = events.SUPPRESS_USE if settings["changes_database"] else 0
        query = EventBody(EventType.QUERY, encode_query(database, sql, _convert_settings(settings)), flags)
        yield Transaction((query,), settings["time_us"], annotation.server_id, is_ddl=True)


def _convert_settings(settings: Mapping[str, Any]) -> QuerySettings:
    # The server's collation matters only for a database, and MariaDB refuses the id of MySQL's default.
    server = get_collation(settings["collation_server"]).id if settings["changes_database"] else _CLIENT_COLLATION_ID
    return QuerySettings(
        flags2=0 if settings["foreign_key_checks"] else query_settings.OPTION_NO_FOREIGN_KEY_CHECKS,
        sql_mode=settings["sql_mode"],
        collation_ids=(_CLIENT_COLLATION_ID, get_collation(settings["collation_connection"]).id, server),
        utf8mb4_collation_id=get_collation("utf8mb4_0900_ai_ci").id,
        auto_increment=(settings["auto_increment_increment"], settings["auto_increment_offset"]),
        time_zone="+00:00" if settings["time_zone"].upper() in ("SYSTEM", "UTC") else settings["time_zone"],
        microseconds=settings["time_us"] % 1_000_000,
        invoker=settings["invoker"],
        explicit_defaults_for_timestamp=int(settings["explicit_defaults_for_timestamp"]),
    )
