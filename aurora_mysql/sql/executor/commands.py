"""Turns a cached plan into a command that the core runs by itself.

`core/native/src/session/command.rs` has the format.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from decimal import Decimal
from typing import NamedTuple

from aurora_mysql.core import _native
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.sql.context.fallback_reasons import NotNativeError, PythonReason, require
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.command_output import describe_output
from aurora_mysql.sql.lower.rows.assembler import Data
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.dml.delete import DeletePlan
from aurora_mysql.sql.statements.dml.insert import InsertPlan
from aurora_mysql.sql.statements.dml.update import UpdatePlan
from aurora_mysql.sql.statements.row_writer.description import describe_table
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.select.locking_query import LockingQuery

_LITERAL_KINDS = {int: "int", str: "text", Decimal: "decimal", float: "float", bytes: "bytes", type(None): None}
_RESULT_CHARSETS = ("utf8mb4", "utf8mb3")


class Command(NamedTuple):
    """Besides those that its cached plan depends on, the command depends on the `pinned` and `sized` literals."""

    native: _native.Plan
    pinned: frozenset[int]
    sized: frozenset[int]


def build_command(
    plan: Plan, ctx: SessionContext, params: Sequence[Value], charset: str, warning_count: int, *, is_binary: bool
) -> Command:
    """Return the command for literals of the kinds of `params` and results in `charset`, or raise NotNativeError."""
    charsets = charset, ctx.settings.character_set_connection
    require(all(one in _RESULT_CHARSETS for one in charsets), PythonReason.SESSION_STATE)
    require(all(type(value) in _LITERAL_KINDS for value in params), PythonReason.DATA_TYPE)
    action, program, writes = _describe_action(plan, ctx, is_binary=is_binary)
    require(program is None or not program.needs_python, PythonReason.FUNCTION)
    pinned, sized = set[int](), set[int]()
    for write in writes:
        require(not any(one.needs_python for one in write.calls), PythonReason.FUNCTION)
        for expression in write.list_expressions():
            pinned |= expression.pinned
            sized |= expression.sized
    # The rows of an INSERT share their programs, which know only the literals of the first.
    has_more_rows = isinstance(plan, InsertPlan) and len(params) > plan.params_per_row + plan.tail_params > 0
    require(not (has_more_rows and (pinned or sized)), PythonReason.LITERAL)
    description = {
        "literals": [_LITERAL_KINDS[type(value)] for value in params],
        "max_byte": min(MAX_BYTES[one] for one in charsets),
        "warnings": warning_count,
        "action": action,
    }
    natives = [write.build_native(describe_table(write.writer, ctx), ctx, params) for write in writes]
    native = _native.Plan(None if program is None else program.native, natives, json.dumps(description))
    return Command(native, frozenset(pinned), frozenset(sized))


def _describe_action(
    plan: Plan, ctx: SessionContext, *, is_binary: bool
) -> tuple[Data, RowProgram | None, Sequence[WritePlan]]:
    require(ctx.settings.aurora_memory_plans, PythonReason.SESSION_STATE)
    if isinstance(plan, InsertPlan):
        require(plan.query is None, PythonReason.CLAUSE)
        _refuse_triggers([plan.target], "INSERT")
        return {"Insert": {"row_width": plan.params_per_row, "tail": plan.tail_params}}, None, [plan.target]
    if not isinstance(plan, UpdatePlan | DeletePlan | RowQuery | LockingQuery) or plan.program is None:
        raise NotNativeError(PythonReason.CLAUSE)
    if isinstance(plan, RowQuery | LockingQuery):
        return describe_output(plan.columns or [], plan.program.text_results, is_binary=is_binary), plan.program, ()
    action = "Update" if isinstance(plan, UpdatePlan) else "Delete"
    _refuse_triggers(plan.targets, action.upper())
    return action, plan.program, plan.targets


def _refuse_triggers(writes: Sequence[WritePlan], event: str) -> None:
    require(all(event != kind for one in writes for _, kind in one.writer.triggers.list_events()), PythonReason.TABLE)
