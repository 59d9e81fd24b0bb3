"""Parameter sources: where DuckDB's SQL gets the values to bind at each execution."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from aurora_mysql.engine.columnstore.statement_cache import LazyParam
from aurora_mysql.engine.rows.duckdb_values import to_duckdb_param
from aurora_mysql.sql.context.statement_values import (
    Now,
    SessionSource,
    statement_time,
    to_session_time,
    warn_conversion,
)
from aurora_mysql.sql.result import Value

if TYPE_CHECKING:
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.sql.context.session import SessionContext


@dataclass(frozen=True, slots=True)
class ConvertedParam:
    """The statement's literal number `index` after `convert`. `warning_for` returns a 1292 warning text, or ''."""

    index: int
    convert: Callable[[Value], Value]
    warning_for: Callable[[Value], str] | None = None


#: Longer strings are not converted on the event loop.
_MAX_INLINE_CHARS = 1 << 15
ParamSource = int | ConvertedParam | Now | SessionSource


def bind_sources(
    sources: Sequence[ParamSource],
    ctx: SessionContext,
    tx: Transaction | None,
    params: Sequence[Value],
    *,
    later: bool = False,
) -> list[Value]:
    """Return the values to bind for one execution. NOW() is read once.

    With `later`, long strings are converted by the thread that runs the query for `tx`.

    Raises:
        MySQLError: 1525 if a literal can't be converted to the type that it is compared with.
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
