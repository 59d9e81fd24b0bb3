"""A query's DuckDB SQL, and the bound query that a plan keeps until it first needs that SQL."""

from __future__ import annotations

from copy import copy
from dataclasses import dataclass

from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.names import OptionalSort
from aurora_mysql.sql.lower.duckdb.parameters import ParamSource
from aurora_mysql.sql.lower.duckdb.queries.order import write_count
from aurora_mysql.sql.lower.duckdb.rules import make_lowering
from aurora_mysql.sql.plan.joins import AccessPlanner


@dataclass(slots=True)
class DuckDBQuery:
    """SQL with the parameters $1..$n, whose values come from `sources`."""

    sql: str
    sources: list[ParamSource]
    #: The query fails before its first row if a summed number needs more than 64 bits.
    narrowed: bool
    #: The columns assumed to have letters of one case, which each execution must check again (see `case_stats`).
    assumed: frozenset[SingleCase]
    optional_sort: OptionalSort | None
    #: If the query is `narrowed` or has `assumed` columns, the same query without these assumptions.
    exact: DuckDBQuery | None = None
    #: The SQL and the parameters of a query that counts the rows that OFFSET skips.
    skipped_count: tuple[str, list[ParamSource]] | None = None
    #: The SQL and the parameters of the same query for a caller that sorts the rows itself, by a leading column.
    keyed: tuple[str, list[ParamSource]] | None = None


@dataclass(slots=True)
class DeferredQuery:
    """A bound query with all that its lowering needs. Any session that shares the plan may lower it."""

    query: Query
    planner: AccessPlanner
    settings: SessionSettings
    services: InstanceServices
    has_set_operation: bool
    #: An estimate for the plan cache, because measuring the tree would take about as long as lowering it.
    size_bytes: int

    def lower(self, *, optimistic: bool) -> DuckDBQuery:
        """Write the SQL. If it is `optimistic`, it may rely on the letter case statistics as they are now."""
        builder = Builder(self.settings, self.services, optimistic)
        written = make_lowering(builder, self.planner).lower_query(self.query)
        exact = self.lower(optimistic=False) if builder.narrowed or builder.assumed else None
        if exact is not None and builder.narrowed and self.has_set_operation:
            return exact  # the first branch may give rows before the second one fails
        sql, sources = builder.finish(written.sql)
        if sort := written.optional_sort:  # It sorts by columns, so both forms have the same parameters.
            sort = sort._replace(unsorted_sql=builder.finish(sort.unsorted_sql)[0])
        skipped_count = self._lower_skipped_count() if exact is None else exact.skipped_count
        keyed = builder.finish(written.keyed_sql) if written.keyed_sql else None
        assumed = frozenset(builder.assumed)
        return DuckDBQuery(sql, sources, builder.narrowed, assumed, sort, exact, skipped_count, keyed)

    def _lower_skipped_count(self) -> tuple[str, list[ParamSource]] | None:
        limit = self.query.stopping_limit
        if self.query.offset is None or limit is None:
            return None
        builder, skipped = Builder(self.settings, self.services, False), copy(self.query)
        skipped.limit, skipped.offset = self.query.offset, None
        rows = make_lowering(builder, self.planner).lower_query(skipped).sql
        return builder.finish(f"SELECT count(*) FROM ({rows}) WHERE {write_count(builder, limit)} > 0")
