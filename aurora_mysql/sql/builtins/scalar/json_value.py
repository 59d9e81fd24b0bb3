"""JSON_VALUE, which converts one value of a document."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import can_hold
from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.json_format import JsonError, dump_json, parse_json
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import JsonTarget
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import bind_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.casts import bind_cast_to
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import BoundCast, Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import Comparison, Or, is_null
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.builtins.scalar.json import JSON_STRING, extract_sql
from aurora_mysql.sql.functions.definitions import call_udf
from aurora_mysql.sql.functions.registry import FIRST, FUNCTIONS, builtin, special
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.casts import cast
from aurora_mysql.sql.lower.duckdb.comparison_keys import strip_inherited_collation
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_document, as_string, evaluate_once
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations import conversions
from aurora_mysql.sql.lower.rows.operations.casts import apply_cast, cast_to_decimal
from aurora_mysql.sql.lower.rows.operations.conversions import compute, to_document, to_text
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Arguments
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.json_path import find
from aurora_mysql.sql.udf.registry import udf

_BIGINT_DIGITS = 18
_TARGETS: dict[str, JsonTarget] = {"int": "int", "uint": "uint", "date": "date", "datetime": "datetime", "time": "time"}
#: Unlike `JSON_STRING`, the collation of JSON_VALUE distinguishes trailing spaces.
VALUE_STRING = SqlType("string", collation="utf8mb4_0900_bin", coercible=True)


def _value_length(args: Arguments) -> int:
    """MySQL reports 512 characters, but here a longer value is not cut."""
    return max(512, 6 * sum(args.chars))


builtin("json_value", arity=2, returns=VALUE_STRING, pins=slice(1, 2), max_length=_value_length, documents=FIRST)
lowers_call("json_value")(lambda call: _unquote_sql(_only_match_sql(*call.args)))


@udf("my_json_only_match", ["VARCHAR", "VARCHAR"], "VARCHAR")
def _only_match(document: str, path: str) -> str | None:
    matches = _find_in_text(document, path) or []
    return dump_json(matches[0]) if len(matches) == 1 else None


@udf("my_json_value_fails", ["VARCHAR", "VARCHAR"], "BOOLEAN")
def _fails(document: str, path: str) -> bool:
    """Return True if JSON_VALUE applies ON ERROR because the document is invalid or the path matches several values."""
    matches = _find_in_text(document, path)
    return matches is None or len(matches) > 1


def _find_in_text(document: str, path: str) -> list[JsonNode] | None:
    """Return the matches of the path, or None for an invalid document."""
    try:
        return find(parse_json(document), path)
    except JsonError:
        return None


def _extract(udf_name: str, document: Expr, path: Expr) -> Expr:
    """Call a UDF that extracts a value, or the opcode if the document is normalized."""
    if document.type.kind != "json":
        return call_udf(types.JSON, udf_name, document, path)
    return call(types.JSON, opcodes.Json.EXTRACT, document, path, fallback=conversions.udf(udf_name))


def _is_json_null(member: Expr) -> Expr:
    return Comparison(types.BOOL, (member, make_constant("null")), operator="=")


def _unquote(member: Expr) -> Expr:
    return call(JSON_STRING, opcodes.Json.UNQUOTE, member, fallback=conversions.udf("my_json_unquote"))


@row_rule("json_value")
def _build_json_value(_: RowContext, e: FunctionCall) -> Expr:
    member = _extract("my_json_only_match", to_document(e.args[0]), to_text(e.args[1]))
    return share([member], Case(e.type, (_is_json_null(member), make_constant(None), _unquote(member))))


def _unquote_sql(member: str) -> str:
    # JSON's null becomes SQL's NULL.
    return duckdb_forms.json_unquote(f"NULLIF({duckdb_forms.json_text(member)}, 'null')")


def _may_match_several(path: TypedSql) -> bool:
    return not path.is_literal or any(mark in str(path.constant) for mark in ("*", "to "))


def _only_match_sql(document: TypedSql, path: TypedSql) -> str:
    """Return the value that a path matches in a document, or NULL if it matches none or several."""
    if document.type.kind == "json" and not _may_match_several(path):
        return extract_sql(document, path)
    return f"my_json_only_match({as_document(document)}, {as_string(path)})"


special(WITH_CLAUSES, max_length=_value_length)


def _count_whole_digits(returning: BoundCast) -> int:
    """Return how many digits before the point always fit a numeric type of JSON_VALUE."""
    return returning.type.precision - returning.type.scale if returning.target == "decimal" else _BIGINT_DIGITS


def _make_range_error(returning: BoundCast | None) -> MySQLError:
    name = "string" if returning is None else returning.target
    type_name = {"int": "SIGNED", "uint": "UNSIGNED", "binary": "STRING"}.get(name, name.upper())
    return mysql_error(ER.DATA_OUT_OF_RANGE, type_name, "json_value")


@binds_syntax(WITH_CLAUSES)
def _bind_json_value_with_clauses(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    """Bind JSON_VALUE with RETURNING, ON EMPTY and ON ERROR, which the grammar has turned into arguments.

    The keywords are the cast, if any, and for each clause the position of its default value, None for ERROR, or the
    error of a default that is out of range.
    """
    if len(node.expressions) != 5:
        raise mysql_error(ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT, "JSON_VALUE")
    document, path, returning, *clauses = node.expressions
    binder.context.pin_literals(returning)
    args = [binder.bind(document, scope), binder.bind(path, scope)]
    string = bind_call(binder, FUNCTIONS["json_value"], tuple(args))
    to = bind_cast_to(binder, string, returning.to) if isinstance(returning, exp.Cast) else None
    if to is not None and to.target == "string" and to.charset is None:
        to.type = VALUE_STRING
    defaults: list[int | MySQLError | None] = [None, None]
    for at, clause in enumerate(clauses):
        if not isinstance(clause, exp.Var):
            defaults[at] = len(args)
            args.append(binder.bind(clause, scope))
            if to is not None and (error := _check_default(binder.context, to, clause)) is not None:
                binder.context.warn_extension(error)
                if to.type.integral and error.errno == ER.DATA_OUT_OF_RANGE:
                    defaults[at] = error  # A cast would give an unrelated number.
    return make_call(WITH_CLAUSES, VALUE_STRING if to is None else to.type, args, to, *defaults)


def _check_default(context: BindContext, to: BoundCast, clause: exp.Expression) -> MySQLError | None:
    """Return MySQL's error for a literal default that the RETURNING type can't hold."""
    is_typed = isinstance(clause, exp.Cast) and to.target in ("time", "datetime")
    literal = clause.this if is_typed or isinstance(clause, exp.Neg) else clause
    if not isinstance(literal, exp.Literal):
        return None
    context.pin_literals(literal)
    text, kind = ("-" if isinstance(clause, exp.Neg) else "") + literal.name, types.result_type(to.type)
    if to.target in ("string", "binary"):
        kind = replace(kind, length=to.length or 4 * len(text))
    decimals = text.partition(".")[2].rstrip("0")
    if to.target in ("time", "datetime", "decimal") and decimals.isdigit() and len(decimals) > to.type.scale:
        return _make_range_error(to)
    if is_typed:
        return None
    try:
        converter(Column("", kind), strict=True)(text, 1, lambda *_: None)
    except MySQLError as error:
        if error.errno in (ER.WARN_DATA_OUT_OF_RANGE, ER.DATA_TOO_LONG):
            return _make_range_error(to)
        errno = ER.INVALID_JSON_TEXT_IN_PARAM if to.target == "json" else ER.TRUNCATED_WRONG_VALUE
        return MySQLError(errno, error.sqlstate, "Invalid DEFAULT value in 'json_value'")
    return None


@row_rule(WITH_CLAUSES)
def _build_json_value_with_clauses(context: RowContext, e: FunctionCall) -> Expr:
    (returning, on_empty, on_error), t, values = e.keywords, e.type, e.args
    document, path = to_document(values[0]), to_text(values[1])
    member = _extract("my_json_only_match", document, path)

    def act(default: int | MySQLError | None, error: MySQLError) -> Expr:
        if not isinstance(default, int):
            error = default or error
            fail = PythonFunction(partial(_raise, error.errno, error.sqlstate, error.message))
            # This opcode has no result without arguments, so only the rows with the error need Python.
            return call(t, opcodes.Json.TEXT, fallback=fail)
        if values[default].type.kind == "null":
            return values[default]
        return to_text(values[default]) if returning is None else apply_cast(context, returning, values[default])

    matches = _extract("my_json_extract", document, path)
    empty = act(on_empty, mysql_error(ER.MISSING_JSON_VALUE, "json_value"))
    several = act(on_error, mysql_error(ER.MULTIPLE_JSON_VALUES, "json_value"))
    converted = Coalesce(t, (_convert_member(context, returning, member), act(on_error, _make_range_error(returning))))
    is_absent = Or(types.BOOL, (is_null(document), _is_json_null(member)))
    missing = Case(t, (is_null(matches), empty, several))
    if document.type.kind != "json" and on_error is not None:
        missing = Case(t, (call_udf(types.BOOL, "my_json_value_fails", document, path), several, empty))
    branches = is_absent, make_constant(None), is_null(member), missing, converted
    return share([document, path, member], Case(t, branches))


def _raise(errno: int, sqlstate: str, message: str, _: Run) -> None:
    raise MySQLError(errno, sqlstate, message)


def _keep_encodable(charset: str, text: str) -> str | None:
    return text if can_hold(charset, text) else None


def _convert_member(context: RowContext, returning: BoundCast | None, member: Expr) -> Expr:
    """Return the value of JSON_VALUE, or NULL if ON ERROR applies."""
    if returning is None or returning.target == "json":
        return _unquote(member) if returning is None else member
    t, target, digits = returning.type, returning.target, _count_whole_digits(returning)
    if t.textual:
        text = _unquote(member)
        if target == "string" and returning.charset not in (None, "utf8mb4"):
            text = compute(text.type, partial(_keep_encodable, str(returning.charset)), text)
        if returning.length is None:
            return apply_cast(context, returning, text)
        length = call(types.INT, opcodes.String.LENGTH if target == "binary" else opcodes.String.CHAR_LENGTH, text)
        fits = Comparison(types.BOOL, (length, make_constant(returning.length)), operator="<=")
        whole = apply_cast(context, replace(returning, length=None), text)
        return share([text], Case(t, (fits, whole, make_constant(None))))
    if target == "year":
        text = call_udf(types.STRING, "my_json_returned", member, target, digits)
        return conversions.cast(t, text, opcodes.Convert.INT)
    opcode = opcodes.Json.returned(_TARGETS[target] if t.temporal or t.integral else {"number": digits + 1})
    text = call(types.STRING, opcode, member, fallback=conversions.udf("my_json_returned", target, digits))
    return cast_to_decimal(t, text, warns=False) if target == "decimal" else apply_cast(context, returning, text)


@lowers_call(WITH_CLAUSES)
def _lower_json_value_with_clauses(call: SqlCall) -> str:
    (document, path, *_), (returning, on_empty, on_error), t = call.args, call.node.keywords, call.node.type

    def convert(value: TypedSql) -> str:
        return as_string(value) if returning is None else cast(call.builder.settings, value, returning).sql

    def action(default: int | MySQLError | None, error: MySQLError) -> str:
        return convert(call.args[default]) if isinstance(default, int) else error_expression(default or error)

    member = _only_match_sql(document, path)
    string = strip_inherited_collation(TypedSql(_unquote_sql(member), JSON_STRING), [document, path])
    if t.kind == "json":
        result, is_invalid = f"NULLIF({member}, 'null')", "FALSE"
    elif t.kind == "binary":
        result = as_blob(string)
        is_invalid = "FALSE" if returning.length is None else f"octet_length({result}) > {returning.length}"
    elif t.textual:
        result = convert(string)
        is_invalid = f"encode({as_string(TypedSql(result, t))}) <> encode({string.sql})"
    else:
        text = TypedSql(evaluate_once(member, partial(_returned_sql, returning)), types.STRING)
        result = f"CAST({text.sql} AS {types.duckdb_type(t)})" if t.integral else convert(text)
        is_invalid = f"{text.sql} IS NULL AND {member} <> 'null'"
    # A failed conversion triggers ON ERROR instead of a warning.
    result, is_invalid = result.replace(WARN, "0"), is_invalid.replace(WARN, "0")
    out_of_range = _make_range_error(returning)
    several = ""
    if _may_match_several(path) or document.type.kind != "json":
        fails = f"my_json_value_fails({as_document(document)}, {as_string(path)})"
        if on_error is None:
            fails = f"{extract_sql(document, path)} IS NOT NULL"  # This raises the error of an invalid document.
        has_several = f"{member} IS NULL AND {fails}"
        ambiguous = mysql_error(ER.MULTIPLE_JSON_VALUES, "json_value")
        several = f" WHEN {has_several} THEN {action(on_error, ambiguous)}"
    return (
        f"CASE WHEN {document.sql} IS NULL THEN NULL{several}"
        f" WHEN {member} IS NULL THEN {action(on_empty, mysql_error(ER.MISSING_JSON_VALUE, 'json_value'))}"
        f" WHEN {is_invalid} THEN {action(on_error, out_of_range)} ELSE {result} END"
    )


def _returned_sql(returning: BoundCast, member: str) -> str:
    """Return what `my_json_returned` does, without calling it for plain numbers and dates."""
    target, digits = returning.target, _count_whole_digits(returning)
    sql, whole = f"my_json_returned({member}, '{target}', {digits})", f"[0-9]{{1,{digits}}}"
    if target in ("date", "datetime"):
        text, pattern = f"trim({member}, '\"')", r'"[1-9]\d{3}-\d\d-\d\d( ([01]\d|2[0-3]):[0-5]\d:[0-5]\d)?"'
        is_valid = f"regexp_full_match({member}, '{pattern}') AND TRY_CAST({text} AS TIMESTAMP) IS NOT NULL"
        return f"CASE WHEN {is_valid} THEN {text} ELSE {sql} END"
    if target in ("time", "year") or not digits:
        return sql
    pattern = {"uint": whole, "int": f"-?{whole}"}.get(target, rf"-?{whole}(\.[0-9]+)?")
    return f"CASE WHEN regexp_full_match({member}, '{pattern}') THEN {member} ELSE {sql} END"
