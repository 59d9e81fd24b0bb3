"""Translate UNION, INTERSECT and EXCEPT, and common table expressions, of which the recursive ones are unions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.paging import list_union_branches
from aurora_mysql.postgresql.translate.comparisons import is_own_equality_key, make_equality_key
from aurora_mysql.postgresql.translate.context import convert_representation
from aurora_mysql.postgresql.translate.native import cast_value
from aurora_mysql.postgresql.translate.scope import Select, SqlScope, Subquery, materialize
from aurora_mysql.postgresql.translate.values import MAX_DIGITS, Value
from aurora_mysql.postgresql.tree import Node

#: By SetOperation.
_OPERATORS = {1: "UNION", 2: "INTERSECT", 3: "EXCEPT"}
_ALWAYS_MATERIALIZE = 1
#: Which rows an operation keeps among equal ones. They are numbered from 1, those of the right side first.
_KEPT_ROWS = {
    "UNION": "{number} = 1",
    "INTERSECT": "{number} = {right} + 1 AND {right} > 0",
    "INTERSECT ALL": "{number} > {right} AND {number} <= 2 * {right}",
    "EXCEPT": "{number} = 1 AND {right} = 0",
    "EXCEPT ALL": "{number} > 2 * {right}",
}


def translate_set_operation(scope: SqlScope, node: Node) -> Select:
    translation, operator = scope.translation, _name_operator(node)
    sides = [_translate_side(scope, side, node) for side in _list_sides(node)]
    unified = [translation.unify(values) for values in zip(*(side.columns for side in sides), strict=True)]
    columns = [values[0] for values in unified]
    items = [[values[at].sql for values in unified] for at in range(len(sides))]
    if scope.query in translation.statement.paging and list_union_branches(scope.query):
        return _unite_in_order(sides, items, columns).bind(translation)
    if operator == "UNION ALL" or all(is_own_equality_key(translation, column) for column in columns):
        sql = f" {operator} ".join(map(Select.to_sql, sides, items, strict=False))
        return Subquery(f"({sql})", columns).bind(translation)
    both = " UNION ALL ".join(side.to_sql([*items[at], str(at)]) for at, side in enumerate(sides))
    keys = _format_keys(scope, columns)
    side = f"c{len(columns)}"
    condition = _KEPT_ROWS[operator].format(
        number=f"row_number() OVER (PARTITION BY {keys} ORDER BY {side}{'' if operator == 'UNION' else ' DESC'})",
        right=f"sum({side}) OVER (PARTITION BY {keys})",
    )
    return Subquery(f"(SELECT * FROM ({both}) QUALIFY {condition})", columns).bind(translation)


def _unite_in_order(sides: Sequence[Select], items: Sequence[Sequence[str]], columns: Sequence[Value]) -> Subquery:
    """Return a UNION ALL whose sort keys are the number of the side, and then the keys of each side."""
    parts = []
    for at, side in enumerate(sides):
        keys = [key if other is side else "NULL" for other in sides for key, _ in other.order]
        parts.append(side.to_sql([*items[at], str(at), *keys]))
    directions = [" ASC", *(direction for side in sides for _, direction in side.order)]
    return Subquery(f"({' UNION ALL '.join(parts)})", columns, directions)


def _format_keys(scope: SqlScope, columns: Sequence[Value]) -> str:
    return ", ".join(make_equality_key(scope.translation, value.with_sql(f"c{at}")) for at, value in enumerate(columns))


def _name_operator(node: Node) -> str:
    return _OPERATORS[node["op"]] + (" ALL" if node["all"] else "")


def _list_sides(node: Node) -> list[Node]:
    """Return the operands. A chain of unions is flattened, because DuckDB limits the depth of a query."""
    left, sides = node["larg"], [node["rarg"]]
    while _OPERATORS[node["op"]] == "UNION" and all(left.get(name) == node[name] for name in ("op", "all", "colTypes")):
        sides.append(left["rarg"])
        left = left["larg"]
    return [left, *reversed(sides)]


def _translate_side(scope: SqlScope, side: Node, operation: Node) -> Select:
    if side["node"] == "RANGETBLREF":
        select = scope.translate_query(scope, scope.get_entry(side["rtindex"])["subquery"])
    else:
        select = translate_set_operation(scope, side)
    known = scope.translation.builtins.types
    oids = [known[oid].base_oid if oid in known else oid for oid in operation["colTypes"] or ()]
    pairs = zip(select.columns, oids, strict=True)
    return select._replace(columns=[scope.translation.to_duckdb(cast_value(scope.translation, *one)) for one in pairs])


def get_cte_name(node: Node) -> str:
    return "".join(str(node["ctename"]).split())  # the tree's white space is unreliable


def translate_ctes(scope: SqlScope) -> str:
    """Add the query's common table expressions to its scope, and return its WITH clause."""
    definitions = []
    for cte in scope.query.get("cteList") or ():
        if cte["search_clause"] or cte["cycle_clause"]:
            raise unsupported("SEARCH or CYCLE", "Keep the path in an array column.")
        if get_cte_name(cte) in scope.ctes:
            raise unsupported("a WITH clause with names that differ only in white space", "Rename one of them.")
        name = scope.translation.make_name()
        if cte["cterecursive"]:
            body = _translate_recursion(scope, cte, name)
        else:
            reader = scope if _is_only_read_in_from(scope.query, cte) else replace(scope, wanted_rows=None)
            body = materialize(scope.translation, scope.translate_query(reader, cte["ctequery"]))
        scope.ctes[get_cte_name(cte)] = body._replace(sql=name)
        is_materialized = cte["ctematerialized"] == _ALWAYS_MATERIALIZE and not cte["cterecursive"]
        definitions.append(f"{name} AS {'MATERIALIZED ' * is_materialized}{body.sql}")
    return f"WITH RECURSIVE {', '.join(definitions)} " if definitions else ""


