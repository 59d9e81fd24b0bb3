"""Compiles expressions. Like MySQL, the instructions evaluate an operand only if the result depends on it."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from aurora_mysql.catalog.collations.keys import is_binary_collation, pads_space
from aurora_mysql.core.programs import instructions, opcodes
from aurora_mysql.core.programs.operands import BufferId, Label, Register, Test
from aurora_mysql.core.programs.searches import Index
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import Call, Cast, PythonCall, Random, RoundedVariable
from aurora_mysql.sql.bound_tree.conversions import CollationKey
from aurora_mysql.sql.bound_tree.expressions import (
    ColumnRef,
    Constant,
    Expr,
    Let,
    Parameter,
    RepeatedParameter,
    share,
)
from aurora_mysql.sql.bound_tree.groups import Block, GroupKey, RollupFlags
from aurora_mysql.sql.bound_tree.index_searches import TextSearch
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, InList, LongInList, Or, RepeatedOr
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, PythonFunction, Run
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, Scalar, Subquery
from aurora_mysql.sql.context.statement_values import Now
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.lower.rows.assembler import Assembler
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import Accumulator, CurrentTime, Relevance, RepeatedCase, WindowCall
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, TableUse
from aurora_mysql.sql.lower.rows.repetitions import RepetitionCompiler, RepetitionState
from aurora_mysql.sql.lower.rows.rules import expand
from aurora_mysql.sql.lower.rows.single_node import DuckDBCall, lower_single_node, make_duckdb_call
from aurora_mysql.sql.plan.indexes import describe_indexes
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import Lock
from aurora_mysql.sql.plan.repeated_keys import KeyPart, match_parts, varies
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.fulltext import parse_search

#: Emits the instructions that take one row of a query. It receives a function that compiles the row's values.
Consumer = Callable[[Callable[[], list[Register]]], None]
#: Emits a query for a consumer, which takes at most the given number of rows.
QueryEmitter = Callable[["ExpressionCompiler", Query, Consumer, int | None], None]
_Computed = TypeVar("_Computed", Accumulator, WindowCall)
#: A longer list of constants is searched through a hash table.
_MAX_COMPARED_ITEMS = 8
_ORDERED = ("<", "<=", ">", ">=")


def _refuse_rows(_: Run) -> None:
    raise mysql_error(ER.SUBQUERY_NO_1_ROW)


def _refuse_search(search: str, _: Run, text: str) -> None:
    """Raise the error of an invalid search string."""
    parse_search(search, text)


def _read_fixed_time(digits: int, run: Run) -> dt.datetime:
    time: dt.datetime = bind_sources([Now(digits, utc=True)], run.ctx, run.tx, ())[0]
    return time


def _list_parameter(index: int, run: Run) -> list[tuple[Value]]:
    return [(value,) for value in run.params[index]]


class ExpressionCompiler:
    """Compiles the expressions of one program. `queries.py` imports this module, so it passes in `emit_subquery`.

    Attributes:
        columns: the register of each column of the current rows.
        known: the registers of the values that earlier instructions have computed.
        merged: the queries of the derived tables whose own tables are being read.
        fallbacks: for some nodes, the written node that DuckDB computes if they fail. Only a program that can't start
            again in DuckDB has any.
        parameters: the register of each literal that is not in the register with its index.
        locks: set if the program reads the newest rows, with these locks.
        keeps_order: False if the program only takes locks, so that the order of its rows doesn't matter.
        has_packed_lists: the register of a list parameter has its encoded values, so Python need not supply them.
    """

    def __init__(
        self, assembler: Assembler, planner: AccessPlanner, context: RowContext, emit_subquery: QueryEmitter
    ) -> None:
        self._context = context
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
        self.keeps_order, self.has_packed_lists = True, False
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

    def compile(self, expr: Expr) -> Register:
        """Emit the instructions of an expression, and return the register that then has its value."""
        dependencies = self.planner.dependencies
        while True:
            if (register := self.known.get(expr)) is not None:
                return register
            if (column := dependencies.replaced.get(expr)) is not None:
                return self._compile_column(column)
            if expr.keeps_value:
                expr = expr.args[0]
            elif (handler := _HANDLERS.get(type(expr))) is None:
                expr = self._expand(expr)
            else:
                break
        if self.fallbacks:
            return self._compile_with_fallback(expr, handler)
        if type(expr) in _LEAVES:
            return handler(self, expr)
        if isinstance(expr, (Cast, CollationKey)) and self._is_from_literals(expr):
            # As in MySQL, an invalid literal is reported even if no row is compared with it.
            if expr not in self._hoisted:
                with self.code.in_prologue():
                    self._hoisted[expr] = handler(self, expr)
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
            elif type(expr) in _HANDLERS:
                break
            else:
                expr = self._expand(expr)
        return expr

    def list_computed(self, values: Iterable[Expr], kind: type[_Computed]) -> list[_Computed]:
        """Return the accumulators or window calls from which the `values` of a block are derived."""
        found: list[_Computed] = []
        for origin in map(self.find_origin, values):
            found += [origin] if isinstance(origin, kind) else self.list_computed(origin.args, kind)
        return found

    def _is_from_literals(self, expr: Expr) -> bool:
        """Return True for a literal, or a conversion of one."""
        while isinstance(expr, (Cast, CollationKey)):
            expr = self.find_origin(expr.args[0])
        return isinstance(expr, (Constant, Parameter))

    def _compile_with_fallback(self, expr: Expr, handler: _Handler) -> Register:
        """Compile a node so that each operand is evaluated once, also if the node's fallback is needed."""
        if expr not in self.fallbacks:
            return handler(self, expr)
        code = self.code
        fallback = make_duckdb_call(self.fallbacks[expr])
        result, failure = code.allocate(), code.make_label()
        with self.forgetting(), code.skippable() as end:
            self._make_known(fallback.args)
            code.emit(instructions.on_failure(failure))
            code.emit(instructions.copy(result, handler(self, expr)))
            code.emit(instructions.on_failure(None))
            code.emit(instructions.jump(end))
            code.place(failure)
            code.emit(instructions.copy(result, self._request_from_duckdb(fallback)))
        return result

    def _make_known(self, values: Iterable[Expr]) -> None:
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
            else:
                test = self._skip_unknown(condition) if isinstance(condition, InQuery) else condition
                self.code.emit(instructions.jump_if("NotTrue", self.compile(test), label))

    def _skip_unknown(self, expr: InQuery) -> Expr:
        """Return a cheaper test, which is false where IN is NULL."""
        if expr in self.known or expr in self.planner.dependencies.replaced:
            return expr
        return share(expr.args, Exists(expr.type, query=expr.searches[0]))

    def _compile_column(self, expr: ColumnRef) -> Register:
        if (select := self.merged.get(expr.source)) is not None:
            return self.compile(select.items[expr.position])
        register = self.columns.get((expr.source, expr.position))
        if register is None:
            raise NeedsDuckDB
        return register

    def _compile_rollup_key(self, expr: GroupKey) -> Register:
        return self.columns[expr.block, 2 * expr.number + 1]

    def _compile_rollup_flags(self, expr: RollupFlags) -> Register:
        code = self.code
        result, *flags = (self.columns[expr.block, 2 * number] for number in expr.numbers)
        for flag in flags:
            shifted = code.compute(
                instructions.call, opcodes.Arithmetic.SHIFT_LEFT, [result, code.add_constant(1)], None
            )
            result = code.compute(instructions.call, opcodes.Arithmetic.BIT_OR, [shifted, flag], None)
        return result

    def _refuse(self, _: Expr) -> Register:
        raise NeedsDuckDB  # no enclosing block has computed the value

    def _compile_call(self, expr: Call) -> Register:
        fallback = None if expr.fallback is None else self.code.add_call(expr.fallback)
        return self.code.compute(instructions.call, expr.opcode, self.compile_all(expr.args), fallback)

    def _compile_random(self, _: Random) -> Register:
        self.is_volatile = True
        return self.code.compute(instructions.random)

    def _compile_python_call(self, expr: PythonCall) -> Register:
        site = expr.function.stored
        self.is_volatile |= expr.is_volatile or expr.is_stateful or site is not None
        if site is not None:
            return self._compile_stored_call(expr, site)
        self.code.needs_python |= not expr.function.is_pure
        return self.request(expr.function, self.compile_all(expr.args))

    def _compile_stored_call(self, expr: PythonCall, site: FunctionSite) -> Register:
        code = self.code
        if not site.is_pure and not self.keeps_order:
            raise NeedsDuckDB  # The statement's own call could return another value than the locked one.

        def invoke() -> Register:
            return code.compute(
                instructions.invoke, site.name, code.add_call(expr.function), self.compile_all(expr.args)
            )

        return invoke() if site.is_pure or expr.is_volatile else self._compile_once(expr, invoke)

    def _compile_shared_subquery(self, expr: Expr) -> Register:
        assert isinstance(expr, Subquery)
        return self._compile_once(expr.query, partial(_HANDLERS[type(expr)], self, expr))

    def _compile_once(self, expr: Expr | Query, compile_value: Callable[[], Register]) -> Register:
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
            with code.in_prologue():
                self._shared_rows[query] = code.allocate(), code.make_buffer()
        is_started, buffer = self._shared_rows[query]
        with code.skippable() as end:
            code.emit(instructions.once(is_started, end))
            self.emit_query(query, lambda compile_row: code.emit(instructions.append(buffer, compile_row())))
        return buffer

    def _compile_duckdb_call(self, expr: DuckDBCall) -> Register:
        self.code.needs_python = self.is_volatile = True
        return self._request_from_duckdb(expr)

    def _request_from_duckdb(self, expr: DuckDBCall) -> Register:
        return self.request(lower_single_node(self._context, expr), self.compile_all(expr.args))

    def request(self, function: PythonFunction, arguments: Sequence[Register] = ()) -> Register:
        return self.code.compute(instructions.request, self.code.add_call(function), arguments)

    def _compile_text_search(self, expr: TextSearch) -> Register:
        code, number = self.code, describe_indexes(expr.table).inverted[expr.index.name].number
        code.use_table(TableUse(expr.table, is_fetched=False, has_terms=True))
        index: Index = {"table": expr.table.id, "number": number, "parts": [], "is_whole_key": False}
        refusal = code.add_call(PythonFunction(partial(_refuse_search, expr.search)))
        return code.compute(instructions.text_search, index, expr.mode, self.compile(expr.args[0]), refusal)

    def _compile_relevance(self, expr: Relevance) -> Register:
        search, *columns = self.compile_all(expr.args)
        return self.code.compute(instructions.relevance, search, columns)

    def _compile_current_time(self, expr: CurrentTime) -> Register:
        digits = expr.type.scale
        return self.code.compute(
            instructions.now, digits, self.code.add_call(PythonFunction(partial(_read_fixed_time, digits)))
        )

    def _compile_collation_key(self, expr: CollationKey) -> Register:
        return self._compute_key(self.compile(expr.args[0]), expr.collation, is_sorted=expr.is_sorted)

    def _compute_key(self, text: Register, collation: str | None, *, is_sorted: bool) -> Register:
        if collation is None or (is_binary_collation(collation) and not pads_space(collation)):
            return text
        build = instructions.sort_key if is_sorted else instructions.equality_key
        return self.code.compute(build, text, self.code.add_collation(collation))

    def compile_key(self, expr: Expr, collation: str | None, *, is_sorted: bool = False) -> Register:
        if collation is not None:
            expr = CollationKey(expr.type, (expr,), collation=collation, is_sorted=is_sorted)
        return self.compile(expr)

    def _compile_comparison(self, expr: Comparison) -> Register:
        is_sorted = expr.operator in _ORDERED
        left = self.compile_key(expr.args[0], expr.collation, is_sorted=is_sorted)
        right = self.compile_key(expr.args[1], expr.collation, is_sorted=is_sorted)
        return self.code.compute(instructions.compare, expr.operator, left, right)

    def load_list(self, index: int) -> BufferId:
        """Return a buffer with the values of a list parameter."""
        code = self.code
        with code.once():
            buffer = code.make_buffer()
            if self.has_packed_lists:
                code.emit(instructions.unpack(buffer, index, 1))
            else:
                code.needs_python = True
                code.emit(instructions.load(buffer, code.add_call(PythonFunction(partial(_list_parameter, index))), []))
        return buffer

    def _compile_in_list(self, expr: InList) -> Register:
        if expr.repetition is not None:
            return self.repetitions.compile_test(expr, expr.repetition)
        code, (first, *items) = self.code, expr.args
        subject = self.compile_key(first, expr.collation)
        kinds = {"int" if one.type.integral else one.type.kind for one in expr.args}
        is_hashed = len(items) > _MAX_COMPARED_ITEMS and len(kinds) == 1
        # A literal is never NULL, unlike a program's variable, which also expands to a parameter.
        is_hashed = is_hashed and all(isinstance(one, Parameter) for one in items)
        if expr.list_index is None and not is_hashed:
            tests = (partial(self._compare_item, subject, item, expr.collation) for item in items)
            return self._connect(tests, is_and=False)
        with code.once():
            keys, ignored = code.make_buffer(), code.allocate()
            for item in items:
                code.emit(instructions.count_key(ignored, keys, [self.compile_key(item, expr.collation)], 1))
            if expr.list_index is not None:
                with code.scan(self.load_list(expr.list_index), [ignored]):
                    code.emit(
                        instructions.count_key(
                            ignored, keys, [self._compute_key(ignored, expr.collation, is_sorted=False)], 1
                        )
                    )
        with code.skippable() as end:
            result = code.make_variable(None)
            code.emit(instructions.jump_if("Null", subject, end))
            code.emit(
                instructions.compare(
                    result, ">", code.compute(instructions.count_key, keys, [subject], 0), code.add_constant(0)
                )
            )
        return result

    def _compare_item(self, subject: Register, item: Expr, collation: str | None) -> Register:
        return self.code.compute(instructions.compare, "=", subject, self.compile_key(item, collation))

    def _compile_connective(self, expr: Expr) -> Register:
        conditions = (partial(self.compile, operand) for operand in expr.args)
        return self._connect(conditions, is_and=isinstance(expr, And))

    def _compile_or(self, expr: Or) -> Register:
        """Compile OR. If many terms compare the same columns with strings, they are sorted once and then searched."""
        is_long = self.is_repeated and len(expr.args) > _MAX_COMPARED_ITEMS and not self.fallbacks
        parts = match_parts(expr.args) if is_long else None
        if parts is None or not all(map(self._compares_strings, parts)):
            return self._compile_connective(expr)
        code = self.code
        with code.once():
            keys = code.make_buffer()
            for at in range(len(expr.args)):
                code.emit(instructions.append(keys, [self.compile_key(one.values[at], one.collation) for one in parts]))
        subjects = [self.compile_key(one.subject, one.collation) for one in parts]
        return code.compute(instructions.find, keys, subjects, [])

    def _compares_strings(self, part: KeyPart) -> bool:
        has_literals = all(isinstance(self.find_origin(value), Parameter) for value in part.values)
        return has_literals and part.collation is not None and isinstance(self.find_origin(part.subject), ColumnRef)

    def _connect(self, conditions: Iterable[Callable[[], Register]], *, is_and: bool) -> Register:
        result, opcode = self.code.make_variable(int(is_and)), opcodes.Logic.AND if is_and else opcodes.Logic.OR
        decisive: Test = "False" if is_and else "True"
        with self.code.skippable() as end:
            for compile_condition in conditions:
                self.code.emit(instructions.call(result, opcode, [result, compile_condition()], None))
                self.code.emit(instructions.jump_if(decisive, result, end))
        return result

    def _compile_case(self, expr: Case) -> Register:
        code, result = self.code, self.code.allocate()
        with code.skippable() as end:
            for condition, value in zip(expr.args[::2], expr.args[1::2], strict=False):
                with code.skippable() as next_branch:
                    self.jump_unless((condition,), next_branch)
                    code.emit(instructions.copy(result, self.compile(value)))
                    code.emit(instructions.jump(end))
            needs_python = code.needs_python  # the default is often for rare values
            code.emit(instructions.copy(result, self.compile(expr.args[-1])))
            code.needs_python = needs_python
        return result

    def _compile_coalesce(self, expr: Coalesce) -> Register:
        result = self.code.allocate()
        with self.code.skippable() as end:
            for operand in expr.args:
                self.code.emit(instructions.copy(result, self.compile(operand)))
                self.code.emit(instructions.jump_if("NotNull", result, end))
        return result

    def _compile_let(self, expr: Let) -> Register:
        with self.forgetting():
            self._make_known(expr.args[:-1])
            return self.compile(expr.args[-1])

    def _compile_exists(self, expr: Exists) -> Register:
        code, result = self.code, self.code.make_variable(0)

        def consume(_: object) -> None:
            code.emit(instructions.copy(result, code.add_constant(1)))
            code.emit(instructions.jump(end))

        if isinstance(query := expr.query, Select) and not (query.having or query.order):
            query = replace(query, items=())  # an index can then cover SELECT *
        with code.skippable() as end:
            self.emit_query(query, consume, wanted=1)
        return result

    def _compile_scalar(self, expr: Scalar) -> Register:
        if expr.allows_several:
            raise NeedsDuckDB
        code, result, flag = self.code, self.code.make_variable(None), self.code.make_variable(None)

        def consume(compile_row: Callable[[], list[Register]]) -> None:
            with code.skippable() as is_first:
                code.emit(instructions.jump_if("Null", flag, is_first))
                self.request(PythonFunction(_refuse_rows))
            code.emit(instructions.copy(flag, code.add_constant(1)))
            code.emit(instructions.copy(result, compile_row()[0]))

        self.emit_query(expr.query, consume, wanted=2)
        return result


