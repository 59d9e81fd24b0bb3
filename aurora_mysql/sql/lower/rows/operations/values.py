"""Spells the values that come from outside an expression: columns, variables, literals and stored functions."""

from __future__ import annotations

from decimal import Decimal
from functools import partial

from aurora_mysql.catalog.values.zero_date import decode_zero_date
from aurora_mysql.core.programs import opcodes
from aurora_mysql.engine.transaction.read_view import hold_view
from aurora_mysql.sql.bound_tree.calls import BoundStoredCall, ChangingNumber, PythonCall, RoundedVariable, SessionValue
from aurora_mysql.sql.bound_tree.expressions import (
    Expr,
    LocalTime,
    Parameter,
    SuppliedValue,
    Unsupported,
    find_stored_instant,
    make_constant,
)
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, PythonFunction, Run
from aurora_mysql.sql.functions.lookup import get_properties
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations import conversions, dates
from aurora_mysql.sql.lower.rows.operations.conversions import to_condition, to_text
from aurora_mysql.sql.lower.rows.operations.dates import to_local
from aurora_mysql.sql.plan.restrictions import UTC_BOUNDS
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.function import evaluate
from aurora_mysql.sql.type_rules import types


@expands("instant_text")
def _make_instant_text(_: RowContext, e: Expr) -> Expr:
    utc = find_stored_instant(e.args[0])
    assert utc is not None
    # A zero date has no offset.
    offset = Case(types.STRING, (to_condition(utc), make_constant("+00:00"), make_constant("")))
    return call(e.type, opcodes.String.CONCAT, to_text(utc), offset)


@expands("propertyeq")
def _take_assigned_value(_: RowContext, e: Expr) -> Expr:
    """Return the value of an item that `AssigningQuery` assigns. Any other assignment is a call of Python."""
    return e.args[0]


@expands("program_variable")
def _make_program_variable(context: RowContext, e: Expr) -> Expr:
    (value,) = e.args
    if e.type.temporal and value.type.kind == "string":
        return dates.convert_temporal(context, e.type, value)
    return conversions.convert(value, e.type)


async def _call(site: FunctionSite, text: str, kind: str, run: Run, *arguments: Value) -> Value:
    """Call a function for the row executor."""
    assert run.tx is not None
    hold_view(run.tx)
    value = await evaluate(site, text, arguments, site.services, run.ctx, run.tx, site.busy_tables)
    if isinstance(value, str) and kind in ("decimal", "wide"):
        return Decimal(value)
    return decode_zero_date(value) if isinstance(value, str) and kind in ("date", "datetime") else value


expands(LocalTime)(lambda context, e: to_local(e.args[0], context.settings))


expands(UTC_BOUNDS["low"])(lambda _, e: call(e.type, opcodes.Date.EARLIEST_UTC, *e.args))
expands(UTC_BOUNDS["high"])(lambda _, e: call(e.type, opcodes.Date.LATEST_UTC, *e.args))
expands("column")(lambda _, e: Unsupported(e.type))  # a CHAR column that is padded to its length


@expands("introducer")
def _make_introduced(_: RowContext, e: Expr) -> Expr:
    require(e.type.literal_charset == "utf8mb4" and e.args[0].type.kind == "binary")
    return to_text(e.args[0])


@expands(SuppliedValue)
def _read_supplied(_: RowContext, e: SuppliedValue) -> Expr:
    index = e.index
    if e.is_appended:
        return PythonCall(e.type, function=PythonFunction(lambda run: run.params[index]))
    return Parameter(e.type, index=index)


@expands(SessionValue, ChangingNumber)
def _read_session_value(_: RowContext, e: SessionValue) -> Expr:
    require(not e.is_volatile)
    read = e.read
    function = PythonFunction(lambda run, *_: read(run.ctx, run.tx))
    if e.typed_variable is not None:
        return call(e.type, opcodes.Session.USER_VARIABLE, make_constant(e.typed_variable), fallback=function)
    if (opcode := get_properties(e.operation).opcode) is not None and not e.is_stateful:
        return call(e.type, opcode, fallback=function)
    return PythonCall(e.type, function=function, is_stateful=e.is_stateful)


@expands(RoundedVariable)
def _round_variable(_: RowContext, e: RoundedVariable) -> Expr:
    return call(e.type, opcodes.Convert.INT if e.type.kind == "int" else opcodes.Convert.NUMBER, *e.args)


@expands(BoundStoredCall)
def _call_stored_function(_: RowContext, e: BoundStoredCall) -> Expr:
    run = partial(_call, e.site, e.result_name, e.type.kind)
    function = PythonFunction(run, may_wait=True, runs_query=True, stored=e.site)
    return PythonCall(e.type, e.args, function=function, is_volatile=e.is_volatile, is_stateful=e.is_stateful)
