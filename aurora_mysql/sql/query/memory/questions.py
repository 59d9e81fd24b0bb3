"""Subqueries: those that ask the same for all rows are answered first, and the statement goes on with the answers;
others are asked for each row, with the values that they take of it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from time import thread_time
from typing import Any

from sqlglot import exp

from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import EncoderFactory
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.compiler import RowCompiler
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.aggregates import contains_aggregate
from aurora_mysql.sql.functions.compiled import CompiledExpr, FallbackToDuckDB, RowFunction, UnsupportedExpression
from aurora_mysql.sql.query.memory.base import MemoryFirst
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.syntax.parentheses import conjuncts, unwrap
from aurora_mysql.sql.syntax.parser import LIST_PARAM

#: Rows of one execution that are asked about, beyond which DuckDB answers.
_MAX_ANSWERS = 256
#: Processor time for these answers, those to the questions within them included. Each may go through a small table.
MAX_WORK_S = 0.005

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
            if None in given or len(self._known) >= _MAX_ANSWERS or self._work_s > MAX_WORK_S:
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


def listed(c: RowCompiler, node: exp.Expression) -> CompiledExpr:
    """The integers that a subquery gives, none of them NULL; of the type of one."""
    query = unwrap(node)
    if _type_of(c, query).kind != "int":
        raise UnsupportedExpression
    return _asked(c, query, types.INT, _integers)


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
                asked = listed(c, part.args["query"])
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
    query, taken = _with_values(query, c)
    plan = c.inner.plan(query, len(taken))
    if plan is None:
        raise UnsupportedExpression
    question = Question(plan, reduce)
    if not taken:
        return CompiledExpr(t, c.constants.ask(question), constant=True)
    answers = c.constants.ask(EachRow(question))

    def answer(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        found: Any = answers(row, params, ctx)
        return found.of(tuple([row[position] for position in taken]), ctx)

    return CompiledExpr(t, answer)


def _with_values(query: exp.Expression, c: RowCompiler) -> tuple[exp.Expression, list[int]]:
    """`query` with literals for the integer columns of the rows around it; where these stand in the rows. They become
    the last of the statement's values. Raises Beyond for other columns."""
    assert c.inner is not None
    assert c.constants is not None
    own, taken = c.inner.names_of(query), list[int]()
    outer = [
        node
        for node in query.find_all(exp.Column)
        if not own.count_matches(node) and not isinstance(node.this, exp.Star)
    ]
    outer = [node for node in outer if c.names.count_matches(node)]
    if not outer:
        return query, taken
    query = c.plan_ctx.track_temporary(query.copy())
    for node in list(query.find_all(exp.Column)):
        if isinstance(node.this, exp.Star) or own.count_matches(node) or not c.names.count_matches(node):
            continue
        place = c.names.locate(node)
        if place is None or place[0].type.name not in INTEGER_TYPES:
            raise UnsupportedExpression
        if place[1] not in taken:
            taken.append(place[1])
        literal = exp.Literal.number(0)
        literal.meta["param"] = c.constants.literals + taken.index(place[1])
        node.replace(literal)
    return query, taken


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


def _integers(rows: Sequence[Row]) -> Value:
    found = [row[0] for row in rows]
    if None in found:
        raise FallbackToDuckDB
    return found
