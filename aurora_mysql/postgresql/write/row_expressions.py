"""Evaluate the expressions of a write for one row at a time, so that their functions can read and write tables."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.demand import LateParameter
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.expressions import Expressions, QueryScope, Readers, Texts
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import RowBatch, Session
from aurora_mysql.postgresql.translate.call_counts import inline_subquery
from aurora_mysql.postgresql.translate.subqueries import find_outer_nodes
from aurora_mysql.postgresql.tree import ARRAY, ASSIGNMENT_PARAM, CLIENT_PARAM, SCALAR, SELECT, Node, get_type, walk
from aurora_mysql.postgresql.write.row_order import find_calls
from aurora_mysql.postgresql.write.with_clause import list_references
from aurora_mysql.redo.record import Row

#: No range table entry has these indexes. They stand for the values of subqueries, and for those of a search.
_SUBQUERY_INDEX, _INPUT_INDEX = -1, -2


class Execution:
    """One execution of a statement. It keeps the values of the subqueries that don't depend on the row."""

    def __init__(self, session: Session, params: Parameters, late_parameter: LateParameter | None = None) -> None:
        self.session, self.params, self._late_parameter = session, params, late_parameter
        self.constants: dict[object, str | None] = {}
        self.time_slice = TimeSlice(session.ctx)

    async def prepare_queries(self, names: frozenset[str]) -> None:
        """Compute the parameter that these WITH queries need, unless it has its value."""
        if (late := self._late_parameter) is not None and not late.readers.isdisjoint(names):
            self._late_parameter = None
            self.params = [*self.params[:-1], await late.compute()]


class _Subquery:
    """The row executor runs a subquery with the row's columns as further parameters. If it declines, DuckDB does."""

    def __init__(self, scope: QueryScope, node: Node, readers: Readers) -> None:
        self._general = Expressions(scope, [node], readers)
        outer = list(find_outer_nodes(node))
        self._is_constant = not outer
        columns = {(one.get("varno", 0), one.get("varattno", 0)): one.get("vartype", 0) for one in outer}
        self._readers = [readers[key] for key in columns if key in readers]
        self._rows: RowQuery | None = None
        if len(self._readers) == len(columns):
            statement = scope.statement
            numbers = {key: number for number, key in enumerate(columns, len(statement.param_types) + 1)}
            statement = replace(statement, param_types=(*statement.param_types, *columns.values()))
            value = _replace_columns(node, numbers, 0)
            self._rows = RowQuery.try_build(statement, scope.builtins, scope.time_zone, _select(scope, value), [value])

    async def evaluate(self, execution: Execution, row: Row) -> str | None:
        if self in execution.constants:
            return execution.constants[self]
        session, params = execution.session, execution.params
        inputs = [*params, *(read(row) for read in self._readers)]
        rows = None if self._rows is None else await self._rows.fetch(session, inputs)
        text: str | None = (rows or await self._general.evaluate(session, params, [row]))[0][0]
        if self._is_constant:
            execution.constants[self] = text
        return text


def _select(scope: QueryScope, value: Node) -> Node:
    """Return a query of one value, which can use the statement's WITH queries."""
    lists = ("rtable", "returningList", "onConflict", "groupClause", "groupingSets", "havingQual", "sortClause")
    return {
        **scope.tree,
        **dict.fromkeys([*lists, "windowClause", "distinctClause", "limitCount", "limitOffset", "rowMarks"]),
        **dict.fromkeys(["hasAggs", "hasWindowFuncs", "hasTargetSRFs"], False),
        "commandType": SELECT,
        "resultRelation": 0,
        "jointree": {"node": "FROMEXPR", "fromlist": None, "quals": None},
        "targetList": [{"node": "TARGETENTRY", "expr": value, "ressortgroupref": 0, "resjunk": False}],
    }


def _replace_columns(item: Any, numbers: Mapping[tuple[int, int], int], depth: int) -> Any:
    if isinstance(item, list):
        return [_replace_columns(member, numbers, depth) for member in item]
    if not isinstance(item, dict):
        return item
    if item["node"] == "VAR" and item["varlevelsup"] == depth:
        number, own = numbers[item["varno"], item["varattno"]], {"paramtype": item["vartype"], "paramtypmod": -1}
        return {"node": "PARAM", "paramkind": CLIENT_PARAM, "paramid": number, **own, "location": -1}
    depth += item["node"] == "QUERY"
    return {name: _replace_columns(value, numbers, depth) for name, value in item.items()}


