"""Plans calls of the built-in procedures in the mysql database, and runs those that are not about replication.

The rds_* procedures run with their definer's rights, so EXECUTE is all that a caller needs. A caller who could run the
equivalent statement, such as KILL or FLUSH LOGS, doesn't need EXECUTE.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from aurora_mysql.catalog.accounts import routine_level
from aurora_mysql.catalog.model import Catalog, CatalogDelta, ColumnType
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.access.grant_rules import require_any
from aurora_mysql.sql.context.plan import Plan, PlanContext, Privilege
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import RDS_SETTING_PREFIX, RETENTION_KEY
from aurora_mysql.sql.context.variables.log_variables import GENERAL, SLOW
from aurora_mysql.sql.parse.ddl.columns import parse_enclosed_list
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.routines.program import routine_program
from aurora_mysql.sql.routines.rds_schema import RDS_PROCEDURES
from aurora_mysql.sql.routines.variables import value_converter
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.server_statements import find_session, flush_logs, may_kill
from aurora_mysql.sql.statements.admin.set_statement import evaluate, plan_set

#: Aurora MySQL has this one setting.
_RETENTION = RETENTION_KEY.removeprefix(RDS_SETTING_PREFIX)
_MAX_RETENTION_H = 90 * 24
_DESCRIPTION = "The hours for which to keep binary logs. NULL means binlog_expire_logs_seconds."


#: The planner of a procedure's arguments, and the global privilege that may replace EXECUTE.
Procedure = tuple[Callable[[list[str], PlanContext], Plan], str]


def plan_procedure(cur: TokenCursor, plan_ctx: PlanContext, procedures: Mapping[str, Procedure]) -> Plan:
    """Plan the tokens after CALL. Raises 1305 unless they name one of `procedures`, or mysql.aurora_backtrack."""
    database, spelling = cur.expect_program_name()
    database, name = database or plan_ctx.database, spelling.lower()
    if (database.lower(), name) == ("mysql", "aurora_backtrack"):
        return _plan_backtrack(cur, plan_ctx)
    if database.lower() != "mysql" or name not in procedures:
        raise mysql_error(ER.SP_DOES_NOT_EXIST, "PROCEDURE", f"{database}.{spelling}")
    planner, alternative = procedures[name]
    require_any(plan_ctx, _execute_privilege(name), *([(alternative, "", "")] if alternative else []))
    return planner(_parse_arguments(name, cur), plan_ctx)


def _execute_privilege(name: str) -> Privilege:
    return "EXECUTE", "mysql", routine_level("PROCEDURE", name)


def _parse_arguments(name: str, cur: TokenCursor) -> list[str]:
    """Return the text of each argument of an rds_* procedure. Raises 1064, or 1318 if their number is wrong."""

    def parse_argument() -> str:
        start = cur.position
        while not cur.peek_op(",", ")"):
            if cur.peek_op("("):
                cur.skip_parentheses()
            else:
                cur.next()
        if cur.position == start:
            raise cur.syntax_error()
        return cur.text_between(start, cur.position)

    arguments = parse_enclosed_list(cur, parse_argument, allow_empty=True) if cur.peek_op("(") else []
    cur.expect_end()
    expected = len(routine_program(RDS_PROCEDURES[name]).parameters)
    if len(arguments) != expected:
        raise mysql_error(ER.SP_WRONG_NO_OF_ARGS, "PROCEDURE", f"mysql.{name}", expected, len(arguments))
    return arguments


def build_signal_error(message: str) -> MySQLError:
    """Return error 1644, which a stored procedure's SIGNAL raises."""
    return MySQLError(ER.SIGNAL_EXCEPTION, "45000", message)


async def _evaluate_integer(name: str, text: str, plan_ctx: PlanContext, ctx: SessionContext) -> int | None:
    """Evaluate the only argument of a procedure, and convert it to the parameter's type."""
    (parameter,) = routine_program(RDS_PROCEDURES[name]).parameters
    value = await evaluate(text, plan_ctx.services, ctx)
    if value is None:
        return None
    return int(to_text(value_converter(parameter.name, parameter.type, ctx)(value, 1, ctx.warn)))


def _plan_kill(name: str, arguments: list[str], plan_ctx: PlanContext) -> Plan:
    async def run(ctx: SessionContext) -> None:
        target = find_session(plan_ctx.services, await _evaluate_integer(name, arguments[0], plan_ctx, ctx) or 0)
        catalog = plan_ctx.engine.catalog
        if not may_kill(catalog, ctx, target):
            privileges.check(catalog, ctx, [_execute_privilege(name)])
            if target.user is privileges.INTERNAL_USER:
                raise mysql_error(ER.KILL_DENIED_ERROR, target.connection_id)
        target.interrupt(whole_connection=name == "rds_kill")

    return ActionPlan(run)


