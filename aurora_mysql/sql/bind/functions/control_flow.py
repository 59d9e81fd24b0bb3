"""Binds the functions that choose one of their arguments, or test them."""

from __future__ import annotations

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.comparisons import compare
from aurora_mysql.sql.bind.functions.calls import binds_call, derive_string_facts
from aurora_mysql.sql.bind.operations.branches import bind_coalesce, unify_branches
from aurora_mysql.sql.bind.operations.implicit_casts import cast_implicitly
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.bound_tree.predicates import Comparison
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.type_rules import types


def forward_argument(e: FunctionCall, arg: Expr) -> FunctionCall:
    """Return the call `e` with the value and the facts of `arg`."""
    facts = arg.copy_facts()
    facts.update(operation=e.operation, keeps_value=arg is e.args[0], branch_scale=arg.branch_scale)
    return FunctionCall(arg.type, e.args, keywords=e.keywords, **facts)


binds_call("coalesce", "ifnull")(lambda binder, e: bind_coalesce(binder, e.operation, e.args))


@binds_call("name_const")
def _bind_name_const(binder: Binder, e: FunctionCall) -> Expr:
    if not all(
        part.is_literal or part.operation in ("neg", "collate", "introducer") for a in e.args for part in a.walk()
    ):
        binder.context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, "NAME_CONST"))
    return forward_argument(e, e.args[1])


@binds_call("nullif")
def _bind_nullif(binder: Binder, e: FunctionCall) -> Expr:
    """The result's arguments are the value and its comparison."""
    value, other = e.args
    is_equal = compare(binder.context, "=", value, other)
    e.type = types.unify([value.type]) if value.type.kind == "bool" else value.type.without_declaration()
    derive_string_facts(binder.context, FUNCTIONS["nullif"], e)
    return Expr(e.type, (value, is_equal), operation="nullif", **e.copy_facts())


@binds_call("greatest", "least")
def _bind_extreme(binder: Binder, e: FunctionCall) -> Expr | None:
    """The keyword is the type in which the arguments are compared. There is none if one of them is NULL."""
    kinds = {arg.type.kind for arg in e.args}
    if "null" in kinds:
        e.type = types.unify([arg.type for arg in e.args]).without_declaration()
        return None
    if "binary" in kinds and not kinds.isdisjoint(("date", "datetime")):  # the bytes are read as a date's text
        args = [cast_implicitly(arg, types.STRING) if arg.type.kind == "binary" else arg for arg in e.args]
        return cast_implicitly(binder.bind_builtin(e.operation, args), types.BINARY)
    t = unify_branches(binder.context, e.args)
    e.type, e.keywords = types.INT if t.kind == "bool" else t.without_declaration(), (t,)
    e.is_date_string = t.kind == "string" and not kinds.isdisjoint(("date", "datetime"))
    return None


@binds_call("isnull")
def _bind_isnull(_: Binder, e: FunctionCall) -> Expr:
    return Comparison(e.type, (e.args[0], make_constant(None)), operation="isnull", operator="<=>")
