"""Functions that choose one of their arguments, or test them. IF and CASE are operators of the translator."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.sql.functions.parameters import ANY, DOUBLE
from aurora_mysql.sql.functions.registry import ALL, UNLIMITED, builtin, first_length, in_duckdb
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.branch_text import with_branch_text
from aurora_mysql.sql.lower.duckdb.expression import CONNECTION_COLLATION, TypedSql, as_datetime, as_number, as_string
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.registry import udf


def _longest(lengths: Sequence[int], _: Sequence[int]) -> int:
    return max(lengths)


def _coalesce_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    branches, t = operators.unify_branches(translator.builder, args)
    if t.kind == "null":
        return TypedSql("NULL", types.NULL)
    return with_branch_text(
        TypedSql(_choose_first(branches), t.as_branch_result()), args, _choose_first, is_shown=False
    )


def _choose_first(sqls: list[str]) -> str:
    return f"COALESCE({', '.join(sqls)})"


_coalescing = partial(in_duckdb, max_length=_longest, nullable=all, passes_argument=True)
_coalescing("coalesce", arity=(1, UNLIMITED))(_coalesce_sql)
_coalescing("ifnull", arity=2)(_coalesce_sql)


@in_duckdb("nullif", arity=2, max_length=first_length, passes_argument=True)
def nullif(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    is_equal = operators.compare(translator.builder, "=", args[0], args[1]).sql
    return TypedSql(f"CASE WHEN {is_equal} THEN NULL ELSE {args[0].sql} END", args[0].type.without_declaration())


@builtin("isnull", args=(ANY,), returns=types.BOOL, sql="({0} IS NULL)", handles_null=True)
def isnull(value: Value) -> int:
    return int(value is None)


in_duckdb("name_const", arity=2)(lambda translator, args: args[1])


#: The parser gives a call the second name, so that sqlglot doesn't take it for an interval.
@builtin("interval", "_interval_call", args=(DOUBLE,), rest=(DOUBLE,), min_args=2, returns=types.INT, handles_null=True)
def interval(value: float | None, *limits: float | None) -> int:
    if value is None:
        return -1
    return next((n for n, limit in enumerate(limits) if limit is not None and limit > value), len(limits))


def _extreme_sql(name: str, translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    """Translate GREATEST or LEAST, which unlike DuckDB's are NULL if any argument is."""
    if any(arg.type.kind == "null" for arg in args):
        t = types.unify([arg.type for arg in args]).without_declaration()
        return TypedSql("NULL" if t.kind == "null" else f"CAST(NULL AS {types.duckdb_type(t)})", t)
    values, t = operators.unify_branches(translator.builder, args)
    if t.kind == "bool":
        values, t = [as_number(arg).sql for arg in args], types.INT
    unless_null = f"CASE WHEN {' OR '.join(f'{arg.sql} IS NULL' for arg in args)} THEN NULL ELSE"
    if t.kind != "string":
        return TypedSql(f"{unless_null} {name}({', '.join(values)}) END", t.without_declaration())
    # DuckDB's functions ignore collations.
    as_strings = f"my_{name}('{t.collation or CONNECTION_COLLATION}', {', '.join(values)})"
    if any(arg.type.kind in ("date", "datetime") for arg in args):
        return TypedSql(
            f"{unless_null} {_extreme_date_sql(name, args, as_strings)} END",
            t.without_declaration(),
            is_date_string=True,
        )
    return TypedSql(as_strings, t.without_declaration())


def _extreme_date_sql(name: str, args: list[TypedSql], as_strings: str) -> str:
    """Compare dates with values that may be dates, and format the result.

    A value that is not a date sorts before every date. If such a value wins, the arguments are compared `as_strings`.
    """
    dates = [arg.type for arg in args if arg.type.kind in ("date", "datetime")]
    t = next((t for t in dates if t.kind == "datetime"), dates[0])
    invalid = "CAST('-infinity' AS TIMESTAMP)"
    datetimes = [
        as_datetime(arg)
        if arg.type.temporal
        else f"COALESCE({as_datetime(TypedSql(as_string(arg), types.STRING))}, {invalid})"
        for arg in args
    ]
    extreme = f"{name}({', '.join(datetimes)})"
    zero = max(arg.type.zero if arg.type.temporal else 1 for arg in args)
    if t.kind == "date":
        result = as_string(TypedSql(f"CAST({extreme} AS DATE)", SqlType("date", zero=zero)))
    else:
        result = as_string(TypedSql(extreme, SqlType("datetime", scale=max(map(_fraction_digits, args)), zero=zero)))
    return result if name == "greatest" else f"CASE WHEN {extreme} = {invalid} THEN {as_strings} ELSE {result} END"


def _fraction_digits(arg: TypedSql) -> int:
    """Return the fractional seconds precision of a value that is read as a datetime."""
    if arg.type.kind == "string" and arg.is_literal and re.fullmatch(r"[\d :TZ+-]+(\.\d*)?", str(arg.value)):
        return min(len(str(arg.value).partition(".")[2]), 6)
    return 6 if arg.type.textual or arg.type.kind in ("double", "float") else min(arg.type.decimals, 6)


def _extreme_string(choose: Callable[..., str], collation: str, *values: str) -> str:
    return choose(values, key=lambda value: text_sort_key(value, collation))


for _name, _choose in (("greatest", max), ("least", min)):
    udf(f"my_{_name}", None, "VARCHAR")(partial(_extreme_string, _choose))
    in_duckdb(_name, arity=(2, UNLIMITED), joins=ALL, max_length=_longest)(partial(_extreme_sql, _name))
