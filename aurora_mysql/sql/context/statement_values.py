"""The values that a running statement reads from its session: its start time, and the token for its warnings."""

from __future__ import annotations

import datetime as dt
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from aurora_mysql.errors import ER
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.diagnostics import Diagnostics, conversion_warning

if TYPE_CHECKING:
    from aurora_mysql.engine.transaction.transaction import Transaction


@dataclass(frozen=True, slots=True)
class Now:
    """The statement's start time with `digits` fractional digits, in UTC or the session's time zone."""

    digits: int
    utc: bool


#: Reads a value from the session when a statement runs.
SessionSource = Callable[["SessionContext", "Transaction | None"], Value]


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
    conversion_warning(diagnostics(ctx).token, ER.TRUNCATED_WRONG_VALUE, message)


def statement_time(ctx: SessionContext) -> dt.datetime:
    """Return the statement's start time in UTC, or the time fixed by SET timestamp."""
    fixed = ctx.variables.get("timestamp")
    if fixed:
        return dt.datetime.fromtimestamp(float(fixed), dt.UTC)
    return ctx.statement.start_time or dt.datetime.now(dt.UTC)


def to_session_time(timestamp: dt.datetime, ctx: SessionContext) -> dt.datetime:
    """Convert an aware datetime to naive wall-clock time in the session's time zone."""
    return timestamp.astimezone(ctx.settings.tzinfo).replace(tzinfo=None)
