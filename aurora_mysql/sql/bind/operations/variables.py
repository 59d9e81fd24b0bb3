"""Binds user, system and program variables, and other values that come from outside a query."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Sequence
from dataclasses import replace
from decimal import Decimal
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.catalog.values.wide_decimal import strip_padding
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.metadata import define_result_column
from aurora_mysql.sql.bind.operations.literals import bind_constant
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.rules import binds
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bind.stateful import ASSIGNED_AT_END, OUTER_VALUE, STATEFUL_READ, StatefulStatement
from aurora_mysql.sql.bound_tree.calls import ChangingNumber, PythonCall, RoundedVariable, SessionValue
from aurora_mysql.sql.bound_tree.conversions import needs_cast
from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Constant, Expr, SuppliedValue
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import SessionSource
from aurora_mysql.sql.functions import column_coercion
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.functions.lookup import get_properties
from aurora_mysql.sql.parse.into_targets import ASSIGNED_ITEMS, find_target_name
from aurora_mysql.sql.result import CollatedText, ResultColumn, Value, add_collation, drop_collation
from aurora_mysql.sql.routines.variables import convert_row, value_converter
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.literals import format_variable, value_type
from aurora_mysql.sql.type_rules.numbers import wide
from aurora_mysql.sql.type_rules.operations import Operation, Operator
from aurora_mysql.sql.type_rules.program_variables import derive_variable_type
from aurora_mysql.sql.type_rules.result_coercion import format_temporal, to_user_variables
from aurora_mysql.sql.type_rules.temporal import ZERO_DATE_FUNCTION
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import leading_number
from aurora_mysql.sql.udf.temporal_text import read_moment

#: The digits before the point of a DECIMAL user variable whose value is not known yet.
_VARIABLE_DIGITS = 20
_SECONDS = types.fixed_double(6)


def bind_session_value(
    operation: Operation, read: SessionSource, t: SqlType, *, is_long: bool = False, args: Sequence[Expr] = ()
) -> SessionValue:
    """Bind the value that `read` returns in each execution."""
    return SessionValue(t, args, operation=operation, read=read, is_long=is_long, has_literals=t.kind == "string")


def _bind_variable(operation: Operator, value: Value, read: SessionSource) -> Expr:
    """Bind a variable with the type of its current `value`."""
    if value is None:
        return bind_constant(types.NULL, None)
    if isinstance(value, int) and not -(2**63) <= value < 2**64:
        value = Decimal(value)
    if isinstance(value, Decimal) and len(value.as_tuple().digits) > types.MAX_DIGITS:
        int_part, _, fraction = (text := f"{value:f}").partition(".")
        t = wide(len(int_part.lstrip("-0")) + len(fraction[: types.MAX_SCALE]), len(fraction))
        return BoundLiteral(t, operation=operation, value=text, written=text)
    t = value_type(value)
    return bind_session_value(operation, read, t, is_long=t.textual)


@binds(exp.SessionParameter)
def _bind_system_variable(binder: Binder, node: exp.SessionParameter, _: Scope) -> Expr:
    variables, name = binder.context.plan_ctx.services.variables, node.name.lower()
    level = None if node.args.get("kind") is None else str(node.args["kind"]).lower().replace("local", "session")
    value = variables.get(name, binder.context.plan_ctx.ctx, level)
    if name == "timestamp":
        return bind_session_value(
            "sessionparameter", lambda ctx, tx: _to_double(variables.get(name, ctx, level)), _SECONDS
        )
    if value is None or not variables.has_stable_type(name):
        binder.context.cacheable = False
    return _bind_variable("sessionparameter", value, lambda ctx, tx: variables.get(name, ctx, level))


@binds(exp.Parameter)
def _bind_user_variable(binder: Binder, node: exp.Parameter, _: Scope) -> Expr:
    """Bind ``@name``. As in MySQL, a variable that the statement assigns keeps the type that it had before."""
    plan_ctx, name = binder.context.plan_ctx, node.name.lower()
    value = plan_ctx.ctx.user_variables.get(name)
    is_marked = STATEFUL_READ.is_on(node)
    may_change = is_marked or name in plan_ctx.assigned_variables
    binder.context.cacheable &= name in plan_ctx.typed_variables and not may_change
    if not may_change:
        if value is None:
            operation: Operator = "parameter" if name in plan_ctx.ctx.user_variables else "unset_variable"
            return replace(bind_constant(types.NULL, None), operation=operation)
        if isinstance(value, CollatedText) and value_type(value).byte_codec and not _stands_alone(node):
            value = str(value)  # as utf8mb4, it combines with any text without a loss
        fixed = _bind_variable("parameter", value, lambda ctx, tx: drop_collation(ctx.user_variables.get(name)))
        if name in plan_ctx.typed_variables and isinstance(fixed, SessionValue):
            fixed.typed_variable = name
        return fixed
    t = value_type(value)
    text_type = t if t.kind == "binary" else types.STRING
    e = bind_session_value("parameter", partial(_read, name, text_type), text_type, is_long=True)
    if t.numeric:
        t = types.decimal(_VARIABLE_DIGITS + t.scale, t.scale) if t.kind == "decimal" else t
        e = ChangingNumber(widen_variable(t), operation="parameter", read=partial(_read, name, t), read_text=e.read)
    e.is_stateful = binder.state is not None and (is_marked or name in binder.state.variables)
    return round_variable(e, t)


def _stands_alone(node: exp.Parameter) -> bool:
    """Return True if the variable's value can't be combined with another string."""
    user = node.parent.parent if isinstance(node.parent, exp.Alias) else node.parent
    if isinstance(user, exp.Select):
        return user.parent is None
    return isinstance(user, exp.Expression) and get_properties(call_name(user)).inspects_string


@binds(exp.Placeholder)
def _bind_outer_value(_: Binder, node: exp.Placeholder, __: Scope) -> Expr:
    """Bind a value from the row of a stateful statement, in a subquery that runs by itself."""
    if not OUTER_VALUE.is_on(node):
        raise unsupported(node.sql(dialect="mysql")[:64])
    return replace(OUTER_VALUE.read(node))


def _read(name: str, t: SqlType, ctx: SessionContext, _: object) -> Value:
    return convert_variable(ctx.user_variables.get(name), t)


def convert_variable(value: Value, t: SqlType) -> Value:
    """Convert a user variable's new value for a statement that has bound the variable with the type `t`."""
    return None if value is None else _CONVERTERS.get(t.kind, format_variable)(value)


