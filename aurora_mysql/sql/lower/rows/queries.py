"""Compiles queries: blocks, set operations and recursive CTEs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from aurora_mysql.core.programs import instructions, opcodes
from aurora_mysql.core.programs.operands import BufferId, Register
from aurora_mysql.errors import ER
from aurora_mysql.sql.bound_tree.calls import Cast
from aurora_mysql.sql.bound_tree.conversions import make_equality_key
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr, RepeatedParameter
from aurora_mysql.sql.bound_tree.queries import Recursion, RepeatedQuery, Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import CurrentRow, SuppliedSource, TableSource, list_sources
from aurora_mysql.sql.lower.rows.assembler import RESULT, Assembler
from aurora_mysql.sql.lower.rows.blocks import BlockCompiler
from aurora_mysql.sql.lower.rows.compiler import Consumer, ExpressionCompiler
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.expressions import HANDLERS
from aurora_mysql.sql.lower.rows.nodes import failure
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.single_node import can_compute_alone
from aurora_mysql.sql.plan.dependencies import Input
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import Lock

#: DuckDB runs a statement with more nodes.
_MAX_NODES = 5000
_Row = Callable[[], list[Register]]


def make_compiler(
    parameter_count: int, planner: AccessPlanner, context: RowContext, fallbacks: Iterable[Expr] = ()
) -> ExpressionCompiler:
    """Return a compiler that lets DuckDB compute the written nodes `fallbacks` for the values at which they fail."""
    compiler = ExpressionCompiler(Assembler(parameter_count, context.zone), planner, context, HANDLERS, _emit_query)
    compiler.fallbacks = {e: e for e in fallbacks if can_compute_alone(e)}
    return compiler


def _emit_query(
    compiler: ExpressionCompiler, query: Query, consume: Consumer, wanted: int | None = None, *, is_top: bool = False
) -> None:
    # A query can be compiled again while its earlier registers are in use, as a CTE with two readers is.
    outer = compiler.columns, compiler.known, compiler.merged
    compiler.columns = dict(compiler.columns)
    compiler.known = dict(compiler.known)
    compiler.merged = dict(compiler.merged)
    if isinstance(query, Select):
        BlockCompiler(compiler, query, wanted).emit(consume, counts_found_rows=is_top)
    elif isinstance(query, SetOperation):
        _emit_set_operation(compiler, query, consume)
    elif isinstance(query, Recursion) and query.limit is None and query.reads_single_rows:
        # A CTE is filled before it is read, so a LIMIT could not end the recursion.
        _emit_recursion(compiler, query, consume)
    elif isinstance(query, RepeatedQuery) and _can_repeat(compiler, query.branch):
        compiler.repetitions.repeat(query.repetition, lambda: _emit_query(compiler, query.branch, consume))
    else:
        raise NeedsDuckDB
    compiler.columns, compiler.known, compiler.merged = outer


def _can_repeat(compiler: ExpressionCompiler, branch: Query) -> bool:
    """Return True if running a branch with the literals of each unit equals running a copy of it for each."""
    if not isinstance(branch, Select) or compiler.planner.dependencies.find(branch):
        return False
    is_supplied = all(isinstance(one, SuppliedSource) for one in list_sources(branch.sources))
    return is_supplied and not any(_converts_literal(compiler, one) for one in branch.where)


def _converts_literal(compiler: ExpressionCompiler, expr: Expr) -> bool:
    """Return True if a unit's literal is converted, which must warn once whatever the number of rows."""
    expr = compiler.find_origin(expr)
    if isinstance(expr, Cast) and isinstance(compiler.find_origin(expr.args[0]), RepeatedParameter):
        return expr.opcode != opcodes.Convert.BYTES
    return any(_converts_literal(compiler, one) for one in expr.args)


def _count(compiler: ExpressionCompiler, buffer: BufferId, query: Query, row: list[Register], step: int) -> Register:
    """Return how often `buffer` has counted the key of a row of `query`, and add `step` to that."""
    source = CurrentRow("")
    compiler.columns.update({(source, at): register for at, register in enumerate(row)})
    values = [ColumnRef(column.type, source=source, position=at) for at, column in enumerate(query.columns)]
    keys = compiler.compile_all(map(make_equality_key, values))
    return compiler.code.compute(instructions.count_key, buffer, keys, step)