def _plan_log_rotation(log_name: str, arguments: list[str], plan_ctx: PlanContext) -> Plan:
    return ActionPlan(partial(flush_logs, plan_ctx, names=(log_name,), rotate=True))


def _plan_set_read_only(arguments: list[str], plan_ctx: PlanContext) -> Plan:
    async def run(ctx: SessionContext) -> Result:
        mode = await _evaluate_integer("rds_set_read_only", arguments[0], plan_ctx, ctx)
        if mode not in (0, 1):
            raise build_signal_error("The mode must be 0 (OFF) or 1 (ON)")
        # The executor has already checked this call's privileges, and never sees those that SET requires.
        plan = plan_set(TokenCursor.from_sql(f"GLOBAL read_only = {'ON' if mode else 'OFF'}"), plan_ctx)
        return await plan.run(ctx, None, ())

    return ActionPlan(run)


def _plan_backtrack(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan ``CALL mysql.aurora_backtrack('time')``. This is an extension: Aurora backtracks only through its API."""
    plan_ctx.require("SUPER")
    cur.expect_op("(")
    to = cur.expect_string()
    cur.expect_op(")")
    cur.expect_end()
    text, number = ColumnType("varchar", 64), ColumnType("bigint")
    columns = [
        from_type("Backtracked_to", text),
        from_type("Rows_changed_back", number),
        from_type("Change_records", number),
        from_type("Seconds", ColumnType("double")),
    ]

    async def run(ctx: SessionContext) -> Result:
        summary = await plan_ctx.services.cluster.backtrack(ctx, to)
        return ResultSet(columns, [(summary["to"], summary["rows"], summary["change_records"], summary["elapsed_s"])])

    return ActionPlan(run, schema=True, columns=columns)


def list_settings(catalog: Catalog) -> list[tuple[Value, ...]]:
    """Return the rows of mysql.rds_configuration: name, value and description."""
    hours = catalog.globals.get(RETENTION_KEY)
    return [(_RETENTION, None if hours is None else str(hours), _DESCRIPTION)]


def _plan_show_configuration(arguments: list[str], plan_ctx: PlanContext) -> Plan:
    columns = [from_type(heading, ColumnType("varchar", 100)) for heading in ("name", "value", "description")]

    async def run(ctx: SessionContext) -> Result:
        return ResultSet(columns, list_settings(plan_ctx.engine.catalog))

    return ActionPlan(run, columns=columns)


def _plan_set_configuration(arguments: list[str], plan_ctx: PlanContext) -> Plan:
    engine = plan_ctx.engine

    async def run(ctx: SessionContext) -> None:
        setting, value = [await evaluate(text, plan_ctx.services, ctx) for text in arguments]
        hours = _validate_setting(setting, value)
        async with engine.schema.with_table_exclusive(ctx, ()):
            if hours != engine.catalog.globals.get(RETENTION_KEY):
                await engine.schema.commit(ctx, CatalogDelta(globals={RETENTION_KEY: hours}), ())

    return ActionPlan(run, schema=True)


def _validate_setting(setting: Value, value: Value) -> int | None:
    """Return the hours to store. Raises 1644."""
    if setting is None or to_text(setting).lower() != _RETENTION:
        raise build_signal_error(f"Unknown configuration name; the only one is '{_RETENTION}'")
    if value is None:
        return None
    text = to_text(value).strip()
    if not (text.isascii() and text.isdigit() and len(text) < 10 and 1 <= int(text) <= _MAX_RETENTION_H):
        raise build_signal_error(f"'{_RETENTION}' must be NULL or between 1 and {_MAX_RETENTION_H}")
    return int(text)


PROCEDURES: dict[str, Procedure] = {
    # Anybody may end their own sessions, so these two check EXECUTE when they know the target.
    "rds_kill": (partial(_plan_kill, "rds_kill"), "USAGE"),
    "rds_kill_query": (partial(_plan_kill, "rds_kill_query"), "USAGE"),
    "rds_rotate_general_log": (partial(_plan_log_rotation, GENERAL), "RELOAD"),
    "rds_rotate_slow_log": (partial(_plan_log_rotation, SLOW), "RELOAD"),
    "rds_set_configuration": (_plan_set_configuration, ""),
    "rds_show_configuration": (_plan_show_configuration, ""),
    "rds_set_read_only": (_plan_set_read_only, "SYSTEM_VARIABLES_ADMIN"),
}
