"""Finds in DuckDB's syntax tree of a query the conditions that restrict a table to a few values of a column.

These are the conditions for which DuckDB would search an index. The tree is the one form that the queries of both
endpoints, of the server itself and of an older writer share. Whatever isn't recognized restricts nothing.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import duckdb

from aurora_mysql.engine.columnstore.statement_cache import parse_cached, prepare_query
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.redo.record import Row

_Node = dict[str, Any]
_PLAIN_STAR_KEYS = {"class", "type", "query_location", "query_location_length"}
#: An operand is computed twice, so it may call only these functions, which have no effects and give no warnings.
_PURE_FUNCTIONS = {
    *("+", "-", "*", "||", "chr", "lower", "upper", "rtrim", "substr"),
    *("encode", "decode", "from_hex", "unhex", "my_unhex", "my_uuid_to_bin"),
}


class JoinedColumn(NamedTuple):
    """A column, by name or position, of another table in the same FROM clause."""

    table_name: str
    column: str | int


#: The tree of a constant expression, as JSON, or a column.
Operand = str | JoinedColumn


class Condition(NamedTuple):
    """The column with this name or position equals one of the operands, provided that no constant is NULL."""

    column: str | int
    operands: tuple[Operand, ...]


#: For each table name, the conditions on each of its occurrences.
TableConditions = dict[str, list[list[Condition]]]
#: A column, with the alias of its relation unless that is the only one, and the operands of which it equals one.
_Restriction = tuple[Sequence[str], tuple[Operand, ...]]


def find_conditions(cursor: duckdb.DuckDBPyConnection, sql: str) -> TableConditions:
    """Analyze a query. The result is empty for any other statement."""
    serialize = "SELECT json_serialize_sql(CAST($1 AS VARCHAR), skip_null := true, skip_empty := true)"
    ((tree,),) = cursor.execute(serialize, [sql]).fetchall()
    found: TableConditions = {}
    try:
        _visit(json.loads(tree), found)
    except RecursionError:
        return {}
    return found


def _visit(node: object, found: TableConditions) -> None:
    if isinstance(node, list):
        for child in node:
            _visit(child, found)
    elif isinstance(node, dict):
        if node.get("type") == "SELECT_NODE":
            _visit_select(node, (), found)
        elif node.get("type") == "BASE_TABLE":
            _visit_source(node, (), found)
        else:
            _visit(list(node.values()), found)


def _visit_select(select: _Node, outer: Sequence[Condition], found: TableConditions) -> None:
    """`outer` has the conditions on the columns of its result."""
    items, source = select.get("select_list", []), select["from_table"]
    restrictions = list(_list_restrictions(select.get("where_clause"), _list_tables(source)))
    if outer and _passes_rows_through(select):
        restrictions += [(names, operands) for column, operands in outer if (names := _find_input(items, column))]
    _visit_source(source, () if "sample" in select else restrictions, found)
    _visit([child for child in select.values() if child is not source], found)


def _find_input(items: Sequence[_Node], column: str | int) -> Sequence[str]:
    """Return the qualified name of the column that a select list returns unchanged as `column`, if there is one."""
    aliases = [item.get("alias") for item in items]
    if _has_class(items, "STAR"):
        is_plain = items[0]["class"] == "STAR" and {key for key, value in items[0].items() if value} <= _PLAIN_STAR_KEYS
        return [column] if is_plain and isinstance(column, str) and all(aliases[1:]) and column not in aliases else ()
    at = column if isinstance(column, int) else aliases.index(column) if column in aliases else len(items)
    names: Sequence[str] = items[at].get("column_names", ()) if at < len(items) else ()
    return names


def _passes_rows_through(select: _Node) -> bool:
    """Return True if each result row depends on one input row only. Aggregates can't appear beside a plain column."""
    return (
        select.keys().isdisjoint(("group_expressions", "group_sets", "having", "qualify"))
        and select["aggregate_handling"] == "STANDARD_HANDLING"
        and all(modifier["type"] == "ORDER_MODIFIER" for modifier in select.get("modifiers", ()))
        and not _has_class([select["select_list"], select.get("modifiers")], "WINDOW")
    )


def _has_class(node: object, name: str) -> bool:
    if isinstance(node, dict):
        return node.get("class") == name or _has_class(list(node.values()), name)
    return isinstance(node, list) and any(_has_class(child, name) for child in node)


