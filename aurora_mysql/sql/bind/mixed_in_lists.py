"""Translate ``a IN (...)`` with a long list of values of mixed types.

The values are grouped by the type in which they are compared with `a`, and converted during planning. Each group is one
bound parameter, so the SQL and DuckDB's planning time don't grow with the list.
"""

from __future__ import annotations

import datetime as dt
import math
from collections.abc import Sequence
from decimal import Context, Decimal
from typing import TYPE_CHECKING, Any

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import MAX_WARNINGS, SessionContext
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.builder import Builder, date_rules
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_double, as_number
from aurora_mysql.sql.lower.duckdb.parameters import (
    TemporalLiteral,
    literal_number,
    number_warning,
    warn_conversion,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types

if TYPE_CHECKING:
    from aurora_mysql.engine.transaction.transaction import Transaction

_RANGES = {"int": range(-(2**63), 2**63), "uint": range(2**64)}
_NUMBER_BYTES = 8
#: The column name of a list value in the subquery that unnests the list.
_VALUE = "listed_"


class _UnsupportedValueError(Exception):
    """A value needs an individual comparison."""


def try_translate_mixed_in(builder: Builder, e: TypedSql, values: Sequence[Value]) -> TypedSql | None:
    """Translate ``e IN (values)`` and make the plan uncacheable. Return None if the list must be expanded."""
    if e.type.is_year or e.type.kind in ("wide", "json", "time", "null"):
        return None
    groups = _ValueGroups(builder, e)
    try:
        for value in values:
            groups.add(value)
    except _UnsupportedValueError:
        return None
    builder.cacheable = False
    return TypedSql(f"({' OR '.join(groups.conditions())})", types.BOOL)


class _ValueGroups:
    """List values as strings for DuckDB to cast, grouped by the type in which they are compared with `e`."""

    def __init__(self, builder: Builder, e: TypedSql) -> None:
        self._builder, self._subject, self._rules = builder, e, date_rules(builder)
        self._tz = builder.plan_ctx.settings.tzinfo
        self._number = as_number(e) if e.type.numeric else None
        #: `e` compares with a number as a DOUBLE, unlike an ENUM, a SET or a hexadecimal literal.
        self._is_text = not e.is_literal and (e.type.declared is None or e.type.declared.name not in ("enum", "set"))
        self._groups: dict[str, list[str]] = {}
        self._warnings: list[str] = []
        self._has_null = False

    def add(self, value: Value) -> None:
        """Add a value to its group. Raises _UnsupportedValueError."""
        if value is None:
            self._has_null = True
        elif self._number is not None:
            self._add_number(self._as_number(value), self._number.type)
        elif self._subject.type.temporal:
            self._add_datetime(value)
        elif isinstance(value, bytes):
            is_text = operators.adopts_binary(self._subject.type) and value.decode(errors="replace").encode() == value
            self._groups.setdefault("text" if is_text else "bytes", []).append(value.hex())
        elif isinstance(value, int | float | Decimal) and self._is_text:
            self._add_number(value, types.DOUBLE)
        elif not isinstance(value, str) or self._builder.plan_ctx.has_non_utf8_literals:
            raise _UnsupportedValueError
        elif self._subject.type.kind == "binary":
            self._groups.setdefault("bytes", []).append(value.encode().hex())
        else:
            self._groups.setdefault("text", []).append(value.encode().hex())

    def _as_number(self, value: Value) -> Any:
        if isinstance(value, str):
            if len(self._warnings) < MAX_WARNINGS and (message := number_warning(value)):
                self._warnings.append(message)
            return literal_number(value)
        if not isinstance(value, bytes):
            return value
        if not isinstance(value, BytesLiteral) or not 0 < len(value) <= _NUMBER_BYTES:
            raise _UnsupportedValueError
        return int.from_bytes(value, "big")

    def _add_number(self, value: int | float | Decimal, t: types.SqlType) -> None:
        if isinstance(value, float) or t.kind == "double":
            if not math.isfinite(value):
                raise _UnsupportedValueError
            self._groups.setdefault("double", []).append(repr(float(value)))
        elif t.kind == "decimal":  # a value that the type can't hold never matches
            quantized = Context(prec=2 * types.MAX_DIGITS).quantize(Decimal(value), Decimal(1).scaleb(-t.scale))
            if quantized == value and quantized.copy_abs() < 10 ** (t.precision - t.scale):
                self._groups.setdefault("exact", []).append(f"{quantized:f}")
        elif (integer := int(value)) == value and integer in _RANGES[t.kind]:
            self._groups.setdefault("exact", []).append(str(integer))

    def _add_datetime(self, value: Value) -> None:
        if not isinstance(value, str):
            raise _UnsupportedValueError
        try:
            parsed = TemporalLiteral(self._subject.type.kind, self._rules, self._tz, is_listed=True).parse(value)
        except MySQLError:  # an individual comparison gives the warning, or the error of a strict write
            raise _UnsupportedValueError from None
        if type(parsed) not in (dt.date, dt.datetime):
            raise _UnsupportedValueError
        self._groups.setdefault("moment", []).append(str(parsed))

    def conditions(self) -> list[str]:
        """Return the conditions whose OR is the result of the IN."""
        conditions = [self._condition(group, texts) for group, texts in self._groups.items()]
        if self._has_null:
            return [*conditions, "NULL"]
        return conditions or [f"({self._subject.sql} IS NULL AND NULL)"]

    def _condition(self, group: str, texts: list[str]) -> str:
        e, builder = self._subject, self._builder
        if group == "text":
            subject, item = operators.comparison_operands(
                builder, e, TypedSql(f"decode(from_hex({_VALUE}))", types.STRING)
            )
        elif group == "bytes":
            subject, item = as_blob(e), f"from_hex({_VALUE})"
        elif group == "moment":
            subject, item = f"CAST({e.sql} AS TIMESTAMP)", f"CAST({_VALUE} AS TIMESTAMP)"
        elif group == "double":
            subject, item = as_double(e), f"CAST({_VALUE} AS DOUBLE)"
        else:
            assert self._number is not None
            subject, item = self._number.sql, f"CAST({_VALUE} AS {types.duckdb_type(self._number.type)})"
        joined, messages, self._warnings = ",".join(texts), self._warnings, []

        def bound(ctx: SessionContext, _: Transaction | None) -> Value:
            for message in messages:
                warn_conversion(ctx, message)
            return joined

        # Bind one string, because DuckDB holds the GIL while it converts a Python list item by item.
        each = f"SELECT unnest(string_split(CAST({builder.param(bound)} AS VARCHAR), ',')) AS {_VALUE}"
        return f"({subject} IN (SELECT {item} FROM ({each})))"
