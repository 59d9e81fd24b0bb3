"""Values that depend on no row: computed once per execution and appended to the statement's parameters."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Protocol

from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.compiled import RowFunction
from aurora_mysql.sql.result import Value


class Subquery(Protocol):
    """A planned subquery whose result becomes a constant."""

    async def ask(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Value: ...
    def at_once(self, engine: EngineState) -> Callable[[SessionContext, Sequence[Value]], Value]: ...


@dataclass(slots=True)
class Constants:
    """The constants of one statement. They follow its parameters, of which there are `literals`."""

    literals: int
    _sources: list[RowFunction | Subquery] = field(default_factory=list)

    def once(self, source: RowFunction) -> RowFunction:
        """Evaluate `source` at the start of each execution, and return a closure that reads the result."""
        return self._add(source)

    def on_first_use(self, source: RowFunction) -> RowFunction:
        """Return a closure that evaluates `source` at most once per execution, so it fails only if a row needs it."""
        read_cell = self._add(_make_cell)

        def run(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
            cell: Any = read_cell(row, params, ctx)
            if not cell:
                cell.append(source(row, params, ctx))
            return cell[0]

        return run

    def ask(self, subquery: Subquery) -> RowFunction:
        """Run a subquery at the start of each execution, and return a closure that reads the result."""
        return self._add(subquery)

    def _add(self, source: RowFunction | Subquery) -> RowFunction:
        index = self.literals + len(self._sources)
        self._sources.append(source)
        return partial(_value_at, index)

    @property
    def has_subqueries(self) -> bool:
        return not all(map(callable, self._sources))

    @staticmethod
    def index_of(value: RowFunction) -> int:
        """Return the parameter index behind a closure from `once` or `ask`."""
        assert isinstance(value, partial)
        result: int = value.args[0]
        return result

    async def values(self, params: Sequence[Value], ctx: SessionContext, tx: Transaction) -> Sequence[Value]:
        """Return `params` followed by the constants. Raises FallbackToDuckDB and the errors of conversions."""
        if not self._sources:
            return params
        result = list(params)
        for source in self._sources:
            result.append(source((), result, ctx) if callable(source) else await source.ask(ctx, tx, params))
        return result

    def at_once(self, engine: EngineState) -> Callable[[Sequence[Value], SessionContext], Sequence[Value]]:
        """Return a synchronous version of `values`, which falls back to DuckDB where that would wait."""
        if not self._sources:
            return lambda params, ctx: params
        sources = [
            source if callable(source) else partial(_run_subquery, source.at_once(engine), self.literals)
            for source in self._sources
        ]

        def values(params: Sequence[Value], ctx: SessionContext) -> Sequence[Value]:
            result = list(params)
            for source in sources:
                result.append(source((), result, ctx))
            return result

        return values


def _make_cell(row: Row, params: Sequence[Value], ctx: SessionContext) -> Any:
    return []


def _value_at(index: int, _: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
    return params[index]


def _run_subquery(
    answer: Callable[[SessionContext, Sequence[Value]], Value],
    literals: int,
    _: Row,
    params: Sequence[Value],
    ctx: SessionContext,
) -> Value:
    return answer(ctx, params[:literals])
