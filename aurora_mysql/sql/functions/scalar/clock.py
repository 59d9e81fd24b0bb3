"""Functions of the current time and of Unix timestamps."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import LOOSE_DATE
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.functions.registry import FIRST, Volatility, declare, special
from aurora_mysql.sql.functions.scalar.temporal_conversion import list_strings
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.numbers import derive_number_type
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType, TypeKind
from aurora_mysql.sql.udf.temporal_text import read_moment

#: Unix timestamps end with 3001-01-18 23:59:59.999999 UTC.
UNIX_TIME_END = 32_536_771_200
#: For each function of the current time, whether it is in UTC instead of the session's time zone.
READS_UTC: dict[str, bool] = {}


def _derive_current_type(kind: TypeKind, args: Sequence[Typed]) -> SqlType:
    literal = (args[0].value or 0) if args and args[0].is_literal else 0
    try:
        digits = int(literal)
    except ValueError:
        raise mysql_error(ER.PARSE_ERROR, literal, 1) from None
    if digits > 6:
        raise mysql_error(ER.TOO_BIG_PRECISION, digits, "now", 6)
    return SqlType(kind, scale=digits)


def _current(
    kind: TypeKind,
    *names: str,
    utc: bool = False,
    volatility: Volatility = Volatility.STABLE,
) -> None:
    """Register a function that returns the statement's start time as a `kind`: datetime, date or time."""
    arity, returns = 0 if kind == "date" else (0, 1), partial(_derive_current_type, kind)
    declare(
        *names,
        arity=arity,
        returns=returns,
        is_keyword=True,
        pins=FIRST,
        volatility=volatility,
        nullable=Nullable.NEVER,
        is_replication_safe=volatility is Volatility.STABLE,
    )
    READS_UTC[names[0]] = utc


_current("datetime", "now", "current_timestamp", "localtime", "localtimestamp")
_current("datetime", "sysdate", volatility=Volatility.VOLATILE)
_current("datetime", "utc_timestamp", utc=True)
_current("date", "curdate", "current_date")
_current("date", "utc_date", utc=True)
_current("time", "curtime", "current_time")
_current("time", "utc_time", utc=True)


def _derive_seconds_type(args: Sequence[Typed]) -> SqlType:
    digits = args[0].type.scale if args and args[0].type.kind == "datetime" else 0
    if args and args[0].type.kind == "string":
        is_valid = args[0].is_literal and read_moment(args[0].value, LOOSE_DATE)[0] is not None
        digits = len(args[0].value.partition(".")[2][:6]) if is_valid else 6
    return types.decimal(12 + digits, digits) if digits else types.INT


def _derive_local_type(args: Sequence[Typed]) -> SqlType:
    if len(args) > 1:
        return types.STRING
    t = derive_number_type(args[0])
    return types.datetime(6 if t.kind == "double" else min(t.decimals, 6))


declare(
    "unix_timestamp",
    arity=(0, 1),
    returns=_derive_seconds_type,
    pins=list_strings,
    volatility=lambda count: Volatility.IMMUTABLE if count else Volatility.STABLE,
    nullable=Nullable.UNLESS_TEMPORAL,
    is_replication_safe=True,
    reads_time_zone=True,
)
declare("from_unixtime", arity=(1, 2), returns=_derive_local_type, reads_time_zone=True)
special("at time zone", syntax={exp.AtTimeZone: ("this",)})
