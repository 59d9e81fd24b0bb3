"""Lowers the functions that choose one of their arguments."""

from __future__ import annotations

from aurora_mysql.sql.functions.scalar.control_flow import measure_datetime_literal, measure_datetime_type
from aurora_mysql.sql.lower.duckdb import zero_dates
from aurora_mysql.sql.lower.duckdb.branches import convert_branches
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.conversions import convert_literal
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_datetime, as_number, as_string, zero_literal
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION
from aurora_mysql.sql.type_rules.types import SqlType, TypeKind


@lowers_call("name_const")
def _lower_name_const(call: SqlCall) -> str | TypedSql:
    value = call.args[1]
    return value.sql if value.is_literal else value  # Only the call's own node tells whether the literal is pinned.


@lowers_call("greatest", "least")
def _lower_extreme(call: SqlCall) -> str:
    """Lower GREATEST or LEAST, which unlike DuckDB's are NULL if any argument is."""
    name, args = call.name, call.args
    if any(arg.type.kind == "null" for arg in args):
        return "NULL" if call.node.type.kind == "null" else f"CAST(NULL AS {types.duckdb_type(call.node.type)})"
    (t,) = call.node.keywords
    values = ", ".join([as_number(arg).sql for arg in args] if t.kind == "bool" else convert_branches(args, t))
    unless_null = f"CASE WHEN {' OR '.join(f'{arg.sql} IS NULL' for arg in args)} THEN NULL ELSE"
    if t.zero == 2:
        return f"{unless_null} {_choose_date(name, convert_branches(args, t), t.kind)} END"
    if t.kind != "string":
        return f"{unless_null} {name}({values}) END"
    # DuckDB's functions ignore collations.
    as_strings = f"my_{name}('{t.collation or CONNECTION_COLLATION}', {values})"
    return f"{unless_null} {_extreme_date_sql(call, as_strings)} END" if call.node.is_date_string else as_strings


def _choose_date(name: str, dates: list[str], kind: TypeKind) -> str:
    """Choose among dates that may have a zero month or day, which DuckDB sorts after all others. Infinity is least."""
    key = f"CASE WHEN isfinite(date_) THEN {zero_dates.sort_key('date_', kind)} ELSE -1 END"
    keyed = f"list_transform([{', '.join(dates)}], lambda date_: {{k: {key}, v: date_}})"
    return f"struct_extract(list_{'max' if name == 'greatest' else 'min'}({keyed}), 'v')"


def _extreme_date_sql(call: SqlCall, as_strings: str) -> str:
    """Compare dates with values that may be dates, and format the result.

    A value that is not a date sorts before every date. If it or the zero date wins, `as_strings` decides.
    """
    name, args = call.name, call.args
    dates = [arg.type for arg in args if arg.type.kind in ("date", "datetime")]
    t = next((t for t in dates if t.kind == "datetime"), dates[0])
    invalid = "CAST('-infinity' AS TIMESTAMP)"
    datetimes = [
        as_datetime(arg)
        if arg.type.temporal
        else f"COALESCE({as_datetime(TypedSql(as_string(arg), types.STRING))}, {invalid})"
        for arg in args
    ]
    extreme = _choose_date(name, datetimes, "datetime")
    zero = max(arg.type.zero if arg.type.temporal else 1 for arg in args)
    if t.kind == "date":
        result = as_string(TypedSql(f"CAST({extreme} AS DATE)", SqlType("date", zero=zero)))
    else:
        lengths = ", ".join(_write_datetime_length(call.builder, arg) for arg in args)
        result = f"left({as_string(TypedSql(extreme, SqlType('datetime', scale=6, zero=zero)))}, greatest({lengths}))"
    if name == "greatest":
        return result
    return f"CASE WHEN {extreme} IN ({invalid}, {zero_literal('datetime')}) THEN {as_strings} ELSE {result} END"


def _write_datetime_length(builder: Builder, arg: TypedSql) -> str:
    """Return the SQL of the length of `arg` as a datetime. Each execution measures its own string literals."""
    if arg.type.kind == "string" and arg.is_literal:
        return convert_literal(builder, arg, measure_datetime_literal, "BIGINT")
    return str(measure_datetime_type(arg.type))
