"""Runs SIGNAL, RESIGNAL and GET DIAGNOSTICS, and keeps the diagnostics area in step with a frame's handlers."""

from __future__ import annotations

from aurora_mysql.core import _native
from aurora_mysql.core.types import RaisedCondition
from aurora_mysql.errors import ER, ERRORS, MySQLError, mysql_error
from aurora_mysql.sql.context.session import MAX_WARNINGS, SessionContext
from aurora_mysql.sql.context.session_parts import Warning_
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.nodes import Diagnostics, Signal
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.type_rules.literals import format_variable
from aurora_mysql.sql.udf.numeric import leading_number

_UNHANDLED = {"01": (ER.SIGNAL_WARN, "warning"), "02": (ER.SIGNAL_NOT_FOUND, "not found")}


def to_condition(warning: Warning_) -> RaisedCondition:
    return RaisedCondition(warning.level, warning.errno, ERRORS.get(warning.errno, ("HY000",))[0], warning.message)


def _read(level: str, errno: int, sqlstate: str, message: str | None) -> RaisedCondition:
    return RaisedCondition(level, errno, sqlstate, mysql_error(errno).message if message is None else message)


def apply_diagnostics(frame: _native.Frame, ctx: SessionContext) -> None:
    """Make the frame's changes to the diagnostics area. It has a handler's condition until that handler ends.

    The unhandled warnings of the last statement in the handler stay, even if one of them equals that condition.
    """
    is_replaced, conditions, rounded = frame.take_diagnostics()
    if is_replaced:
        ctx.warnings.clear()
    for level, errno, sqlstate, message in (_read(*fields) for fields in conditions):
        warning = Warning_("Warning" if sqlstate.startswith(("01", "02")) else level, errno, message)
        if is_replaced:
            ctx.warn(warning.level, errno, message)
        elif ctx.warnings[:1] == [warning] and len(ctx.warnings) + len(rounded) > frame.unhandled_count:
            del ctx.warnings[0]
    for name in rounded[: MAX_WARNINGS - len(ctx.warnings)]:
        ctx.warn("Note", ER.WARN_DATA_TRUNCATED, mysql_error(ER.WARN_DATA_TRUNCATED, name, 1).message)


def _get_handled(variables: Variables) -> RaisedCondition | None:
    fields = None if variables.frame is None else variables.frame.handled
    return None if fields is None else _read(*fields)


async def build_signal(node: Signal, variables: Variables) -> RaisedCondition:
    """Return the condition of SIGNAL or RESIGNAL. A resignaled warning stays a warning. Raises 1645."""
    current = _get_handled(variables)
    if node.resignal and current is None:
        raise mysql_error(ER.RESIGNAL_WITHOUT_ACTIVE_HANDLER)
    if node.sqlstate:
        errno, kind = _UNHANDLED.get(node.sqlstate[:2], (ER.SIGNAL_EXCEPTION, "exception"))
        current = RaisedCondition("Error", errno, node.sqlstate, f"Unhandled user-defined {kind} condition")
    assert current is not None
    for name, source in node.items.items():
        value = await variables.evaluate(source)
        if value is None:  # MySQL fails instead, which would skip the handlers of the signal.
            variables.ctx.warn(
                "Warning", ER.WRONG_VALUE_FOR_VAR, mysql_error(ER.WRONG_VALUE_FOR_VAR, name, "NULL").message
            )
        if name == "MESSAGE_TEXT":
            current = current._replace(message="NULL" if value is None else format_variable(value))
        elif name == "MYSQL_ERRNO":
            if not 1 <= (number := _to_number(value)) < 1 << 16:
                raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, "NULL" if value is None else value)
            current = current._replace(errno=int(number))
    return current


def _to_number(value: Value) -> float:
    return int.from_bytes(value) if isinstance(value, bytes) else leading_number(str(value or 0))[0]


def report_unhandled(condition: RaisedCondition, ctx: SessionContext) -> None:
    """Raise a signalled error, or record a signalled warning."""
    level = "Warning" if condition.sqlstate.startswith("01") else condition.level
    if level == "Error":
        raise MySQLError(condition.errno, condition.sqlstate, condition.message)
    ctx.warn(level, condition.errno, condition.message)


async def read_diagnostics(node: Diagnostics, variables: Variables) -> None:
    """Run GET DIAGNOSTICS. Raises 1758."""
    warnings = variables.ctx.warnings
    if not node.number:
        information = {"NUMBER": len(warnings), "ROW_COUNT": variables.ctx.row_count}
        for target, item in node.items:
            variables.assign(target, information.get(item))
        return
    number = _to_number(await variables.evaluate(node.number))
    if not 1 <= number <= len(warnings):
        raise mysql_error(ER.DA_INVALID_CONDITION_NUMBER)
    condition, handled = to_condition(warnings[int(number) - 1]), _get_handled(variables)
    values = {
        "MYSQL_ERRNO": condition.errno,
        "MESSAGE_TEXT": condition.message,
        "RETURNED_SQLSTATE": (handled if handled and handled.errno == condition.errno else condition).sqlstate,
        "CLASS_ORIGIN": "ISO 9075",
        "SUBCLASS_ORIGIN": "ISO 9075",
    }
    for target, item in node.items:
        variables.assign(target, values.get(item, ""))
