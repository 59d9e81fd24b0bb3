"""Binds the functions that choose one of their arguments, or test them."""

from __future__ import annotations

from aurora_mysql.catalog.values.zero_date import ZERO_DATE, ZERO_DATETIME, ZeroDate
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import binds_call, row_rule
from aurora_mysql.sql.bind.operations.branches import bind_coalesce, unify_branches
from aurora_mysql.sql.bind.operations.implicit_casts import cast_implicitly
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.comparisons import check_comparison, compare
from aurora_mysql.sql.bind.row_forms.conversions import convert, to_datetime, to_text
from aurora_mysql.sql.bind.row_forms.nodes import constant, is_null, negate, share
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, relabel
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.functions.scalar.control_flow import measure_datetime_literal, measure_datetime_type
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION
from aurora_mysql.sql.udf.registry import find_udf
from aurora_mysql.sql.udf.temporal_text import datetime_text


def forward_argument(e: FunctionCall, arg: BoundExpr) -> FunctionCall:
    """Return the call `e` with the value and the facts of `arg`."""
    facts = arg.copy_facts()
    facts.update(row_form=arg.row_form, branch_scale=arg.branch_scale)
    return FunctionCall(e.operation, arg.type, e.args, keywords=e.keywords, **facts)


binds_call("coalesce", "ifnull")(lambda binder, e: bind_coalesce(binder, e.operation, e.args))
row_rule("isnull")(lambda _, e: is_null(e.values[0]))


@binds_call("name_const")
def _bind_name_const(binder: Binder, e: FunctionCall) -> BoundExpr:
    if not all(
        part.is_literal or part.operation in ("neg", "collate", "introducer") for a in e.args for part in a.walk()
    ):
        binder.context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, "NAME_CONST"))
    return forward_argument(e, e.args[1])


@binds_call("nullif")
def _bind_nullif(binder: Binder, e: FunctionCall) -> None:
    check_comparison(binder.context, "=", e.args[0], e.args[1])
    t = e.args[0].type
    e.type = types.unify([t]) if t.kind == "bool" else t.without_declaration()


@row_rule("nullif")
def _build_nullif(context: BindContext, e: FunctionCall) -> Expr:
    value, is_equal = e.values[0], compare(context, "=", *e.args)
    return share([value], tree.Case(e.type, (is_equal, constant(None), convert(value, e.type))))


@binds_call("greatest", "least")
def _bind_extreme(binder: Binder, e: FunctionCall) -> BoundExpr | None:
    """The keyword is the type in which the arguments are compared. There is none if one of them is NULL."""
    kinds = {arg.type.kind for arg in e.args}
    if "null" in kinds:
        e.type = types.unify([arg.type for arg in e.args]).without_declaration()
        return None
    if "binary" in kinds and not kinds.isdisjoint(("date", "datetime")):  # the bytes are read as a date's text
        args = [cast_implicitly(binder, arg, types.STRING) if arg.type.kind == "binary" else arg for arg in e.args]
        return cast_implicitly(binder, binder.bind_builtin(e.operation, args), types.BINARY)
    t = unify_branches(binder.context, e.args)
    e.type, e.keywords = types.INT if t.kind == "bool" else t.without_declaration(), (t,)
    e.is_date_string = t.kind == "string" and not kinds.isdisjoint(("date", "datetime"))
    return None


def _build_extreme_date(e: FunctionCall, *, is_stored: bool) -> Expr:
    """Compare dates with values that may be dates. GREATEST ignores an invalid or zero one; LEAST compares texts."""
    is_least, count, collation = e.operation == "least", len(e.args), e.type.collation or CONNECTION_COLLATION
    has_time = any(arg.type.kind == "datetime" for arg in e.args)
    lengths = [0 if arg.type.kind == "string" and arg.is_literal else measure_datetime_type(arg.type) for arg in e.args]

    def choose(_: tree.Run, *values: Value) -> object:
        texts, dates = values[:count], [date for date in values[count:] if date is not None]
        if len(dates) < count and not is_stored:
            raise tree.RestartInDuckDB  # a query's number of warnings must not depend on its executor
        if is_least and (len(dates) < count or any(date in (ZERO_DATE, ZERO_DATETIME) for date in dates)):
            return find_udf("my_least")(collation, *texts)
        date = min(dates) if is_least else max(dates)
        text = date.text(6) if isinstance(date, ZeroDate) else datetime_text(date, 6)
        length = max(known or measure_datetime_literal(one) for known, one in zip(lengths, texts, strict=True))
        return text[:length] if has_time else text.partition(" ")[0]

    dates = (to_datetime(value if value.type.temporal else to_text(value)) for value in e.values)
    result = tree.PythonCall(e.type, (*map(to_text, e.values), *dates), function=tree.PythonFunction(choose))
    has_null = tree.Or(types.BOOL, tuple(map(is_null, e.values)))
    return share(e.values, tree.Case(e.type, (negate(has_null), result, constant(None))))


@row_rule("greatest", "least")
def _build_extreme(context: BindContext, e: FunctionCall) -> Expr:
    t = e.type
    operator: ComparisonOperator = ">" if e.operation == "greatest" else "<"
    if not e.keywords:
        return share(e.values, constant(None))
    if e.is_date_string:
        return _build_extreme_date(e, is_stored=context.plan_ctx.stores_values)
    result, *others = (relabel(convert(value, t), t) for value in e.values)
    for other in others:
        collation = (t.collation or context.settings.collation_connection) if t.kind == "string" else None
        wins = tree.Comparison(types.BOOL, (other, result), operator=operator, collation=collation)
        result = share([result, other], tree.Case(t, (wins, other, negate(wins), result, constant(None))))
    return result