def widen_variable(t: SqlType) -> SqlType:
    """Return the type in which a changing variable of type `t` is read. An integer may have gained a fraction."""
    return types.decimal(types.MAX_DIGITS, 0) if t.integral else t


def round_variable(value: Expr, t: SqlType) -> Expr:
    """Give a value of the type `widen_variable(t)` the type `t`."""
    return RoundedVariable(t, (value,), operation=value.operation) if t.integral else value


@binds(exp.PropertyEQ)
def _bind_assignment(binder: Binder, node: exp.PropertyEQ, scope: Scope) -> Expr:
    if not isinstance(node.this, exp.Parameter):
        raise mysql_error(ER.PARSE_ERROR, ":=", 1)
    is_late = ASSIGNED_AT_END.is_on(node)
    if not is_late:
        binder.context.has_assignment, binder.context.cacheable = True, False
    e = binder.bind(node.expression, scope)
    t = e.type.without_declaration()
    if is_late:
        binder.context.plan_ctx.assigns_hidden_digits |= t.hides_digits
        return Expr(t, (e,), operation="propertyeq")
    assign = PythonFunction(partial(_assign, node.this.name.lower(), t))
    return PythonCall(t, (e,), operation="propertyeq", function=assign, is_stateful=True)


def _assign(name: str, t: SqlType, run: Run, value: Value) -> Value:
    stored = strip_tags(value) if t.kind == "json" and isinstance(value, str) else value
    if t.kind == "wide" and isinstance(value, Decimal):
        stored = strip_padding(value, t.scale)
    stored = add_collation(stored, t.collation or t.literal_charset)
    run.ctx.user_variables[name] = format_temporal(stored, t.scale)
    return value


def _to_exact(value: object) -> int | Decimal:
    if isinstance(value, int | Decimal):
        return value
    number = _to_double(value)
    return int(number) if number.is_integer() else Decimal(repr(number))


def _to_double(value: object) -> float:
    if isinstance(value, dt.date | dt.timedelta):
        value = format_variable(value).translate(dict.fromkeys(map(ord, "-: ")))
    return float(value) if isinstance(value, int | Decimal | float) else leading_number(format_variable(value))[0]


