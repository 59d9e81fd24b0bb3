"""Defines mysql.gtid_executed, which lists the intervals of @@gtid_executed."""

from __future__ import annotations

from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.system_table_builders import bigint, columns_of, text


def _list_intervals(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    rows: list[Row] = []
    for source, first, last in GtidSet.parse(str(services.variables.get("gtid_executed", ctx, "global"))):
        uuid, _, tag = source.partition(":")
        rows.append((uuid, first, last, tag))
    return rows


_INTERVAL = ("interval_start", bigint(False)), ("interval_end", bigint(False))

MYSQL: dict[str, SystemTable] = {
    "gtid_executed": SystemTable(
        columns_of(("source_uuid", text(36)), *_INTERVAL, ("gtid_tag", text(32))), _list_intervals
    ),
}
