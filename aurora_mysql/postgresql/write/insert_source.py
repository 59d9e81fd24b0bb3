"""Read the query of INSERT. Where PostgreSQL would, a row's functions are called after the previous insertion."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing, nullcontext
from dataclasses import replace
from functools import cached_property
from typing import Self

from aurora_mysql.engine.transaction.write_input import RowCollector, WriteInput, read_batches
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import Token, tokenize
from aurora_mysql.postgresql.messages import TEXT
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.query.late_calls import calls_volatile_code
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.expressions import QueryScope, Scope, map_rows
from aurora_mysql.postgresql.rows.results import open_batches, split_rows, split_values
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Batch, Statement, change_write_context
from aurora_mysql.postgresql.translate.call_counts import reads_all_input
from aurora_mysql.postgresql.translate.scope import identify
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.postgresql.write.next_values import NextValues
from aurora_mysql.postgresql.write.row_expressions import (
    Execution,
    RowExpressions,
    SearchedColumns,
    find_input_type,
    meets_conditions,
)
from aurora_mysql.postgresql.write.row_order import (
    can_pass_inputs,
    find_calls,
    remove_constant_queries,
    split_condition,
)
from aurora_mysql.redo.record import Row

_QUERY_KEYWORDS = ("SELECT", "VALUES", "TABLE", "WITH")
#: With one of these, a query evaluates WHERE for all its rows before it returns the first.
_BLOCKING_CLAUSES = ("sortClause", "groupClause", "groupingSets", "hasAggs", "hasWindowFuncs", "distinctClause")
_UNION = 1
#: A union converts one of these types to another without changing the text.
_EXACT_NUMBERS = frozenset((types.INT2, types.INT4, types.INT8, types.NUMERIC))


class InsertSource:
    """`query` is the node of the query in the tree of INSERT."""

    def __init__(self, scope: Scope, query: Node) -> None:
        self._scope, self._sql = scope, extract_query(scope.statement.sql)
        self.calls = find_calls(scope, query)
        clauses = [[one["targetList"], one["jointree"]] for one in walk(query) if one["node"] == "QUERY"]
        self._calls_code = calls_volatile_code(clauses, scope.builtins)
        self._streams_code = streams_volatile_code(query, scope.builtins)
        self._splits: tuple[Statement, list[_SplitQuery]] | None = None

    async def read(self, execution: Execution, *, is_row_wise: bool) -> AsyncGenerator[list[Row]]:
        """Yield batches of texts. The caller inserts each batch before it asks for the next."""
        query = await execution.session.analyse(self._sql, self._scope.statement.param_types)
        searches = await self._search(execution, query) if is_row_wise and self.calls else []
        for split, found in searches:
            async for batch in read_batches(found):
                if not split.has_calls:
                    yield [inputs[:-1] for inputs in batch]
                    continue
                for inputs in list(batch):
                    if (row := await split.compute(execution, inputs)) is not None:
                        yield [row]
        if not searches:
            async with aclosing(self._read_whole(execution, query)) as batches:
                async for rows in batches:
                    yield rows

    async def _search(self, execution: Execution, query: Statement) -> list[tuple[_SplitQuery, WriteInput]]:
        """Return the inputs of the calls for each branch of the query, or nothing if only the whole query can run."""
        if self._splits is None or self._splits[0] is not query:
            builtins, zone = self._scope.builtins, self._scope.time_zone
            built = [_SplitQuery.try_build(QueryScope(one, builtins, zone)) for one in _list_branches(query, builtins)]
            splits = list(filter(None, built)) if all(built) else []
            self._splits = query, splits if any(one.has_calls for one in splits) else []
        searches = []
        for split in self._splits[1]:
            if (found := await split.find(execution)) is None:
                return []
            searches.append((split, await found.finish()))
        return searches

    async def _read_whole(self, execution: Execution, query: Statement) -> AsyncGenerator[list[Row]]:
        """Read the whole result first, since the transaction cannot write while it has an open query."""
        session = execution.session
        found, row_count = RowCollector(session.executor.engine), 0
        watched = Batch(self._scope.table, session.write_context.view)
        with change_write_context(session, batch=watched) if self._calls_code or self._streams_code else nullcontext():
            outcome = await session.execute(query, execution.params, [TEXT] * len(query.fields or ()))
            async with open_batches(outcome) as batches:
                async for batch in batches:
                    row_count += batch.row_count
                    await found.add([(bytes(batch.data),)])
        watched.check(row_count)
        watched.is_computed = True
        with change_write_context(session, batch=watched) if self._streams_code and row_count > 1 else nullcontext():
            async for spooled in read_batches(await found.finish()):
                for messages in (part for (data,) in spooled for part in split_rows(data)):
                    yield await map_rows(session, _decode_row, messages)


def streams_volatile_code(query: Node, builtins: Builtins) -> bool:
    """Return True if PostgreSQL may call a function that uses tables after a query has returned its first row."""
    return calls_volatile_code(_list_streamed(query), builtins)


def _list_streamed(query: Node) -> list[Node]:
    """Return the expressions and queries that PostgreSQL evaluates after a query has returned its first row."""
    sources = [one["subquery"] for one in query["rtable"] or () if one.get("subquery")]
    if operation := query["setOperations"]:
        is_appended = operation["op"] == _UNION and operation["all"] and not query["sortClause"]
        return [*_list_streamed(sources[0]), *sources[1:]] if is_appended else []
    if not (query["rtable"] or query["hasTargetSRFs"]) or (query["hasAggs"] and not query["groupClause"]):
        return []
    nodes = [one for one in query["targetList"] or () if not one["ressortgroupref"]]
    if reads_all_input(query):
        return list(remove_constant_queries(nodes))
    nodes += [query["jointree"], *(one.get("values_lists") for one in query["rtable"] or ())]
    return [*remove_constant_queries(nodes), *(node for source in sources for node in _list_streamed(source))]


def _list_branches(query: Statement, builtins: Builtins) -> list[Statement]:
    """Return the branches of UNION ALL if their texts are those of the result, and otherwise the query itself."""
    tree = query.tree
    assert tree is not None
    nodes = list(walk(tree["setOperations"]))
    is_appended = all(one["op"] == _UNION and one["all"] for one in nodes if one["node"] == "SETOPERATIONSTMT")
    if not nodes or not is_appended or any(map(tree.get, ("sortClause", "limitCount", "limitOffset", "cteList"))):
        return [query]
    branches = [one["subquery"] for one in tree["rtable"] if one.get("subquery")]
    wanted = [one["expr"]["vartype"] for one in tree["targetList"] or ()]
    for branch in branches:
        own = [find_input_type(one["expr"], builtins) for one in branch["targetList"] or () if not one["resjunk"]]
        if not all(one == other or {one, other} <= _EXACT_NUMBERS for one, other in zip(own, wanted, strict=True)):
            return [query]
    return [replace(query, tree=branch) for branch in branches]


class _SplitQuery:
    """A search for the inputs of the calls in a query's select list and WHERE, which are then made row by row."""

    def __init__(self, scope: QueryScope, tree: Node, conditions: list[Node], late: list[Node]) -> None:
        self._scope, self.has_calls = scope, bool(conditions or late)
        targets = [one for one in tree["targetList"] or () if not one["resjunk"]]
        #: For each column of the result, whether it is computed after the search.
        self._are_late = [any(one is other for other in late) for one in targets]
        early = [one["expr"] for one, is_late in zip(targets, self._are_late, strict=True) if not is_late]
        keys = [one for one in tree["targetList"] or () if one["ressortgroupref"]]
        key_texts = {identify(one["expr"]) for one in keys if one["expr"]["node"] != "CONST"}

        def is_input(node: Node) -> bool:
            return (
                node["node"] in ("AGGREF", "WINDOWFUNC") or bool(node.get("funcretset")) or identify(node) in key_texts
            )

        columns = SearchedColumns(len(early))
        conditions, values = columns.take(conditions), columns.take([one["expr"] for one in late], is_input)
        self._conditions = [RowExpressions(scope, [one], columns.readers) for one in conditions]
        next_values = NextValues.try_build(scope, values, columns.readers)
        self._values = next_values or RowExpressions(scope, values, columns.readers)
        self.can_pass_inputs = all(find_input_type(one, scope.builtins) for one in columns.nodes)
        self._outputs = [*early, *columns.nodes]
        entries = [
            {"node": "TARGETENTRY", "expr": one, "ressortgroupref": 0, "resjunk": False} for one in self._outputs
        ]
        self._tree = {**tree, "targetList": [*entries, *({**key, "resjunk": True} for key in keys)]}
        self._rows = RowQuery.try_build(scope.statement, scope.builtins, scope.time_zone, self._tree, self._outputs)

    @classmethod
    def try_build(cls, scope: QueryScope) -> Self | None:
        tree, relations = scope.tree, scope.statement.schema.relations
        if tree["setOperations"] or tree["limitOffset"] or tree["hasModifyingCTE"]:
            return None
        if any(one.get("rowMarks") or (one.get("relid") and one["relid"] not in relations) for one in walk(tree)):
            return None
        is_blocking = tree["limitCount"] or tree["hasTargetSRFs"] or any(map(tree.get, _BLOCKING_CLAUSES))
        tree, conditions = (tree, []) if is_blocking else split_condition(scope, tree)
        late = [
            one
            for one in tree["targetList"] or ()
            if not one["ressortgroupref"] and (conditions or find_calls(scope, one))
        ]
        rest = {**tree, "targetList": [one for one in tree["targetList"] or () if one not in late]}
        if calls_volatile_code(rest, scope.builtins) or not all(map(can_pass_inputs, late)):
            return None
        split = cls(scope, tree, conditions, late)
        return split if split.can_pass_inputs else None

    @cached_property
    def _query(self) -> Query:
        return Query(self._scope.statement, self._tree)

    async def find(self, execution: Execution) -> RowCollector | None:
        """Return None if only the whole query can run, as one without tables does in the mirror."""
        session, params = execution.session, execution.params
        found = RowCollector(session.executor.engine)
        if self._rows is not None and (rows := await self._rows.fetch(session, params)) is not None:
            await found.add([(*row, None) for row in rows])  # A row without values can't be spooled.
            return found
        try:
            batches = await self._query.fetch(session, params)
        except PgError as error:
            if error.sqlstate != "0A000":
                raise
            return None
        async with aclosing(batches):
            async for batch in batches:
                await found.add([(*row, None) for row in batch])
        return found

    async def compute(self, execution: Execution, inputs: Row) -> Row | None:
        if not await meets_conditions(execution, self._conditions, inputs):
            return None
        early, late = iter(inputs), iter(await self._values.evaluate(execution, inputs))
        return tuple([next(late if is_late else early) for is_late in self._are_late])