_CONVERTERS: dict[str, Callable[[Value], Value]] = {
    "int": _to_exact,
    "uint": _to_exact,
    "decimal": lambda value: Decimal(_to_exact(value)),
    "double": _to_double,
    "binary": lambda value: value if isinstance(value, bytes) else format_variable(value).encode(),
}


def bind_program_variable(binder: Binder, node: exp.Expression, declared: ColumnType, scope: Scope) -> Expr:
    """Bind a stored program's variable with its declared type and collation. See `sql/routines/variable_scope.py`."""
    t = derive_variable_type(declared)
    if (parameter := column_coercion.find_variable(node)) is not None:
        # A bare parameter would count as a literal, which is never NULL.
        return SuppliedValue(t, operation="supplied", index=parameter[0], has_literals=t.textual)
    user = node.parent
    function = user.name.lower() if isinstance(user, exp.Anonymous) else ""
    needs_constant = get_properties(function).needs_constants or (function == "unix_timestamp" and t.kind == "string")
    if function in ("round", "truncate") and node.index == 1 and binder.context.plan_ctx.stores_values:
        # MySQL shows all decimals of the first argument, but stores only the remaining ones.
        needs_constant = isinstance(user, exp.Anonymous) and _is_outermost_item(user)
    binder.context.pinning += needs_constant
    e = _bind_program_value(binder, node.expressions[0], t, scope)
    binder.context.pinning -= needs_constant
    if needs_constant:
        return e
    # A literal allows faster searches. In a select item, its value would decide the type of the result.
    is_searched = scope.clause != "field list" or isinstance(user, exp.Predicate | exp.Escape)
    if is_searched and e.is_literal and t.kind == e.type.kind == "string" and not t.is_enum_or_set:
        return replace(e, type=replace(t, irregular=False))
    keeps_value = not needs_cast(e.type, t)
    return Expr(replace(t, zero=e.type.zero), (e,), operation="program_variable", keeps_value=keeps_value)


def _is_outermost_item(node: exp.Expression) -> bool:
    query = node.parent.parent if isinstance(node.parent, exp.Alias) else node.parent
    return isinstance(query, exp.Select) and query.parent_select is None


def _bind_program_value(binder: Binder, node: exp.Expression, t: SqlType, scope: Scope) -> Expr:
    if t.zero and isinstance(node, exp.Anonymous) and node.name == ZERO_DATE_FUNCTION and node.expressions:
        binder.context.pin_literals(node)
        if isinstance(moment := read_moment(node.expressions[0].name, ANY_DATE)[0], ZeroDate):
            value = moment.date() if t.kind == "date" else moment
            return Constant(t, operation="literal", written=value)
    return binder.bind(node, scope)


def bind_target_read(state: StatefulStatement, node: exp.Expression, variable: Expr) -> Expr:
    """Bind a variable that an earlier item of SELECT ... INTO assigns. `variable` has its value before the statement.

    The node is stateful, so the item is computed only once, even if it is volatile.
    """
    items = state.items
    if not (earlier := [items[at] for at in ASSIGNED_ITEMS.read(node) if at < len(items)]):
        return variable
    item, output = earlier[-1]
    column = define_result_column(output)
    if isinstance(node, exp.Parameter):
        t = variable.type
        function = PythonFunction(partial(_to_user_variable, column, t))
        value = PythonCall(widen_variable(t), (item,), operation="target_read", function=function, is_stateful=True)
        return round_variable(value, t)
    declared = column_coercion.find_variable_type(node) or ColumnType("json")  # A document is a plain CAST.
    function = PythonFunction(partial(_to_local_variable, column, find_target_name(node) or "", declared))
    t = derive_variable_type(declared)
    return PythonCall(t, (item,), operation="target_read", function=function, is_stateful=True)


def _to_user_variable(column: ResultColumn, t: SqlType, _: Run, value: Value) -> Value:
    return convert_variable(drop_collation(to_user_variables([value], [column])[0]), t)


def _to_local_variable(column: ResultColumn, name: str, declared: ColumnType, run: Run, value: Value) -> Value:
    if (value := convert_row([value], [column], [declared])[0]) is None:
        return None
    # The assignment itself reports the warnings.
    return value_converter(name, declared, run.ctx)(value, 1, lambda *_: None)
