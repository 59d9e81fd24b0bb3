"""Hold the variables of a running stored program and evaluate expressions over them."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Protocol

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.values.converters import Converter, Warn, converter
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bound_tree.tree import RestartInDuckDB
from aurora_mysql.sql.context.services import RunInner
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.statement import Statement, query_for_value
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value
from aurora_mysql.sql.routines.local_expressions import Name, referenced_names, try_compile_local
from aurora_mysql.sql.routines.nodes import Handler
from aurora_mysql.sql.routines.variable_binding import bind_variables
from aurora_mysql.sql.type_rules.result_coercion import (
    convert_rows,
    find_converters,
    has_display_format,
    parse_shown_decimals,
    to_user_variables,
)
from aurora_mysql.sql.type_rules.truth import is_true
from aurora_mysql.sql.type_rules.types import from_column_type
from aurora_mysql.sql.udf.temporal_text import read_datetime
from aurora_mysql.util.closing_stream import close
from aurora_mysql.util.memoize import bounded_cache

_LONE_NAME = re.compile(r"\s*[\w$`]+(\s*\.\s*[\w$`]+)?\s*")
#: A type that accepts any value unchanged, like a user variable.
_ANY = ColumnType("json")


@dataclass(slots=True)
class Variable:
    """A local variable. `convert` converts a value to the declared `type`."""

    value: Value
    convert: Converter
    type: ColumnType


@dataclass(slots=True, eq=False)
class Scope:
    """The state of a running block. `open` holds each open cursor's columns and unfetched rows."""

    variables: dict[str, Variable] = field(default_factory=dict)
    queries: dict[str, Statement] = field(default_factory=dict)
    open: dict[str, tuple[Sequence[ResultColumn], list[Sequence[Value]]]] = field(default_factory=dict)
    handlers: list[Handler] = field(default_factory=list)


class RowAccess(Protocol):
    """Gives a trigger access to its NEW and OLD rows. Column names are case-insensitive."""

    @property
    def is_new_writable(self) -> bool:
        """True in a trigger that may assign the columns of NEW."""
        ...

    def get(self, row: str, column: str) -> Value:
        """Return a column's value. Raises 1054, 1363."""
        ...

    def column_type(self, row: str, column: str) -> ColumnType | None:
        """Return the column's type, or None if the row or column does not exist."""
        ...

    async def set_new(self, column: str, value: Value) -> None:
        """Assign a column of NEW. Raises 1054, 1362."""
        ...


def new_variable(name: str, kind: ColumnType, ctx: SessionContext, value: Value, row: int = 1) -> Variable:
    convert = value_converter(name, kind, ctx)
    return Variable(None if value is None else convert(value, row, ctx.warn), convert, kind)


def value_converter(name: str, kind: ColumnType, ctx: SessionContext) -> Converter:
    """Return the converter for a variable, parameter or function result of type `kind`."""
    settings = ctx.settings
    return _converter(name, kind, settings.strict, settings.date_rules, settings.tzinfo)


@lru_cache(maxsize=4096)
def _converter(name: str, kind: ColumnType, strict: bool, dates: DateRules, zone: dt.tzinfo) -> Converter:
    column = Column(name, kind)
    if kind.name != "timestamp":
        return converter(column, strict=strict, zone=zone, dates=dates)
    # Unlike a column, a TIMESTAMP variable holds local time, so only a string with an offset is converted.
    check = converter(column, strict=strict, dates=dates)

    def convert(value: Any, row: int, warn: Warn) -> Any:
        if isinstance(value, str):
            parsed, is_complete = read_datetime(value, zone)
            value = parsed if is_complete else value
        return check(value, row, warn)

    return convert