def _emit_set_operation(compiler: ExpressionCompiler, query: SetOperation, consume: Consumer) -> None:
    code, is_union = compiler.code, query.operator == "union"
    result, others = code.make_buffer(), code.make_buffer()

    def count_other(compile_row: _Row) -> None:
        _count(compiler, others, query, compile_row(), 1)

    def add(is_distinct: bool, compile_row: _Row) -> None:
        row = compile_row()
        with code.skippable() as end:
            if is_distinct:
                code.emit(instructions.jump_if("True", _count(compiler, result, query, row, 1), end))
            if not is_union:
                matches = _count(compiler, others, query, row, -1)
                code.emit(instructions.jump_if("True" if query.operator == "except" else "False", matches, end))
            code.emit(instructions.append(result, row))

    for branch in () if is_union else query.branches[1:]:
        _emit_query(compiler, branch, count_other)
    for at, branch in enumerate(query.branches if is_union else query.branches[:1]):
        _emit_query(compiler, branch, partial(add, at < query.distinct_count))
    registers = code.allocate_list(len(query.columns))
    with code.scan(result, registers):
        consume(lambda: registers)


def _emit_recursion(compiler: ExpressionCompiler, query: Recursion, consume: Consumer) -> None:
    code, queue = compiler.code, compiler.code.make_buffer()
    depth = code.make_variable(0)

    def add(compile_row: _Row) -> None:
        row = compile_row()
        with code.skippable() as end:
            if query.is_distinct:
                code.emit(instructions.jump_if("True", _count(compiler, queue, query, row, 1), end))
            code.emit(instructions.append(queue, [*row, depth]))
            is_too_deep = code.compute(instructions.compare, ">=", depth, code.add_constant(max(query.max_depth, 1)))
            code.emit(instructions.jump_if("NotTrue", is_too_deep, end))
            compiler.request(failure(ER.CTE_MAX_RECURSION_DEPTH, query.max_depth + 1))

    _emit_query(compiler, query.seed, add)
    registers = code.allocate_list(len(query.columns))
    compiler.columns.update({(row, at): register for row in query.rows for at, register in enumerate(registers)})
    with code.scan(queue, [*registers, depth]):
        consume(lambda: registers)
        code.emit(instructions.increment(depth, 1))
        for step in query.steps:
            _emit_query(compiler, step, add)


def _check_size(context: RowContext) -> None:
    if context.node_count > _MAX_NODES and not context.is_final:
        raise NeedsDuckDB


def compile_query(
    query: Query,
    planner: AccessPlanner,
    parameter_count: int,
    context: RowContext,
    fallbacks: Iterable[Expr] = (),
    *,
    locks: Mapping[TableSource, Lock] | None = None,
) -> RowProgram:
    """Return the program of a statement's query. Raises NeedsDuckDB."""
    _check_size(context)
    compiler = make_compiler(parameter_count, planner, context, fallbacks)
    compiler.locks = locks
    try:
        _emit_query(compiler, query, partial(compiler.append_row, RESULT), is_top=True)
    except RecursionError:
        raise NeedsDuckDB from None
    items = query.items if isinstance(query, Select) else ()
    text_results = frozenset([at for at, e in enumerate(items) if e.type.kind == "string"])
    is_repeatable = locks is None and not compiler.is_volatile and _has_total_order(query, planner)
    is_dump = is_repeatable and _is_dump(query, planner)
    return compiler.code.finish(text_results, is_repeatable=is_repeatable, is_dump=is_dump)


def _is_dump(query: Query, planner: AccessPlanner) -> bool:
    if not isinstance(query, Select) or query.where or query.having or query.limit is not None:
        return False
    is_one_table = isinstance(query.sources, TableSource) and query.sources.partitions is None
    return is_one_table and planner.plan(query).count_sorted(query.order) == len(query.order)


def _has_total_order(query: Query, planner: AccessPlanner) -> bool:
    """Return whether DuckDB is known to order all rows of a query. It doesn't sort a large join of scanned tables."""
    if not isinstance(query, Select) or query.sources is None or query.groups or query.distinct or query.windows:
        return False
    plan = planner.plan(query)
    reads = plan.loops.list_reads()
    for _, loop in reads:
        if loop.search is None or not (loop.search.is_restricted or query.order or len(reads) == 1):
            return False
    return not plan.merged


def compile_function(
    value: Expr,
    literals: Sequence[int],
    columns: Sequence[Input],
    planner: AccessPlanner,
    context: RowContext,
    fallbacks: Iterable[Expr] = (),
) -> RowProgram:
    """Return a program that computes `value` from some literals and columns, in this order. Raises NeedsDuckDB."""
    _check_size(context)
    compiler = make_compiler(len(literals) + len(columns), planner, context, fallbacks)
    compiler.parameters = {index: register for register, index in enumerate(literals)}
    compiler.columns = {column: register for register, column in enumerate(columns, len(literals))}
    try:
        compiler.code.emit(instructions.append(RESULT, [compiler.compile(value)]))
    except RecursionError:
        raise NeedsDuckDB from None
    return compiler.code.finish()
