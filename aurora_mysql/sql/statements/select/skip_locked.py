"""SKIP LOCKED in queries whose result rows are not the rows of their tables.

The rows are locked first. The query then reads only those whose keys were locked, so that skipped rows are left out
before anything is counted, grouped, numbered or outer-joined.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Collection, Mapping, Sequence
from copy import copy
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.viewed_tables import ViewedTable
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.bind.target_rows import Target
from aurora_mysql.sql.bound_tree.effects import SystemTableUse
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import to_session_time
from aurora_mysql.sql.parse.joins import list_joins
from aurora_mysql.sql.statements.select.materialized_subqueries import FilledTable


class LockedKeys(FilledTable):
    """The keys that one execution has locked in `table`. Sessions share a plan, so each fills a copy."""

    def __init__(self, table: Table) -> None:
        super().__init__([(table.columns[at].name, table.columns[at].type) for at in table.key_positions])
        self.keys: Collection[KeyValues] = ()

    def rows(self, ctx: SessionContext, services: InstanceServices) -> list[Row]:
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


def fill_locked_keys(
    uses: Sequence[SystemTableUse | ViewedTable], locked: Mapping[LockedKeys, Collection[KeyValues]]
) -> list[SystemTableUse | ViewedTable]:
    """Return the relations of a query for the execution that has locked these keys."""
    filled = list(uses)
    for at, use in enumerate(uses):
        if isinstance(use, SystemTableUse) and isinstance(use.relation, LockedKeys):
            relation = copy(use.relation)
            relation.keys = locked[use.relation]
            filled[at] = replace(use, relation=relation)
    return filled


def restrict_to_locked(select: exp.Select, target: Target) -> LockedKeys:
    """Make `select` read only the rows of `target` whose keys are in the relation that is returned."""
    locked = LockedKeys(target.table)
    columns = [exp.column(name, table=target.alias, quoted=True) for name in target.table.key_columns]
    left = columns[0] if len(columns) == 1 else exp.Tuple(expressions=columns)
    condition = exp.In(this=left, query=exp.Subquery(this=locked.make_query()))
    for join in list_joins(select):
        if join.side == "LEFT" and join.args.get("on") and join.this.alias_or_name == target.alias:
            join.set("on", exp.And(this=exp.Paren(this=join.args["on"]), expression=condition))
            return locked
    # An outer join may have found no row.
    is_missing = exp.Is(this=columns[0].copy(), expression=exp.Null())
    select.where(exp.Or(this=is_missing, expression=condition), copy=False)
    return locked
