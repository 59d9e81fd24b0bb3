"""Helpers that define the columns and values of system tables and SHOW results."""

from __future__ import annotations

import datetime as dt
from functools import cache

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import check_can_see_sessions
from aurora_mysql.sql.context.services import InstanceServices, SystemTable
from aurora_mysql.sql.context.session import SessionContext

#: A column is a name with its type, or only the name of a string column.
Heading = str | tuple[str, ColumnType]


@cache
def text(length: int = 64) -> ColumnType:
    return ColumnType("varchar", length, charset="utf8mb3", collation="utf8mb3_general_ci")


@cache
def longtext() -> ColumnType:
    return ColumnType("longtext", charset="utf8mb3", collation="utf8mb3_general_ci")


@cache
def bigint(unsigned: bool = True) -> ColumnType:
    return ColumnType("bigint", unsigned=unsigned)


@cache
def integer() -> ColumnType:
    return ColumnType("int")


def double() -> ColumnType:
    return ColumnType("double")


@cache
def datetime_type(scale: int = 0) -> ColumnType:
    return ColumnType("datetime", scale=scale)


def columns_of(*columns: Heading) -> list[tuple[str, ColumnType]]:
    """Return column definitions. A bare name is a VARCHAR(64)."""
    return [(c, text()) if isinstance(c, str) else c for c in columns]


def no_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return []


def empty(*columns: Heading) -> SystemTable:
    return SystemTable(columns_of(*columns), no_rows)


def require_process_privilege(relation: SystemTable) -> SystemTable:
    """Wrap a system table so that reading it raises 1227 unless the user may see other sessions."""

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        check_can_see_sessions(services.engine.catalog, ctx)
        return relation.rows(ctx, services)

    return SystemTable(relation.columns, rows)


def utc_datetime(us: int) -> dt.datetime:
    return dt.datetime.fromtimestamp(us // 1_000_000, dt.UTC).replace(tzinfo=None)
