"""Decide from a query's tree for which rows PostgreSQL calls its volatile functions."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from aurora_mysql.postgresql.mirror.builtins import Builtins, Function
from aurora_mysql.postgresql.paging import is_grouped
from aurora_mysql.postgresql.tree import SCALAR, Node, get_type, walk

#: The volatile functions that may be called in any part of a query.
_GENERATORS = (
    "random", "random_normal", "gen_random_uuid", "uuidv4", "uuidv7", "clock_timestamp", "nextval",
    "currval", "lastval",
)  # fmt: skip
_LEVEL_FIELDS = ("varlevelsup", "agglevelsup", "ctelevelsup")
_OTHER_CLAUSES = (
    "rtable", "cteList", "hasWindowFuncs", "hasTargetSRFs", "sortClause", "distinctClause", "limitCount", "limitOffset",
)  # fmt: skip


def has_effects(function: Function) -> bool:
    """Return True for a built-in function that only the outermost select list may call, such as setval()."""
    return function.is_volatile and function.name not in _GENERATORS and "." not in function.name


def is_counted(function: Function) -> bool:
    """Return True if a later statement could tell how often the function was called."""
    return function.name == "nextval" or has_effects(function) or (function.is_volatile and function.may_use_tables)


def list_functions(root: object, builtins: Builtins) -> Iterator[Function]:
    """Yield the function of each call and operator in an expression."""
    oids = (node.get("funcid") or node.get("opfuncid") or 0 for node in walk(root))
    return filter(None, map(builtins.functions.get, oids))


def has_counted_calls(root: object, builtins: Builtins) -> bool:
    return any(map(is_counted, list_functions(root, builtins)))


def calls_nextval(root: object, builtins: Builtins) -> bool:
    return any(function.name == "nextval" for function in list_functions(root, builtins))


def reads_all_input(query: Node) -> bool:
    """Return True if a query needs all rows of its FROM clause for its first row."""
    return is_grouped(query) or any(query.get(name) for name in ("sortClause", "distinctClause", "hasWindowFuncs"))


def find_only_source(query: Node) -> int:
    """Return the range table index of the source of which a query returns each row as it arrives, or 0."""
    tree = query.get("jointree") or {}
    items = tree.get("fromlist") or []
    if len(items) != 1 or tree["quals"] or query["hasTargetSRFs"] or reads_all_input(query):
        return 0
    return int(items[0].get("rtindex", 0)) if items[0]["node"] == "RANGETBLREF" else 0


def is_one_row(query: Node) -> bool:
    """Return True for a query without FROM, which evaluates each of its expressions once at most."""
    return not (query.get("rtable") or query.get("hasTargetSRFs"))


def is_correlated(item: object, depth: int = 0) -> bool:
    """Return True if `item` reads a column of a query around it."""
    if isinstance(item, list):
        return any(is_correlated(member, depth) for member in item)
    if not isinstance(item, dict):
        return False
    is_outer = bool(item.get("varlevelsup", -1) >= depth)
    return is_outer or is_correlated(list(item.values()), depth + (item["node"] == "QUERY"))


def inline_subquery(outer: Node, node: Node, builtins: Builtins) -> Node | None:
    """Return a subquery without FROM as an expression of `outer`, if that has the same counted calls.

    The expression is evaluated only where it is needed. PostgreSQL runs an uncorrelated subquery only once.
    """
    query = node["subselect"]
    if node["subLinkType"] != SCALAR or is_grouped(query) or any(query.get(name) for name in _OTHER_CLAUSES):
        return None
    if not has_counted_calls(query, builtins) or not (is_correlated(query) or (outer and is_one_row(outer))):
        return None
    value, condition = _move_out([query["targetList"][0]["expr"], query["jointree"]["quals"]], 0)
    if condition is None:
        return dict(value)
    if not (type_oid := get_type(value)):
        return None
    return {
        "node": "CASEEXPR",
        "casetype": type_oid,
        "arg": None,
        "args": [{"node": "CASEWHEN", "expr": condition, "result": value}],
        "defresult": {"node": "CONST", "consttype": type_oid, "constisnull": True},
    }


def _move_out(item: Any, depth: int) -> Any:
    """Return an expression for the query around its own."""
    if isinstance(item, list):
        return [_move_out(member, depth) for member in item]
    if not isinstance(item, dict):
        return item
    depth += item["node"] == "QUERY"
    return {
        name: value - (value > depth) if name in _LEVEL_FIELDS else _move_out(value, depth)
        for name, value in item.items()
    }
