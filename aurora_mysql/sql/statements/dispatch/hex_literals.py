"""Restore the hexadecimal literals that `syntax.lifted_values` has lifted, where UNHEX() means something else."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.bind.row_forms.comparisons import COMPARISONS
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.parentheses import row_items

_BINARY_TYPES = frozenset(("binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob"))


def restore_hex_literals(tree: exp.Expression, indexes: Mapping[int, bool], plan_ctx: PlanContext) -> None:
    """Restore and pin the literals at `indexes`, except those that are compared with or assigned to binary columns."""
    names = _list_binary_names(tree, plan_ctx)
    for literal in [node for node in tree.find_all(exp.Literal) if node.meta.get("param") in indexes]:
        call = literal.parent
        assert call is not None and call.parent is not None
        other = _find_counterpart(call)
        if not isinstance(other, exp.Column | exp.Identifier) or other.name.lower() not in names:
            plan_ctx.pinned_params.add(literal.meta["param"])
            restored = exp.HexString(this=literal.this)
            call.replace(
                exp.Introducer(this="_binary", expression=restored) if indexes[literal.meta["param"]] else restored
            )


def _find_counterpart(value: exp.Expr) -> exp.Expr | None:
    """Return what a value is compared with or assigned to, also from within a row or a branch of CASE."""
    user: Any = value.parent
    if isinstance(user, exp.If) and isinstance(case := user.parent, exp.Case):
        is_assigned = case.parent is not None and isinstance(case.parent.parent, exp.Update)
        return case.this if value is user.this else _find_counterpart(case) if is_assigned else None
    if isinstance(user, exp.Tuple) and isinstance(rows := user.parent, exp.In | exp.Values):
        inserted = rows.parent.this.expressions if isinstance(rows.parent, exp.Insert) else ()
        pairs = zip(
            row_items(rows.this) or () if isinstance(rows, exp.In) else inserted, user.expressions, strict=False
        )
        return next((subject for subject, item in pairs if item is value), None)
    return user.this if type(user) in COMPARISONS or isinstance(user, exp.In) else None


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
    columns = [(column.name.lower(), column.type.name in _BINARY_TYPES) for table in tables for column in table.columns]
    renamed = (node for node in tree.find_all(exp.Alias) if node.this.name.lower() != node.alias.lower())
    others = {name for name, is_binary in columns if not is_binary} | {node.alias.lower() for node in renamed}
    return {name for name, _ in columns} - others
