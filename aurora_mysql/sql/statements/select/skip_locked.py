"""SKIP LOCKED in queries whose result rows are not the rows of their tables.

The rows are locked first. The query then reads only those whose keys were locked, so that skipped rows are left out
before anything is counted, grouped, numbered or outer-joined.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.redo.record import KeyValues
from aurora_mysql.sql.bind.target_rows import Target
from aurora_mysql.sql.bound_tree.queries import OutputColumn
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import to_session_time
from aurora_mysql.sql.parse.joins import list_joins
from aurora_mysql.sql.type_rules import types

if TYPE_CHECKING:
    from aurora_mysql.sql.context.services import InstanceServices


class LockedKeys:
    """The keys that one execution has locked in `table`, as a relation like those of `materialized_subqueries`."""

    single = False

    def __init__(self, table: Table) -> None:
        kinds = [table.columns[position].type for position in table.key_positions]
        self.columns = [(f"c{number}", kind) for number, kind in enumerate(kinds, 1)]
        self.outputs = [OutputColumn(name, types.from_column_type(kind)) for name, kind in self.columns]
        self.keys: Collection[KeyValues] = ()

    def __deepcopy__(self, memo: object) -> LockedKeys:
        """Keep one relation for all copies of a statement's tree."""
        return self

    def rows(self, ctx: SessionContext, services: InstanceServices) -> list[tuple[Any, ...]]:
        """Return the keys as the query sees its columns: a TIMESTAMP in the session's time zone."""
        zoned = [kind.name == "timestamp" for _, kind in self.columns]
        if not any(zoned):
            return list(self.keys)
        return [
            tuple(
                to_session_time(value.replace(tzinfo=dt.UTC), ctx)
                if is_zoned and isinstance(value, dt.datetime)
                else value
                for value, is_zoned in zip(key, zoned, strict=True)
            )
            for key in self.keys
        ]


def restrict_to_locked(select: exp.Select, target: Target) -> LockedKeys:
    """Make `select` read only the rows of `target` whose keys are in the relation that is returned."""
    locked = LockedKeys(target.table)
    keys = exp.Select(expressions=[exp.Star()])
    keys.meta["filled"] = locked
    columns = [exp.column(name, table=target.alias, quoted=True) for name in target.table.key_columns]
    left = columns[0] if len(columns) == 1 else exp.Tuple(expressions=columns)
    condition = exp.In(this=left, query=exp.Subquery(this=keys))
    for join in list_joins(select):
        if join.side == "LEFT" and join.args.get("on") and join.this.alias_or_name == target.alias:
            join.set("on", exp.And(this=exp.Paren(this=join.args["on"]), expression=condition))
            return locked
    # An outer join may have found no row.
    is_missing = exp.Is(this=columns[0].copy(), expression=exp.Null())
    select.where(exp.Or(this=is_missing, expression=condition), copy=False)
    return locked
