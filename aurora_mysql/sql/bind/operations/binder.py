"""Chooses the rule that binds a syntax node, once the names and types of its operands are resolved."""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal

from sqlglot import exp

from aurora_mysql.sql.bind.operations import aggregates, functions, index_lookups, operators, predicates
from aurora_mysql.sql.bind.operations.nodes import NoRowFormError, constant, relabel, require
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction
from aurora_mysql.sql.functions import column_coercion
from aurora_mysql.sql.functions.aggregates import call_name, is_aggregate_name
from aurora_mysql.sql.functions.builtins import FUNCTIONS, find_function
from aurora_mysql.sql.functions.registry import Volatility
from aurora_mysql.sql.lower.duckdb.operators import COMPARISONS

_RULES: dict[type, Callable[[Site], Expr]] = {
    **dict.fromkeys(COMPARISONS, predicates.bind_comparison),
    **dict.fromkeys((exp.Add, exp.Sub, exp.Mul), operators.bind_arithmetic),
    **dict.fromkeys(operators.BIT_OPERATORS, operators.bind_bit_operator),
    **dict.fromkeys((exp.And, exp.Or, exp.Xor), operators.bind_connector),
    **dict.fromkeys((exp.Case, exp.If), operators.bind_case),
    **dict.fromkeys((exp.Like, exp.Escape), predicates.bind_like),
    **dict.fromkeys((exp.Count, exp.GroupConcat), aggregates.bind_aggregate),
    **dict.fromkeys((exp.Subquery, exp.Select, exp.Union, exp.Except, exp.Intersect), predicates.bind_scalar_subquery),
    exp.Div: operators.bind_division,
    exp.IntDiv: operators.bind_integer_division,
    exp.Mod: operators.bind_modulo,
    exp.Neg: operators.bind_negation,
    exp.BitwiseNot: operators.bind_inversion,
    exp.Collate: operators.bind_collate,
    exp.Introducer: operators.bind_introducer,
    exp.Cast: operators.bind_cast,
    exp.Not: predicates.bind_not,
    exp.Is: predicates.bind_is,
    exp.Between: predicates.bind_between,
    exp.In: predicates.bind_in,
    exp.Exists: predicates.bind_exists,
    exp.MatchAgainst: index_lookups.bind_match,
    exp.Window: aggregates.bind_window,
    exp.Boolean: lambda site: constant(int(site.node.this)),
}


def bind_node(site: Site, compute_in_duckdb: Callable[[Site], Expr | None]) -> Expr:
    """Return the tree of a node. `compute_in_duckdb` returns that of a node which has no rule for its operands."""
    e = site.result
    try:
        bound = _apply_rule(site)
    except NoRowFormError:
        bound = compute_in_duckdb(site) or _keep_operands(site)
    return tree.DateString(e.type, (bound,)) if e.is_date_string else relabel(bound, e.type)


def _keep_operands(site: Site) -> Expr:
    """Return a node that only DuckDB can compute, with the subqueries that EXPLAIN lists."""
    queries = (tree.Scalar(site.type, query=query) for query, _ in site.queries)
    return tree.Unsupported(site.type, (*site.values, *queries))


def _apply_rule(site: Site) -> Expr:
    node, e = site.node, site.result
    if e.is_literal and not site.operands:
        return _bind_literal(site)
    if (rule := _RULES.get(type(node))) is not None:
        return rule(site)
    if isinstance(node, exp.Anonymous) and column_coercion.is_internal_call(node):
        return operators.bind_column_coercion(site)
    name = call_name(node)
    if name == "exists":
        return predicates.bind_exists(site)
    if is_aggregate_name(name):
        return aggregates.bind_aggregate(site)
    site.function = FUNCTIONS.get(node.name.lower()) if isinstance(node, exp.Column) else find_function(node)
    if (source := e.read_value) is not None:
        calls = site.translator.builder.calls
        is_call = site.translator.builder.runs_calls_first and bool(calls) and source == calls[-1].read_result
        if is_call and calls[-1].bound is None:
            calls[-1].bound = tuple(site.values)
        if is_call or not (site.operands or is_volatile(site)):
            read = PythonFunction(lambda run: source(run.ctx, run.tx))
            if name in ("found_rows", "last_insert_id"):
                return tree.Call(e.type, opcode={"session": name}, fallback=read)
            return tree.PythonCall(e.type, function=read)
    if site.function is None:
        raise NoRowFormError
    return index_lookups.add_lookups(site, site.function.names[0], functions.bind_call(site, site.function))


def is_volatile(site: Site) -> bool:
    return site.function is not None and site.function.volatility_with(len(site.operands)) is Volatility.VOLATILE


def _bind_literal(site: Site) -> Expr:
    e = site.result
    require(e.type.kind != "wide")
    if e.param_index is not None and e.type.kind in ("int", "string"):
        return tree.Parameter(e.type, index=e.param_index)
    value = Decimal(e.value) if e.type.kind == "decimal" else bytes(e.value) if e.type.kind == "binary" else e.value
    return tree.Constant(e.type, value=value)
