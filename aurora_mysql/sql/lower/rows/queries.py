"""Compiles queries: blocks, set operations and recursive CTEs."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import tzinfo

from aurora_mysql.core.programs import instructions
from aurora_mysql.core.programs.operands import BufferId, Register
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.operators import DuckDBCall
from aurora_mysql.sql.bound_tree.query_tree import CurrentRow, Recursion, RepeatedQuery, Select, SetOperation
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Query, Run
from aurora_mysql.sql.lower.rows.assembler import RESULT, Assembler
from aurora_mysql.sql.lower.rows.blocks import BlockCompiler
from aurora_mysql.sql.lower.rows.expressions import Consumer, ExpressionCompiler
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.plan.catalog_reads import can_repeat
from aurora_mysql.sql.plan.dependencies import Input
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import Lock

#: See `ExpressionCompiler.fallbacks`.
Fallbacks = Mapping[Expr, DuckDBCall]
_Row = Callable[[], list[Register]]


def make_compiler(code: Assembler, planner: AccessPlanner) -> ExpressionCompiler:
    return ExpressionCompiler(code, planner, _emit_query)


def _emit_query(
    compiler: ExpressionCompiler, query: Query, consume: Consumer, wanted: int | None = None, *, is_top: bool = False
) -> None:
    # A query can be compiled again while its earlier registers are in use, as a CTE with two readers is.
    outer = compiler.columns, compiler.known, compiler.merged
    compiler.columns, compiler.known, compiler.merged = (
        dict(compiler.columns),
        dict(compiler.known),
        dict(compiler.merged),
    )
    if isinstance(query, Select):
        BlockCompiler(compiler, query, wanted).emit(consume, counts_found_rows=is_top)
    elif isinstance(query, SetOperation):
        _emit_set_operation(compiler, query, consume)
    elif isinstance(query, Recursion):
        _emit_recursion(compiler, query, consume)
    elif isinstance(query, RepeatedQuery) and can_repeat(query.branch, compiler.planner.dependencies):
        compiler.repetitions.repeat(query.repetition, lambda: _emit_query(compiler, query.branch, consume))
    else:
        raise NeedsDuckDB
    compiler.columns, compiler.known, compiler.merged = outer


def _count(
    compiler: ExpressionCompiler,
    buffer: BufferId,
    source: CurrentRow,
    keys: Sequence[Expr],
    row: list[Register],
    step: int,
) -> Register:
    """Return how often `buffer` has counted the key of a row, and add `step` to that."""
    compiler.columns.update({(source, at): register for at, register in enumerate(row)})
    return compiler.code.compute(instructions.count_key, buffer, compiler.compile_all(keys), step)


def _emit_set_operation(compiler: ExpressionCompiler, query: SetOperation, consume: Consumer) -> None:
    code, is_union = compiler.code, query.operator == "union"
    result, others = code.make_buffer(), code.make_buffer()

    def count_other(compile_row: _Row) -> None:
        _count(compiler, others, query.row, query.keys, compile_row(), 1)

    def add(compile_row: _Row) -> None:
        row = compile_row()
        with code.skippable() as end:
            if query.is_distinct:
                code.emit(instructions.jump_if("True", _count(compiler, result, query.row, query.keys, row, 1), end))
            if not is_union:
                matches = _count(compiler, others, query.row, query.keys, row, -1)
                code.emit(instructions.jump_if("True" if query.operator == "except" else "False", matches, end))
            code.emit(instructions.append(result, row))

    for branch in () if is_union else query.branches[1:]:
        _emit_query(compiler, branch, count_other)
    for branch in query.branches if is_union else query.branches[:1]:
        _emit_query(compiler, branch, add)
    registers = code.allocate_list(query.row.width)
    with code.scan(result, registers):
        consume(lambda: registers)


def _emit_recursion(compiler: ExpressionCompiler, query: Recursion, consume: Consumer) -> None:
    code, queue = compiler.code, compiler.code.make_buffer()
    depth, max_depth = code.make_variable(0), query.max_depth

    def refuse_depth(_: Run) -> None:
        raise mysql_error(ER.CTE_MAX_RECURSION_DEPTH, max_depth + 1)

    def add(compile_row: _Row) -> None:
        row = compile_row()
        with code.skippable() as end:
            if query.keys:
                code.emit(instructions.jump_if("True", _count(compiler, queue, query.new_row, query.keys, row, 1), end))
            code.emit(instructions.append(queue, [*row, depth]))
            is_too_deep = code.compute(instructions.compare, ">=", depth, code.add_constant(max(max_depth, 1)))
            code.emit(instructions.jump_if("NotTrue", is_too_deep, end))
            compiler.request(PythonFunction(refuse_depth))

    _emit_query(compiler, query.seed, add)
    registers = code.allocate_list(query.row.width)
    compiler.columns.update({(query.row, at): register for at, register in enumerate(registers)})
    with code.scan(queue, [*registers, depth]):
        consume(lambda: registers)
        code.emit(instructions.increment(depth, 1))
        for step in query.steps:
            _emit_query(compiler, step, add)


def compile_query(
    query: Query,
    planner: AccessPlanner,
    parameter_count: int,
    zone: tzinfo,
    fallbacks: Fallbacks | None = None,
    *,
    locks: Mapping[tree.TableSource, Lock] | None = None,
    has_packed_lists: bool = False,
) -> RowProgram:
    """Return the program of a statement's query. Raises NeedsDuckDB."""
    code = Assembler(parameter_count, zone)
    compiler = make_compiler(code, planner)
    compiler.fallbacks, compiler.locks, compiler.has_packed_lists = fallbacks or {}, locks, has_packed_lists
    try:
        _emit_query(
            compiler, query, lambda compile_row: code.emit(instructions.append(RESULT, compile_row())), is_top=True
        )
    except RecursionError:
        raise NeedsDuckDB from None
    items = query.items if isinstance(query, Select) else ()
    text_results = frozenset(at for at, e in enumerate(items) if e.type.kind == "string")
    is_repeatable = locks is None and not compiler.is_volatile and _has_total_order(query, planner)
    is_dump = is_repeatable and _is_dump(query, planner)
    return replace(code.finish(), text_results=text_results, is_repeatable=is_repeatable, is_dump=is_dump)


