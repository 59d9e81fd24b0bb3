"""The plan that all SHOW and DESCRIBE statements use: result columns, a row source and an optional filter."""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Sequence

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.services import InstanceServices, Rows
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.show.filters import WhereFilter, like_matcher
from aurora_mysql.sql.statements.show.system_table_builders import Heading, text
from aurora_mysql.util.memoize import bounded_cache


@bounded_cache(calls=256, items=100_000, count_items=lambda result: sum(len(name) for name, _ in result[0]))
def _describe_columns(headings: tuple[Heading, ...]) -> tuple[list[tuple[str, ColumnType]], list[ResultColumn]]:
    """Return the same lists for the same headings, because the session caches their packets by identity."""
    types = [(one, text(256)) if isinstance(one, str) else one for one in headings]
    return types, [from_type(*column) for column in types]


class ShowPlan:
    """A :class:`aurora_mysql.sql.context.plan.Plan` that calls `rows` on every execution and filters the result.

    Set `cacheable` only if neither callback retains state of the session that planned the statement.
    """

    writes = False
    is_ddl = False
    needs_transaction = False

    def __init__(
        self, services: InstanceServices, columns: Sequence[Heading], rows: Rows, *, cacheable: bool = False
    ) -> None:
        self.cacheable = cacheable
        self.services, self._rows = services, rows
        #: Updates cached values before `rows` reads them.
        self.refresh: Callable[[SessionContext, InstanceServices], Awaitable[None]] | None = None
        self._like: tuple[int, Callable[[str], bool]] | None = None
        self._where: WhereFilter | None = None
        self._types, described = _describe_columns(tuple(columns))
        self.columns: list[ResultColumn] | None = described

    def may_list(self, name: str) -> bool:
        """Return False if LIKE rejects the row with this name, which then need not be built."""
        return self._like is None or self._like[1](name)

    def set_like(self, column: int, matches: Callable[[str], bool]) -> None:
        self._like = column, matches

    def parse_where(self, cur: TokenCursor, binary: int | None) -> None:
        self._where = WhereFilter(cur, self._types, binary)

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> ResultSet:
        if self.refresh is not None:
            await self.refresh(ctx, self.services)
        rows = list(self._rows(ctx, self.services))
        assert self.columns is not None
        if self._like is not None:
            column, matches = self._like
            rows = [row for row in rows if matches(str(row[column]))]
        if self._where is not None:
            rows = await self._where.apply(rows, self.services, ctx, tx)
        return ResultSet(self.columns, rows)


def parse_filter(cur: TokenCursor, plan: ShowPlan, column: int = 0, *, is_binary: bool = False) -> ShowPlan:
    """Parse an optional trailing LIKE or WHERE and set it as the plan's filter. LIKE applies to `column`.

    `is_binary` makes that column compare as the names of databases and tables do.
    """
    if cur.accept_word("LIKE"):
        pattern = cur.expect_string()
        plan.set_like(column, like_matcher(cur.fold(pattern) if is_binary else pattern, is_binary=is_binary))
    elif cur.accept_word("WHERE"):
        plan.parse_where(cur, column if is_binary else None)
    cur.expect_end()
    return plan


def parse_limit(cur: TokenCursor) -> tuple[int, int]:
    """Return the offset and the row count of an optional LIMIT clause."""
    if not cur.accept_word("LIMIT"):
        return 0, sys.maxsize
    first = cur.expect_integer()
    if cur.accept_op(","):
        return first, cur.expect_integer()
    return cur.expect_integer() if cur.accept_word("OFFSET") else 0, first
