"""Turns a cached plan into a command that the core runs by itself.

`core/native/src/command/mysql.rs` has the format.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from copy import copy
from decimal import Decimal
from typing import NamedTuple

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS, WIDE_CHARSETS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.stored_programs import Routine
from aurora_mysql.core import _native
from aurora_mysql.core.programs.commands import Action, Description, Kind
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.execution_hints import read_hints
from aurora_mysql.sql.context.fallback_reasons import NotNativeError, PythonReason, require
from aurora_mysql.sql.context.plan import Plan, make_runtime_context
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.native.command_output import describe_output
from aurora_mysql.sql.native.user_targets import describe_user_target
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.parse.variable_references import referenced_names
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.routines.call import list_byte_parameters, resolve_call
from aurora_mysql.sql.routines.compiled import CompiledProgram, Link, build_links, get_runner
from aurora_mysql.sql.routines.function import link_function
from aurora_mysql.sql.routines.local_expressions import try_parse_local
from aurora_mysql.sql.routines.program import enter_routine, routine_program
from aurora_mysql.sql.routines.triggers import check_not_busy
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.admin.set_statement import SetPlan
from aurora_mysql.sql.statements.dml.delete import DeletePlan
from aurora_mysql.sql.statements.dml.insert import InsertPlan
from aurora_mysql.sql.statements.dml.update import UpdatePlan
from aurora_mysql.sql.statements.row_expressions.compiled_expression import CompiledExpression, try_compile_expression
from aurora_mysql.sql.statements.row_writer.description import describe_table
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.select.assigning_query import AssigningQuery
from aurora_mysql.sql.statements.select.locked_page import LockedPageQuery
from aurora_mysql.sql.statements.select.locking_query import LockingQuery
from aurora_mysql.sql.statements.select.select_plan import SelectPlan

_LITERAL_KINDS: dict[type, Kind | None] = {
    int: "int",
    str: "text",
    Decimal: "decimal",
    float: "float",
    bytes: "bytes",
    type(None): None,
}
#: The keywords that may be arguments of a CALL. Their values follow its literals.
CALL_CONSTANTS = {"NULL": None, "FALSE": 0, "TRUE": 1}
_UTF8_CHARSETS = ("utf8mb4", "utf8mb3")
_WIDE_CODECS = frozenset(NON_UTF8_CODECS[name] for name in WIDE_CHARSETS)
_PlanWithProgram = UpdatePlan | DeletePlan | RowQuery | LockingQuery | LockedPageQuery


class Command(NamedTuple):
    """Besides those that its cached plan depends on, the command depends on the `pinned` and `sized` literals."""

    native: _native.Plan
    pinned: frozenset[int]
    sized: frozenset[int]
    links: Sequence[Link]


def build_command(
    plan: Plan,
    ctx: SessionContext,
    params: Sequence[Value],
    charset: str | None,
    warning_count: int,
    *,
    is_binary: bool,
) -> Command:
    """Return the command for literals of the kinds of `params` and results in `charset`, or raise NotNativeError.

    Without a `charset`, a stored program takes the rows.
    """
    if ctx.client.is_background:
        look_up_programs(plan, ctx)
    max_byte = find_max_byte(ctx, charset or "utf8mb4", plan)
    require(all(type(value) in _LITERAL_KINDS for value in params), PythonReason.DATA_TYPE)
    action, program, writes = _describe_action(plan, ctx, charset, is_binary=is_binary)
    require(program is None or not program.needs_python, PythonReason.FUNCTION)
    pinned, sized = set[int](), set[int]()
    for write in writes:
        require(not any(one.needs_python for one in write.calls), PythonReason.FUNCTION)
        for expression in write.list_expressions():
            pinned |= expression.pinned
            sized |= expression.sized
    assigned = plan.targets if isinstance(plan, AssigningQuery) else []
    if action == "Into":
        assigned = list(enumerate(map(str.lower, list_into_names(plan))))
    description: Description = {
        "literals": [_LITERAL_KINDS[type(value)] for value in params],
        "max_byte": max_byte,
        "warnings": warning_count,
        "action": action,
        "assigns": [(at, describe_user_target(name, (plan.columns or [])[at])) for at, name in assigned],
    }
    natives = [write.build_native(describe_table(write.writer, ctx), ctx, params) for write in writes]
    links = _link_programs(plan, program, writes, ctx)
    native = _native.Plan(
        None if program is None else program.native, natives, json.dumps(description), build_links(links)
    )
    return Command(native, frozenset(pinned), frozenset(sized), links)


def build_call(
    statement: Statement, services: InstanceServices, ctx: SessionContext, params: Sequence[Value], *, is_binary: bool
) -> Command:
    """Return the command for a CALL with the literals `params`. It depends on those that are part of an expression."""
    routine, arguments = resolve_call(statement, ctx, services.engine.catalog)
    if ctx.client.is_background:
        look_up_procedure(routine, services, ctx)  # its body is compiled even if only Python can run the CALL
    program, numbers = routine_program(routine), {index: number for number, index in enumerate(statement.literals)}
    require(all(parameter.mode == "IN" for parameter in program.parameters), PythonReason.STORED_PROGRAM)
    require(not list_byte_parameters(routine, ctx), PythonReason.DATA_TYPE)
    require(len(numbers) == len(params) and all(type(one) in _LITERAL_KINDS for one in params), PythonReason.DATA_TYPE)
    sources, constants = [], {word: number for number, word in enumerate(CALL_CONSTANTS, len(params))}
    params = [*params, *CALL_CONSTANTS.values()]
    ctx, expressions, pinned = _as_in_core(ctx), list[_native.Program](), set[int]()
    documents = [False] * len(arguments)
    for at, (source, span, *_) in enumerate(arguments):
        is_negated = source.startswith("- ")
        is_literal = len(span) == 1 + is_negated and span[-1] in numbers
        if is_literal or source.upper() in constants:
            sources.append((numbers[span[-1]] if is_literal else constants[source.upper()], is_negated))
            continue
        require(all(statement.tokens[index] != "?" for index in span), PythonReason.STORED_PROGRAM)
        compiled = _compile_argument(source, program.parameters[at].type, services, ctx)
        sources.append((len(params) + len(expressions), False))
        expressions.append(compiled.program.native)
        pinned.update(numbers[index] for index in span if index in numbers)
        documents[at] = compiled.is_json
    links = [Link({"Call": ""}, documents, look_up_procedure(routine, services, ctx))]
    description: Description = {
        "literals": [_LITERAL_KINDS[type(value)] for value in params],
        "max_byte": find_max_byte(ctx, "utf8mb4"),
        "warnings": 0,
        "action": {"Call": {"arguments": sources, "is_binary": is_binary}},
        "assigns": [],
    }
    native = _native.Plan(None, [], json.dumps(description), build_links(links), expressions)
    return Command(native, frozenset(pinned), frozenset(), links)


def look_up_procedure(routine: Routine, services: InstanceServices, ctx: SessionContext) -> CompiledProgram:
    with enter_routine(routine, ctx, services.engine.catalog):
        return get_runner(services).programs.find(ctx, routine_program(routine))


def look_up_programs(plan: Plan, ctx: SessionContext) -> None:
    """Look up a plan's functions and triggers as its execution on a writer would, for `collecting_uses`."""
    writes: Sequence[WritePlan] = ()
    if isinstance(plan, InsertPlan | UpdatePlan | DeletePlan):
        writes = [plan.target] if isinstance(plan, InsertPlan) else plan.targets
    program = get_program(plan)
    stack, before = ctx.call_stack, ctx.call_stack.locks_program_reads
    if not ctx.is_in_substatement:
        locks_sources = ctx.get_variable("transaction_isolation") in ("REPEATABLE-READ", "SERIALIZABLE")
        stack.locks_program_reads = plan.writes and locks_sources
    try:
        with suppress(MySQLError):  # An execution reports the error if it invokes that program.
            _link_programs(plan, program, writes, ctx)
    finally:
        stack.locks_program_reads = before


