"""Plan the statements that need no scan: lookups by an index, and writes of the rows that they list or look up."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.planner import plan_query
from aurora_mysql.postgresql.query.privileges import check_privileges, collect_privileges
from aurora_mysql.postgresql.rows.compiler import SORT_KEYS
from aurora_mysql.postgresql.rows.expressions import MAX_INLINE_CHARS, Expressions, Scope, map_rows
from aurora_mysql.postgresql.rows.lookup import Lookup, plan_lookup
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Outcome, Plan, Session, Statement
from aurora_mysql.postgresql.tree import INSERT, SELECT, Node
from aurora_mysql.postgresql.write.planner import plan_write
from aurora_mysql.redo.record import Row

_GENERAL_FEATURES = (
    "hasAggs", "hasWindowFuncs", "hasTargetSRFs", "hasSubLinks", "cteList", "groupClause", "groupingSets",
    "havingQual", "distinctClause", "rowMarks", "setOperations", "limitOption",
)  # fmt: skip
#: A column, whether it is descending, and whether NULL comes first.
_SortKey = tuple[ColumnCodec, bool, bool]


async def plan_short(session: Session, statement: Statement) -> Plan | None:
    """Return the plan of a short statement, or None for any other."""
    tree = statement.tree
    if tree is None or len(statement.sql) > MAX_INLINE_CHARS or any(tree[name] for name in _GENERAL_FEATURES):
        return None
    if tree["commandType"] == INSERT:
        return None if tree["jointree"]["fromlist"] else await plan_write(session, statement)
    entry = tree["rtable"][0]
    relation = statement.schema.relations.get(entry.get("relid"))
    if relation is None or not isinstance(relation.source, Table) or entry["tablesample"]:
        return None
    scope = Scope(statement, await load_builtins(session.mirror, statement.schema.added), 1)
    lookup = plan_lookup(scope)
    if lookup is None:
        return None
    if tree["commandType"] != SELECT:
        return await plan_write(session, statement)
    order = [_plan_sort_key(scope, clause) for clause in tree["sortClause"] or ()]
    return None if None in order else ShortSelect(scope, lookup, [key for key in order if key is not None])


def _plan_sort_key(scope: Scope, clause: Node) -> _SortKey | None:
    entry = next(entry for entry in scope.tree["targetList"] if entry["ressortgroupref"] == clause["tleSortGroupRef"])
    codec, operator = scope.codecs.get(entry["expr"].get("varattno")), scope.builtins.operators[clause["sortop"]]
    if codec is None or codec.attribute.type_oid not in SORT_KEYS or operator not in ("<", ">"):
        return None
    return codec, operator == ">", clause["nulls_first"]


class ShortSelect:
    """A query of one table by an index. It runs as a general query whenever the row store declines."""

    def __init__(self, scope: Scope, lookup: Lookup, order: Sequence[_SortKey]) -> None:
        tree = scope.tree
        self._statement, self._lookup, self._order = scope.statement, lookup, order
        self._needs = collect_privileges(scope.statement)
        self._columns = Expressions(scope, [e["expr"] for e in tree["targetList"] or () if not e["resjunk"]])
        self._limits = {name: Expressions(scope, [tree[name]]) for name in ("limitOffset", "limitCount") if tree[name]}
        self._general: Plan | None = None

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_privileges(session, self._needs)
        rows = await self._find_rows(session, params)
        if rows is None:
            self._general = self._general or await plan_query(session, self._statement)
            return await self._general.run(session, params, formats)
        return Outcome("SELECT", await self._columns.encode(session, params, rows, formats))

    async def _find_rows(self, session: Session, params: Parameters) -> list[Row] | None:
        rows = await self._lookup.find(session, params)
        if rows is None:
            return None
        for codec, is_descending, has_nulls_first in reversed(self._order):
            keys = await map_rows(session, partial(_rank, codec, has_nulls_first == is_descending), rows)
            rows = [rows[at] for at in sorted(range(len(rows)), key=keys.__getitem__, reverse=is_descending)]
        for name, limit in self._limits.items():
            ((text,),) = await limit.evaluate(session, params, [()])
            count = None if text is None else int(text)
            if count is not None and count < 0:
                return None  # the general plan reports the error
            rows = rows[count:] if name == "limitOffset" else rows[:count]
        return rows


def _rank(codec: ColumnCodec, is_null_highest: bool, row: Row) -> tuple[Any, ...]:
    text = codec.format(row[codec.attribute.position])
    return (is_null_highest,) if text is None else (not is_null_highest, SORT_KEYS[codec.attribute.type_oid](text))
