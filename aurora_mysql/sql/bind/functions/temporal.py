"""Binds the functions of dates, times and the clock, apart from those with intervals."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.literals import bind_constant
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.scalar.intervals import unit_name
from aurora_mysql.sql.functions.scalar.temporal_conversion import (
    ZERO_DATE_FUNCTION,
    derive_parsed_type,
    derive_precision,
    find_strftime_pattern,
    is_datetime_literal,
)
from aurora_mysql.sql.parse.dialect import TYPED_LITERAL
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf import temporal_format
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE
from aurora_mysql.sql.udf.temporal_text import read_moment

#: GET_FORMAT's patterns for a DATE, a TIME and a DATETIME.
_FORMATS = {
    "USA": ("%m.%d.%Y", "%h:%i:%s %p", "%Y-%m-%d %H.%i.%s"),
    "JIS": ("%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"),
    "ISO": ("%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"),
    "EUR": ("%d.%m.%Y", "%H.%i.%s", "%Y-%m-%d %H.%i.%s"),
    "INTERNAL": ("%Y%m%d", "%H%i%s", "%Y%m%d%H%i%s"),
}


@binds_syntax("extract")
def _bind_extract(binder: Binder, node: exp.Extract, scope: Scope) -> Expr:
    unit = unit_name(node.this)
    return make_call("extract", types.INT, [binder.bind(node.expression, scope)], unit)


@binds_call("date", "timestamp")
def _bind_cast_function(binder: Binder, e: FunctionCall) -> None:
    t = e.args[0].type
    zero = 0 if len(e.args) > 1 else t.zero if t.temporal else types.zero_date_level(binder.context.settings.date_rules)
    if e.operation == "date":
        e.type = SqlType("date", zero=zero)
    else:
        e.type = SqlType("datetime", scale=derive_precision(*e.args), zero=zero)


@binds_syntax(ZERO_DATE_FUNCTION)
def _bind_zero_date(binder: Binder, node: exp.Anonymous, _: Scope) -> Expr:
    literal = node.expressions[0].name
    value = read_moment(literal, ANY_DATE)[0]
    assert isinstance(value, ZeroDate)
    if len(literal) == len("0000-00-00"):
        return make_call(ZERO_DATE_FUNCTION, SqlType("date", zero=2), (), value.date())
    return make_call(ZERO_DATE_FUNCTION, SqlType("datetime", scale=6, zero=2), (), value)


@binds_call("str_to_date")
def _bind_str_to_date(binder: Binder, e: FunctionCall) -> None:
    """The keyword has the options of the UDF."""
    pattern = e.args[1]
    text = pattern.value
    if isinstance(pattern, FunctionCall) and pattern.operation == "get_format" and pattern.keywords:
        text = pattern.keywords[0]
    varies = any(one.origin is not None for one in pattern.walk())
    e.type = derive_parsed_type(text)
    e.keywords = (binder.context.settings.date_rules.bits | (temporal_format.NEVER_TIME if varies else 0),)


@binds_call("sec_to_time", "maketime", "microsecond", "time")
def _truncate_arguments(binder: Binder, e: FunctionCall) -> None:
    """Drop the digits beyond microseconds if sql_mode has TIME_TRUNCATE_FRACTIONAL."""
    if binder.context.settings.date_rules.truncates_fractions:
        e.args = [
            binder.bind_builtin("truncate", [arg, bind_constant(types.INT, 6)])
            if arg.type.numeric and arg.type.decimals > 6
            else arg
            for arg in e.args
        ]


@binds_call("addtime", "subtime")
def _bind_addtime(binder: Binder, e: FunctionCall) -> None:
    value = e.args[0]
    if value.is_placeholder:
        e.type, e.args = types.time(6), (binder.bind_builtin("time", [value]), e.args[1])
    elif value.type.temporal:
        e.type = (types.time if value.type.kind == "time" else types.datetime)(derive_precision(*e.args))
    else:
        e.type, e.is_date_string, e.may_be_time = types.STRING, True, not is_datetime_literal(value)


@binds_call("date_format", "from_unixtime")
def _pin_pattern(binder: Binder, e: FunctionCall) -> None:
    """Pin a pattern with which DuckDB can format the value by itself."""
    _truncate_arguments(binder, e)
    has_date = len(e.args) > 1 and (e.operation == "from_unixtime" or e.args[0].type.kind in ("date", "datetime"))
    if has_date and binder.context.settings.lc_time_names == DEFAULT_LOCALE and find_strftime_pattern(e.args[1].value):
        binder.context.pin(e.args[1])


@binds_syntax("get_format")
def _bind_get_format(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    standard = binder.bind(node.expressions[1], scope)
    patterns = _FORMATS.get(str(binder.context.pin(standard)).upper())
    index = {"DATE": 0, "TIME": 1, "DATETIME": 2, "TIMESTAMP": 2}.get(node.expressions[0].name.upper())
    if index is not None and not standard.is_literal:
        names = [bind_constant(types.STRING, name) for name in _FORMATS]
        number = binder.bind_builtin("field", [binder.bind_builtin("upper", [standard]), *names])
        formats = [bind_constant(types.STRING, choices[index]) for choices in _FORMATS.values()]
        return binder.bind_builtin("elt", [number, *formats])
    if patterns is None or index is None:
        return make_call("get_format", types.NULL, [standard])
    return make_call("get_format", types.STRING, [standard], patterns[index])


@binds_syntax("at time zone")
def _bind_at_time_zone(binder: Binder, node: exp.AtTimeZone, scope: Scope) -> Expr:
    """Bind the operand of ``CAST(value AT TIME ZONE 'UTC' AS DATETIME)``. MySQL drops fractions of a second."""
    literal = node.args["zone"].find(exp.Literal)
    binder.context.pin_literals(literal)
    if literal.name not in ("+00:00", "UTC"):
        raise mysql_error(ER.UNKNOWN_TIME_ZONE, literal.name)
    value = binder.bind(node.this, scope)
    is_column = value.type.declared is not None and value.type.declared.name == "timestamp"
    if not (is_column or value.type.kind == "null" or TYPED_LITERAL.is_on(node.this)):
        raise mysql_error(ER.INVALID_CAST)
    return make_call("at time zone", SqlType("datetime", zero=value.type.zero), [value])
