"""Writes a stored value as a constant of a syntax tree."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal

from sqlglot import exp

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.wide_decimal import is_wide, round_to_scale
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import to_session_time
from aurora_mysql.sql.parse.tokens.statement import to_literal
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.temporal import ZERO_DATE_FUNCTION


def to_column_literal(column: Column, value: Value, ctx: SessionContext) -> exp.Expression:
    """Return a constant expression for a value of `column`."""
    if value is None:
        return exp.Null()
    if isinstance(value, dt.datetime):
        if column.type.name == "timestamp":
            value = to_session_time(value.replace(tzinfo=dt.UTC), ctx)
        return _cast(to_literal(value)[2][1:-1], f"DATETIME({types.from_column_type(column.type).scale})")
    if isinstance(value, dt.date):
        return _cast(value.isoformat(), "DATE")
    if isinstance(value, ZeroDate):
        return exp.Anonymous(this=ZERO_DATE_FUNCTION, expressions=[exp.Literal.string(value.text())])
    if isinstance(value, dt.timedelta):
        return _cast(to_literal(value)[2][1:-1], f"TIME({types.from_column_type(column.type).scale})")
    if isinstance(value, bytes):
        # A bare hex literal would be read as a number in a numeric context.
        return exp.Anonymous(this="UNHEX", expressions=[exp.Literal.string(value.hex())])
    if isinstance(value, str):
        return _cast(value, "JSON") if column.type.name == "json" else exp.Literal.string(value)
    if isinstance(value, Decimal) and is_wide(column.type):
        value = round_to_scale(value, column.type.scale or 0)
    text = to_literal(value.copy_abs() if isinstance(value, Decimal) else abs(value))[2]
    number = exp.Literal.number(text)
    return exp.Neg(this=number) if value < 0 else number


def _cast(text: str, to: str) -> exp.Expression:
    return exp.Cast(this=exp.Literal.string(text), to=exp.DataType.build(to, dialect="mysql"))
