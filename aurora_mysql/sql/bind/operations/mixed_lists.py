"""Binds ``a IN (...)`` with a long list of values of mixed types.

The values are grouped by the type in which they are compared with `a`, and converted during planning. Each group is one
bound parameter, so the SQL and DuckDB's planning time don't grow with the list.
"""

from __future__ import annotations

import datetime as dt
import math
from collections.abc import Sequence
from decimal import Context, Decimal

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.operators import MixedIn
from aurora_mysql.sql.context.session import MAX_WARNINGS
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.comparisons import adopts_binary
from aurora_mysql.sql.type_rules.literals import TemporalLiteral, literal_number, number_warning
from aurora_mysql.sql.type_rules.numbers import derive_number_type

_RANGES = {"int": range(-(2**63), 2**63), "uint": range(2**64)}
_NUMBER_BYTES = 8


class _UnsupportedValueError(Exception):
    """A value needs an individual comparison."""


def try_bind_mixed_in(context: BindContext, e: Expr, values: Sequence[Value]) -> Expr | None:
    """Bind ``e IN (values)`` and make the plan uncacheable. Return None if the list must be expanded."""
    if e.type.is_year or e.type.kind in ("wide", "json", "time", "null"):
        return None
    groups = _ValueGroups(context, e)
    try:
        for value in values:
            groups.add(value)
    except _UnsupportedValueError:
        return None
    context.cacheable = False
    return groups.result


class _ValueGroups:
    """List values as strings for DuckDB to cast, grouped by the type in which they are compared with `e`."""

    def __init__(self, context: BindContext, e: Expr) -> None:
        self._context, self._subject, self._rules = context, e, context.settings.date_rules
        self._tz = context.settings.tzinfo
        self._number = derive_number_type(e) if e.type.numeric else None
        #: `e` compares with a number as a DOUBLE, unlike an ENUM, a SET or a hexadecimal literal.
        self._is_text = not e.is_literal and not e.type.is_enum_or_set
        self.result = MixedIn(types.BOOL, (e,), operation="mixed_in")
        self._groups, self._warnings = self.result.groups, self.result.warnings

    def add(self, value: Value) -> None:
        """Add a value to its group. Raises _UnsupportedValueError."""
        if value is None:
            self.result.has_null = True
        elif self._number is not None:
            self._add_number(self._as_number(value), self._number)
        elif self._subject.type.temporal:
            self._add_datetime(value)
        elif isinstance(value, bytes):
            is_text = adopts_binary(self._subject.type) and value.decode(errors="replace").encode() == value
            self._groups.setdefault("text" if is_text else "bytes", []).append(value.hex())
        elif isinstance(value, int | float | Decimal) and self._is_text:
            self._add_number(value, types.DOUBLE)
        elif not isinstance(value, str) or self._context.plan_ctx.has_non_utf8_literals:
            raise _UnsupportedValueError
        elif self._subject.type.kind == "binary":
            self._groups.setdefault("bytes", []).append(value.encode().hex())
        else:
            self._groups.setdefault("text", []).append(value.encode().hex())

    def _as_number(self, value: Value) -> Value:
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
