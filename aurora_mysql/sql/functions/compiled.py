"""Compiled expressions: the row evaluator's closures with their types, and the combinators that build them.

Built-in functions use them to implement their evaluation over one row. The compiler itself is in `sql/evaluator`.
"""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from decimal import Context, Decimal
from typing import Any, Protocol

from sqlglot import exp

from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.catalog.values.zero_date import DateRules, ZeroDate
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.numeric import double_text
from aurora_mysql.sql.udf.temporal_text import datetime_text, time_text

#: Computes a value from a row, the statement's parameters and constants, and the session.
RowFunction = Callable[[Row, Sequence[Value], SessionContext], Value]

EXACT = Context(prec=76)


class UnsupportedExpression(Exception):
    """Raised at plan time for an expression that only DuckDB can evaluate."""


class FallbackToDuckDB(Exception):
    """Raised at run time when the row evaluator cannot guarantee MySQL's result for a value."""


def to_bytes(text: str | bytes) -> bytes:
    """Encode a string literal for a comparison with a binary string."""
    return text if isinstance(text, bytes) else text.encode("utf-8", "surrogateescape")


#: Every integer with this many digits is exact as a DOUBLE.
_MAX_EXACT_DIGITS = 15


_NUMBER = re.compile(r"[-+]?\d{1,30}(\.\d{1,20})?", re.ASCII)


def parse_exact_integer(text: str) -> int:
    """Parse a string of only digits for a comparison with a number. Raises FallbackToDuckDB for others."""
    if not (text.isascii() and text.isdigit() and len(text) <= _MAX_EXACT_DIGITS):
        raise FallbackToDuckDB
    return int(text)


def parse_exact_decimal(text: str) -> Decimal:
    """Parse a string that is only a decimal number. Raises FallbackToDuckDB for others."""
    if _NUMBER.fullmatch(text) is None:
        raise FallbackToDuckDB
    return Decimal(text)


def parse_exact_double(text: str) -> float:
    return float(parse_exact_decimal(text))


@dataclass(frozen=True, slots=True)
class CompiledExpr:
    """An expression's type, and the closure that evaluates it.

    Attributes:
        literal: it is a literal or acts like one, so the other side of a comparison decides how it is read.
        constant: it has the same value for all rows.
        column: the column's position, if the expression is just a column. Callers can then read the row without `run`.
        index: the parameter's index, if the expression is just a parameter. It is the same kind of shortcut.
    """

    t: SqlType
    run: RowFunction
    literal: bool = False
    constant: bool = False
    column: int | None = None
    index: int | None = None


class Compiler(Protocol):
    """The interface of the row compiler, for the code that compiles operators and function calls."""

    plan_ctx: PlanContext
    #: True if compiled expressions must never raise `FallbackToDuckDB`.
    no_fallback: bool
    #: True if values are stored in a column. A quotient then keeps the digits beyond its displayed scale.
    stores: bool

    @property
    def connection_collation(self) -> str: ...
    @property
    def date_rules(self) -> DateRules: ...
    @property
    def keeps_decimals(self) -> bool: ...
    def compile(self, node: exp.Expression) -> CompiledExpr: ...
    def compile_all(self, nodes: Sequence[exp.Expression]) -> list[CompiledExpr]: ...
    def compare(self, operator: type[exp.Expression], left: CompiledExpr, right: CompiledExpr) -> CompiledExpr: ...
    def in_common_type(self, parts: Sequence[CompiledExpr]) -> tuple[list[CompiledExpr], SqlType]: ...
    def pin_integer(self, node: exp.Expression) -> int: ...
    def statement_start(self, make: Callable[[SessionContext], Any]) -> CompiledExpr: ...
    def require_fallback(self) -> None: ...


