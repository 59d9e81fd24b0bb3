"""Subqueries: those that ask the same for all rows are answered first, and the statement goes on with the answers;
others are asked for each row, with the values that they take of it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from time import thread_time
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Column
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import EncoderFactory
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.comparisons import COMPARISONS
from aurora_mysql.sql.evaluator.compiler import OUTER_VALUE, RowCompiler
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.aggregates import contains_aggregate
from aurora_mysql.sql.functions.compiled import (
    CompiledExpr,
    FallbackToDuckDB,
    RowFunction,
    UnsupportedExpression,
    parse_exact_integer,
)
from aurora_mysql.sql.query.memory.base import MemoryFirst
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.syntax.parentheses import conjuncts, unwrap
from aurora_mysql.sql.syntax.parser import LIST_PARAM

#: Rows of one execution that are asked about, beyond which DuckDB answers.
_MAX_ANSWERS = 256
#: Processor time for these answers, those to the questions within them included. Each may go through a small table.
MAX_WORK_S = 0.005

_TEXT_TYPES = frozenset(("char", "varchar"))
#: The types of the outer columns that a correlated subquery may use.
_OUTER_TYPES = INTEGER_TYPES | _TEXT_TYPES | {"date", "datetime"}

#: What an answer's rows become.
_Reduce = Callable[[Sequence[Row]], Value]


class Unanswered:
    """Behind the ways of a subquery through memory: DuckDB computes the whole statement."""

    columns: list[ResultColumn] | None = []  # noqa: RUF012
    writes = is_ddl = False
    needs_transaction = cacheable = True

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        raise FallbackToDuckDB

    run_packed = run


@dataclass(frozen=True, slots=True)
class Question:
    """A subquery, and what its rows mean."""

    plan: MemoryFirst
    reduce: _Reduce

    async def ask(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Value:
        """Raises Doubt when memory does not know."""
        found = await self.plan.run(ctx, tx, params)
        assert isinstance(found, ResultSet)
        rows: Any = found.rows
        return self.reduce(rows)

    def at_once(self, engine: EngineState) -> Callable[[SessionContext, Sequence[Value]], Value]:
        """As :meth:`ask`, without a wait."""
        read = self.plan.reader(engine, as_they_are)

        def answer(ctx: SessionContext, params: Sequence[Value]) -> Value:
            rows = None if read is None else read(ctx, params)
            if rows is None:
                raise FallbackToDuckDB
            return self.reduce(rows)

        return answer


class Lacking(Exception):
    """A row's answer must be waited for."""

    def __init__(self, answers: Answers, given: tuple[Value, ...]) -> None:
        self._answers, self._given = answers, given

    async def was_got(self, ctx: SessionContext, tx: Transaction) -> bool:
        """Wait for it: the next time it is known. False when memory does not know."""
        try:
            await self._answers.get(self._given, ctx, tx)
        except FallbackToDuckDB:
            return False
        return True


class Answers:
    """What a subquery gives for the rows of one execution, by the values that it takes of them. `now` answers at once,
    as long as all answers take :data:`MAX_WORK_S` at most; without it, what is not known yet is :class:`Lacking`."""

    __slots__ = ("_known", "_now", "_params", "_question", "_work_s")

    def __init__(
        self,
        question: Question,
        params: Sequence[Value],
        now: Callable[[SessionContext, Sequence[Value]], Value] | None = None,
    ) -> None:
        self._question, self._params, self._now = question, params, now
        self._known: dict[tuple[Value, ...], Value] = {}
        self._work_s = 0.0

    def of(self, given: tuple[Value, ...], ctx: SessionContext) -> Value:
        """Raises Lacking, and Doubt when memory does not know."""
        if given not in self._known:
            if len(self._known) >= _MAX_ANSWERS or self._work_s > MAX_WORK_S:
                raise FallbackToDuckDB
            if self._now is None:
                raise Lacking(self, given)
            began_s = thread_time()
            self._known[given] = self._now(ctx, [*self._params, *given])
            self._work_s += thread_time() - began_s
        return self._known[given]

    async def get(self, given: tuple[Value, ...], ctx: SessionContext, tx: Transaction) -> None:
        self._known[given] = await self._question.ask(ctx, tx, [*self._params, *given])