class Variables:
    """The scopes of the running blocks, innermost last, and a trigger's `rows`. See :class:`Interpreter` for `tx`."""

    def __init__(
        self,
        run_inner: RunInner,
        ctx: SessionContext,
        tx: Transaction | None,
        parameters: Mapping[str, Variable],
        rows: RowAccess | None = None,
    ) -> None:
        self._run_inner, self._ctx, self._tx, self._rows = run_inner, ctx, tx, rows
        self._scopes = [Scope(dict(parameters))]

    def assign(self, name: str, value: Value) -> None:
        """Set a user variable, or a local variable after converting the value to its type."""
        if name.startswith("@"):
            self._ctx.user_variables[name[1:].strip("`")] = value
            return
        variable = self.variable(name)
        if variable is None:
            raise mysql_error(1327, name)
        variable.value = None if value is None else variable.convert(value, 1, self._ctx.warn)

    async def assign_new(self, column: str, value: Value) -> None:
        """Set a column of a trigger's NEW row. Raises 1054, 1362."""
        assert self._rows is not None
        await self._rows.set_new(column, value)

    def find_new_column(self, source: str) -> str:
        """Return the column's lower-case name if `source` is ``NEW.column`` in a BEFORE trigger, and otherwise ''."""
        row, _, column = (part.strip().strip("`") for part in source.lower().partition("."))
        return column if row == "new" and self._rows is not None and self._rows.is_new_writable else ""

    def target_type(self, source: str) -> ColumnType | None:
        """Return the type of the local variable or writable column of NEW that `source` names, if any."""
        column = self.find_new_column(source)
        return self._lookup(("new", column) if column else ("", source.strip("`").lower()))[0]

    def variable(self, name: str) -> Variable | None:
        for scope in reversed(self._scopes):
            if name in scope.variables:
                return scope.variables[name]
        return None

    def _lookup_row_column(self, row: str, column: str) -> tuple[ColumnType | None, Value]:
        assert self._rows is not None
        return self._rows.column_type(row, column), self._rows.get(row, column)

    def _bind(self, statement: Statement) -> Statement:
        return bind_variables(
            statement, lambda name: self._lookup(("", name)), None if self._rows is None else self._lookup_row_column
        )

    async def evaluate(self, source: str, target: ColumnType | None = None) -> Value:
        """Evaluate an expression for a destination of type `target`. Raises 1242 and any error of the expression.

        The target is needed here because some conversions depend on the expression's type and not only on its value.
        """
        variable = self.variable(source.strip("`").lower())
        if variable is not None and (target is None or target == variable.type):
            return variable.value
        ansi_quotes = self._ctx.settings.ansi_quotes
        operands = [self._lookup(name) for name in referenced_names(source, ansi_quotes)]
        local = try_compile_local(
            source, ansi_quotes, [kind for kind, _ in operands], self._ctx, self._run_inner, target
        )
        if local is not None:
            with suppress(RestartInDuckDB):
                return local(tuple([value for _, value in operands]), (), self._ctx)
        if target is not None and from_column_type(target).numeric and self.is_member(source):
            source = f"{source} + 0"
        return await query_value(
            self._bind(_expression_query(source, ansi_quotes)), self._run_inner, self._ctx, self._tx, target
        )

    def is_member(self, source: str) -> bool:
        """Return True if the expression `source` is only the name of an ENUM or SET variable or row column."""
        if not _LONE_NAME.fullmatch(source):
            return False
        kinds = (self._lookup(name)[0] for name in referenced_names(source, self._ctx.settings.ansi_quotes))
        return any(kind is not None and kind.name in ("enum", "set") for kind in kinds)

    def _assign_row(self, names: Sequence[str], row: Sequence[Value], columns: Sequence[ResultColumn]) -> None:
        row = _convert_row(row, columns, [self._lookup(("", name))[0] for name in names])
        for name, value in zip(names, row, strict=True):
            self.assign(name, value)

    def _lookup(self, name: Name) -> tuple[ColumnType | None, Value]:
        """Return the type and value of a variable or row column, or (None, None) for any other name."""
        row, column = name
        if row:
            kind = None if self._rows is None else self._rows.column_type(row, column)
            return kind, None if kind is None or self._rows is None else self._rows.get(row, column)
        variable = self.variable(column)
        return (None, None) if variable is None else (variable.type, variable.value)

    async def _is_true(self, source: str) -> bool:
        return is_true(await self.evaluate(source))


def _convert_row(
    row: Sequence[Value], columns: Sequence[ResultColumn], types: Sequence[ColumnType | None]
) -> Sequence[Value]:
    """Convert a result row for variables as for columns of the same types, but without rounding numbers for display."""
    row = parse_shown_decimals(row, columns)
    if None in types:  # A user variable has no type, and holds a document as a string.
        plain = to_user_variables(row, columns)
        row = [plain[n] if kind is None else row[n] for n, kind in enumerate(types)]
    targets = [
        Column("", _ANY if has_display_format(column) else kind or _ANY)
        for column, kind in zip(columns, types, strict=True)
    ]
    return convert_rows([row], find_converters(columns, targets))[0]


async def query_value(
    statement: Statement,
    run_inner: RunInner,
    ctx: SessionContext,
    tx: Transaction | None,
    target: ColumnType | None = None,
) -> Value:
    """Run a scalar query for a destination of type `target`. Return None if there is no row."""
    result = await run_inner(ctx, statement, tx)
    assert isinstance(result, ResultSet)
    rows = await fetch_rows(result, 2)
    value = _convert_row(rows[0][:1], result.columns[:1], [target])[0] if rows else None
    return int(value) if isinstance(value, bool) else value


async def query_values(statement: Statement, run_inner: RunInner, ctx: SessionContext) -> list[Value]:
    """Run a query without FROM and return its values, each converted as in :func:`query_value`."""
    result = await run_inner(ctx, statement, None)
    assert isinstance(result, ResultSet)
    rows, nulls = await fetch_rows(result, 2), [None] * len(result.columns)
    values = _convert_row(rows[0], result.columns, nulls) if rows else nulls
    return [int(value) if isinstance(value, bool) else value for value in values]


@bounded_cache(calls=4096, items=1_000_000)
def _expression_query(source: str, ansi_quotes: bool) -> Statement:
    """Return the SELECT that evaluates an expression."""
    return query_for_value(source, ansi_quotes=ansi_quotes)


async def fetch_rows(result: ResultSet, limit: int) -> list[Sequence[Value]]:
    """Read at most `limit` rows of a result set."""
    if isinstance(result.rows, Sequence):
        return list(result.rows[:limit])
    rows: list[Sequence[Value]] = []
    try:
        async for batch in result.rows:
            rows += batch
            if len(rows) >= limit:
                break
    finally:
        await close(result.rows)
    return rows[:limit]
