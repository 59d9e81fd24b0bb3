"""Compiles expressions. Like MySQL, the instructions evaluate an operand only if the result depends on it."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from aurora_mysql.catalog.collations.keys import is_binary_collation, pads_space
from aurora_mysql.core.programs import instructions, opcodes
from aurora_mysql.core.programs.operands import BufferId, Label, Register, Test
from aurora_mysql.core.programs.searches import Index
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.operators import DuckDBCall
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Query, Run, Source
from aurora_mysql.sql.context.statement_values import Now
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.lower.rows.assembler import Assembler
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, TableUse
from aurora_mysql.sql.lower.rows.repetitions import RepetitionCompiler, RepetitionState
from aurora_mysql.sql.lower.rows.single_node import lower_single_node
from aurora_mysql.sql.plan.indexes import describe_indexes
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import Lock
from aurora_mysql.sql.plan.repeated_keys import KeyPart, match_parts, varies
from aurora_mysql.sql.result import Value

#: Emits the instructions that take one row of a query. It receives a function that compiles the row's values.
Consumer = Callable[[Callable[[], list[Register]]], None]
#: Emits a query for a consumer, which takes at most the given number of rows.
QueryEmitter = Callable[["ExpressionCompiler", Query, Consumer, int | None], None]
#: A longer list of constants is searched through a hash table.
_MAX_COMPARED_ITEMS = 8
_ORDERED = ("<", "<=", ">", ">=")


def _refuse_rows(_: Run) -> None:
    raise mysql_error(ER.SUBQUERY_NO_1_ROW)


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
        fallbacks: other forms of some nodes, for a program that can't start again in DuckDB.
        parameters: the register of each literal that is not in the register with its index.
        locks: set if the program reads the newest rows, with these locks.
        keeps_order: False if the program only takes locks, so that the order of its rows doesn't matter.
        has_packed_lists: the register of a list parameter has its encoded values, so Python need not supply them.
    """

    def __init__(self, assembler: Assembler, planner: AccessPlanner, emit_subquery: QueryEmitter) -> None:
        self.code, self.planner, self._emit_subquery = assembler, planner, emit_subquery
        self.columns: dict[tuple[Source | tree.Block, int], Register] = {}
        self.known: dict[Expr, Register] = {}
        self.merged: dict[Source, Select] = {}
        self.fallbacks: Mapping[Expr, DuckDBCall] = {}
        self.parameters: dict[int, Register] = {}
        #: Another execution may compute other values.
        self.is_volatile = False
        self.locks: Mapping[tree.TableSource, Lock] | None = None
        self.keeps_order, self.has_packed_lists = True, False
        self._hoisted: dict[Expr, Register] = {}
        #: The flag and the register or buffer of each node whose effects must happen once.
        self._shared: dict[Expr, list[Register]] = {}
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
        if (register := self.known.get(expr)) is not None:
            return register
        if (column := self.planner.dependencies.replaced.get(expr)) is not None:
            return self._compile_column(column)
        if self.fallbacks:
            return self._compile_with_fallback(expr)
        if type(expr) in _LEAVES or not self.is_repeated:
            return self._compile_node(expr)
        if self.planner.dependencies.find(expr) or _is_from_literals(expr):
            return self._compile_node(expr)
        if self._repetition_state.literals and varies(expr):
            return self._compile_node(expr)
        self.is_repeated = False
        with self.code.once():
            register = self._compile_node(expr)
        self.is_repeated = True
        return register

    def _compile_with_fallback(self, expr: Expr) -> Register:
        """Compile a node so that each operand is evaluated once, also if the node's fallback is needed."""
        fallback, handler, code = self.fallbacks.get(expr), _HANDLERS.get(type(expr)), self.code
        if handler is None:
            raise NeedsDuckDB
        if fallback is None or find_origin(expr) in self.known:
            return handler(self, expr)
        result, failure = code.allocate(), code.make_label()
        with self.forgetting(), code.skippable() as end:
            for operand in map(find_origin, fallback.operands):
                self.known[operand] = self.compile(operand)
            code.emit(instructions.on_failure(failure))
            code.emit(instructions.copy(result, handler(self, expr)))
            code.emit(instructions.on_failure(None))
            code.emit(instructions.jump(end))
            code.place(failure)
            code.emit(
                instructions.copy(
                    result, self.request(lower_single_node(fallback), self.compile_all(fallback.operands))
                )
            )
        return result

    @contextmanager
    def forgetting(self) -> Iterator[None]:
        """Forget the values that become known within the block."""
        outer, self.known = self.known, dict(self.known)
        yield
        self.known = outer

    def compile_all(self, exprs: Iterable[Expr]) -> list[Register]:
        return [self.compile(expr) for expr in exprs]

    def jump_unless(self, conditions: Iterable[Expr], label: Label) -> None:
        """Jump at the first condition that is false or NULL."""
        for condition in conditions:
            if isinstance(condition, tree.And):
                self.jump_unless(condition.operands, label)
            else:
                test = condition.operands[1] if isinstance(condition, tree.InQuery) else condition
                self.code.emit(instructions.jump_if("NotTrue", self.compile(test), label))

    def _compile_node(self, expr: Expr) -> Register:
        handler = _HANDLERS.get(type(expr))
        if handler is None:
            raise NeedsDuckDB
        if expr in self.planner.dependencies.run_once:
            return self._compile_once(expr, partial(handler, self, expr))
        if type(expr) in _LEAVES or not _is_from_literals(expr):
            return handler(self, expr)
        # As in MySQL, an invalid literal is reported even if no row is compared with it.
        if expr not in self._hoisted:
            with self.code.in_prologue():
                self._hoisted[expr] = handler(self, expr)
        return self._hoisted[expr]

    def _compile_column(self, expr: tree.ColumnRef) -> Register:
        if (select := self.merged.get(expr.source)) is not None:
            return self.compile(select.items[expr.position])
        register = self.columns.get((expr.source, expr.position))
        if register is None:
            raise NeedsDuckDB
        return register

    def _compile_rollup_key(self, expr: tree.RollupKey) -> Register:
        return self.columns[expr.block, 2 * expr.number + (not expr.is_flag)]

    def _compile_call(self, expr: tree.Call) -> Register:
        fallback = None if expr.fallback is None else self.code.add_call(expr.fallback)
        return self.code.compute(instructions.call, expr.opcode, self.compile_all(expr.operands), fallback)

    def _compile_random(self, _: tree.Random) -> Register:
        self.is_volatile = True
        return self.code.compute(instructions.random)

    def _compile_python_call(self, expr: tree.PythonCall) -> Register:
        site = expr.function.stored
        self.is_volatile |= expr.is_volatile or expr.is_stateful or site is not None
        if site is not None:
            return self._compile_stored_call(expr, site)
        self.code.needs_python |= not expr.function.is_pure
        return self.request(expr.function, self.compile_all(expr.operands))

    def _compile_stored_call(self, expr: tree.PythonCall, site: tree.FunctionSite) -> Register:
        code = self.code
        if not site.is_pure and not self.keeps_order:
            raise NeedsDuckDB  # The statement's own call could return another value than the locked one.

        def invoke() -> Register:
            return code.compute(
                instructions.invoke, site.name, code.add_call(expr.function), self.compile_all(expr.operands)
            )

        return invoke() if site.is_pure or expr.is_volatile else self._compile_once(expr, invoke)

    def _compile_once(self, expr: Expr, compile_value: Callable[[], Register]) -> Register:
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
        return self.request(lower_single_node(expr), self.compile_all(expr.operands))

    def request(self, function: PythonFunction, arguments: Sequence[Register] = ()) -> Register:
        return self.code.compute(instructions.request, self.code.add_call(function), arguments)

    def _compile_text_search(self, expr: tree.TextSearch) -> Register:
        code, number = self.code, describe_indexes(expr.table).inverted[expr.index.name].number
        code.use_table(TableUse(expr.table, is_fetched=False, has_terms=True))
        index: Index = {"table": expr.table.id, "number": number, "parts": [], "is_whole_key": False}
        return code.compute(
            instructions.text_search, index, expr.mode, self.compile(expr.operands[0]), code.add_call(expr.refusal)
        )

    def _compile_relevance(self, expr: tree.Relevance) -> Register:
        search, *columns = self.compile_all(expr.operands)
        return self.code.compute(instructions.relevance, search, columns)

    def _compile_current_time(self, expr: tree.CurrentTime) -> Register:
        digits = expr.type.scale
        return self.code.compute(
            instructions.now, digits, self.code.add_call(PythonFunction(partial(_read_fixed_time, digits)))
        )

    def _compile_collation_key(self, expr: tree.CollationKey) -> Register:
        return self._compute_key(self.compile(expr.operands[0]), expr.collation, is_sorted=expr.is_sorted)

    def _compute_key(self, text: Register, collation: str | None, *, is_sorted: bool) -> Register:
        if collation is None or (is_binary_collation(collation) and not pads_space(collation)):
            return text
        build = instructions.sort_key if is_sorted else instructions.equality_key
        return self.code.compute(build, text, self.code.add_collation(collation))

    def compile_key(self, expr: Expr, collation: str | None, *, is_sorted: bool = False) -> Register:
        if collation is not None:
            expr = tree.CollationKey(expr.type, (expr,), collation=collation, is_sorted=is_sorted)
        return self.compile(expr)

    def _compile_comparison(self, expr: tree.Comparison) -> Register:
        is_sorted = expr.operator in _ORDERED
        left, right = (self.compile_key(side, expr.collation, is_sorted=is_sorted) for side in expr.operands)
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

    def _compile_in_list(self, expr: tree.InList) -> Register:
        if expr.repetition is not None:
            return self.repetitions.compile_test(expr, expr.repetition)
        code, (first, *items) = self.code, expr.operands
        subject = self.compile_key(first, expr.collation)
        kinds = {"int" if one.type.integral else one.type.kind for one in expr.operands}
        is_uniform = len(kinds) == 1 and all(isinstance(one, tree.Parameter) for one in items)
        if expr.list_index is None and not (is_uniform and len(items) > _MAX_COMPARED_ITEMS):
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
        conditions = (partial(self.compile, operand) for operand in expr.operands)
        return self._connect(conditions, is_and=isinstance(expr, tree.And))

    def _compile_or(self, expr: tree.Or) -> Register:
        """Compile OR. If many terms compare the same columns with strings, they are sorted once and then searched."""
        is_long = self.is_repeated and len(expr.operands) > _MAX_COMPARED_ITEMS and not self.fallbacks
        parts = match_parts(expr.operands) if is_long else None
        if parts is None or not all(map(_compares_strings, parts)):
            return self._compile_connective(expr)
        code = self.code
        with code.once():
            keys = code.make_buffer()
            for at in range(len(expr.operands)):
                code.emit(instructions.append(keys, [self.compile_key(one.values[at], one.collation) for one in parts]))
        subjects = [self.compile_key(one.subject, one.collation) for one in parts]
        return code.compute(instructions.find, keys, subjects, [])

    def _connect(self, conditions: Iterable[Callable[[], Register]], *, is_and: bool) -> Register:
        result, opcode = self.code.make_variable(int(is_and)), opcodes.Logic.AND if is_and else opcodes.Logic.OR
        decisive: Test = "False" if is_and else "True"
        with self.code.skippable() as end:
            for compile_condition in conditions:
                self.code.emit(instructions.call(result, opcode, [result, compile_condition()], None))
                self.code.emit(instructions.jump_if(decisive, result, end))
        return result

    def _compile_case(self, expr: tree.Case) -> Register:
        code, result = self.code, self.code.allocate()
        with code.skippable() as end:
            for condition, value in zip(expr.operands[::2], expr.operands[1::2], strict=False):
                with code.skippable() as next_branch:
                    self.jump_unless((condition,), next_branch)
                    code.emit(instructions.copy(result, self.compile(value)))
                    code.emit(instructions.jump(end))
            needs_python = code.needs_python  # the default is often for rare values
            code.emit(instructions.copy(result, self.compile(expr.operands[-1])))
            code.needs_python = needs_python
        return result

    def _compile_coalesce(self, expr: tree.Coalesce) -> Register:
        result = self.code.allocate()
        with self.code.skippable() as end:
            for operand in expr.operands:
                self.code.emit(instructions.copy(result, self.compile(operand)))
                self.code.emit(instructions.jump_if("NotNull", result, end))
        return result

    def _compile_let(self, expr: tree.Let) -> Register:
        with self.forgetting():
            for value in map(find_origin, expr.operands[:-1]):
                self.known[value] = self.compile(value)
            return self.compile(expr.operands[-1])

    def _compile_exists(self, expr: tree.Exists) -> Register:
        code, result = self.code, self.code.make_variable(0)

        def consume(_: object) -> None:
            code.emit(instructions.copy(result, code.add_constant(1)))
            code.emit(instructions.jump(end))

        if isinstance(query := expr.query, Select) and not (query.having or query.order):
            query = replace(query, items=())  # an index can then cover SELECT *
        with code.skippable() as end:
            self.emit_query(query, consume, wanted=1)
        return result

    def _compile_scalar(self, expr: tree.Scalar) -> Register:
        code, result, flag = self.code, self.code.make_variable(None), self.code.make_variable(None)

        def consume(compile_row: Callable[[], list[Register]]) -> None:
            with code.skippable() as is_first:
                code.emit(instructions.jump_if("Null", flag, is_first))
                self.request(PythonFunction(_refuse_rows))
            code.emit(instructions.copy(flag, code.add_constant(1)))
            code.emit(instructions.copy(result, compile_row()[0]))

        self.emit_query(expr.query, consume, wanted=2)
        return result


