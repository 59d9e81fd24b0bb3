"""Plan MATCH ... AGAINST over a small table in the row store."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.redo.record import Row
from aurora_mysql.sql.evaluator.column_resolver import ColumnResolver
from aurora_mysql.sql.evaluator.compiler import Constants, RowCompiler
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.comparison_keys import is_ci
from aurora_mysql.sql.expressions.expression import CONNECTION_COLLATION
from aurora_mysql.sql.functions.aggregates import contains_aggregate
from aurora_mysql.sql.functions.compiled import CompiledExpr, UnsupportedExpression, map_values
from aurora_mysql.sql.functions.fulltext_ranking import rank_documents
from aurora_mysql.sql.query.memory.questions import Question, Unanswered
from aurora_mysql.sql.query.memory.select import MemorySelect
from aurora_mysql.sql.query.memory.walk_planner import small_table_access


def prepare_search(select: exp.Select, names: ColumnResolver, *, is_locking: bool) -> exp.Select | None:
    """Return `select` with the ORDER BY that a MATCH in its condition implies, or None if a MATCH needs DuckDB."""
    if not any(index.kind == "FULLTEXT" for _, table in names.tables for index in table.indexes):
        return select
    matches = [node for node in select.find_all(exp.MatchAgainst) if node.parent_select is select]
    if matches and (is_locking or len(names.tables) > 1):
        return None
    filters = [node for node in matches if isinstance(node.find_ancestor(exp.Where, exp.Select), exp.Where)]
    has_own_order = any(select.args.get(clause) for clause in ("order", "group", "distinct"))
    if not filters or has_own_order or any(map(contains_aggregate, select.expressions)):
        return select
    if len(filters) > 1:
        return None
    alias, table = names.tables[0]
    keys = [exp.Ordered(this=exp.column(name, alias, quoted=True)) for name in table.key_columns]
    ordered = select.copy()
    ordered.set("order", exp.Order(expressions=[exp.Ordered(this=filters[0].copy(), desc=True), *keys]))
    return ordered


def compile_table_rows(compiler: RowCompiler) -> CompiledExpr:
    """Return a constant with all rows of the compiler's only table, on which every row's relevance depends."""
    if len(compiler.names.tables) != 1 or compiler.names.derived or compiler.constants is None:
        raise UnsupportedExpression
    access = small_table_access(None, compiler)
    if access is None:
        raise UnsupportedExpression
    plan = MemorySelect(access, Unanswered(), [], Constants(0), positions=range(len(access.table.columns)))
    return CompiledExpr(types.INT, compiler.constants.ask(Question(plan, list)), constant=True)


def compile_match(compiler: RowCompiler, node: exp.MatchAgainst, table_rows: CompiledExpr) -> CompiledExpr:
    """Compile a MATCH that the translator has validated. `table_rows` comes from :func:`compile_table_rows`."""
    modifier = str(node.args.get("modifier") or "").upper()
    if "EXPANSION" in modifier or any(index.parser for index in compiler.names.tables[0][1].indexes):
        raise UnsupportedExpression
    columns = compiler.compile_all(node.expressions)
    positions = [column.column for column in columns if column.column is not None]
    if len(positions) < len(columns) or not node.this.is_string:
        raise UnsupportedExpression
    folds_case = is_ci(columns[0].t.collation or CONNECTION_COLLATION)

    def join_text(row: Row) -> str:
        return " ".join([row[position] or "" for position in positions])

    def rank(rows: list[Row], query: str) -> dict[str, float]:
        documents = list(map(join_text, rows))
        return rank_documents(documents, query, is_boolean="BOOLEAN" in modifier, folds_case=folds_case)

    scores = compiler.once(map_values((table_rows, compiler.compile(node.this)), types.DOUBLE, rank)).run
    return CompiledExpr(types.DOUBLE, lambda row, params, ctx: scores(row, params, ctx).get(join_text(row), 0.0))
