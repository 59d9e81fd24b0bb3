"""Parameter sources: where DuckDB's SQL gets the values to bind at each execution."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING

from aurora_mysql.catalog.values.zero_date import ZeroDate, encode_zero_date
from aurora_mysql.engine.columnstore.statement_cache import LazyParam
from aurora_mysql.engine.rows.duckdb_values import to_duckdb_param
from aurora_mysql.errors import ER, StalePlanError
from aurora_mysql.sql.context.statement_values import (
    Now,
    SessionSource,
    statement_time,
    to_session_time,
    warn_conversion,
    warning_token,
)
from aurora_mysql.sql.parse.samples import PackedParams, Repetition
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.diagnostics import conversion_warning

if TYPE_CHECKING:
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.sql.context.session import SessionContext


@dataclass(frozen=True, slots=True)
class ConvertedParam:
    """The statement's literal number `index` after `convert`. `warning_for` returns a 1292 warning text, or ''."""

    index: int
    convert: Callable[[Value], Value]
    warning_for: Callable[[Value], str] | None = None


@dataclass(frozen=True, slots=True)
class UnitValues:
    """A list with the value of `source` in each unit of a form, or else with the units' positions."""

    repetition: Repetition
    form: int
    source: int | ConvertedParam | None
    #: The values are of the type BIGINT. All others are bound as strings, which DuckDB reads without the GIL.
    is_integer: bool


#: The source of SQL that would compute only the units of a sample. It refuses each execution.
MISSING_UNITS = UnitValues(Repetition((), 0, is_long=False), 0, None, is_integer=False)
#: Longer strings are not converted on the event loop.
_MAX_INLINE_CHARS = 1 << 15
ParamSource = int | ConvertedParam | UnitValues | Now | SessionSource


def bind_sources(
    sources: Sequence[ParamSource],
    ctx: SessionContext,
    tx: Transaction | None,
    params: Sequence[Value],
    *,
    later: bool = False,
) -> list[Value]:
    """Return the values to bind for one execution. NOW() is read once.

    With `later`, long strings and lists are converted by the thread that runs the query for `tx`.

    Raises:
        MySQLError: 1525 if a literal can't be converted to the type that it is compared with.
        StalePlanError: the SQL is that of a sample, and can't read the statement's units.
    """
    values: list[Value] = []
    now: dt.datetime | None = None
    for source in sources:
        if isinstance(source, int):
            values.append(params[source])
        elif isinstance(source, ConvertedParam):
            value = params[source.index]
            if source.warning_for is not None and (message := source.warning_for(value)):
                warn_conversion(ctx, message)
            is_long = later and value.__class__ is str and len(value) > _MAX_INLINE_CHARS
            values.append(to_duckdb_param(LazyParam(_convert, source, value) if is_long else source.convert(value)))
        elif isinstance(source, UnitValues):
            assert isinstance(params, PackedParams)
            if source is MISSING_UNITS:
                params.refuse()
            read = LazyParam(_list_units, source, params, warning_token(ctx, tx))
            values.append(read if later and source.repetition.is_long else read())
        elif isinstance(source, Now):
            if now is None:
                now = statement_time(ctx)
            timestamp = now.replace(tzinfo=None) if source.utc else to_session_time(now, ctx)
            unit_us = 10 ** (6 - source.digits)
            values.append(timestamp.replace(microsecond=timestamp.microsecond // unit_us * unit_us))
        else:
            values.append(to_duckdb_param(source(ctx, tx)))
    return values


def _convert(source: ConvertedParam, value: Value) -> Value:
    return to_duckdb_param(source.convert(value))


def _list_units(units: UnitValues, params: PackedParams, token: int) -> list[Value]:
    source = units.source
    if source is None:
        return list(units.repetition.list_positions(units.form, params))
    values = units.repetition.list_values(source if isinstance(source, int) else source.index, params)
    if isinstance(source, ConvertedParam):
        for message in filter(None, map(source.warning_for, values)) if source.warning_for else ():
            conversion_warning(token, ER.TRUNCATED_WRONG_VALUE, message)
        try:
            values = list(map(source.convert, values))
        except StalePlanError:
            params.refuse()
    return list(values if units.is_integer else map(_spell, values))


def _spell(value: Value) -> str | None:
    """Return the string that DuckDB casts to `value`."""
    if isinstance(value, dt.timedelta):
        return f"{value // dt.timedelta(microseconds=1)} microseconds"
    if isinstance(value, ZeroDate):
        return encode_zero_date(value)
    return None if value is None else f"{value:f}" if isinstance(value, Decimal) else str(value)