def is_primitive(expr: Expr) -> bool:
    """Return True if the compiler has instructions for the node, and so doesn't expand it."""
    return type(expr) in _HANDLERS and not expr.keeps_value


def _find_failing_node(expansion: Expr) -> Expr | None:
    """Return the node of an expansion that needs the fallback. An operand has its own, and an effect can't have one.

    A constant can't fail. Its fallback would evaluate the operands that a function such as COLLATION() ignores.
    """
    while expansion.keeps_value and not expansion.operation:
        expansion = expansion.args[0]
    has_effect = isinstance(expansion, PythonCall) and (expansion.is_stateful or expansion.function.may_wait)
    return None if expansion.operation or has_effect or isinstance(expansion, DuckDBCall | Constant) else expansion


_Handler = Callable[[ExpressionCompiler, Any], Register]
_LEAVES = frozenset((Constant, Parameter, ColumnRef))
_HANDLERS: dict[type, _Handler] = {
    Call: ExpressionCompiler._compile_call,
    Cast: ExpressionCompiler._compile_call,
    Accumulator: ExpressionCompiler._refuse,
    WindowCall: ExpressionCompiler._refuse,
    And: ExpressionCompiler._compile_connective,
    Or: ExpressionCompiler._compile_or,
    Constant: lambda compiler, expr: compiler.code.add_constant(expr.computed_value),
    Parameter: lambda compiler, expr: compiler.parameters.get(expr.index, expr.index),
    Random: ExpressionCompiler._compile_random,
    ColumnRef: ExpressionCompiler._compile_column,
    GroupKey: ExpressionCompiler._compile_rollup_key,
    RollupFlags: ExpressionCompiler._compile_rollup_flags,
    DuckDBCall: ExpressionCompiler._compile_duckdb_call,
    PythonCall: ExpressionCompiler._compile_python_call,
    TextSearch: ExpressionCompiler._compile_text_search,
    Relevance: ExpressionCompiler._compile_relevance,
    CurrentTime: ExpressionCompiler._compile_current_time,
    CollationKey: ExpressionCompiler._compile_collation_key,
    Comparison: ExpressionCompiler._compile_comparison,
    InList: ExpressionCompiler._compile_in_list,
    LongInList: ExpressionCompiler._compile_in_list,
    Case: ExpressionCompiler._compile_case,
    RepeatedOr: lambda compiler, expr: compiler.repetitions.compile_test(expr, expr.repetition),
    RepeatedCase: lambda compiler, expr: compiler.repetitions.compile_case(expr),
    RepeatedParameter: lambda compiler, expr: compiler.repetitions.get_literal(expr.index),
    Coalesce: ExpressionCompiler._compile_coalesce,
    Let: ExpressionCompiler._compile_let,
    Exists: ExpressionCompiler._compile_exists,
    Scalar: ExpressionCompiler._compile_scalar,
}