class RowExpressions:
    """A list of expressions. Its subqueries run first, because code can't run statements while they do."""

    def __init__(self, scope: QueryScope, nodes: Sequence[Node], readers: Readers | None = None) -> None:
        self._scope, self._readers = scope, {**scope.readers, **(readers or {})}
        self._subqueries: list[_Subquery] = []
        self.calls = find_calls(scope, list(nodes))
        is_shared = any(one.get("paramkind") == ASSIGNMENT_PARAM for one in walk(list(nodes)))
        # The subquery of `SET (a, b) = (...)` is in a hidden entry of the clause, and not in the expressions.
        entries = (scope.tree["onConflict"] or {}).get("onConflictSet") if is_shared else None
        hidden = [entry for entry in entries or () if entry["resjunk"]]
        self._with_queries = frozenset(list_references([*nodes, *hidden], 0))
        # A subquery that is assigned to several columns would run for each of them.
        is_whole = not self.calls and is_shared
        outer = nodes if is_whole else self._replace_subqueries(list(nodes))
        count = len(self._subqueries)
        values = {(_SUBQUERY_INDEX, at + 1): itemgetter(at - count) for at in range(count)}
        self._outer = Expressions(scope, outer, {**self._readers, **values})

    def _replace_subqueries(self, item: Any) -> Any:
        if isinstance(item, list):
            return list(map(self._replace_subqueries, item))
        if not isinstance(item, dict):
            return item
        if item["node"] != "SUBLINK" and item.get("paramkind") != ASSIGNMENT_PARAM:
            return {name: self._replace_subqueries(value) for name, value in item.items()}
        if item["node"] == "SUBLINK" and (inlined := inline_subquery({}, item, self._scope.builtins)):
            return self._replace_subqueries(inlined)
        if not (type_oid := find_input_type(item, self._scope.builtins)):
            return item
        self._subqueries.append(_Subquery(self._scope, item, self._readers))
        return make_column(_SUBQUERY_INDEX, len(self._subqueries), type_oid)

    async def _extend(self, execution: Execution, row: Row) -> Row:
        return (*row, *[await one.evaluate(execution, row) for one in self._subqueries])

    async def evaluate(self, execution: Execution, row: Row) -> Texts:
        if self._with_queries:
            await execution.prepare_queries(self._with_queries)
        rows = [await self._extend(execution, row)]
        return (await self._outer.evaluate(execution.session, execution.params, rows))[0]

    async def encode(self, execution: Execution, row: Row, formats: Sequence[int]) -> RowBatch:
        rows = [await self._extend(execution, row)]
        return await self._outer.encode(execution.session, execution.params, rows, formats)


def find_input_type(node: Node, builtins: Builtins) -> int:
    """Return the type of a value that is to be passed on as text, or 0 if that is not possible."""
    if node["node"] != "SUBLINK":
        own: int = node.get("aggtype") or node.get("wintype") or get_type(node)
        return 0 if own in (types.RECORD, types.RECORD_ARRAY) or own not in builtins.types else own
    if node["subLinkType"] not in (SCALAR, ARRAY):
        return types.BOOL
    own = find_input_type(node["subselect"]["targetList"][0]["expr"], builtins)
    return own if node["subLinkType"] == SCALAR or not own else builtins.get_type(own).array_oid or own


class SearchedColumns:
    """The columns that a query must find for expressions which are computed later. In a row, they begin at `start`."""

    def __init__(self, start: int, stored_index: int = 0) -> None:
        self._start, self._stored_index = start, stored_index
        self.nodes: list[Node] = []
        self.readers: dict[tuple[int, int], Callable[[Row], str | None]] = {}

    def add_columns(self, root: object) -> None:
        for node in find_outer_nodes(root):
            if node["node"] == "VAR" and node["varno"] != self._stored_index:
                self._add((node["varno"], node["varattno"]), {**node, "varlevelsup": 0})

    def take(self, nodes: Sequence[Node], is_input: Callable[[Node], bool] = lambda _: False) -> list[Node]:
        """Return expressions in which whole rows, and each part that `is_input`, have become such columns."""

        def convert(item: Any) -> Any:
            if isinstance(item, list):
                return list(map(convert, item))
            if not isinstance(item, dict) or item["node"] == "QUERY":
                return item
            if item.get("varattno") != 0 and not is_input(item):
                return {name: convert(value) for name, value in item.items()}
            key = _INPUT_INDEX, len(self.nodes) + 1
            self._add(key, item)
            return make_column(*key, item.get("aggtype") or item.get("wintype") or get_type(item))

        converted: list[Node] = convert(list(nodes))
        self.add_columns(converted)
        return converted

    def _add(self, key: tuple[int, int], node: Node) -> None:
        if key not in self.readers:
            self.readers[key] = itemgetter(self._start + len(self.nodes))
            self.nodes.append(node)


def make_column(index: int, number: int, type_oid: int) -> Node:
    return {"node": "VAR", "varno": index, "varattno": number, "varlevelsup": 0, "vartype": type_oid, "vartypmod": -1}


async def meets_conditions(execution: Execution, conditions: Sequence[RowExpressions], row: Row) -> bool:
    for condition in conditions:
        if await condition.evaluate(execution, row) != ["t"]:
            return False
    return True
