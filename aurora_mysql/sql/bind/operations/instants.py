"""Copies a TIMESTAMP column to another one as an instant, because a local time repeats when the clocks go back."""

from __future__ import annotations

import datetime as dt
from collections.abc import Sequence

from aurora_mysql.sql.bind.columns import bind_column
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import GroupedColumn
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.type_rules import types

#: A key in the meta of a SELECT: the positions of the result columns that TIMESTAMP columns store.
TIMESTAMP_TARGETS = MetaKey[list[int]]("timestamp_targets")


def bind_instant(binder: Binder, e: Expr) -> Expr:
    """Return a TIMESTAMP column as text with a UTC offset if its local time may be ambiguous, and otherwise `e`."""
    settings = binder.context.settings
    if e.operation == "column" and e.origin is not None and e.origin.instant is not None:
        return bind_column(binder.context, e.origin.instant)
    if not e.type.is_timestamp or isinstance(settings.tzinfo, dt.timezone):
        return e
    if e.operation == "program_variable" and e.args[0].type.kind == "string":
        return e.args[0]  # The text of a trigger's column has an offset where it needs one.
    if e.operation != "column" or e.origin is None or not e.origin.is_converted_from_utc(settings):
        return e
    return Expr(types.STRING, (e,), operation="instant_text")


def bind_instants(binder: Binder, items: Sequence[Expr], scope: Scope) -> dict[int, Expr]:
    """Return the instants of the select items that have one, by position."""
    instants = {}
    has_plain_groups = scope.group is not None and not scope.group.rollup
    for position, item in enumerate(items):
        is_grouped = has_plain_groups and isinstance(item, GroupedColumn) and item.block is scope.block
        value = item.column if is_grouped and isinstance(item, GroupedColumn) else item
        if (e := bind_instant(binder, value)) is value:
            continue
        if is_grouped:
            e = GroupedColumn(e.type, (e,), operation=item.operation, block=scope.block, is_ordered=True)
        instants[position] = e
    return instants
