"""Emits the instructions of each kind of node. As in MySQL, they evaluate an operand only if the result needs it."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from aurora_mysql.catalog.collations.keys import is_binary_collation, pads_space
from aurora_mysql.core.programs import instructions, opcodes
from aurora_mysql.core.programs.operands import Register, Test
from aurora_mysql.core.programs.searches import Index
from aurora_mysql.errors import ER
from aurora_mysql.sql.bound_tree.calls import Call, Cast, PythonCall, Random
from aurora_mysql.sql.bound_tree.conversions import CollationKey
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr, Let, Parameter, RepeatedParameter
from aurora_mysql.sql.bound_tree.groups import GroupKey, RollupFlags
from aurora_mysql.sql.bound_tree.index_searches import TextSearch
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, InList, Or, RepeatedOr
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, PythonFunction, Run
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.subqueries import Exists, Scalar
from aurora_mysql.sql.context.statement_values import Now
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.lower.rows.compiler import LEAVES, ExpressionCompiler, Handler
from aurora_mysql.sql.lower.rows.nodes import Accumulator, CurrentTime, Relevance, RepeatedCase, WindowCall, failure
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, TableUse
from aurora_mysql.sql.lower.rows.single_node import DuckDBCall
from aurora_mysql.sql.plan.indexes import describe_indexes
from aurora_mysql.sql.plan.repeated_keys import KeyPart, match_parts
from aurora_mysql.sql.type_rules.comparisons import ORDERED
from aurora_mysql.sql.udf.fulltext import parse_search

#: A longer list of constants is searched through a hash table.
_MAX_COMPARED_ITEMS = 8


def _refuse_search(search: str, _: Run, text: str) -> None:
    """Raise the error of an invalid search string."""
    parse_search(search, text)


def _read_fixed_time(digits: int, run: Run) -> dt.datetime:
    time: dt.datetime = bind_sources([Now(digits, utc=True)], run.ctx, run.tx, ())[0]
    return time


def _compile_rollup_flags(compiler: ExpressionCompiler, expr: RollupFlags) -> Register:
    code = compiler.code
    result, *flags = (compiler.columns[expr.block, 2 * number] for number in expr.numbers)
    for flag in flags:
        shifted = code.compute(instructions.call, opcodes.Arithmetic.SHIFT_LEFT, [result, code.add_constant(1)], None)
        result = code.compute(instructions.call, opcodes.Arithmetic.BIT_OR, [shifted, flag], None)
    return result


def _refuse(*_: object) -> Register:
    raise NeedsDuckDB  # no enclosing block has computed the value


def _compile_call(compiler: ExpressionCompiler, expr: Call) -> Register:
    fallback = None if expr.fallback is None else compiler.code.add_call(expr.fallback)
    return compiler.code.compute(instructions.call, expr.opcode, compiler.compile_all(expr.args), fallback)


def _compile_random(compiler: ExpressionCompiler, _: Random) -> Register:
    compiler.is_volatile = True
    return compiler.code.compute(instructions.random)


def _compile_python_call(compiler: ExpressionCompiler, expr: PythonCall) -> Register:
    site = expr.function.stored
    compiler.is_volatile |= expr.is_volatile or expr.is_stateful or site is not None
    if site is not None:
        return _compile_stored_call(compiler, expr, site)
    compiler.code.needs_python |= not expr.function.is_pure
    return compiler.request(expr.function, compiler.compile_all(expr.args))


def _compile_stored_call(compiler: ExpressionCompiler, expr: PythonCall, site: FunctionSite) -> Register:
    code = compiler.code
    if not site.is_pure and not compiler.keeps_order:
        raise NeedsDuckDB  # The statement's own call could return another value than the locked one.

    def invoke() -> Register:
        call = code.add_call(expr.function)
        return code.compute(instructions.invoke, site.name, call, compiler.compile_all(expr.args))

    return invoke() if site.is_pure or expr.is_volatile else compiler.compile_once(expr, invoke)


def _compile_duckdb_call(compiler: ExpressionCompiler, expr: DuckDBCall) -> Register:
    compiler.code.needs_python = compiler.is_volatile = True
    return compiler.request_from_duckdb(expr)


def _compile_text_search(compiler: ExpressionCompiler, expr: TextSearch) -> Register:
    code, number = compiler.code, describe_indexes(expr.table).inverted[expr.index.name].number
    code.use_table(TableUse(expr.table, is_fetched=False, has_terms=True))
    index: Index = {"table": expr.table.id, "number": number, "parts": [], "is_whole_key": False}
    refusal = code.add_call(PythonFunction(partial(_refuse_search, expr.search)))
    return code.compute(instructions.text_search, index, expr.mode, compiler.compile(expr.args[0]), refusal)


def _compile_relevance(compiler: ExpressionCompiler, expr: Relevance) -> Register:
    search, *columns = compiler.compile_all(expr.args)
    return compiler.code.compute(instructions.relevance, search, columns)


def _compile_current_time(compiler: ExpressionCompiler, expr: CurrentTime) -> Register:
    digits = expr.type.scale
    fallback = compiler.code.add_call(PythonFunction(partial(_read_fixed_time, digits)))
    return compiler.code.compute(instructions.now, digits, fallback)


def _compile_collation_key(compiler: ExpressionCompiler, expr: CollationKey) -> Register:
    return _compute_key(compiler, compiler.compile(expr.args[0]), expr.collation, is_sorted=expr.is_sorted)


def _compute_key(compiler: ExpressionCompiler, text: Register, collation: str | None, *, is_sorted: bool) -> Register:
    if collation is None or (is_binary_collation(collation) and not pads_space(collation)):
        return text
    build = instructions.sort_key if is_sorted else instructions.equality_key
    return compiler.code.compute(build, text, compiler.code.add_collation(collation))


def _compile_comparison(compiler: ExpressionCompiler, expr: Comparison) -> Register:
    is_sorted = expr.operator in ORDERED
    left = compiler.compile_key(expr.args[0], expr.collation, is_sorted=is_sorted)
    right = compiler.compile_key(expr.args[1], expr.collation, is_sorted=is_sorted)
    return compiler.code.compute(instructions.compare, expr.operator, left, right)


def _compile_in_list(compiler: ExpressionCompiler, expr: InList) -> Register:
    if expr.repetition is not None:
        return compiler.repetitions.compile_test(expr, expr.repetition)
    code, (first, *items) = compiler.code, expr.args
    subject = compiler.compile_key(first, expr.collation)
    kinds = {"int" if one.type.integral else one.type.kind for one in expr.args}
    is_hashed = len(items) > _MAX_COMPARED_ITEMS and len(kinds) == 1
    # A literal is never NULL, unlike a program's variable, which also expands to a parameter.
    is_hashed = is_hashed and all(isinstance(one, Parameter) for one in items)
    if expr.list_index is None and not is_hashed:
        values = (compiler.compile_key(item, expr.collation) for item in items)
        tests = (code.compute(instructions.compare, "=", subject, value) for value in values)
        return _connect(compiler, tests, is_and=False)
    with code.once():
        keys, ignored = code.make_buffer(), code.allocate()
        for item in items:
            code.emit(instructions.count_key(ignored, keys, [compiler.compile_key(item, expr.collation)], 1))
        if expr.list_index is not None:
            with code.scan(compiler.load_list(expr.list_index), [ignored]):
                key = _compute_key(compiler, ignored, expr.collation, is_sorted=False)
                code.emit(instructions.count_key(ignored, keys, [key], 1))
    with code.skippable() as end:
        result = code.make_variable(None)
        code.emit(instructions.jump_if("Null", subject, end))
        count = code.compute(instructions.count_key, keys, [subject], 0)
        code.emit(instructions.compare(result, ">", count, code.add_constant(0)))
    return result


def _compile_or(compiler: ExpressionCompiler, expr: Or) -> Register:
    """Compile OR. If many terms compare the same columns with strings, they are sorted once and then searched."""
    is_long = compiler.is_repeated and len(expr.args) > _MAX_COMPARED_ITEMS and not compiler.fallbacks
    parts = match_parts(expr.args) if is_long else None
    if parts is None or not all(_compares_strings(compiler, part) for part in parts):
        return _connect(compiler, map(compiler.compile, expr.args), is_and=False)
    code = compiler.code
    with code.once():
        keys = code.make_buffer()
        for at in range(len(expr.args)):
            code.emit(instructions.append(keys, [compiler.compile_key(one.values[at], one.collation) for one in parts]))
    subjects = [compiler.compile_key(one.subject, one.collation) for one in parts]
    return code.compute(instructions.find, keys, subjects, [])


def _compares_strings(compiler: ExpressionCompiler, part: KeyPart) -> bool:
    has_literals = all(isinstance(compiler.find_origin(value), Parameter) for value in part.values)
    return has_literals and part.collation is not None and isinstance(compiler.find_origin(part.subject), ColumnRef)


def _connect(compiler: ExpressionCompiler, conditions: Iterator[Register], *, is_and: bool) -> Register:
    """Compile AND or OR. The iterator emits the instructions of each condition when it is advanced."""
    result, opcode = compiler.code.make_variable(int(is_and)), opcodes.Logic.AND if is_and else opcodes.Logic.OR
    decisive: Test = "False" if is_and else "True"
    with compiler.code.skippable() as end:
        for condition in conditions:
            compiler.code.emit(instructions.call(result, opcode, [result, condition], None))
            compiler.code.emit(instructions.jump_if(decisive, result, end))
    return result


def _compile_case(compiler: ExpressionCompiler, expr: Case) -> Register:
    code, result = compiler.code, compiler.code.allocate()
    with code.skippable() as end:
        for condition, value in zip(expr.args[::2], expr.args[1::2], strict=False):
            with code.skippable() as next_branch:
                compiler.jump_unless((condition,), next_branch)
                code.emit(instructions.copy(result, compiler.compile(value)))
                code.emit(instructions.jump(end))
        needs_python = code.needs_python  # the default is often for rare values
        code.emit(instructions.copy(result, compiler.compile(expr.args[-1])))
        code.needs_python = needs_python
    return result


def _compile_coalesce(compiler: ExpressionCompiler, expr: Coalesce) -> Register:
    result = compiler.code.allocate()
    with compiler.code.skippable() as end:
        for operand in expr.args:
            compiler.code.emit(instructions.copy(result, compiler.compile(operand)))
            compiler.code.emit(instructions.jump_if("NotNull", result, end))
    return result


def _compile_let(compiler: ExpressionCompiler, expr: Let) -> Register:
    with compiler.forgetting():
        compiler.make_known(expr.args[:-1])
        return compiler.compile(expr.args[-1])


def _compile_exists(compiler: ExpressionCompiler, expr: Exists) -> Register:
    code, result = compiler.code, compiler.code.make_variable(0)

    def consume(_: object) -> None:
        code.emit(instructions.copy(result, code.add_constant(1)))
        code.emit(instructions.jump(end))

    if isinstance(query := expr.query, Select) and not (query.having or query.order):
        query = replace(query, items=())  # an index can then cover SELECT *
    with code.skippable() as end:
        compiler.emit_query(query, consume, wanted=1)
    return result


def _compile_scalar(compiler: ExpressionCompiler, expr: Scalar) -> Register:
    if expr.allows_several:
        raise NeedsDuckDB
    code, result, flag = compiler.code, compiler.code.make_variable(None), compiler.code.make_variable(None)

    def consume(compile_row: Callable[[], list[Register]]) -> None:
        with code.skippable() as is_first:
            code.emit(instructions.jump_if("Null", flag, is_first))
            compiler.request(failure(ER.SUBQUERY_NO_1_ROW))
        code.emit(instructions.copy(flag, code.add_constant(1)))
        code.emit(instructions.copy(result, compile_row()[0]))

    compiler.emit_query(expr.query, consume, wanted=2)
    return result


HANDLERS: dict[type, Handler] = {
    Call: _compile_call,
    Cast: _compile_call,
    Accumulator: _refuse,
    WindowCall: _refuse,
    And: lambda compiler, expr: _connect(compiler, map(compiler.compile, expr.args), is_and=True),
    Or: _compile_or,
    Random: _compile_random,
    GroupKey: lambda compiler, expr: compiler.columns[expr.block, 2 * expr.number + 1],
    RollupFlags: _compile_rollup_flags,
    DuckDBCall: _compile_duckdb_call,
    PythonCall: _compile_python_call,
    TextSearch: _compile_text_search,
    Relevance: _compile_relevance,
    CurrentTime: _compile_current_time,
    CollationKey: _compile_collation_key,
    Comparison: _compile_comparison,
    InList: _compile_in_list,
    Case: _compile_case,
    RepeatedOr: lambda compiler, expr: compiler.repetitions.compile_test(expr, expr.repetition),
    RepeatedCase: lambda compiler, expr: compiler.repetitions.compile_case(expr),
    RepeatedParameter: lambda compiler, expr: compiler.repetitions.get_literal(expr.index),
    Coalesce: _compile_coalesce,
    Let: _compile_let,
    Exists: _compile_exists,
    Scalar: _compile_scalar,
}


def is_primitive(expr: Expr) -> bool:
    """Return True if the compiler has instructions for the node, and so doesn't expand it."""
    return (type(expr) in HANDLERS or type(expr) in LEAVES) and not expr.keeps_value
