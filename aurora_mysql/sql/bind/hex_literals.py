"""Decides whether a hexadecimal literal that `lifted_values.py` has turned into ``UNHEX(parameter)`` can stay so.

The two mean the same only beside a binary string. Beside a number or a text, the literal takes that type.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.type_names import BINARY_TYPES
from aurora_mysql.sql.bind.comparisons import COMPARISONS
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.names import find_column
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.parse.grammar.cursor import IS_BOUND
from aurora_mysql.sql.parse.meta_keys import PARAM, MetaKey
from aurora_mysql.sql.parse.parentheses import row_items
from aurora_mysql.sql.parse.rewrites.lifted_values import BOUND_HEX, INTRODUCED_HEX

#: The meta key of such a call, and of the literal that is restored from it. Its value is a `LiftedBytes`.
LIFTED_BYTES = MetaKey["LiftedBytes"]("lifted_bytes")


class LiftedBytes(NamedTuple):
    #: One of HEX_KINDS.
    kind: str
    #: The names of the statement already show that the other column is binary.
    is_beside_binary: bool


def restore_hex_literals(tree: exp.Expression, indexes: Mapping[int, str], plan_ctx: PlanContext) -> None:
    """Restore and pin the literals at `indexes`, except those that are compared with or assigned to binary columns.

    If the name of a compared column doesn't show its type, as in a view, the binder decides.
    """
    names = _list_binary_names(tree, plan_ctx)
    for literal in [node for node in tree.find_all(exp.Literal) if PARAM.get(node) in indexes]:
        call = literal.parent
        assert call is not None and call.parent is not None
        other = find_counterpart(call)
        is_binary = isinstance(other, exp.Column | exp.Identifier) and other.name.lower() in names
        LIFTED_BYTES.set(call, LiftedBytes(indexes[PARAM.read(literal)], is_binary))
        is_compared = isinstance(other, exp.Column) and call.find_ancestor(exp.Where, exp.Join, exp.Select) is not None
        if not (is_binary or is_compared):
            call.replace(restore_literal(call, plan_ctx))


def _list_binary_names(tree: exp.Expression, plan_ctx: PlanContext) -> set[str]:
    """Return the names that mean a binary column wherever the statement has them."""
    tables: list[Table] = []
    for node in tree.find_all(exp.Table):
        table = plan_ctx.catalog.table(node.db or plan_ctx.database, node.name)
        if table is None:
            return set()
        tables.append(table)
    if any(alias.columns for alias in tree.find_all(exp.TableAlias)):
        return set()
    columns = [(column.name.lower(), column.type.name in BINARY_TYPES) for table in tables for column in table.columns]
    renamed = (node for node in tree.find_all(exp.Alias) if not _repeats_column_name(node))
    others = {name for name, is_binary in columns if not is_binary} | {node.alias.lower() for node in renamed}
    return {name for name, _ in columns} - others


def _repeats_column_name(alias: exp.Alias) -> bool:
    return isinstance(alias.this, exp.Column) and alias.this.name.lower() == alias.alias.lower()


def find_counterpart(value: exp.Expr) -> exp.Expr | None:
    """Return what a value is compared with or assigned to, also from within a row or a branch of CASE."""
    user: Any = value.parent
    if isinstance(user, exp.If) and isinstance(case := user.parent, exp.Case):
        is_assigned = case.parent is not None and isinstance(case.parent.parent, exp.Update)
        return case.this if value is user.this else find_counterpart(case) if is_assigned else None
    if isinstance(user, exp.Tuple) and isinstance(rows := user.parent, exp.In | exp.Values):
        inserted = rows.parent.this.expressions if isinstance(rows.parent, exp.Insert) else ()
        subjects = row_items(rows.this) or () if isinstance(rows, exp.In) else inserted
        return next((one for one, item in zip(subjects, user.expressions, strict=False) if item is value), None)
    if isinstance(user, exp.Between):
        # A numeric limit would make the other one a number too.
        limits = user.args["low"], user.args["high"]
        return user.this if all(call_name(limit) == "unhex" for limit in limits) else None
    if type(user) in COMPARISONS and value is user.this:
        return user.expression if isinstance(user.expression, exp.Column) else None
    return user.this if type(user) in COMPARISONS or isinstance(user, exp.In) else None


def is_beside_binary(context: BindContext, call: exp.Expression, scope: Scope) -> bool:
    """Return True if `call` is compared with or assigned to a binary column."""
    if LIFTED_BYTES.read(call).is_beside_binary:
        return True
    other = find_counterpart(call)
    if not isinstance(other, exp.Column):
        return False
    outer: Scope | None = scope
    while outer is not None and not other.table:
        if outer.alias_first or other.name.lower() in outer.items:
            return False  # The name may stand for a select item.
        outer = outer.parent
    found = find_column(context, other, scope)
    return found is not None and found[0].type.kind == "binary" and not found[0].type.is_geometry


def restore_literal(call: exp.Expr, plan_ctx: PlanContext) -> exp.Expression:
    """Return the literal that `call` stands for, and make the plan depend on its value."""
    (digits,) = call.expressions
    plan_ctx.pin_literals(digits)
    literal = exp.HexString(this=digits.this)
    lifted = LIFTED_BYTES.read(call)
    LIFTED_BYTES.set(literal, lifted)
    IS_BOUND.set(literal, lifted.kind == BOUND_HEX)
    return exp.Introducer(this="_binary", expression=literal) if lifted.kind == INTRODUCED_HEX else literal
