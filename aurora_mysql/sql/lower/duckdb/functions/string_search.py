"""Lowers the functions that search and compare strings, and those that report collations."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.collations.keys import has_plain_ascii
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.scalar.regexps import SESSION_TOKEN, TIME_LIMIT, try_native_regex
from aurora_mysql.sql.functions.scalar.string_search import (
    LOCATE_START,
    find_locate_collation,
    find_search_collation,
    find_set_definition,
    is_sensitive_language,
)
from aurora_mysql.sql.lower.duckdb import duckdb_forms, operators
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_double,
    as_integer,
    as_string,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import SESSION
from aurora_mysql.sql.lower.duckdb.functions.calls import COERCIONS, IMPLICIT_SQL, SqlCall, lowers_call, to_byte_text
from aurora_mysql.sql.lower.duckdb.size_guard import guard_padding
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import combine_collations, common_collation, is_binary_operation, is_ci

COERCIONS[LOCATE_START] = lambda e: evaluate_once(as_integer(e), "CASE WHEN {0} = 0 THEN -1 ELSE {0} END".format)


@lowers_call("locate", "instr")
def _lower_locate(call: SqlCall) -> str:
    args = call.args[::-1] if call.name == "instr" else call.args
    collation = find_locate_collation(call.builder.settings, args)
    exact = collation == "binary" or not is_ci(collation)
    start = call.coerce()[2] if len(args) == 3 else "0"
    fallback = f"my_locate_in({as_string(args[0])}, {as_string(args[1])}, {start}, '{collation}')"
    if len(args) == 3 or not has_plain_ascii(collation) or is_sensitive_language(collation):
        return fallback
    if exact and any(arg.collated for arg in args):
        return fallback
    return duckdb_forms.locate(as_string(args[0]), as_string(args[1]), exact=exact, slow=fallback)


@lowers_call("find_in_set")
def _lower_find_in_set(call: SqlCall) -> str:
    needle, members = call.coerce()
    if (definition := find_set_definition(call.args[1])) is not None:
        return f"my_find_set_member({needle}, {members}, {text_literal(definition)})"
    return f"my_find_in_set_in({needle}, {members}, '{find_search_collation(call.builder.settings, call.args)}')"


@lowers_call("field")
def _lower_field(call: SqlCall) -> str:
    args = call.args
    # Dates compare as strings here. If any argument is a number, all arguments are compared as numbers.
    has_number = any(arg.type.numeric for arg in args)
    values = list(map(as_double if has_number else as_string, args))
    if args[0].type.numeric and duckdb_forms.may_repeat(values[0]):
        branches = " ".join(f"WHEN {value} THEN {position}" for position, value in enumerate(values[1:], 1))
        return f"CAST(CASE {values[0]} {branches} ELSE 0 END AS BIGINT)"
    if has_number:
        return f"my_field({', '.join(values)})"
    if args[0].type.kind == "string":
        own = args[0].type.collation or call.builder.settings.collation_connection
        return f"my_field_in('{own}', {', '.join(values)})"
    if is_binary_operation(args):
        values = [to_byte_text(arg).sql for arg in args]
    is_binary = any(arg.type.kind == "binary" for arg in args)
    strings = [arg for arg in args if arg.type.kind == "string"]
    collation = call.builder.settings.collation_connection
    collation = "binary" if is_binary else combine_collations(strings, collation)[0] if strings else collation
    return f"my_field_in('{collation}', {', '.join(values)})"


@lowers_call("elt")
def _lower_elt(call: SqlCall) -> str | None:
    position, *values = call.coerce()
    if not duckdb_forms.may_repeat(position):
        return None
    return f"CASE {position} {' '.join(f'WHEN {n} THEN {value}' for n, value in enumerate(values, 1))} END"


@lowers_call("strcmp")
def _lower_strcmp(call: SqlCall) -> str | None:
    if is_binary_operation(call.args):
        # Hexadecimal digits sort as their bytes do.
        return f"my_strcmp(hex({as_blob(call.args[0])}), hex({as_blob(call.args[1])}), TRUE)"
    if any(arg.type.kind == "binary" for arg in call.args):
        return None
    first, second = (arg if arg.type.kind == "string" else TypedSql(as_string(arg), types.STRING) for arg in call.args)
    collation = common_collation(first, second, "<", call.builder.settings.collation_connection)
    left, right = operators.string_operands(call.builder, first, second, "<", collation)
    return f"CASE WHEN {left} < {right} THEN -1 WHEN {left} > {right} THEN 1 WHEN {left} = {right} THEN 0 END"


#: The longest weight of the space, with which WEIGHT_STRING pads.
_MAX_WEIGHT_BYTES = 3


@lowers_call("weight_string")
def _lower_weight_string(call: SqlCall) -> str:
    (value,), (length,) = call.args, call.node.keywords
    if value.type.integral or value.type.temporal:
        return f"my_number_weight({value.utc_sql or value.sql}, {value.type.is_unsigned_integer})"
    if value.type.kind == "binary" or not value.type.textual:
        return value.sql if value.type.textual else "CAST(NULL AS BLOB)"
    collation = value.type.collation or call.builder.settings.collation_connection
    return guard_padding(
        "weight_string",
        as_string(value),
        length,
        lambda text, n: f"my_weight_string({text}, '{collation}', {n})",
        unit_bytes=_MAX_WEIGHT_BYTES,
    )


lowers_call("charset", "collation")(lambda call: text_literal(call.node.keywords[0]))
lowers_call("coercibility")(lambda call: f"CAST({call.node.keywords[0]} AS BIGINT)")


@dataclass(frozen=True, slots=True)
class _TimeLimit:
    """The parameter source for regexp_time_limit."""

    variables: SystemVariables

    def __call__(self, ctx: SessionContext, _: object) -> int:
        limit: int = self.variables.get("regexp_time_limit", ctx)
        return limit


def _time_limit_sql(call: SqlCall) -> str:
    """Bind the limit once per statement, so that equal expressions have equal SQL."""
    source, sources = _TimeLimit(call.builder.services.variables), call.builder.sources
    limit = f"\x01{sources.index(source)}\x01" if source in sources else call.builder.param(source)
    return f"CAST({limit} AS BIGINT)"


IMPLICIT_SQL.update({TIME_LIMIT: _time_limit_sql, SESSION_TOKEN: lambda call: SESSION})


@lowers_call("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _lower_regexp(call: SqlCall) -> str:
    *values, flags = call.coerce()
    if not parameters.is_case_sensitive(call.args):
        flags = f"'i' || {flags}" if len(call.args) == len(call.function.args) else "'i'"
    literal = call.args[1].constant if call.name == "regexp_like" and len(call.args) == 2 else None
    if isinstance(literal, str) and (pattern := try_native_regex(literal)) is not None:
        return f"regexp_matches({values[0]}, {text_literal(pattern)}, {flags})"
    return call.udf_call([*values, flags])
