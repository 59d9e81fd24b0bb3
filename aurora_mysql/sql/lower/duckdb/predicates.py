"""Lowers the logical operators, IS and IN."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.engine.rows.case_stats import key_in_case
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.predicates import And, Connective, InList, Not, Or, TruthTest
from aurora_mysql.sql.lower.duckdb import long_conditions
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import bytewise, collated_sql
from aurora_mysql.sql.lower.duckdb.conversions import convert_literal
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_boolean, as_number, zero_literal
from aurora_mysql.sql.lower.duckdb.lowering import CONNECTIVES, Lowering, lowers
from aurora_mysql.sql.lower.duckdb.operators import compare
from aurora_mysql.sql.lower.duckdb.repetitions import lower_repeated_test
from aurora_mysql.sql.lower.duckdb.short_circuit import guard_warnings
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION
from aurora_mysql.sql.type_rules.comparisons import can_fold, is_integer_list, is_literal_for


@lowers(And, Or)
def _lower_connective(lowering: Lowering, node: Connective) -> str:
    keyword = "AND" if isinstance(node, And) else "OR"
    if node.operation == "is":
        e = lowering.lower(node.operands[0])
        return f"({e.sql} IS NULL OR {e.sql} = {zero_literal(e.type.kind)})" if e.type.zero else f"({e.sql} IS NULL)"
    if node.operation not in CONNECTIVES:
        return f"({f' {keyword} '.join(map(lowering.lower_condition, node.args))})"
    parts = [TypedSql(as_boolean(e), node.type, facts=e.facts) for e in lowering.lower_args(node)]
    return long_conditions.combine(node, guard_warnings(keyword, parts, joining=node.is_in_join))


@lowers(Not)
def _lower_not(lowering: Lowering, node: Not) -> str:
    if node.operation == "is":
        return f"({lowering.lower(node.operands[0]).sql} IS NOT NULL)"
    return f"(NOT {lowering.lower_condition(node.args[0])})"


@lowers("xor")
def _lower_xor(lowering: Lowering, node: Expr) -> str:
    return "({} <> {})".format(*map(lowering.lower_condition, node.args))


@lowers(TruthTest)
def _lower_truth_test(lowering: Lowering, node: TruthTest) -> str:
    return f"({lowering.lower_condition(node.args[0])} IS {'TRUE' if node.expected else 'FALSE'})"


@lowers(InList)
def _lower_in(lowering: Lowering, node: InList) -> str:
    if node.repetition is not None:
        return lower_repeated_test(lowering, node)
    builder = lowering.builder
    subject, *items = node.args
    if is_integer_list(subject, items):
        e, *values = lowering.lower_args(node)
        return f"({as_number(e).sql} IN ({', '.join(value.sql for value in values)}))"
    if can_fold(e := lowering.lower(subject)) and not e.key_sql and all(is_literal_for(e, item) for item in items):
        sql, fold = _fold_operand(builder, e)
        folded = (convert_literal(builder, lowering.lower(item), fold, "VARCHAR") for item in items)
        return f"({sql} IN ({', '.join(folded)}))"
    return f"({' OR '.join(compare(lowering, '=', (subject, item), node.collation) for item in items)})"


def _fold_operand(builder: Builder, e: TypedSql) -> tuple[str, Callable[[str], str]]:
    """Return the SQL of `e` for a comparison that `can_fold`, and the function that folds a literal to match."""
    collation = e.type.collation or CONNECTION_COLLATION
    if e.one_case is None:
        return collated_sql(e), partial(collation_key, collation=collation)
    builder.assume(e.one_case)
    return bytewise(e.sql), partial(key_in_case, collation=collation, upper=e.one_case.upper)