def find_origin(expr: Expr) -> Expr:
    """Return the node whose value `expr` only passes on under another type."""
    while isinstance(expr, tree.Relabel | tree.RoundedVariable):
        expr = expr.operands[0]
    return expr


def _compares_strings(part: KeyPart) -> bool:
    has_literals = all(isinstance(find_origin(value), tree.Parameter) for value in part.values)
    return has_literals and part.collation is not None and isinstance(find_origin(part.subject), tree.ColumnRef)


def _is_from_literals(expr: Expr) -> bool:
    """Return True for a literal, or a conversion of one."""
    while isinstance(expr, tree.Cast | tree.CollationKey | tree.Relabel):
        expr = expr.operands[0]
    return isinstance(expr, tree.Constant | tree.Parameter)


_LEAVES = frozenset((tree.Constant, tree.Parameter, tree.ColumnRef, tree.Relabel, tree.DateString, tree.BranchValue))
_HANDLERS: dict[type, Callable[[ExpressionCompiler, Any], Register]] = {
    **dict.fromkeys(
        (tree.Call, tree.Cast, tree.LocalTime, tree.PrefixMatch, tree.RoundedVariable), ExpressionCompiler._compile_call
    ),
    **dict.fromkeys(
        (tree.Relabel, tree.DateString, tree.BranchValue, tree.InQuery, tree.Indexable),
        lambda compiler, expr: compiler.compile(expr.operands[0]),
    ),
    tree.And: ExpressionCompiler._compile_connective,
    tree.Or: ExpressionCompiler._compile_or,
    tree.Constant: lambda compiler, expr: compiler.code.add_constant(expr.value),
    tree.Parameter: lambda compiler, expr: compiler.parameters.get(expr.index, expr.index),
    tree.Random: ExpressionCompiler._compile_random,
    tree.ColumnRef: ExpressionCompiler._compile_column,
    tree.RollupKey: ExpressionCompiler._compile_rollup_key,
    DuckDBCall: ExpressionCompiler._compile_duckdb_call,
    tree.PythonCall: ExpressionCompiler._compile_python_call,
    tree.TextSearch: ExpressionCompiler._compile_text_search,
    tree.Relevance: ExpressionCompiler._compile_relevance,
    tree.CurrentTime: ExpressionCompiler._compile_current_time,
    tree.CollationKey: ExpressionCompiler._compile_collation_key,
    tree.Comparison: ExpressionCompiler._compile_comparison,
    tree.InList: ExpressionCompiler._compile_in_list,
    tree.Case: ExpressionCompiler._compile_case,
    tree.RepeatedOr: lambda compiler, expr: compiler.repetitions.compile_test(expr, expr.repetition),
    tree.RepeatedCase: lambda compiler, expr: compiler.repetitions.compile_case(expr),
    tree.RepeatedParameter: lambda compiler, expr: compiler.repetitions.get_literal(expr.index),
    tree.Coalesce: ExpressionCompiler._compile_coalesce,
    tree.Let: ExpressionCompiler._compile_let,
    tree.Exists: ExpressionCompiler._compile_exists,
    tree.Scalar: ExpressionCompiler._compile_scalar,
}