@dataclass(frozen=True, slots=True)
class EachRow:
    """A question that is asked for each row."""

    question: Question

    async def ask(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Value:
        """See :class:`Question`: nothing is asked before there are rows."""
        return Answers(self.question, params)

    def at_once(self, engine: EngineState) -> Callable[[SessionContext, Sequence[Value]], Value]:
        now = self.question.at_once(engine)
        return lambda ctx, params: Answers(self.question, params, now)


def as_they_are(positions: Sequence[int]) -> Callable[[Row], Row]:
    """An encoder of rows that nobody sends yet."""
    return lambda row: tuple([row[at] for at in positions])


_: EncoderFactory = as_they_are


def exists(c: RowCompiler, node: exp.Exists) -> CompiledExpr:
    """``EXISTS (SELECT ...)``."""
    query = unwrap(node.this)
    if not isinstance(query, exp.Select) or any(contains_aggregate(item) for item in query.expressions):
        raise UnsupportedExpression
    query = c.plan_ctx.track_temporary(query.copy())
    query.set("expressions", [exp.Literal.number(1)])
    query.set("distinct", None)
    query.set("order", None)
    if query.args.get("limit") is None:
        query.set("limit", exp.Limit(expression=exp.Literal.number(1)))
    return _asked(c, query, types.BOOL, lambda rows: int(bool(rows)))


def scalar(c: RowCompiler, node: exp.Subquery) -> CompiledExpr:
    """``(SELECT one value)``."""
    query = unwrap(node)
    return _asked(c, query, _type_of(c, query), _only)


def listed(c: RowCompiler, node: exp.Expression, collect: Callable[[list[Value]], Value] = frozenset) -> CompiledExpr:
    """Compile the subquery of ``integer IN (...)``. `collect` receives its values, as integers or NULL."""
    query = unwrap(node)
    if _type_of(c, query).kind != "int":
        assert c.inner is not None
        located = c.inner.names_of(query).locate(query.expressions[0].unalias())
        if located is None or located[0].type.name not in _TEXT_TYPES:
            raise UnsupportedExpression
    return _asked(c, query, types.INT, lambda rows: collect(_integers(rows)))


def counted(c: RowCompiler, query: exp.Expression) -> CompiledExpr:
    """How many rows a subquery gives."""
    return _asked(c, unwrap(query), types.INT, len)


def rows_of_query(c: RowCompiler, plan: MemoryFirst) -> RowFunction:
    """The rows of a derived table, each with a hidden key of NULL."""
    assert c.constants is not None
    return c.constants.ask(Question(plan, _with_hidden_key))


def with_answers(ast: exp.Select, c: RowCompiler) -> exp.Select:
    """`ast` with literals in its condition where integers are asked for, so that rows can be found by them."""
    where = ast.args.get("where")
    if where is None or where.find(exp.Subquery) is None or c.constants is None:
        return ast
    ast = c.plan_ctx.track_temporary(ast.copy())
    for part in conjuncts(ast.args["where"]):
        try:
            if isinstance(part, exp.In) and part.args.get("query") is not None:
                t = c.compile(part.this).t
                if t.kind not in ("int", "uint") or t.is_year:
                    continue
                # A conjunct that is NULL rejects a row just as a false one does.
                asked = listed(c, part.args["query"], _drop_nulls)
                if not asked.constant:
                    continue
                part.set("query", None)
                part.set("expressions", [exp.Literal.number(0)])
                part.meta[LIST_PARAM] = c.constants.index_of(asked.run)
            elif isinstance(part, exp.EQ) and isinstance(part.expression, exp.Subquery):
                query = unwrap(part.expression)
                if _type_of(c, query).kind == "int":
                    asked = _asked(c, query, types.INT, _whole)
                    if asked.constant:
                        literal = exp.Literal.number(0)
                        literal.meta["param"] = c.constants.index_of(asked.run)
                        part.set("expression", literal)
        except UnsupportedExpression:
            continue  # it may be DuckDB's, or what is looked at in each row
    return ast


def _type_of(c: RowCompiler, query: exp.Expression) -> SqlType:
    if not isinstance(query, exp.Select) or len(query.expressions) != 1 or c.inner is None:
        raise UnsupportedExpression
    return c.inner.type_of(query)


def _asked(c: RowCompiler, query: exp.Expression, t: SqlType, reduce: _Reduce) -> CompiledExpr:
    if c.inner is None or c.constants is None:
        raise UnsupportedExpression
    query, taken, not_null = _with_values(query, c)
    plan = c.inner.plan(query, len(taken))
    if plan is None:
        raise UnsupportedExpression
    question = Question(plan, reduce)
    if not taken:
        return CompiledExpr(t, c.constants.ask(question), constant=True)
    answers = c.constants.ask(EachRow(question))

    def answer(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        if None in [row[position] for position in not_null]:
            raise FallbackToDuckDB
        found: Any = answers(row, params, ctx)
        return found.of(tuple([row[position] for position in taken]), ctx)

    return CompiledExpr(t, answer)


def _with_values(query: exp.Expression, c: RowCompiler) -> tuple[exp.Expression, list[int], list[int]]:
    """Replace the outer columns in `query` with parameters, which follow the statement's own.

    Returns the new query, the columns' positions in the outer row, and the positions whose values must not be NULL.
    """
    assert c.inner is not None
    assert c.constants is not None
    own, taken, not_null = c.inner.names_of(query), list[int](), list[int]()
    outer = [
        node
        for node in query.find_all(exp.Column)
        if not own.count_matches(node) and not isinstance(node.this, exp.Star)
    ]
    outer = [node for node in outer if c.names.count_matches(node)]
    if not outer:
        return query, taken, not_null
    query = c.plan_ctx.track_temporary(query.copy())
    for node in list(query.find_all(exp.Column)):
        if isinstance(node.this, exp.Star) or own.count_matches(node) or not c.names.count_matches(node):
            continue
        place = c.names.locate(node)
        if place is None:
            raise UnsupportedExpression
        if place[1] not in taken:
            taken.append(place[1])
        index = c.constants.literals + taken.index(place[1])
        if _replace_outer_column(node, query, place[0], index):
            not_null.append(place[1])
    return query, taken, not_null


def _replace_outer_column(node: exp.Column, query: exp.Expression, column: Column, index: int) -> bool:
    """Replace `node` with a parameter. Return True if that is a literal, which can use an index but can't be NULL."""
    operand: exp.Expression = node
    while isinstance(operand.parent, exp.Paren):
        operand = operand.parent
    is_compared = type(operand.parent) in COMPARISONS
    is_cast = isinstance(operand.parent, exp.Cast)
    if column.type.name in INTEGER_TYPES and not is_cast:
        literal = exp.Literal.number(0)
        literal.meta["param"] = index
        (operand if is_compared else node).replace(literal)
        return True
    # Elsewhere the name might refer to an alias or to a deeper query's table, or be the argument of an outer aggregate.
    is_unambiguous = node.table and node.find_ancestor(exp.Where, exp.Select) is query.args.get("where")
    if not (is_unambiguous and (is_compared or is_cast) and column.type.name in _OUTER_TYPES):
        raise UnsupportedExpression
    placeholder = exp.Placeholder()
    placeholder.meta[OUTER_VALUE] = index, types.from_column_type(column.type)
    node.replace(placeholder)
    return False


def _only(rows: Sequence[Row]) -> Value:
    if len(rows) > 1:
        raise FallbackToDuckDB  # an error
    return rows[0][0] if rows else None


def _with_hidden_key(rows: Sequence[Row]) -> Any:
    return [(*row, None) for row in rows]


def _whole(rows: Sequence[Row]) -> Value:
    found = _only(rows)
    if not isinstance(found, int):
        raise FallbackToDuckDB
    return found


def _integers(rows: Sequence[Row]) -> list[Value]:
    return [parse_exact_integer(row[0]) if isinstance(row[0], str) else row[0] for row in rows]


def _drop_nulls(values: list[Value]) -> list[Value]:
    return [value for value in values if value is not None]