def _decode_row(message: bytes) -> Row:
    return tuple([None if value is None else value.decode() for value in split_values(message)])


def extract_query(sql: str) -> str:
    """Return the query of INSERT as a statement of its own, so that the mirror can run it if it reads no table."""
    tokens = [*tokenize(sql), *[Token("symbol", ";", len(sql))] * 3]
    words = [token.keyword for token in tokens]
    outer, depth = [], 0
    for at, word in enumerate(words):
        if not depth and words[at - 1] not in (".", "AS", "INTO"):  # a name follows these, even if it is a keyword
            outer.append(at)
        depth += (word == "(") - (word == ")")
    insert = next(at for at in outer if words[at : at + 2] == ["INSERT", "INTO"])
    start = next(at for at in outer if at > insert and _starts_query(words[at : at + 3]))
    end = next(at for at in outer if at > start and _ends_query(words[at : at + 3]))
    prefix, query = sql[: tokens[insert].start], sql[tokens[start].start : tokens[end - 1].end]
    return f"{prefix} SELECT * FROM ({query}) q" if insert and words[start] in ("WITH", "(") else prefix + query


def _starts_query(words: list[str]) -> bool:
    return words[0] in _QUERY_KEYWORDS or (
        words[0] == "(" and words[1] in (*_QUERY_KEYWORDS, "(") and words[2] not in (",", ")")
    )


def _ends_query(words: list[str]) -> bool:
    return words[0] in (";", "RETURNING") or (words[:2] == ["ON", "CONFLICT"] and words[2] in ("(", "DO", "ON"))