def _visit_source(source: _Node, restrictions: Sequence[_Restriction], found: TableConditions) -> None:
    """An equality rejects NULL, so it also restricts the optional side of an outer join."""
    kind, restrictions = source["type"], () if "sample" in source else restrictions
    if (
        kind == "JOIN"
        and source["ref_type"] in ("REGULAR", "CROSS")
        and source["join_type"] in ("INNER", "LEFT", "RIGHT")
    ):
        own = list(_list_restrictions(source.get("condition"), _list_tables(source)))
        for side in ("left", "right"):
            applied = restrictions if source["join_type"] == side.upper() else [*restrictions, *own]
            _visit_source(source[side], [one for one in applied if len(one[0]) == 2], found)
        _visit(source.get("condition"), found)
        return
    alias, renamed = source.get("alias", source.get("table_name")), source.get("column_name_alias", [])
    conditions = [
        Condition(renamed.index(name) if renamed else name, operands)
        for (*qualifier, name), operands in restrictions
        if qualifier in ([], [alias]) and (not renamed or name in renamed)
    ]
    if kind == "BASE_TABLE":
        found.setdefault(source["table_name"], []).append(conditions)
    elif kind == "SUBQUERY" and source["subquery"]["node"]["type"] == "SELECT_NODE":
        _visit_select(source["subquery"]["node"], conditions, found)
    else:
        _visit(list(source.values()), found)


def _list_tables(source: _Node) -> dict[str, _Node]:
    """Return the tables of a FROM clause by their aliases."""
    if source["type"] == "JOIN":
        return _list_tables(source["left"]) | _list_tables(source["right"])
    return {source.get("alias") or source["table_name"]: source} if source["type"] == "BASE_TABLE" else {}


def _list_restrictions(condition: _Node | None, tables: dict[str, _Node]) -> Iterator[_Restriction]:
    match condition:
        case {"type": "CONJUNCTION_AND", "children": children}:
            for child in children:
                yield from _list_restrictions(child, tables)
        case {"type": "CONJUNCTION_OR", "children": children}:
            branches = [dict(_list_restrictions(child, {})) for child in children]
            for names in branches[0]:
                if all(names in branch for branch in branches):
                    yield names, tuple(operand for branch in branches for operand in branch[names])
        case {"type": "COMPARE_EQUAL" | "COMPARE_NOT_DISTINCT_FROM" as kind, "left": left, "right": right}:
            for column, value in ((left, right), (right, left)):
                yield from _restrict(column, [value], tables if kind == "COMPARE_EQUAL" else {})
        case {"type": "COMPARE_IN", "children": [column, *values]}:
            yield from _restrict(column, values, {})


def _restrict(column: _Node, values: Sequence[_Node], tables: dict[str, _Node]) -> Iterator[_Restriction]:
    if not (names := tuple(column.get("column_names", ()))):
        return
    match values:
        case [{"column_names": [alias, name]}] if alias in tables:
            renamed = tables[alias].get("column_name_alias", ())
            yield names, (JoinedColumn(tables[alias]["table_name"], renamed.index(name) if name in renamed else name),)
        case _ if all(map(_is_constant, values)):
            yield names, tuple(map(json.dumps, values))


def _is_constant(node: object) -> bool:
    if not isinstance(node, dict):
        return not isinstance(node, list) or all(map(_is_constant, node))
    is_pure = node.get("class") in (None, "CONSTANT", "PARAMETER", "CAST", "TYPE")
    return (is_pure or node.get("function_name") in _PURE_FUNCTIONS) and all(map(_is_constant, node.values()))


def compute_constants(cursor: duckdb.DuckDBPyConnection, constants: Sequence[str], params: Sequence[object]) -> Row:
    """Return the values of constant operands, given the parameters of their query. Raises duckdb.Error."""
    used: list[object] = []

    def renumber(node: _Node) -> _Node:
        if node.get("class") == "PARAMETER":
            used.append(params[int(node["identifier"]) - 1])
            node["identifier"] = str(len(used))
        return node

    items = [json.loads(constant, object_hook=renumber) for constant in constants]
    select = {"type": "SELECT_NODE", "cte_map": {}, "select_list": items, "from_table": {"type": "EMPTY"}}
    tree = json.dumps({"statements": [{"node": select | {"aggregate_handling": "STANDARD_HANDLING"}}]})
    ((sql,),) = cursor.execute(parse_cached(cursor, "SELECT json_deserialize_sql(CAST($1 AS JSON))"), [tree]).fetchall()
    return fetch_all(cursor.execute(*prepare_query(cursor, sql, used)))[0]