def _is_dump(query: Query, planner: AccessPlanner) -> bool:
    if not isinstance(query, Select) or query.where or query.having or query.limit is not None:
        return False
    is_one_table = isinstance(query.sources, tree.TableSource)
    return is_one_table and planner.plan(query).count_sorted(query.order) == len(query.order)


def _has_total_order(query: Query, planner: AccessPlanner) -> bool:
    """Return whether DuckDB is known to order all rows of a query. It doesn't sort a large join of scanned tables."""
    if not isinstance(query, Select) or query.sources is None or query.groups or query.distinct or query.windows:
        return False
    plan = planner.plan(query)
    searches = [loop.search for _, loop in plan.loops.list_reads()]
    return not plan.merged and all(one and (one.is_restricted or query.order or len(searches) == 1) for one in searches)


def compile_function(
    value: Expr,
    literals: Sequence[int],
    columns: Sequence[Input],
    planner: AccessPlanner,
    zone: tzinfo,
    fallbacks: Fallbacks | None = None,
) -> RowProgram:
    """Return a program that computes `value` from some literals and columns, in this order. Raises NeedsDuckDB."""
    code = Assembler(len(literals) + len(columns), zone)
    compiler = make_compiler(code, planner)
    compiler.fallbacks = fallbacks or {}
    compiler.parameters = {index: register for register, index in enumerate(literals)}
    compiler.columns = {column: register for register, column in enumerate(columns, len(literals))}
    try:
        code.emit(instructions.append(RESULT, [compiler.compile(value)]))
    except RecursionError:
        raise NeedsDuckDB from None
    return code.finish()
