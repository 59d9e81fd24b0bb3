"""Binds the value of a column to which a name has been resolved."""

from __future__ import annotations

import re

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.row_forms.dates import to_local
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, BranchScale
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.type_rules import types

#: Placeholders in DuckDB text are replaced without regard to quotes, so a column's name must not contain one.
_PLACEHOLDER = re.compile("\x01(\\d+|[WDS])\x01|\x02\\d+\x02")


def bind_column(context: BindContext, column: RelationColumn) -> BoundExpr:
    """Return the value of a column as the session sees it."""
    if column.column is not None and _PLACEHOLDER.search(column.name):
        raise mysql_error(ER.WRONG_COLUMN_NAME, column.name)
    value: tree.Expr = _make_reference(column)
    if column.is_padded(context.settings):
        value = tree.Unsupported(column.type)
    elif column.is_converted_from_utc(context.settings):
        value = to_local(value, context.settings)
    explicit = column.computed_by is not None and column.computed_by.is_explicit and column.type.kind == "string"
    return BoundExpr("column", column.type, name=column.name, origin=column, row_form=value, explicit=explicit)


def bind_stored_column(column: RelationColumn) -> BoundExpr:
    """Return the value of a column as it is stored, so a TIMESTAMP is in UTC."""
    return BoundExpr("stored_column", column.type, origin=column, row_form=_make_reference(column))


def _make_reference(column: RelationColumn) -> tree.ColumnRef:
    assert column.relation is not None
    return tree.ColumnRef(column.type, source=column.relation.source, position=column.position)


def read_branch_text(e: BoundExpr, column: RelationColumn) -> BoundExpr:
    """Give `e`, the value of `column`, the text that its merged view or derived table selects in a hidden column."""
    if column.text_position is not None and column.relation is not None and e.row_form is not None:
        text = tree.ColumnRef(types.STRING, source=column.relation.source, position=column.text_position)
        e.branch_scale = BranchScale(True, tree.BranchValue(e.type, (e.row_form,), shown=text, stored=text))
    return e
