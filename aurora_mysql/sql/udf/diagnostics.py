"""Deliver warnings from UDFs to the session.

A UDF runs on a DuckDB thread and knows nothing of the session. So the generated statement passes a token, as a bound
parameter, to every UDF that may warn.
"""

from __future__ import annotations

import datetime as dt
import itertools
from collections.abc import Callable
from decimal import ROUND_HALF_UP, Decimal
from weakref import WeakValueDictionary

from aurora_mysql.errors import ER, ERRORS, MySQLError, mysql_error
from aurora_mysql.sql.udf.registry import udf

_tokens = itertools.count(1)
_open: WeakValueDictionary[int, Diagnostics] = WeakValueDictionary()


class Diagnostics:
    """The part of a session that UDFs can reach. `strict` is set while warnings are errors: in a strict-mode write.

    `warn` takes the level, number and message; it may be called from any thread and must be bounded. `is_killed`
    reports KILL QUERY, which DuckDB itself checks only between vectors of about 2,000 rows. `zone` returns the
    session's current time zone, and `max_packet_bytes` its max_allowed_packet, or None for the default.
    """

    def __init__(
        self,
        warn: Callable[[str, int, str], None],
        is_killed: Callable[[], bool] = lambda: False,
        zone: Callable[[], dt.tzinfo] = lambda: dt.UTC,
        max_packet_bytes: Callable[[], int | None] = lambda: None,
    ) -> None:
        self.token = next(_tokens)
        self.strict = False
        self.warn, self.is_killed, self.zone, self.max_packet_bytes = warn, is_killed, zone, max_packet_bytes
        _open[self.token] = self


def conversion_warning(token: int, errno: int, message: str) -> None:
    """Warn the session of `token` (0 for none), or raise the error if its statement writes in strict mode."""
    if (session := _open.get(token)) is not None and session.strict:
        raise MySQLError(errno, ERRORS[errno][0], message)
    warn_session(token, errno, message)


def warn_truncated(token: int, type_name: str, value: object) -> None:
    """Report with :func:`conversion_warning` that `value` lost a part in its conversion."""
    conversion_warning(token, ER.TRUNCATED_WRONG_VALUE, f"Truncated incorrect {type_name} value: '{value}'")


def warn_session(token: int, errno: int, message: str) -> None:
    """Warn the session of `token` (0 for none), even if its statement writes in strict mode."""
    if (session := _open.get(token)) is not None:
        session.warn("Warning", errno, message)


def zone_of(token: int) -> dt.tzinfo | None:
    """Return the time zone of the session of `token`, or None if there is no such session."""
    session = _open.get(token)
    return None if session is None else session.zone()


def find_max_packet_bytes(token: int) -> int | None:
    """Return max_allowed_packet of the session of `token`, or None for the default."""
    session = _open.get(token)
    return None if session is None else session.max_packet_bytes()


def end_if_killed(token: int) -> None:
    """Raise 1317 if the statement of `token` was killed. UDFs that may take long for one row must call this."""
    session = _open.get(token)
    if session is not None and session.is_killed():
        raise mysql_error(ER.QUERY_INTERRUPTED)


# DuckDB folds calls with constant arguments even in branches that are not taken, so the UDFs below check the condition
# for their warning again.


@udf("my_div0", ["BIGINT", "DOUBLE"], "BIGINT", nulls=True)
def division_by_zero(token: int, divisor: float | None) -> None:
    """Return NULL, and warn if `divisor` is zero."""
    if divisor == 0:
        conversion_warning(token, ER.DIVISION_BY_ZERO, "Division by 0")


@udf("my_check_sign", ["BOOLEAN", "BIGINT"], "BOOLEAN")
def check_sign(is_negative: bool, token: int) -> None:
    """Return NULL, and warn if a difference of unsigned decimals is negative."""
    if is_negative:
        error = mysql_error(ER.DATA_OUT_OF_RANGE, "DECIMAL UNSIGNED", "expression")
        conversion_warning(token, error.errno, error.message)


@udf("my_check_integer", ["VARCHAR", "BIGINT", "BOOLEAN", "BIGINT"], "VARCHAR")
def check_integer(number: str | Decimal | float, errno: int, is_unsigned: bool, token: int) -> str | Decimal | float:
    """Return `number`, and warn if the nearest integer doesn't fit 64 bits."""
    if not -(2**63) <= Decimal(number).to_integral_value(ROUND_HALF_UP) < 2 ** (63 + is_unsigned):
        details = ("BIGINT", "expression") if errno == ER.DATA_OUT_OF_RANGE else ("INTEGER", number)
        conversion_warning(token, errno, mysql_error(errno, *details).message)
    return number


@udf("my_no_log", ["BIGINT", "DOUBLE"], "DOUBLE", nulls=True)
def no_logarithm(token: int, argument: float | None) -> None:
    """Return NULL, and warn if `argument` has no logarithm."""
    if argument is not None and argument <= 0:
        conversion_warning(token, ER.INVALID_ARGUMENT_FOR_LOGARITHM, "Invalid argument for logarithm")


@udf("my_is_one_row", ["BIGINT", "BIGINT"], "BOOLEAN")
def is_one_row(rows: int, token: int) -> bool:
    """Check a scalar subquery's row count in a statement with IGNORE, where several rows are only a warning."""
    if rows > 1:
        conversion_warning(token, ER.SUBQUERY_NO_1_ROW, mysql_error(ER.SUBQUERY_NO_1_ROW).message)
    return rows <= 1


@udf("my_group_cut", ["VARCHAR", "BIGINT", "BIGINT"], "VARCHAR")
def group_cut(joined: str, max_bytes: int, token: int) -> str:
    """Truncate GROUP_CONCAT's result to whole characters within `max_bytes`, and warn if it was longer."""
    raw = joined.encode()
    if len(raw) > max_bytes:
        conversion_warning(token, ER.CUT_VALUE_GROUP_CONCAT, mysql_error(ER.CUT_VALUE_GROUP_CONCAT, 1).message)
    return raw[:max_bytes].decode(errors="ignore")
