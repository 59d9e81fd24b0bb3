"""Lowers the JSON functions."""

from __future__ import annotations

from functools import partial

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.operators import BoundCast
from aurora_mysql.sql.functions.scalar.json import JSON_STRING, count_whole_digits, make_range_error
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.casts import cast
from aurora_mysql.sql.lower.duckdb.comparison_keys import strip_inherited_collation
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_document, as_string, evaluate_once
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types

# DuckDB can't call a variadic UDF without arguments.
lowers_call("json_object")(lambda call: None if call.args else "'{}'")
lowers_call("json_array")(lambda call: None if call.args else "'[]'")
lowers_call("json_extract")(lambda call: _extract_sql(*call.args) if len(call.args) == 2 else None)
lowers_call("json_unquote")(lambda call: duckdb_forms.json_unquote(as_string(call.args[0])))
lowers_call("json_valid")(lambda call: "FALSE" if call.args[0].type.numeric else None)
lowers_call("json_value")(lambda call: _unquote_sql(_only_match_sql(*call.args)))


def _extract_sql(document: TypedSql, path: TypedSql) -> str:
    fallback = f"my_json_extract({as_document(document)}, {as_string(path)})"
    return duckdb_forms.json_member(document.sql, path.constant, fallback) if document.type.kind == "json" else fallback


def _unquote_sql(member: str) -> str:
    # JSON's null becomes SQL's NULL.
    return duckdb_forms.json_unquote(f"NULLIF({duckdb_forms.json_text(member)}, 'null')")


def _may_match_several(path: TypedSql) -> bool:
    return not path.is_literal or any(mark in str(path.constant) for mark in ("*", "to "))


def _only_match_sql(document: TypedSql, path: TypedSql) -> str:
    """Return the value that a path matches in a document, or NULL if it matches none or several."""
    if document.type.kind == "json" and not _may_match_several(path):
        return _extract_sql(document, path)
    return f"my_json_only_match({as_document(document)}, {as_string(path)})"


def _returned_sql(returning: BoundCast, member: str) -> str:
    """Return what `my_json_returned` does, without calling it for plain numbers and dates."""
    target, digits = returning.target, count_whole_digits(returning)
    sql, whole = f"my_json_returned({member}, '{target}', {digits})", f"[0-9]{{1,{digits}}}"
    if target in ("date", "datetime"):
        text, pattern = f"trim({member}, '\"')", r'"[1-9]\d{3}-\d\d-\d\d( ([01]\d|2[0-3]):[0-5]\d:[0-5]\d)?"'
        is_valid = f"regexp_full_match({member}, '{pattern}') AND TRY_CAST({text} AS TIMESTAMP) IS NOT NULL"
        return f"CASE WHEN {is_valid} THEN {text} ELSE {sql} END"
    if target in ("time", "year") or not digits:
        return sql
    pattern = {"uint": whole, "int": f"-?{whole}"}.get(target, rf"-?{whole}(\.[0-9]+)?")
    return f"CASE WHEN regexp_full_match({member}, '{pattern}') THEN {member} ELSE {sql} END"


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
    out_of_range = make_range_error(returning)
    several = ""
    if _may_match_several(path) or document.type.kind != "json":
        fails = f"my_json_value_fails({as_document(document)}, {as_string(path)})"
        if on_error is None:
            fails = f"{_extract_sql(document, path)} IS NOT NULL"  # This raises the error of an invalid document.
        has_several = f"{member} IS NULL AND {fails}"
        ambiguous = mysql_error(ER.MULTIPLE_JSON_VALUES, "json_value")
        several = f" WHEN {has_several} THEN {action(on_error, ambiguous)}"
    return (
        f"CASE WHEN {document.sql} IS NULL THEN NULL{several}"
        f" WHEN {member} IS NULL THEN {action(on_empty, mysql_error(ER.MISSING_JSON_VALUE, 'json_value'))}"
        f" WHEN {is_invalid} THEN {action(on_error, out_of_range)} ELSE {result} END"
    )


@lowers_call("json_quote")
def _lower_json_quote(call: SqlCall) -> str:
    def quote(value: str) -> str:
        quoted = f"CAST(to_json({value}) AS VARCHAR)"
        # DuckDB escapes these control characters with upper-case hexadecimal digits.
        has_control = f"regexp_matches({value}, '[\\x00-\\x07\\x0b\\x0e-\\x1f]')"
        sql = f"CASE WHEN {has_control} THEN my_json_quote({value}) ELSE {quoted} END"
        return guard_packet_size("json_quote", f"strlen({value}) * 2", f"strlen({quoted})", sql)

    return evaluate_once(as_string(call.args[0]), quote)


@lowers_call("json_length")
def _lower_json_length(call: SqlCall) -> str | None:
    if len(call.args) > 1 or call.args[0].type.kind != "json":
        return None
    return duckdb_forms.json_length(call.args[0].sql, call.udf_call())