def _is_only_read_in_from(query: Node, cte: Node) -> bool:
    return cte["cterefcount"] == 1 and any(
        entry.get("ctename") == cte["ctename"] and not entry["ctelevelsup"] for entry in query["rtable"] or ()
    )


def _translate_recursion(outer: SqlScope, cte: Node, name: str) -> Subquery:
    scope, translation = outer.enter(cte["ctequery"]), outer.translation
    prefix, union = translate_ctes(scope), scope.query["setOperations"]
    first = _translate_side(scope, union["larg"], union)
    columns: Sequence[Value] = ()
    wanted = [_widen(scope, column) for column in first.columns]
    while columns != wanted:  # a column is carried if the recursive term changes its scale or length
        columns = wanted
        outer.ctes[get_cte_name(cte)] = Subquery(name, columns)
        step = _translate_side(scope, union["rarg"], union)
        pairs = zip(columns, step.columns, strict=True)
        wanted = [old if old == _widen(scope, new) else Value(old.type_oid) for old, new in pairs]
    sides = [
        side.to_sql([value.sql for value in map(convert_representation, side.columns, columns, strict=False)])
        for side in (first, step)
    ]
    if not union["all"] and not all(is_own_equality_key(translation, column) for column in columns):
        keys = _format_keys(scope, columns)
        sides = [f"SELECT DISTINCT ON ({keys}) * FROM ({side})" for side in sides]
        earlier = f"SELECT row({keys}) AS key FROM recurring.{name}"
        sides[1] += f" ANTI JOIN ({earlier}) earlier ON earlier.key IS NOT DISTINCT FROM row({keys})"
    return Subquery(f"({prefix}{f' {_name_operator(union)} '.join(sides)})", columns)


def _widen(scope: SqlScope, column: Value) -> Value:
    if column.digits and column.is_decimal:
        return Value(column.type_oid, digits=scope.translation.fit_digits(MAX_DIGITS + 1, column.digits.scale))
    return Value(column.type_oid, width=column.width)
