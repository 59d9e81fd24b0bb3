"""Evaluates the LIKE and WHERE clauses of SHOW statements on their result rows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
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
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.type_rules.truth import is_true
from aurora_mysql.sql.udf.like import LikePattern


def like_matcher(pattern: str, *, is_binary: bool = False) -> Callable[[str], bool]:
    """Return a test for LIKE `pattern` that takes backslash as the escape, and ignores case unless `is_binary`."""
    if is_binary:
        return LikePattern(pattern, "\\").matches
    compiled = LikePattern(pattern.lower(), "\\")
    return lambda text: compiled.matches(text.lower())


class WhereFilter:
    """A condition on a result with `columns`, of which the one at the position `binary` compares as table names do."""

    def __init__(self, cur: TokenCursor, columns: Sequence[tuple[str, ColumnType]], binary: int | None) -> None:
        """Parse the rest of the statement. Raises 1054 or 1064."""
        kinds = [
            replace(kind, collation=FOLDED_NAME_COLLATION if cur.folds_names else f"{kind.charset}_bin")
            if at == binary
            else kind
            for at, (_, kind) in enumerate(columns)
        ]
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
