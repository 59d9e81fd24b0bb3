"""The result of compiling a query, which plans keep and run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.engine.time_slice import sort_in_slices
from aurora_mysql.engine.transaction.viewed_tables import ViewedTable
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.target_rows import Target
from aurora_mysql.sql.bound_tree.effects import RowCall, SessionFunction, SystemTableUse
from aurora_mysql.sql.compiler.duckdb_query import DeferredQuery, DuckDBQuery
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.lower.duckdb.parameters import ParamSource
from aurora_mysql.sql.lower.rows.locks import LockPlan
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import ResultColumn


class CompiledCall(NamedTuple):
    """A `SessionCall`. The one row of `arguments` has the values that it takes."""

    number: int
    run: SessionFunction
    arguments: CompiledQuery | None


@dataclass(kw_only=True)
class CompiledQuery:
    """A query for both executors. `BindContext` describes what it reads and calls."""

    duckdb: DeferredQuery | DuckDBQuery
    #: The SQL may rest on assumptions, because the plan can retry with the exact SQL.
    optimistic: bool = False
    #: The query for the row executor, if it was asked for and there is one.
    program: RowProgram | None = None
    #: Set instead of `program` if the query takes locks.
    locks: LockPlan | None = None
    columns: list[ResultColumn] = field(default_factory=list)
    tables: Sequence[Table] = ()
    relations: Sequence[SystemTableUse | ViewedTable] = ()
    cacheable: bool = True
    sleep_s: float = 0.0
    calls: Sequence[CompiledCall] = ()
    stored_calls: Sequence[RowCall] = ()
    recursive: bool = False
    #: The kinds of irregular values that the tables had at binding, by table id. The SQL handles only these.
    irregular: dict[int, Irregular] = field(default_factory=dict)
    #: Those of the plan that has this query.
    dependencies: Dependencies = field(default_factory=Dependencies)

    def lower(self) -> DuckDBQuery:
        """Return the query for DuckDB. The first call writes it, and releases the bound tree."""
        if isinstance(self.duckdb, DeferredQuery):
            self.duckdb = self.duckdb.lower(optimistic=self.optimistic)
        return self.duckdb

    @property
    def sql(self) -> str:
        return self.lower().sql

    @property
    def sources(self) -> list[ParamSource]:
        return self.lower().sources


@dataclass(kw_only=True)
class TargetQuery(CompiledQuery):
    """A query whose rows hold the columns of the `targets`, followed by extra items from `extra_start`.

    No client sees the rows, so it has no result `columns`.
    """

    targets: list[Target]
    extra_start: int
    width: int
    #: The rows come in the order of ORDER BY or of the searched index.
    ordered: bool

    @property
    def sort_positions(self) -> list[int]:
        """The positions of the first target's key in a row, or none if the rows are `ordered`."""
        targets = () if self.ordered else self.targets[:1]
        return [first.start + first.positions.index(at) for first in targets for at in first.table.key_positions]

    async def in_key_order(self, rows: Sequence[Row]) -> Sequence[Row]:
        """Sort `rows` by key, the order in which InnoDB would lock them, unless they are `ordered`."""
        if len(rows) < 2 or not (key := self.sort_positions):
            return rows
        try:
            return await sort_in_slices(rows, itemgetter(*key))
        except TypeError:
            return rows  # NULLs of an outer join
