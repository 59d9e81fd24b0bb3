"""Binds the functions that choose one of their arguments, or test them."""

from __future__ import annotations

from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import binds_call, row_rule
from aurora_mysql.sql.bind.operations.branches import bind_coalesce, unify_branches
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.comparisons import check_comparison, compare
from aurora_mysql.sql.bind.row_forms.conversions import convert
from aurora_mysql.sql.bind.row_forms.nodes import constant, is_null, logic, require, share
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, relabel
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.type_rules import types


def forward_argument(e: FunctionCall, arg: BoundExpr) -> FunctionCall:
    """Return the call `e` with the value and the facts of `arg`."""
    facts = arg.copy_facts()
    facts.update(row_form=arg.row_form, branch_scale=arg.branch_scale)
    return FunctionCall(e.operation, arg.type, e.args, keywords=e.keywords, **facts)


binds_call("name_const")(lambda _, e: forward_argument(e, e.args[1]))
binds_call("coalesce", "ifnull")(lambda binder, e: bind_coalesce(binder, e.operation, e.args))
row_rule("isnull")(lambda _, e: is_null(e.values[0]))


@binds_call("nullif")
def _bind_nullif(binder: Binder, e: FunctionCall) -> None:
    check_comparison(binder.context, "=", e.args[0], e.args[1])
    e.type = e.args[0].type.without_declaration()


@row_rule("nullif")
def _build_nullif(context: BindContext, e: FunctionCall) -> Expr:
    value, is_equal = e.values[0], compare(context, "=", *e.args)
    return share([value], tree.Case(e.type, (is_equal, constant(None), convert(value, e.type))))


@binds_call("greatest", "least")
def _bind_extreme(binder: Binder, e: FunctionCall) -> None:
    """The keyword is the type in which the arguments are compared. There is none if one of them is NULL."""
    kinds = {arg.type.kind for arg in e.args}
    if "null" in kinds:
        e.type = types.unify([arg.type for arg in e.args]).without_declaration()
        return
    t = unify_branches(binder.context, e.args)
    e.type, e.keywords = types.INT if t.kind == "bool" else t.without_declaration(), (t,)
    e.is_date_string = t.kind == "string" and not kinds.isdisjoint(("date", "datetime"))


@row_rule("greatest", "least")
def _build_extreme(context: BindContext, e: FunctionCall) -> Expr:
    t, operator = e.type, ">" if e.operation == "greatest" else "<"
    is_uniform = t.kind in ("string", "binary", "date", "datetime", "time") and all(
        arg.type.kind == t.kind for arg in e.args
    )
    require(
        is_uniform
        or (t.kind in ("string", "json") and any(arg.type.kind == "json" for arg in e.args) and not e.is_date_string)
        or all(arg.type.numeric for arg in e.args)
        or {arg.type.kind for arg in e.args} == {"date", "datetime"}
    )
    result, *others = (relabel(convert(value, t), t) for value in e.values)
    for other in others:
        collation = (t.collation or context.settings.collation_connection) if t.kind == "string" else None
        wins = tree.Comparison(types.BOOL, (other, result), operator=operator, collation=collation)
        result = share([result, other], tree.Case(t, (wins, other, logic("not", wins), result, constant(None))))
    return result