def _compile_argument(
    source: str, target: ColumnType, services: InstanceServices, ctx: SessionContext
) -> CompiledExpression:
    """Compile an argument of a client's CALL as `Variables.evaluate` reads it, or raise NotNativeError."""
    ansi_quotes = ctx.settings.ansi_quotes
    parsed = try_parse_local(source, ansi_quotes, [None] * len(referenced_names(source, ansi_quotes)), target)
    compiled = None if parsed is None else try_compile_expression(*parsed, make_runtime_context(services, ctx))
    if compiled is None or compiled.may_wait or compiled.program.needs_python or compiled.positions:
        raise NotNativeError(PythonReason.STORED_PROGRAM)
    return compiled


def wrap_program(program: RowProgram) -> _native.Plan:
    """Return the command for an expression of a stored program."""
    description: Description = {"literals": [], "max_byte": 0, "warnings": 0, "action": "Fetch", "assigns": []}
    return _native.Plan(program.native, [], json.dumps(description), build_links(()))


def find_max_byte(ctx: SessionContext, result_charset: str, plan: Plan | None = None) -> int:
    """Return the greatest byte of the literals and results that the core may handle, or raise NotNativeError.

    The core reads only UTF-8. Where a literal's bytes pass unchanged to another character set, they must be ASCII.
    """
    connection = ctx.settings.character_set_connection
    charsets = ["utf8mb4" if one == "binary" else one for one in (result_charset, connection)]
    require(all(one in _UTF8_CHARSETS for one in charsets), PythonReason.SESSION_STATE)
    codecs = plan.byte_codecs if isinstance(plan, InsertPlan) else set()
    require(codecs.isdisjoint(_WIDE_CODECS), PythonReason.DATA_TYPE)
    if codecs or (isinstance(plan, SetPlan) and ctx.has_binary_literals):
        return MAX_BYTES["ascii"]
    return min(MAX_BYTES[one] for one in charsets)


