"""Binds the value of a column to which a name has been resolved."""

from __future__ import annotations

import re

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr, LocalTime
from aurora_mysql.sql.bound_tree.relations import RelationColumn, Source

#: Placeholders in DuckDB text are replaced without regard to quotes, so a column's name must not contain one.
_PLACEHOLDER = re.compile("\x01(\\d+|[WDS])\x01|\x02\\d+\x02")


def bind_column(context: BindContext, column: RelationColumn, new_row: Source | None = None) -> Expr:
    """Return the value of a column as the session sees it, or its value in the `new_row` of an UPDATE."""
    if column.column is not None and _PLACEHOLDER.search(column.name):
        raise mysql_error(ER.WRONG_COLUMN_NAME, column.name)
    assert column.relation is not None
    e: Expr = ColumnRef(column.type, source=new_row or column.relation.source, position=column.position, origin=column)
    declared = "" if column.type.declared is None else column.type.declared.name
    if declared == "char" and column.is_padded(context.settings) and new_row is None:
        e = Expr(column.type, (e,), origin=column)
    elif declared == "timestamp" and column.is_converted_from_utc(context.settings):
        e = LocalTime(column.type, (e,), origin=column)
    e.operation = "column"
    e.name = column.name
    e.explicit = column.computed_by is not None and column.computed_by.is_explicit and column.type.kind == "string"
    return e


def bind_stored_column(column: RelationColumn) -> Expr:
    """Return the value of a column as it is stored, so a TIMESTAMP is in UTC."""
    assert column.relation is not None
    source = column.relation.source
    return ColumnRef(column.type, operation="stored_column", source=source, position=column.position, origin=column)
