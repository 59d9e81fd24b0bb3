"""Decide which queries get a complete order, so that their pages fit together whichever plan or executor serves each.

Groups are ordered by their keys. Other rows come in the order in which the planner's reference plan reads them, which
costs nothing if that plan runs. The row binder records that order for DuckDB. If it can't bind a statement, DuckDB
serves every page, and uses the primary keys. UNION ALL has the rows of one branch after those of the other.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import View
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.tree import RTE_FUNCTION, SKIP_LOCKED, WITH_TIES, Node, is_row_independent, walk

#: Each term has a range table index, a position in `Table.columns` or ROW_NUMBER, and whether it descends.
ReadOrder = Sequence[tuple[int, int, bool]]
#: SetOperation.
_UNION = 1
_STREAMED_FORMS = ("hasRecursive", "hasTargetSRFs", "hasWindowFuncs", "setOperations", "values_lists")


class Paging:
    """Knows a query by its FROM clause, which the copies of its node share."""

    def __init__(self, tree: Node | None, schema: MirrorSchema) -> None:
        self._orders: dict[int, ReadOrder | None] = {}
        queries = [node for node in walk(tree) if node["node"] == "QUERY"]
        self._ctes: dict[str, list[Node]] = {}
        for cte in (cte for query in queries for cte in query["cteList"] or ()):
            self._ctes.setdefault(cte["ctename"], []).append(cte["ctequery"])
        for query in queries:
            if _is_limited(query) and self._needs_order(query, schema):
                self._add(query)

    def __contains__(self, query: Node) -> bool:
        return id(query.get("jointree")) in self._orders

    def get_order(self, query: Node) -> ReadOrder | None:
        return self._orders[id(query["jointree"])]

    def set_order(self, query: Node, order: ReadOrder) -> None:
        self._orders[id(query["jointree"])] = order

    def _needs_order(self, query: Node, schema: MirrorSchema) -> bool:
        is_queue = any(mark["waitPolicy"] == SKIP_LOCKED for mark in query["rowMarks"] or ())
        if is_queue or query["limitOption"] == WITH_TIES or is_row_independent(query["targetList"]):
            return False
        return bool(query["sortClause"]) or is_grouped(query) or not self._must_stream(query, schema, set())

    def _must_stream(self, query: Node, schema: MirrorSchema, seen: set[int]) -> bool:
        """Return True if a query may have far more rows than its tables, or an order of its own, so no sort is safe."""
        seen.add(id(query))
        tables, entries = query["jointree"]["fromlist"] or (), query["rtable"] or ()
        relations = filter(None, (schema.relations.get(entry.get("relid")) for entry in entries))
        return (
            len(tables) > 1
            or any(node["node"] == "JOINEXPR" and not node["quals"] for node in walk(tables))
            or any(node.get(name) for node in (query, *entries) for name in _STREAMED_FORMS)
            or any(entry["rtekind"] == RTE_FUNCTION for entry in entries)
            or any(isinstance(relation.source, View) for relation in relations)
            or any(
                id(inner) not in seen and self._must_stream(inner, schema, seen) for inner in self._list_sources(query)
            )
        )

    def _add(self, query: Node) -> None:
        self._orders[id(query["jointree"])] = None
        has_own_order = is_grouped(query) or (query["setOperations"] and not list_union_branches(query))
        for inner in () if has_own_order else self._list_sources(query):
            if inner not in self and not _is_limited(inner):
                self._add(inner)

    def _list_sources(self, query: Node) -> list[Node]:
        entries = query["rtable"] or ()
        ctes = [cte for entry in entries for cte in self._ctes.get(entry.get("ctename"), ())]
        return [entry["subquery"] for entry in entries if entry.get("subquery")] + ctes


def is_grouped(query: Node) -> bool:
    return any(query.get(field) for field in ("hasAggs", "groupClause", "groupingSets", "havingQual"))


def list_union_branches(query: Node) -> list[int]:
    """Return the range table indexes of a chain of UNION ALL, and none for any other query."""
    top: Node = query.get("setOperations") or {}
    node = top
    sides = []
    while node and node["node"] != "RANGETBLREF":
        if node["op"] != _UNION or not node["all"] or node["colTypes"] != top["colTypes"]:
            return []
        sides.append(node["rarg"])
        node = node["larg"]
    is_flat = node and all(side["node"] == "RANGETBLREF" for side in sides)
    return [side["rtindex"] for side in (node, *reversed(sides))] if is_flat else []


def list_tie_clauses(query: Node) -> list[Node] | None:
    """Return the SORTGROUPCLAUSEs that must follow ORDER BY, or None if the order of reading breaks the ties."""
    sorted_by = {clause["tleSortGroupRef"] for clause in query["sortClause"] or ()}
    keys = query["distinctClause"] or query["groupClause"] or ()
    missing = [clause for clause in keys if clause["tleSortGroupRef"] not in sorted_by]
    return missing if is_grouped(query) or (keys and not missing) or query["hasDistinctOn"] else None


def _is_limited(query: Node) -> bool:
    return any(count and not count.get("constisnull") for count in (query["limitCount"], query["limitOffset"]))
