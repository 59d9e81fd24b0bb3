"""Binds a stored program's variable with its declared type and collation. See `sql/routines/variable_scope.py`."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.conversions import needs_cast
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, SuppliedValue
from aurora_mysql.sql.functions.column_coercion import find_variable
from aurora_mysql.sql.functions.lookup import get_properties
from aurora_mysql.sql.type_rules.program_variables import derive_variable_type
from aurora_mysql.sql.type_rules.temporal import ZERO_DATE_FUNCTION
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal_text import read_moment


def bind_program_variable(binder: Binder, node: exp.Expression, declared: ColumnType, scope: Scope) -> Expr:
    t = derive_variable_type(declared)
    if (parameter := find_variable(node)) is not None:
        # A bare parameter would count as a literal, which is never NULL.
        return SuppliedValue(t, operation="supplied", index=parameter[0], has_literals=t.textual)
    user = node.parent
    function = user.name.lower() if isinstance(user, exp.Anonymous) else ""
    needs_constant = get_properties(function).needs_constants or (function == "unix_timestamp" and t.kind == "string")
    if function in ("round", "truncate") and node.index == 1 and binder.context.plan_ctx.stores_values:
        # MySQL shows all decimals of the first argument, but stores only the remaining ones.
        needs_constant = isinstance(user, exp.Anonymous) and _is_outermost_item(user)
    binder.context.pinning += needs_constant
    e = _bind_value(binder, node.expressions[0], t, scope)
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


def _bind_value(binder: Binder, node: exp.Expression, t: SqlType, scope: Scope) -> Expr:
    if t.zero and isinstance(node, exp.Anonymous) and node.name == ZERO_DATE_FUNCTION and node.expressions:
        binder.context.pin_literals(node)
        if isinstance(moment := read_moment(node.expressions[0].name, ANY_DATE)[0], ZeroDate):
            value = moment.date() if t.kind == "date" else moment
            return Constant(t, operation="literal", written=value)
    return binder.bind(node, scope)
