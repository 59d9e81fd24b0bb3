"""Turns a statement that has run in Python into a command for the native core."""

from __future__ import annotations

import json
from collections.abc import Sequence
from decimal import Decimal

from sqlglot import exp

from aurora_mysql.core import _native
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.expressions import tree
from aurora_mysql.sql.expressions.query_tree import Select
from aurora_mysql.sql.native.builder import CommandBuilder
from aurora_mysql.sql.native.output import describe_output
from aurora_mysql.sql.native.refusal import NotNativeError, require
from aurora_mysql.sql.native.writes import plan_delete, plan_insert, plan_update
from aurora_mysql.sql.query.locking import lock_clause_of
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.rows.assembler import RESULT, Data
from aurora_mysql.sql.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.syntax.sql_mode import SqlMode

_WRITE_PLANNERS = {"insert": plan_insert, "update": plan_update, "delete": plan_delete}
_LITERAL_KINDS = {int: "int", str: "text", Decimal: "decimal", float: "float", bytes: "bytes", type(None): None}


def make_command(
    program: RowProgram, action: Data, params: Sequence[Value], settings: SessionSettings, max_char_bytes: int
) -> _native.Plan:
    """Return a command for literals of the same kinds as `params`. `max_char_bytes` is 3 for a session in utf8mb3."""
    require(not program.needs_python, PythonReason.FUNCTION)
    require(settings.character_set_connection.startswith("utf8"), PythonReason.SESSION_STATE)
    require(all(type(value) in _LITERAL_KINDS for value in params), PythonReason.DATA_TYPE)
    is_utf8mb4 = max_char_bytes == 4 and settings.character_set_connection == "utf8mb4"
    description = {
        "literals": [_LITERAL_KINDS[type(value)] for value in params],
        "max_byte": MAX_BYTES["utf8mb4" if is_utf8mb4 else "utf8mb3"],
        "action": action,
    }
    text = json.dumps(description, ensure_ascii=False)
    # An ENUM member may have bytes that are not UTF-8.
    require(text.encode(errors="replace").decode() == text, PythonReason.DATA_TYPE)
    return _native.Plan(program.native, text)


def plan_natively(
    ast: exp.Expression, plan_ctx: PlanContext, general: Plan, *, is_binary: bool, max_char_bytes: int = 4
) -> _native.Plan:
    """Return the command of a write or a locking read. Raises NotNativeError.

    `general` is the statement's Python plan, which has validated it. `is_binary` selects the protocol of prepared
    statements.
    """
    settings = plan_ctx.settings
    require(plan_ctx.uses_row_store and not settings.sql_auto_is_null, PythonReason.SESSION_STATE)
    require(SqlMode.PAD_CHAR_TO_FULL_LENGTH not in settings.sql_mode, PythonReason.SESSION_STATE)
    require(not any(map(ast.meta.get, ("into", "ignore", "replace"))), PythonReason.CLAUSE)
    builder, plan_write = CommandBuilder(ast, plan_ctx), _WRITE_PLANNERS.get(ast.key)
    try:
        if plan_write is None:
            _plan_locking_read(builder, ast)
            action = describe_output(general.columns or [], is_binary=is_binary)
        else:
            action = plan_write(builder, ast)
        program = builder.code.finish(runs_body=False)
    except (NeedsDuckDB, RecursionError):
        raise NotNativeError(PythonReason.FUNCTION) from None
    require(builder.selects.builder.cacheable, PythonReason.FUNCTION)
    return make_command(program, action, plan_ctx.params, settings, max_char_bytes)


def _plan_locking_read(builder: CommandBuilder, ast: exp.Expression) -> None:
    """Emit the program of a query that locks rows by their keys. In other cases, Python may lock only some of them."""
    lock, code = lock_clause_of(ast), builder.code
    if lock is None or type(ast) is not exp.Select or any(node is not ast for node in ast.find_all(exp.Query)):
        raise NotNativeError(PythonReason.CLAUSE)
    require(not ast.args.get("operation_modifiers") and not ast.args.get("into"), PythonReason.CLAUSE)
    builder.selects.top = ast
    select = builder.selects.query(ast, None).bound
    if not isinstance(select, Select) or not isinstance(select.sources, tree.TableSource):
        raise NotNativeError(PythonReason.CLAUSE)
    require(
        not (select.groups or select.having or select.windows or select.distinct or select.offset), PythonReason.CLAUSE
    )
    table, plan, order = (
        select.sources.table,
        builder.selects.planner.plan(select),
        (*select.order, *select.input_order),
    )
    first = builder.allocate_row(select.sources, table)
    described, search = builder.describe_locked_search(select, first, lock), plan.loops.loops[0].search
    assert search is not None
    is_in_key_order = search.index.number == 0 and not search.backwards and plan.count_sorted(order) == len(order)
    require(search.is_one_row or is_in_key_order, PythonReason.CLAUSE)
    with code.in_prologue(), code.skippable() as end:
        cursor = code.make_cursor()
        code.emit("Lock", cursor, described)
        start = code.place(code.make_label())
        code.emit("NextRow", cursor, first, len(table.columns), end)
        code.emit("Append", RESULT, builder.compiler.compile_all(select.items))
        code.emit("Jump", start)
