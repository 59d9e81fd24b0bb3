"""Translate functions that return rows, in FROM and in select lists. The mirror returns all rows as one JSON array."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.translate.expressions import format_call, translate_function
from aurora_mysql.postgresql.translate.scope import SqlScope, Subquery, format_items
from aurora_mysql.postgresql.translate.values import Value, compose, parse_text, remove_time_zone
from aurora_mysql.postgresql.tree import Node


def translate_function_scan(scope: SqlScope, entry: Node) -> Subquery:
    functions = entry["functions"]
    if len(functions) == 1 and not entry["funcordinality"] and (series := _translate_series(scope, functions[0])):
        return series
    items: list[str | Value] = []
    for function in functions:
        items += [", ", *_format_set_call(scope, function["funcexpr"]), _format_definitions(scope, function)]
    source = ["ROWS FROM (", *items[1:], ") WITH ORDINALITY" if entry["funcordinality"] else ")"]
    columns = _describe(
        scope, source, sum(function["funccolcount"] for function in functions) + entry["funcordinality"]
    )
    texts = [parse_text(column, f"texts[{at}]") for at, column in enumerate(columns, 1)]
    return Subquery(f"(SELECT {format_items(texts)} FROM (SELECT {_expand(scope, source, columns)} AS texts))", columns)


def translate_any_function(scope: SqlScope, node: Node) -> Value:
    if not node["funcretset"]:
        return translate_function(scope, node)
    column = Value(node["funcresulttype"])
    source = ["(SELECT ", *_format_set_call(scope, node), ")"]
    return column.with_sql(parse_text(column, f"({_expand(scope, source, [column])})[1]"))


def _translate_series(scope: SqlScope, function: Node) -> Subquery | None:
    """Return a series of integers that DuckDB generates, and that may therefore have any length."""
    node, translation = function["funcexpr"], scope.translation
    if node.get("funcresulttype") not in types.INTEGERS or not translation.uses_native_functions:
        return None
    if translation.builtins.get_function(node["funcid"]).name != "generate_series":
        return None
    args = [translation.fold(arg).text or "" for arg in scope.translate_all(node["args"])]
    if not all(args) or args[2:] == ["0"]:
        return None
    column = Value(node["funcresulttype"])
    sql = f"(SELECT CAST(n AS {column.duckdb_type}) AS c0 FROM generate_series({', '.join(args)}) series(n))"
    return Subquery(sql, [column])


def _format_set_call(scope: SqlScope, node: Node) -> list[str | Value]:
    # A function with constant arguments runs once, before DuckDB starts, so it can run statements.
    is_code = node["node"] == "FUNCEXPR" and scope.translation.builtins.get_function(node["funcid"]).may_use_tables
    if not (node.get("funcretset") or is_code) and node.get("funcresulttype") != types.RECORD:
        return ["COALESCE(", scope.translate(node), ")"]  # FROM takes any expression that looks like a call
    return format_call(scope, node)[1]


def _format_definitions(scope: SqlScope, function: Node) -> str:
    if not function["funccolnames"]:
        return ""
    names = [quote_name(name[1:-1]) for name in function["funccolnames"]]
    type_names = map(scope.translation.name_type, function["funccoltypes"], function["funccoltypmods"], strict=False)
    return f" AS ({', '.join(map(' '.join, zip(names, type_names, strict=True)))})"


def _describe(scope: SqlScope, source: Sequence[str | Value], count: int) -> list[Value]:
    """Return the columns of the mirror's FROM item `source`, whose types the tree lacks."""
    names = [f"c{at}" for at in range(count)]
    oids = ", ".join(f"pg_typeof({name})::oid" for name in names)
    head = f"SELECT unnest(ARRAY[{oids}]) FROM (SELECT) one LEFT JOIN "
    query = compose(types.OID, head, *source, f" r({', '.join(names)}) ON false")
    sql = query.render(lambda value: f"(NULL::{scope.translation.name_type(value.type_oid)})")
    return [Value(int(str(oid))) for oid in scope.translation.ask_mirror(sql)]


def _expand(scope: SqlScope, source: Sequence[str | Value], columns: Sequence[Value]) -> str:
    """Return a DuckDB expression that yields each row of the mirror's FROM item `source` as a list of texts."""
    names = [f"c{at}" for at in range(len(columns))]
    texts = [
        f"CASE WHEN num_nulls({name}) = 0 THEN concat({remove_time_zone(compose(column.type_oid, name)).parts[0]}) END"
        for name, column in zip(names, columns, strict=True)
    ]
    rows = compose(types.JSON, f"SELECT json_agg(ARRAY[{', '.join(texts)}]) FROM ", *source, f" r({', '.join(names)})")
    if rows.is_constant:
        (text,) = scope.translation.ask_mirror(f"SELECT {rows.parts[0]}")
        sql = f"(SELECT c0 FROM {scope.translation.add_relation([[text]])})"
    else:
        sql = scope.translation.to_sql(rows)
    return f"""unnest(from_json({sql}, '[["VARCHAR"]]'))"""
