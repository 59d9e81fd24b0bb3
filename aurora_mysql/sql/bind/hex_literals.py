"""Restore the hexadecimal literals that `lifted_values.py` has lifted, where UNHEX() means something else."""

from __future__ import annotations

from collections.abc import Mapping

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.type_names import BINARY_TYPES
from aurora_mysql.sql.bind.functions.lifted_bytes import LIFTED_BYTES, LiftedBytes, find_counterpart, restore_literal
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.meta_keys import PARAM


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
