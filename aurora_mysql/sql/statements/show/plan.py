"""The plan that all SHOW and DESCRIBE statements use: result columns, a row source and a LIKE or WHERE filter."""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.catalog.name_case import FOLDED_NAME_COLLATION
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.folded_names import fold_names
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS
from aurora_mysql.sql.parse.tokens.lexer import Token, TokenCursor
from aurora_mysql.sql.parse.tokens.statement import to_literal
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.statements.show.scan import ListRows, Scan
from aurora_mysql.sql.statements.show.system_table_builders import Heading, text
from aurora_mysql.sql.type_rules.truth import is_true
from aurora_mysql.sql.udf.like import LikePattern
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
        self, services: InstanceServices, columns: Sequence[Heading], rows: ListRows, *, cacheable: bool = False
    ) -> None:
        self.cacheable = cacheable
        self.services, self._rows = services, rows
        #: Updates cached values before `rows` reads them.
        self.refresh: Callable[[SessionContext, InstanceServices], Awaitable[None]] | None = None
        #: The position of the column that LIKE applies to, and its test.
        self.like: tuple[int, Callable[[str], bool]] | None = None
        self._where: _WhereFilter | None = None
        self._types, described = _describe_columns(tuple(columns))
        self.columns: list[ResultColumn] | None = described

    def may_list(self, name: str) -> bool:
        """Return False if LIKE rejects the row with this name, which then need not be built."""
        return self.like is None or self.like[1](name)

    def parse_filter(self, cur: TokenCursor, column: int = 0, *, is_binary: bool = False) -> ShowPlan:
        """Parse an optional trailing LIKE or WHERE, and return the plan with that filter. LIKE applies to `column`.

        `is_binary` makes that column compare as the names of databases and tables do.
        """
        if cur.accept_word("LIKE"):
            pattern = cur.expect_string()
            self.like = column, like_matcher(cur.fold(pattern) if is_binary else pattern, is_binary=is_binary)
        elif cur.accept_word("WHERE"):
            self._where = _WhereFilter(cur, self._types, column if is_binary else None)
        cur.expect_end()
        return self

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> ResultSet:
        if self.refresh is not None:
            await self.refresh(ctx, self.services)
        rows = self._rows(Scan(ctx, self.services))
        assert self.columns is not None
        if self.like is not None:
            column, matches = self.like
            rows = [row for row in rows if matches(str(row[column]))]
        if self._where is not None:
            rows = await self._where.apply(rows, self.services, ctx, tx)
        return ResultSet(self.columns, rows)


def parse_limit(cur: TokenCursor) -> tuple[int, int]:
    """Return the offset and the row count of an optional LIMIT clause."""
    if not cur.accept_word("LIMIT"):
        return 0, sys.maxsize
    first = cur.expect_integer()
    if cur.accept_op(","):
        return first, cur.expect_integer()
    return cur.expect_integer() if cur.accept_word("OFFSET") else 0, first


def like_matcher(pattern: str, *, is_binary: bool = False) -> Callable[[str], bool]:
    """Return a test for LIKE `pattern` that takes backslash as the escape, and ignores case unless `is_binary`."""
    if is_binary:
        return LikePattern(pattern, "\\").matches
    compiled = LikePattern(pattern.lower(), "\\")
    return lambda text: compiled.matches(text.lower())


class _WhereFilter:
    """A condition on a result with `columns`, of which the one at the position `binary` compares as table names do."""

    def __init__(self, cur: TokenCursor, columns: Sequence[tuple[str, ColumnType]], binary: int | None) -> None:
        """Parse the rest of the statement. Raises 1054 or 1064."""
        kinds = [kind for _, kind in columns]
        if binary is not None:
            collation = FOLDED_NAME_COLLATION if cur.folds_names else f"{kinds[binary].charset}_bin"
            kinds[binary] = replace(kinds[binary], collation=collation)
        self._table = Table(0, "", "result", tuple(Column(f"#{at}", kind) for at, kind in enumerate(kinds)))
        positions = {name.lower(): position for position, (name, _) in enumerate(columns)}
        words = []
        while not cur.at_end and not cur.peek_op(";"):
            token = cur.next()
            if not (token.kind in ("word", "ident") and cur.accept_op(".")):  # qualifiers are ignored
                words.append(_rewrite_token(token, positions, is_call=bool(cur.peek_op("("))))
        query = parse_one_mysql(f"SELECT 1 WHERE {' '.join(words)}")
        if {key for key, value in query.args.items() if value} != {"expressions", "where"}:
            raise cur.syntax_error()
        self._condition: exp.Expression = query.args["where"].this.pop()
        for node in self._condition.find_all(exp.Column):
            is_known = self._table.column(node.name) or node.name.upper() in BARE_FUNCTIONS
            if not is_known and node.find_ancestor(exp.Query) is None:
                raise mysql_error(ER.BAD_FIELD_ERROR, node.name, "where clause")

    async def apply(
        self, rows: Sequence[Row], services: InstanceServices, ctx: SessionContext, tx: Transaction | None
    ) -> list[Row]:
        plan_ctx = make_runtime_context(services, ctx)
        with plan_ctx.planning():
            condition = RowExpression(fold_names(self._condition.copy(), plan_ctx.catalog), self._table, plan_ctx)
        check_required(plan_ctx.catalog, ctx, plan_ctx.needs.collect())
        texts = [column.type.collation is not None for column in self._table.columns]
        stored = [tuple([_to_stored(*pair) for pair in zip(row, texts, strict=True)]) for row in rows]
        # A function that DuckDB computes needs a transaction, but SHOW must not begin one for the session.
        own = services.engine.begin(ctx, autocommit=True) if tx is None else tx
        try:
            values = await condition.evaluate_many(stored, ctx, own)
        finally:
            if tx is None:
                await own.rollback()
        return [row for row, value in zip(rows, values, strict=True) if is_true(value)]


def _rewrite_token(token: Token, positions: dict[str, int], *, is_call: bool) -> str:
    """Return a token's text in the default sql_mode. A column's name, which may be a reserved word, is replaced."""
    if token.kind == "string":
        return to_literal(token.value)[2]
    position = positions.get(str(token.value).lower())
    is_name = token.kind == "ident" or (token.kind == "word" and token.upper != "NULL" and not is_call)
    if token.kind == "ident" and position is None:
        raise mysql_error(ER.BAD_FIELD_ERROR, token.value, "where clause")
    return f"`#{position}`" if is_name and position is not None else token.text


def _to_stored(value: Value, is_text: bool) -> Value:
    return str(value) if is_text and not isinstance(value, str | None) else value