def require_native_hints(statement: Statement, plan: Plan) -> None:
    """Refuse the hints that only Python applies. In the core, only a wait for a lock can exceed a time limit."""
    hints = read_hints(statement)
    never_waits = isinstance(plan, RowQuery) and not plan.program.functions
    require(hints.affects_only_plan and (hints.time_limit_ms is None or never_waits), PythonReason.CLAUSE)


def list_set_targets(plan: Plan) -> list[str]:
    """Return the user variables of a SET that the core can run, or nothing for any other plan."""
    return plan.list_literal_targets() if isinstance(plan, SetPlan) else []


def list_into_names(plan: Plan) -> Sequence[str]:
    """Return the user variables that take a query's row, which the client then doesn't get."""
    return plan.into if isinstance(plan, SelectPlan | LockingQuery) else ()


def get_sent_columns(plan: Plan) -> list[ResultColumn] | None:
    """Return the columns of the client's result set, or None if it gets only an OK packet."""
    return None if list_into_names(plan) else plan.columns


def get_program(plan: Plan) -> RowProgram | None:
    """Return the row program that finds a statement's rows, if it has one."""
    plan = plan.query if isinstance(plan, AssigningQuery) else plan
    if isinstance(plan, SelectPlan | LockingQuery) and plan.into:
        return plan.into_program
    return plan.program if isinstance(plan, _PlanWithProgram) else None


def _describe_action(
    plan: Plan, ctx: SessionContext, charset: str | None, *, is_binary: bool
) -> tuple[Action, RowProgram | None, Sequence[WritePlan]]:
    require(ctx.settings.aurora_memory_plans, PythonReason.SESSION_STATE)
    if names := list_set_targets(plan):
        return {"Set": names}, None, ()
    if isinstance(plan, InsertPlan):
        require(plan.query is None and not plan.writer.hides_id, PythonReason.CLAUSE)
        return "Insert", None, [plan.target]
    if (program := get_program(plan)) is None:
        raise NotNativeError(PythonReason.CLAUSE)
    if isinstance(plan, UpdatePlan | DeletePlan):
        return "Update" if isinstance(plan, UpdatePlan) else "Delete", program, plan.targets
    if charset is None:
        return "Fetch", program, ()
    if list_into_names(plan):
        return "Into", program, ()
    output = describe_output(plan.columns or [], program.text_results, charset, is_binary=is_binary)
    return {"Select": output}, program, ()


def _as_in_core(ctx: SessionContext) -> SessionContext:
    """Return the session without the states in which the core runs no programs, because others share its commands."""
    if ctx.has_plain_ids and ctx.next_isolation is None and ctx.next_read_only is None:
        return ctx
    plain = copy(ctx)
    plain.has_plain_ids, plain.next_isolation, plain.next_read_only = True, None, None
    return plain


def _link_programs(
    plan: Plan, program: RowProgram | None, writes: Sequence[WritePlan], ctx: SessionContext
) -> list[Link]:
    """Return the statement's functions and triggers. Raises the MySQLError that keeps one of them from running."""
    ctx = ctx if ctx.call_stack.programs else _as_in_core(ctx)
    sites = [*(program.functions if program else ()), *(site for write in writes for site in write.functions)]
    links = [link_function(site, ctx) for site in {site.name: site for site in sites}.values()]
    for write in {write.writer.table.id: write for write in writes}.values():
        check_not_busy(write.writer.table, ctx)
        deletes = write.replace or isinstance(plan, DeletePlan)
        events = {"INSERT": write.inserts, "UPDATE": write.assignments is not None, "DELETE": deletes}
        links += write.writer.triggers.link(ctx, [event for event, may_occur in events.items() if may_occur])
    return links