def map_value(part: CompiledExpr, t: SqlType, change: Callable[[Any], Any]) -> CompiledExpr:
    """Apply `change` to the value of `part`. NULL stays NULL."""
    run, column = part.run, part.column
    if column is not None:
        return CompiledExpr(t, lambda row, params, ctx: None if (value := row[column]) is None else change(value))

    def compute(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        value = run(row, params, ctx)
        return None if value is None else change(value)

    return CompiledExpr(t, compute, constant=part.constant)


def map_values(parts: Sequence[CompiledExpr], t: SqlType, combine: Callable[..., Any]) -> CompiledExpr:
    """Apply `combine` to the values of `parts`. The result is NULL if any of them is."""
    constant = all(part.constant for part in parts)
    if len(parts) == 2:
        left, right = parts[0].run, parts[1].run
        column, index = parts[0].column, parts[1].index
        if column is not None and index is not None:

            def with_column(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
                x, y = row[column], params[index]
                return None if x is None or y is None else combine(x, y)

            return CompiledExpr(t, with_column)

        def both(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
            x = left(row, params, ctx)
            y = right(row, params, ctx)
            return None if x is None or y is None else combine(x, y)

        return CompiledExpr(t, both, constant=constant)
    runs = [part.run for part in parts]

    def all_of(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        values = [run(row, params, ctx) for run in runs]
        return None if None in values else combine(*values)

    return CompiledExpr(t, all_of, constant=constant)


def map_nullable(parts: Sequence[CompiledExpr], t: SqlType, combine: Callable[..., Any]) -> CompiledExpr:
    """Apply `combine` to the values of `parts`, even if some are NULL."""
    runs, constant = [part.run for part in parts], all(part.constant for part in parts)
    if len(runs) == 1:
        only = runs[0]
        return CompiledExpr(t, lambda row, params, ctx: combine(only(row, params, ctx)), constant=constant)
    return CompiledExpr(
        t, lambda row, params, ctx: combine(*[run(row, params, ctx) for run in runs]), constant=constant
    )


def share_value(
    part: CompiledExpr, others: Sequence[CompiledExpr], make: Callable[[CompiledExpr], CompiledExpr]
) -> CompiledExpr:
    """Build an expression with `make` that uses `part` several times but evaluates it only once.

    The value of `part` is appended to the row. `others` are the remaining operands: the result is constant only if they
    and `part` are.
    """
    if part.literal or part.column is not None or part.index is not None:
        return make(part)
    value, compiled = part.run, make(CompiledExpr(part.t, lambda row, params, ctx: row[-1]))
    run = compiled.run
    return CompiledExpr(
        compiled.t,
        lambda row, params, ctx: run((*row, value(row, params, ctx)), params, ctx),
        constant=part.constant and all(other.constant for other in others),
    )


#: The longest string that a function processes on the event loop, where one statement may evaluate about a thousand
#: rows. DuckDB handles longer strings on its threads.
MAX_STRING_CHARS = 8192
_SHORT_TYPES = frozenset(("char", "varchar", "binary", "varbinary", "enum", "set"))


def limit_length(part: CompiledExpr) -> CompiledExpr:
    """Return `part` with a check that raises FallbackToDuckDB for a long string."""
    t, run = part.t, part.run
    if t.kind not in ("string", "binary", "json"):
        return part
    if part.column is not None and t.declared is not None and t.declared.name in _SHORT_TYPES:
        return part

    def checked(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        value: Any = run(row, params, ctx)
        if value is not None and len(value) > MAX_STRING_CHARS:
            raise FallbackToDuckDB
        return value

    return replace(part, run=checked, column=None, index=None)


def require_valid_date(value: Any) -> Any:
    """Return `value`. Raises FallbackToDuckDB for a zero date."""
    if isinstance(value, ZeroDate):
        raise FallbackToDuckDB
    return value


def to_datetime(value: Any) -> Any:
    if isinstance(value, dt.datetime):
        return value
    return value.datetime() if isinstance(value, ZeroDate) else dt.datetime(value.year, value.month, value.day)


def to_string(part: CompiledExpr) -> CompiledExpr:
    t = part.t
    if t.kind == "string":
        return part
    if t.declared is not None and (
        t.declared.zerofill or (t.kind == "double" and t.declared.scale) or t.declared.name in ("year", "bit", "float")
    ):
        raise UnsupportedExpression
    formatters: dict[str, Callable[[Any], str]] = {
        "null": str,
        "bool": lambda value: str(int(value)),
        "int": str,
        "uint": str,
        "json": strip_tags,
        "decimal": lambda value: format(value, "f"),
        "double": double_text,
        "date": lambda value: value.text() if isinstance(value, ZeroDate) else value.isoformat(),
        "datetime": lambda value: value.text(t.scale) if isinstance(value, ZeroDate) else datetime_text(value, t.scale),
        "time": lambda value: time_text(value, t.scale),
    }
    if t.kind not in formatters or t.display_scale is not None or (t.kind == "double" and t.scale):
        raise UnsupportedExpression
    return map_value(part, types.JSON_TEXT if t.kind == "json" else types.STRING, formatters[t.kind])


def common_collation(parts: Sequence[CompiledExpr]) -> str | None:
    """Return the collation of the strings among `parts`, or None for the connection's. Literals don't count.

    Raises UnsupportedExpression if they have several.
    """
    collations = {part.t.collation for part in parts if part.t.kind == "string" and not part.literal}
    collations.update(types.JSON_TEXT.collation for part in parts if part.t.kind == "json")
    collations.discard(None)
    if len(collations) > 1:
        raise UnsupportedExpression
    return collations.pop() if collations else None


def to_number(part: CompiledExpr) -> CompiledExpr:
    """Return `part` as an exact number or a double. Raises UnsupportedExpression if it would need a conversion."""
    if part.t.kind == "bool":
        return replace(part, t=SqlType("int", precision=1))
    if part.t.kind not in ("int", "uint", "decimal", "double", "null"):
        raise UnsupportedExpression
    return part if part.t.declared is None else replace(part, t=part.t.without_zerofill())


def to_condition(part: CompiledExpr) -> RowFunction:
    """Return the closure of a numeric `part`, whose value is true unless it is 0 or NULL."""
    if part.t.kind not in ("bool", "int", "uint", "decimal", "double", "null"):
        raise UnsupportedExpression
    return part.run


def in_common_type(parts: Sequence[CompiledExpr]) -> tuple[list[CompiledExpr], SqlType]:
    """Convert the branches of CASE, IF or COALESCE to their common type."""
    if any(part.t.kind == "null" and not part.literal for part in parts):
        raise UnsupportedExpression  # NULL + 1 is always NULL, but its type affects the other branches.
    t = types.unify([part.t for part in parts])
    if t.kind == "string":
        t = SqlType("string", collation=common_collation(parts))
    return [_in_type(part, t) for part in parts], t.as_branch_result()


def _in_type(part: CompiledExpr, t: SqlType) -> CompiledExpr:
    kind = part.t.kind
    if kind == "null":
        return part
    if t.kind == "string":
        return to_string(part)
    if t.kind == "decimal" and t.display_scale is None and kind in ("bool", "int", "uint", "decimal"):
        unit = Decimal(1).scaleb(-t.scale)
        return map_value(part, t, lambda value: Decimal(value).quantize(unit, context=EXACT))
    if t.kind == kind == "decimal" and t.display_scale is not None:
        # One branch is a quotient. Adding zero pads the value to the displayed scale and keeps any further digits.
        zero = Decimal(0).scaleb(-t.display_scale)
        return map_value(part, t, lambda value: EXACT.add(value, zero))
    if t.kind == "double" and kind in ("bool", "int", "uint", "decimal", "double"):
        return map_value(part, t, float)
    if t.kind == "datetime" and kind == "date":
        return map_value(part, t, to_datetime)
    if t.kind == "int" and kind in ("bool", "int"):
        return part
    if t.kind != kind or kind in ("wide", "float", "bit"):
        raise UnsupportedExpression
    return part
