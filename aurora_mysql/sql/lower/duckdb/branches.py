"""Lowers CASE, IF, IFNULL, NULLIF and COALESCE.

A DuckDB column has one scale, so a node with a `BranchScale` has further forms that choose among its branches' texts.
Arithmetic and most functions use the number, and so give the scale of the whole expression, as in MySQL.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.operators import BoundCase, Case, Coalesce
from aurora_mysql.sql.lower.duckdb.arithmetic import narrow_branches
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.comparison_keys import strip_collation, strip_inherited_collation
from aurora_mysql.sql.lower.duckdb.expression import (
    BranchText,
    TypedSql,
    as_number,
    as_stored_string,
    as_string,
    with_sql,
)
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.repetitions import write_repeated_case
from aurora_mysql.sql.type_rules.collations import is_ci, is_implicit_collation
from aurora_mysql.sql.type_rules.types import SqlType


def convert_branches(items: Sequence[TypedSql], t: SqlType) -> list[str]:
    """Convert the values among which an expression chooses to their common type `t`."""
    if t.kind == "null":
        return ["NULL" for _ in items]
    if t.kind == "float" and any(e.type.kind == "int" for e in items):
        return [f"CAST({as_number(e).sql} AS FLOAT)" for e in items]
    if t.kind != "string" or not t.collation or is_implicit_collation(t.collation):
        return [cast_to(e, t) for e in items]
    # In DuckDB, an expression over a collated column inherits its collation.
    return [
        strip_collation(cast_to(e, t))
        if e.collated or (e.type.collation and is_ci(e.type.collation))
        else cast_to(e, t)
        for e in items
    ]


def lower_choice(node: Expr, branches: Sequence[TypedSql], choose: Callable[[list[str]], str]) -> TypedSql:
    """Return the SQL of `node` and of its texts. `choose` writes the SQL that picks one of the branches."""
    e = with_sql(node, choose(convert_branches(branches, node.type)))
    if node.branch_scale is not None:
        numbers = [one if one.type.kind in ("decimal", "wide", "null") else as_number(one) for one in branches]
        shown = choose(list(map(as_string, numbers))) if node.branch_scale.is_shown else ""
        e.branch_text = BranchText(shown, choose(list(map(as_stored_string, numbers))))
    return e


@lowers("coalesce", "ifnull")
def _lower_coalesce(lowering: Lowering, node: Expr) -> str | TypedSql:
    args = lowering.lower_args(node)
    e = lower_choice(node, args, lambda sqls: f"COALESCE({', '.join(sqls)})")
    return "NULL" if node.type.kind == "null" else strip_inherited_collation(e, args)


@lowers(Coalesce)
def _lower_converted_coalesce(lowering: Lowering, node: Coalesce) -> str:
    return f"COALESCE({', '.join(e.sql for e in lowering.lower_args(node))})"


@lowers(Case)
def _lower_converted_case(lowering: Lowering, node: Case) -> str:
    conditions = list(map(lowering.lower_condition, node.args[:-1:2]))
    return _write_case(conditions, [lowering.lower(e).sql for e in (*node.args[1::2], node.args[-1])])


def _write_case(conditions: Sequence[str], results: Sequence[str]) -> str:
    body = " ".join(f"WHEN {test} THEN {result}" for test, result in zip(conditions, results, strict=False))
    return f"CASE {body} ELSE {results[-1]} END"


@lowers("nullif")
def _lower_nullif(lowering: Lowering, node: Expr) -> TypedSql:
    value, is_equal = lowering.lower_args(node)
    result = f"CAST({value.sql} AS BIGINT)" if value.type.kind == "bool" else value.sql
    e = with_sql(node, f"CASE WHEN {is_equal.sql} THEN NULL ELSE {result} END")
    return strip_inherited_collation(e, list(map(lowering.lower, node.operands)))


@lowers(BoundCase)
def _lower_case(lowering: Lowering, node: BoundCase) -> TypedSql:
    if node.repetition is None:
        choose = partial(_write_case, list(map(lowering.lower_condition, node.conditions)))
    else:
        choose = partial(write_repeated_case, lowering, node)
    results = list(map(lowering.lower, node.results))
    e, narrow = lower_choice(node, results, choose), narrow_branches(results, node.type)
    e.narrow_sql = choose(narrow) if narrow else ""
    return e
