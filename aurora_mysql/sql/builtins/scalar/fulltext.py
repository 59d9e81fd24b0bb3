"""MATCH ... AGAINST. The row executor searches a full-text index, and DuckDB scans the table."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.core.programs.operands import TextMode
from aurora_mysql.engine.inverted_indexes import STORED_NGRAM_SIZE, get_text_collation
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_syntax
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import IndexLookup
from aurora_mysql.sql.bound_tree.conversions import make_text
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import GroupedColumn
from aurora_mysql.sql.bound_tree.index_searches import BoundMatch, TextSearch
from aurora_mysql.sql.bound_tree.relations import RelationColumn, Source
from aurora_mysql.sql.functions.registry import special
from aurora_mysql.sql.lower.duckdb.expression import as_string, text_literal
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import Relevance, require
from aurora_mysql.sql.plan.dependencies import Dependencies
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.fulltext import name_search, parse_search

_MATCH = special("match", syntax={exp.MatchAgainst: ("expressions",)})


@binds_syntax("match")
def _bind_match(binder: Binder, node: exp.MatchAgainst, scope: Scope) -> Expr:
    """Raises as :func:`_find_index` does, 1210 unless the search string is a constant, and 1064 if it is invalid."""
    args = [binder.bind(item, scope) for item in node.expressions if isinstance(item, exp.Column)]
    table, index = _find_index(args, len(node.expressions))
    modifier = str(node.args.get("modifier") or "").upper()
    mode: TextMode = "boolean" if "BOOLEAN" in modifier else "expansion" if "EXPANSION" in modifier else "natural"
    size = int(binder.context.plan_ctx.services.variables.global_value("ngram_token_size")) if index.parser else 0
    search = name_search(get_text_collation(table, index), size, mode)
    if any(isinstance(part, exp.Column) for part in node.this.walk(prune=lambda part: isinstance(part, exp.Query))):
        raise mysql_error(ER.WRONG_ARGUMENTS, "AGAINST")
    args.append(string := binder.bind(node.this, scope))
    if isinstance(string.value, str):
        parse_search(search, string.value)  # DuckDB would notice only if the table has a row
    e = BoundMatch(types.DOUBLE, args, operation=_MATCH.operation, table=table, index=index, mode=mode, search=search)
    if any(isinstance(owner, Source) for owner, _ in Dependencies().find(string)):
        raise mysql_error(ER.WRONG_ARGUMENTS, "AGAINST")  # A subquery reads the outer row.
    if size in (0, STORED_NGRAM_SIZE):
        words = TextSearch(types.INT, (make_text(string),), table=table, index=index, mode=mode, search=search)
        e.lookups = (IndexLookup(args[0], index, "words", words),)
    if scope.clause == "where clause" and scope.relevance is None:
        scope.relevance = e
    return e


def _find_index(values: Sequence[Expr], count: int) -> tuple[Table, Index]:
    """Raises 1191 unless a FULLTEXT index has exactly these columns, and 1210 unless all `count` are of one table."""
    values = [e.column if isinstance(e, GroupedColumn) else e for e in values]
    columns = [e.origin for e in values if isinstance(e.origin, RelationColumn)]
    if len(columns) < count:
        raise mysql_error(ER.WRONG_ARGUMENTS, "MATCH")
    relation, sources = columns[0].relation, list(filter(None, (column.find_stored() for column in columns)))
    if relation is None or len(sources) < len(columns):
        raise mysql_error(
            ER.TABLE_CANT_HANDLE_FT if relation is not None and relation.materialized else ER.FT_MATCHING_KEY_NOT_FOUND
        )
    table, names = sources[0][1], {column.name.lower() for column, _ in sources}
    if any(column.relation is not relation for column in columns) or any(one is not table for _, one in sources):
        raise mysql_error(ER.WRONG_ARGUMENTS, "MATCH")
    index = next((i for i in table.indexes if i.kind == "FULLTEXT" and {c.lower() for c in i.columns} == names), None)
    if index is None:
        raise mysql_error(ER.FT_MATCHING_KEY_NOT_FOUND)
    return table, index


@expands(BoundMatch)
def _build_match(_: RowContext, e: BoundMatch) -> Expr:
    require(e.lookups)
    return Relevance(types.DOUBLE, (e.lookups[0].value, *e.args[:-1]))


@lowers(BoundMatch, shares_operands=False)
def _lower_match(lowering: Lowering, match: BoundMatch) -> str:
    *columns, string = lowering.lower_args(match)
    table, search = match.table.physical_name, text_literal(match.search)
    own, other = _join([e.sql for e in columns]), _join([f"ft.{quote(name)}" for name in match.index.columns])
    start = f"WITH ft_string AS MATERIALIZED (SELECT COALESCE({as_string(string)}, '') AS s)"
    terms, rows = f"my_match_terms({search}, (FROM ft_string), {other})", f"(SELECT count(*) FROM {table})"
    if match.mode == "expansion":
        words = f"SELECT unnest(list_distinct(my_match_words({search}, {other}))) AS w FROM {table} AS ft"
        return _build_expansion(start, words, terms, rows, f"my_match_words({search}, {own})")
    counts = f"SELECT n || ' ' || count(*) AS c FROM (SELECT unnest({terms}) AS n FROM {table} AS ft) GROUP BY n"
    summary = f"concat({rows}, ':', (SELECT string_agg(c, ' ') FROM ({counts})), ':', (FROM ft_string))"
    return f"my_match_rank({search}, ({start} SELECT {summary}), {own})"


def _join(columns: Sequence[str]) -> str:
    """Return the columns as one text. No phrase spans the separator."""
    return f"concat_ws(chr(1), {', '.join(f'CAST({column} AS VARCHAR)' for column in columns)})"


def _build_expansion(start: str, words: str, terms: str, rows: str, own_words: str) -> str:
    """Return the relevance for all words of the rows that have a term. They may be too many to pass with each row."""
    counts = f"SELECT w, count(*) AS n FROM ({words}) WHERE w IN ({words} WHERE len({terms}) > 0) GROUP BY w"
    weight = f"pow(log10(CASE WHEN n = {rows} THEN 1.0001 ELSE {rows} / n END), 2)"
    weights = f"({start} SELECT map_from_entries(list(row(w, {weight}))) FROM ({counts}))"
    total = "list_sum(list_transform(ft_['words'], lambda w: ft_['weights'][w]))"
    row = f"{{'words': {own_words}, 'weights': {weights}}}"
    return f"CAST(CAST(COALESCE(list_transform([{row}], lambda ft_: {total})[1], 0) AS FLOAT) AS DOUBLE)"
