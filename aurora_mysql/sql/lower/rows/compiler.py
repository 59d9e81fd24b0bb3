"""Keeps track of the registers of a program's values, and decides where and how often each value is computed."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

from aurora_mysql.core.programs import instructions
from aurora_mysql.core.programs.operands import BufferId, Label, Register
from aurora_mysql.sql.bound_tree.calls import Cast, PythonCall, RoundedVariable
from aurora_mysql.sql.bound_tree.conversions import CollationKey
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Constant, Expr, Parameter, share
from aurora_mysql.sql.bound_tree.groups import Block
from aurora_mysql.sql.bound_tree.predicates import And
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, Subquery
from aurora_mysql.sql.lower.rows.assembler import Assembler
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import Accumulator, WindowCall
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.lower.rows.repetitions import RepetitionCompiler, RepetitionState
from aurora_mysql.sql.lower.rows.rules import expand
from aurora_mysql.sql.lower.rows.single_node import DuckDBCall, lower_single_node, make_duckdb_call
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import Lock
from aurora_mysql.sql.plan.repeated_keys import varies

#: Emits the instructions that take one row of a query. It receives a function that compiles the row's values.
Consumer = Callable[[Callable[[], list[Register]]], None]
#: Emits a query for a consumer, which takes at most the given number of rows.
QueryEmitter = Callable[["ExpressionCompiler", Query, Consumer, int | None], None]
#: Emits the instructions of a node of the kind for which it is listed, and returns the register of the result.
Handler = Callable[["ExpressionCompiler", Any], Register]
#: These nodes need no instructions, and so have no handler.
LEAVES = frozenset((Constant, Parameter, ColumnRef))


class ExpressionCompiler:
    """Compiles the expressions of one program. Its `handlers` and `emit_subquery` call it, so they are passed in.

    Attributes:
        columns: the register of each column of the current rows.
        known: the registers of the values that earlier instructions have computed.
        merged: the queries of the derived tables whose own tables are being read.
        fallbacks: for some nodes, the written node that DuckDB computes if they fail. Only a program that can't start
            again in DuckDB has any.
        parameters: the register of each literal that is not in the register with its index.
        locks: set if the program reads the newest rows, with these locks.
        keeps_order: False if the program only takes locks, so that the order of its rows doesn't matter.
    """

    def __init__(
        self,
        assembler: Assembler,
        planner: AccessPlanner,
        context: RowContext,
        handlers: Mapping[type, Handler],
        emit_subquery: QueryEmitter,
    ) -> None:
        self._context = context
        self._handlers = handlers
        self._expansions: dict[Expr, Expr] = {}
        self.code, self.planner, self._emit_subquery = assembler, planner, emit_subquery
        self.columns: dict[tuple[Source | Block, int], Register] = {}
        self.known: dict[Expr, Register] = {}
        self.merged: dict[Source, Select] = {}
        self.fallbacks: dict[Expr, Expr] = {}
        self.parameters: dict[int, Register] = {}
        #: Another execution may compute other values.
        self.is_volatile = False
        self.locks: Mapping[TableSource, Lock] | None = None
        self.keeps_order = True
        self._hoisted: dict[Expr, Register] = {}
        #: The flag and the register or buffer of each node whose effects must happen once.
        self._shared: dict[Expr | Query, list[Register]] = {}
        self._shared_rows: dict[Query, tuple[Register, BufferId]] = {}
        self._repetition_state = RepetitionState()
        #: The instructions that are being emitted may run more than once.
        self.is_repeated = False

    @property
    def repetitions(self) -> RepetitionCompiler:
        return RepetitionCompiler(self, self._repetition_state)

    def emit_query(self, query: Query, consume: Consumer, *, wanted: int | None = None) -> None:
        """Emit a query whose consumer takes at most `wanted` rows."""
        self._emit_subquery(self, query, consume, wanted)

    def append_rows(self, query: Query, buffer: BufferId) -> None:
        self.emit_query(query, partial(self.append_row, buffer))

    def append_row(self, buffer: BufferId, compile_row: Callable[[], list[Register]]) -> None:
        self.code.emit(instructions.append(buffer, compile_row()))

    def compile(self, expr: Expr) -> Register:
        """Emit the instructions of an expression, and return the register that then has its value."""
        dependencies = self.planner.dependencies
        while True:
            if (register := self.known.get(expr)) is not None:
                return register
            expr = dependencies.replaced.get(expr, expr)
            if expr.keeps_value:
                expr = expr.args[0]
            elif type(expr) is ColumnRef and expr.source in self.merged:
                expr = self.merged[expr.source].items[expr.position]
            elif type(expr) is ColumnRef:
                if (register := self.columns.get((expr.source, expr.position))) is None:
                    raise NeedsDuckDB
                return register
            elif type(expr) is Parameter:
                return self.parameters.get(expr.index, expr.index)
            elif type(expr) is Constant:
                return self.code.add_constant(expr.computed_value)
            elif (handler := self._handlers.get(type(expr))) is None:
                expr = self._expand(expr)
            else:
                break
        if self.fallbacks:
            return self._compile_with_fallback(expr, handler) if expr in self.fallbacks else handler(self, expr)
        if isinstance(expr, (Cast, CollationKey)) and self._is_from_literals(expr):
            # As in MySQL, an invalid literal is reported even if no row is compared with it.
            if expr not in self._hoisted:
                self._hoisted[expr] = self.code.in_prologue(partial(handler, self, expr))
            return self._hoisted[expr]
        if isinstance(expr, Subquery) and not dependencies.find(expr) and expr.query in dependencies.run_once:
            handler = ExpressionCompiler._compile_shared_subquery
        if not self.is_repeated or dependencies.find(expr) or (self._repetition_state.literals and varies(expr)):
            return handler(self, expr)
        self.is_repeated = False
        with self.code.once():
            register = handler(self, expr)
        self.is_repeated = True
        return register

    def _compile_shared_subquery(self, expr: Expr) -> Register:
        assert isinstance(expr, Subquery)
        return self.compile_once(expr.query, partial(self._handlers[type(expr)], self, expr))

    def _expand(self, expr: Expr) -> Expr:
        """Apply the rule of a node. A node that occurs twice has one expansion, which can therefore become known."""
        if (expansion := self._expansions.get(expr)) is None:
            expansion = self._expansions[expr] = expand(self._context, expr)
            if expr in self.fallbacks and (failing := _find_failing_node(expansion)) is not None:
                self.fallbacks[failing] = self.fallbacks[expr]
        return expansion

    def find_origin(self, expr: Expr) -> Expr:
        """Return the node with instructions, or the input, that supplies the value of `expr`."""
        while expr not in self.planner.dependencies.replaced:
            if expr.keeps_value or isinstance(expr, RoundedVariable):
                expr = expr.args[0]
            elif type(expr) in self._handlers or type(expr) in LEAVES:
                break
            else:
                expr = self._expand(expr)
        return expr

    def list_computed[Computed: (Accumulator, WindowCall)](
        self, values: Iterable[Expr], kind: type[Computed]
    ) -> list[Computed]:
        """Return the accumulators or window calls from which the `values` of a block are derived."""
        found: list[Computed] = []
        for origin in map(self.find_origin, values):
            found += [origin] if isinstance(origin, kind) else self.list_computed(origin.args, kind)
        return found

    def _is_from_literals(self, expr: Expr) -> bool:
        """Return True for a literal, or a conversion of one."""
        while isinstance(expr, (Cast, CollationKey)):
            expr = self.find_origin(expr.args[0])
        return isinstance(expr, (Constant, Parameter))

    def _compile_with_fallback(self, expr: Expr, handler: Handler) -> Register:
        """Compile a node so that each operand is evaluated once, also if the node's fallback is needed."""
        code = self.code
        fallback = make_duckdb_call(self.fallbacks[expr])
        result, failure = code.allocate(), code.make_label()
        with self.forgetting(), code.skippable() as end:
            self.make_known(fallback.args)
            code.emit(instructions.on_failure(failure))
            code.emit(instructions.copy(result, handler(self, expr)))
            code.emit(instructions.on_failure(None))
            code.emit(instructions.jump(end))
            code.place(failure)
            code.emit(instructions.copy(result, self.request_from_duckdb(fallback)))
        return result

    def make_known(self, values: Iterable[Expr]) -> None:
        for value in map(self.find_origin, values):
            self.known[value] = self.compile(value)

    @contextmanager
    def forgetting(self) -> Iterator[None]:
        """Forget the values that become known within the block."""
        outer, self.known = self.known, dict(self.known)
        yield
        self.known = outer

    def compile_all(self, exprs: Iterable[Expr]) -> list[Register]:
        return list(map(self.compile, exprs))

    def jump_unless(self, conditions: Iterable[Expr], label: Label) -> None:
        """Jump at the first condition that is false or NULL."""
        for condition in conditions:
            if isinstance(condition, And):
                self.jump_unless(condition.args, label)
                continue
            is_computed = condition in self.known or condition in self.planner.dependencies.replaced
            if isinstance(condition, InQuery) and not is_computed:
                # This test is cheaper, and false where IN is NULL.
                condition = share(condition.args, Exists(condition.type, query=condition.searches[0]))
            self.code.emit(instructions.jump_if("NotTrue", self.compile(condition), label))

    def emit_if(self, conditions: Sequence[Expr], body: Callable[[], None]) -> None:
        """Emit a body that runs only if all conditions are true."""
        if not conditions:
            body()
            return
        with self.code.skippable() as end:
            self.jump_unless(conditions, end)
            body()

    def compile_once(self, expr: Expr | Query, compile_value: Callable[[], Register]) -> Register:
        """Compile a constant with effects, so that all searches and filters that have it share one evaluation."""
        if self._repetition_state.literals:
            raise NeedsDuckDB  # each unit of a sample needs its own result, so the whole statement must be planned
        code = self.code
        if expr not in self._shared:
            self._shared[expr] = code.allocate_list(2)
        is_done, result = self._shared[expr]
        with code.skippable() as end:
            code.emit(instructions.jump_if("NotNull", is_done, end))
            code.emit(instructions.copy(result, compile_value()))
            code.emit(instructions.copy(is_done, code.add_constant(1)))
        return result

    def fill_once(self, query: Query) -> BufferId:
        """Return the rows of an uncorrelated query with effects, which all its readers share."""
        code = self.code
        if query not in self._shared_rows:
            self._shared_rows[query] = code.allocate(), code.in_prologue(code.make_buffer)
        is_started, buffer = self._shared_rows[query]
        with code.skippable() as end:
            code.emit(instructions.once(is_started, end))
            self.append_rows(query, buffer)
        return buffer

    def request_from_duckdb(self, expr: DuckDBCall) -> Register:
        return self.request(lower_single_node(self._context, expr), self.compile_all(expr.args))

    def request(self, function: PythonFunction, arguments: Sequence[Register] = ()) -> Register:
        return self.code.compute(instructions.request, self.code.add_call(function), arguments)

    def compile_key(self, expr: Expr, collation: str | None, *, is_sorted: bool = False) -> Register:
        if collation is not None:
            expr = CollationKey(expr.type, (expr,), collation=collation, is_sorted=is_sorted)
        return self.compile(expr)

    def load_list(self, index: int) -> BufferId:
        """Return a buffer with the values of an array parameter, whose register has them encoded."""
        code = self.code
        with code.once():
            buffer = code.make_buffer()
            code.emit(instructions.unpack(buffer, index, 1))
        return buffer


def _find_failing_node(expansion: Expr) -> Expr | None:
    """Return the node of an expansion that needs the fallback. An operand has its own, and an effect can't have one.

    A constant can't fail. Its fallback would evaluate the operands that a function such as COLLATION() ignores.
    """
    while expansion.keeps_value and not expansion.operation:
        expansion = expansion.args[0]
    has_effect = isinstance(expansion, PythonCall) and (expansion.is_stateful or expansion.function.may_wait)
    return None if expansion.operation or has_effect or isinstance(expansion, DuckDBCall | Constant) else expansion
