"""Parameter sources: where a translated statement gets the values to bind at each execution."""

from __future__ import annotations

import datetime as dt
import re
import weakref
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from aurora_mysql.catalog.values.temporal_parser import MAX_TIME
from aurora_mysql.catalog.values.zero_date import REAL_DATE, ZERO_DATETIME, DateRules, ZeroDate
from aurora_mysql.engine.columnstore.statement_cache import LazyParam
from aurora_mysql.engine.rows.duckdb_values import to_duckdb_param
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.diagnostics import Diagnostics, conversion_warning
from aurora_mysql.sql.udf.numeric import leading_number
from aurora_mysql.sql.udf.temporal_text import parse_time, read_moment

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
class Now:
    """The statement's start time with `digits` fractional digits, in UTC or the session's time zone."""

    digits: int
    utc: bool


#: Longer strings are not converted on the event loop.
_MAX_INLINE_CHARS = 1 << 15
#: Matches integers that may fit in 64 bits.
_INTEGER = re.compile(r"\s*[-+]?[0-9]{1,20}\s*", re.ASCII)
_DECIMAL = re.compile(r"\s*([-+]?)([0-9]+)(?:\.([0-9]*))?\s*", re.ASCII)
#: Reads a value from the session when a statement runs.
SessionSource = Callable[["SessionContext", "Transaction | None"], Value]
ParamSource = int | ConvertedParam | Now | SessionSource


def diagnostics(ctx: SessionContext) -> Diagnostics:
    """Return the object through which UDFs report warnings to the session, creating it on first use."""
    if ctx.diagnostics is None:
        # A weak reference avoids a cycle with the session.
        session = weakref.ref(ctx)

        def warn(level: str, errno: int, message: str) -> None:
            if (owner := session()) is not None:
                owner.warn(level, errno, message)

        def is_killed() -> bool:
            return (owner := session()) is None or owner.kill_query

        def current_zone() -> dt.tzinfo:
            return dt.UTC if (owner := session()) is None else owner.settings.tzinfo

        def max_packet_bytes() -> int | None:
            return None if (owner := session()) is None else owner.variables.get("max_allowed_packet")

        ctx.diagnostics = Diagnostics(warn, is_killed, current_zone, max_packet_bytes)
    return ctx.diagnostics


def warning_token(ctx: SessionContext, _: Transaction | None) -> Value:
    return diagnostics(ctx).token


def warn_conversion(ctx: SessionContext, message: str) -> None:
    """Add a conversion warning (1292). Raises 1292 instead if the statement writes in strict mode."""
    conversion_warning(diagnostics(ctx).token, 1292, message)


def statement_time(ctx: SessionContext) -> dt.datetime:
    """Return the statement's start time in UTC, or the time fixed by SET timestamp."""
    fixed: Any = ctx.variables.get("timestamp")
    if fixed:
        return dt.datetime.fromtimestamp(float(fixed), dt.UTC)
    return ctx.statement_time or dt.datetime.now(dt.UTC)


def to_session_time(timestamp: dt.datetime, ctx: SessionContext) -> dt.datetime:
    """Convert an aware datetime to naive wall-clock time in the session's time zone."""
    return timestamp.astimezone(ctx.settings.tzinfo).replace(tzinfo=None)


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


def _convert(source: ConvertedParam, value: Value) -> Any:
    return to_duckdb_param(source.convert(value))


def literal_number(value: Value) -> Value:
    """Convert a string literal that is compared with a number: to an int if it is exactly one, else to a float."""
    if isinstance(value, str):
        if _INTEGER.fullmatch(value) is not None and -(2**63) <= (integer := int(value)) < 2**64:
            return integer
        return leading_number(value)[0]
    return value


def literal_decimal(value: Value, whole_digits: int, scale: int) -> Value:
    """Convert a string literal that is compared with a DECIMAL: exactly if the type can hold it, else to a float."""
    if not isinstance(value, str):
        return value
    match = _DECIMAL.fullmatch(value)
    if match is not None:
        sign, whole, fraction = match[1], match[2].lstrip("0"), (match[3] or "").rstrip("0")
        if len(whole) <= whole_digits and len(fraction) <= scale:
            return Decimal(f"{sign}{whole or 0}.{fraction}")
    return leading_number(value)[0]


def string_double(value: Value) -> float:
    return leading_number(str(value))[0]


def number_warning(value: Value) -> str:
    """Return the warning text for a non-numeric string that is compared with a number, or ''."""
    if not isinstance(value, str) or leading_number(value)[1]:
        return ""
    return f"Truncated incorrect DOUBLE value: '{value[:128]}'"


def literal_datetime(value: Value, rules: DateRules = REAL_DATE, tz: dt.tzinfo | None = None) -> Value:
    """Parse a literal that is compared with a DATETIME, converting an offset to `tz`. Raises 1525 if invalid."""
    timestamp, _ = read_moment(str(value), rules, tz)
    if timestamp is None:
        raise mysql_error(1525, "DATETIME", value)
    return timestamp


def literal_date(value: Value, rules: DateRules = REAL_DATE) -> Value:
    """Parse a literal that is compared with a DATE. As in MySQL, its time of day counts but its offset does not.

    Raises 1525 if `rules` reject the date.
    """
    timestamp, _ = read_moment(str(value), rules)
    if timestamp is None:
        raise mysql_error(1525, "DATE", value)
    if isinstance(timestamp, ZeroDate):
        return timestamp
    return timestamp.date() if timestamp.time() == dt.time(0) else timestamp


def literal_time(value: Value, tz: dt.tzinfo | None = None) -> Value:
    """Read a literal that is compared with a TIME, converting an offset to `tz`. Raises 1525."""
    parsed = parse_time(str(value), tz)
    if parsed is None:
        raise mysql_error(1525, "TIME", value)
    return parsed


@dataclass(frozen=True, slots=True)
class TemporalLiteral:
    """The rules for a string literal that is compared with a value of `kind`: "date", "datetime" or "time".

    An invalid literal gives a warning. Beside a date or datetime it is also an error, unless the comparison
    `is_listed`: a part of IN, BETWEEN or CASE. The invalid value of a placeholder counts as NULL.
    """

    kind: str
    rules: DateRules
    tz: dt.tzinfo
    is_listed: bool
    is_placeholder: bool = False

    def parse(self, value: Value) -> Value:
        """Return the literal's value. Raises 1525 if it is invalid."""
        if self.kind == "date":
            return literal_date(value, self.rules)
        return literal_time(value, self.tz) if self.kind == "time" else literal_datetime(value, self.rules, self.tz)

    def convert(self, value: Value) -> Value:
        """Return the literal's value, or the value that an invalid literal counts as. Raises 1525."""
        try:
            return self.parse(value)
        except MySQLError:
            if self.is_placeholder:
                return None
            if self.kind == "time" and not self.is_listed:
                # MySQL compares strings then: a letter sorts after every time, and '' before.
                return (MAX_TIME + dt.timedelta(seconds=1)) * (1 if str(value)[:1] > "9" else -1)
            if self.is_listed:
                return dt.timedelta(0) if self.kind == "time" else ZERO_DATETIME
            raise

    def warning_for(self, value: Value) -> str:
        """Return the warning text for an invalid literal, or ''."""
        try:
            self.parse(value)
        except MySQLError:
            return f"Incorrect {self.kind} value: '{str(value)[:128]}'"
        return ""


def limit_value(value: Value) -> Value:
    """Clamp a LIMIT to DuckDB's range. Clients write 18446744073709551615 for "all rows"."""
    return min(int(value), 2**62)
