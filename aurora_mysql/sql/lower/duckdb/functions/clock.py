"""Lowers the functions of the current time and of Unix timestamps."""

from __future__ import annotations

from aurora_mysql.sql.context.statement_values import Now
from aurora_mysql.sql.functions.scalar.clock import READS_UTC, UNIX_TIME_END
from aurora_mysql.sql.lower.duckdb import zero_dates
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_calendar_date,
    as_calendar_datetime,
    as_double,
    as_number,
    as_time,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.functions.temporal_conversion import lower_date_format
from aurora_mysql.sql.type_rules import types


def _now_sql(call: SqlCall, *, utc: bool) -> str:
    return f"CAST({call.builder.param(Now(call.node.type.scale, utc))} AS TIMESTAMP)"


@lowers_call(*READS_UTC)
def _lower_current(call: SqlCall) -> str:
    t = call.node.type
    now = TypedSql(_now_sql(call, utc=READS_UTC[call.name]), types.datetime(t.scale))
    return as_calendar_date(now) if t.kind == "date" else as_time(now) if t.kind == "time" else now.sql


@lowers_call("unix_timestamp")
def _lower_unix_timestamp(call: SqlCall) -> str:
    if not call.args:
        return f"CAST(epoch({_now_sql(call, utc=True)}) AS BIGINT)"
    value, zone = call.args[0], call.builder.settings.zone_name
    source = zero_dates.null_if_zero(value.sql, value.type.kind) if value.type.zero else as_calendar_datetime(value)
    if value.type.kind == "date":
        source = f"CAST({source} AS TIMESTAMP)"
    if value.utc_sql:
        source = zero_dates.null_if_zero(value.utc_sql, "datetime")
    elif zone != "UTC":
        source = f"my_convert_tz({source}, {text_literal(zone)}, 'UTC')"
    last = UNIX_TIME_END * 1_000_000 - 1
    micros = evaluate_once(
        f"epoch_us({source})", lambda us: f"CASE WHEN {us} BETWEEN 0 AND {last} THEN {us} ELSE {us} * 0 END"
    )
    if value.type.zero or not (value.type.temporal or value.type.kind == "null"):
        # A zero date or an invalid date gives 0, not NULL.
        micros = f"COALESCE({micros}, CASE WHEN {value.sql} IS NOT NULL THEN 0 END)"
    if call.node.type.integral:
        return f"{micros} // 1000000"
    seconds = f"CAST({micros} AS DECIMAL(20,0)) * CAST(0.000001 AS DECIMAL(7,6))"
    return f"CAST({seconds} AS {types.duckdb_type(call.node.type)})"


@lowers_call("at time zone")
def _lower_at_time_zone(call: SqlCall) -> str:
    (value,), zone = call.args, call.builder.settings.zone_name
    if zone == "UTC":
        utc = value.sql if value.origin is not None and value.origin.column is not None else as_calendar_datetime(value)
    else:
        # The stored value comes first, because local time is ambiguous when daylight saving time ends.
        utc = value.utc_sql or f"my_convert_tz({as_calendar_datetime(value)}, {text_literal(zone)}, 'UTC')"
    return f"date_trunc('second', {utc})"


@lowers_call("from_unixtime")
def _lower_from_unixtime(call: SqlCall) -> str:
    n, zone = as_number(call.args[0]), call.builder.settings.zone_name
    sql = f"make_timestamp(CAST(round({as_double(n)} * 1000000) AS BIGINT))"
    if zone != "UTC":
        sql = f"my_convert_tz({sql}, 'UTC', {text_literal(zone)})"
    sql = f"CASE WHEN {as_double(n)} >= 0 AND {as_double(n)} < {UNIX_TIME_END} THEN {sql} END"
    if len(call.args) > 1:
        return lower_date_format(call.builder.settings, TypedSql(sql, types.datetime(6)), call.args[1])
    return sql
