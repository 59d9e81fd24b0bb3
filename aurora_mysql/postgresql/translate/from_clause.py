"""Translate FROM and WHERE."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.translate.call_counts import calls_nextval, has_counted_calls, is_one_row
from aurora_mysql.postgresql.translate.conditions import list_operands
from aurora_mysql.postgresql.translate.scope import Select, SqlScope, Subquery, materialize
from aurora_mysql.postgresql.translate.set_functions import translate_function_scan
from aurora_mysql.postgresql.translate.set_operations import get_cte_name, translate_set_operation
from aurora_mysql.postgresql.translate.tables import translate_relation
from aurora_mysql.postgresql.translate.varying_code import may_call_nextval, may_leave_effects
from aurora_mysql.postgresql.tree import RTE_CTE, RTE_FUNCTION, RTE_RELATION, RTE_SUBQUERY, RTE_VALUES, Node, walk

#: By JoinType.
_JOINS = ("INNER", "LEFT", "FULL", "RIGHT")


def translate_rows(scope: SqlScope, guards: Sequence[str]) -> str:
    """Add the columns of the query's relations to its scope, and return its FROM and WHERE clauses.

    `scope.wanted_rows` applies to the sources, and `guards` are further conditions.
    """
    if operation := scope.query.get("setOperations"):
        leftmost = operation
        while "larg" in leftmost:
            leftmost = leftmost["larg"]
        return f" FROM {_add_columns(scope, leftmost['rtindex'], translate_set_operation(scope, operation))}"
    tree = scope.query.get("jointree") or {}
    items = [_translate_item(scope, item) for item in tree.get("fromlist") or ()]
    conditions = [*guards, *([_translate_condition(scope, tree["quals"])] if tree.get("quals") else [])]
    return (f" FROM {', '.join(items)}" if items else "") + (f" WHERE {' AND '.join(conditions)}" if conditions else "")


def _translate_condition(scope: SqlScope, node: Node) -> str:
    """Translate WHERE or ON. As PostgreSQL usually does, it calls nextval() and the like after the other tests."""
    builtins, wanted_rows, scope = scope.translation.builtins, scope.wanted_rows, replace(scope, wanted_rows=None)
    if not has_counted_calls(node, builtins):
        return scope.translate_sql(node)
    if wanted_rows is not None and not is_one_row(scope.query):
        catalog = scope.translation.statement.schema.catalog
        scope.translation.has_early_calls |= calls_nextval(node, builtins) or may_call_nextval(node, builtins, catalog)
        scope.translation.has_early_calls |= may_leave_effects(node, builtins, catalog)
    if node.get("boolop") != "and":
        return scope.translate_sql(node)
    operands = sorted(list_operands(node), key=lambda one: has_counted_calls(one, builtins))
    first = [scope.translate_sql(one) for one in operands if not has_counted_calls(one, builtins)]
    return " AND ".join([*first, scope.translate_sql({**node, "args": operands})])


def find_leading_array(scope: SqlScope) -> int:
    """Return the range table index of a call of unnest() with which the outermost query's join begins, or 0.

    Applications pass batches in this way, and expect their rows to get serial ids in the order of the array. MERGE
    keeps the order of any source, and names that in "orderedSource".
    """
    if "orderedSource" in scope.query:
        return int(scope.query["orderedSource"])
    items = (scope.query.get("jointree") or {}).get("fromlist")
    is_outermost = scope.parent is not None and scope.parent.parent is None
    if not is_outermost or not items or (len(items) == 1 and "larg" not in items[0]):
        return 0
    first = items[0]
    while "larg" in first:
        first = first["larg"]
    calls = [one["funcexpr"] for one in scope.get_entry(first["rtindex"]).get("functions") or ()]
    functions = [scope.translation.builtins.functions.get(call.get("funcid", 0)) for call in calls]
    return int(first["rtindex"]) if functions and all(one and one.name == "unnest" for one in functions) else 0


def _translate_item(scope: SqlScope, node: Node) -> str:
    if node["node"] == "JOINEXPR":
        left, right = _translate_item(scope, node["larg"]), _translate_item(scope, node["rarg"])
        condition = _translate_condition(scope, node["quals"]) if node["quals"] else "true"
        return f"({left} {_JOINS[node['jointype']]} JOIN {right} ON {condition})"
    index = node["rtindex"]
    entry = scope.get_entry(index)
    if entry["rtekind"] == RTE_RELATION:
        item = translate_relation(scope, index, entry)
        if index == find_leading_array(scope) and (alias := scope.table_aliases.get(index)):
            table = scope.translation.statement.schema.relations[entry["relid"]].source
            assert isinstance(table, Table)
            scope.source_orders[index] = [(f"{alias}.c{at}", " ASC") for at in table.key_positions]
        return item
    # DuckDB recognizes a lateral reference without the keyword.
    subquery = _translate_entry(scope, entry)
    if index == find_leading_array(scope) and not subquery.directions:
        numbered = f"(SELECT *, row_number() OVER () AS c{len(subquery.columns)} FROM {subquery.sql})"
        subquery = Subquery(numbered, subquery.columns, [" ASC"])
    if not any(node.get("varattno") == 0 for node in walk(scope.query)):
        return _add_columns(scope, index, subquery.bind(scope.translation))
    select = subquery._replace(sql=f"(SELECT *, true AS is_present FROM {subquery.sql})").bind(scope.translation)
    scope.markers[index] = f"{select.source.rpartition(' ')[2]}.is_present"
    return _add_columns(scope, index, select)


def _add_columns(scope: SqlScope, index: int, select: Select) -> str:
    scope.add_columns(index, select.columns)
    scope.source_orders[index] = select.order
    return select.source


def _translate_entry(scope: SqlScope, entry: Node) -> Subquery:
    kind = entry["rtekind"]
    if kind == RTE_SUBQUERY:
        return materialize(scope.translation, scope.translate_query(scope, entry["subquery"]))
    if kind == RTE_CTE:
        cte = scope.get_ancestor(entry["ctelevelsup"]).ctes.get(get_cte_name(entry))
        if cte is None:
            raise unsupported("a recursive reference in a nested WITH", "Move that WITH into the recursive term.")
        return cte
    scope = replace(scope, wanted_rows=None)
    if kind == RTE_FUNCTION:
        return translate_function_scan(scope, entry)
    if kind != RTE_VALUES:
        raise unsupported("XMLTABLE or JSON_TABLE together with user tables")
    columns = [
        scope.translation.unify(scope.translate_all(nodes)) for nodes in zip(*entry["values_lists"], strict=True)
    ]
    rows = ", ".join(f"({', '.join(value.sql for value in row)})" for row in zip(*columns, strict=True))
    names = ", ".join(f"c{at}" for at in range(len(columns)))
    return Subquery(f"(SELECT * FROM (VALUES {rows}) list({names}))", [values[0] for values in columns])
