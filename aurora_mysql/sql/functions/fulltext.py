"""Resolves MATCH ... AGAINST, and writes the SQL with which DuckDB scans for it when the row store lacks the table.

`core/native/src/inverted/` parses the search string and ranks the rows, for both executors.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from sqlglot import exp

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.inverted_indexes import get_text_collation
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.registry import special
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_string, text_literal
from aurora_mysql.sql.lower.duckdb.scope import RelationColumn, Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.fulltext import name_search, parse_search


@dataclass(frozen=True, slots=True)
class Match:
    """A resolved MATCH. `ngram_size` is 0 for the parser of words."""

    table: Table
    index: Index
    columns: list[TypedSql]
    mode: str
    ngram_size: int

    @property
    def search(self) -> str:
        return name_search(get_text_collation(self.table, self.index), self.ngram_size, self.mode)


def resolve_match(translator: ExpressionTranslator, node: exp.MatchAgainst, scope: Scope) -> Match:
    """Raises 1191 unless a FULLTEXT index has exactly these columns, and 1210 unless they are those of one table."""
    values = [translator.column(item, scope) for item in node.expressions if isinstance(item, exp.Column)]
    columns = [e.origin for e in values if isinstance(e.origin, RelationColumn)]
    if len(columns) < len(node.expressions):
        raise mysql_error(1210, "MATCH")
    relation, sources = columns[0].relation, list(filter(None, (column.find_stored() for column in columns)))
    if relation is None or len(sources) < len(columns):
        raise mysql_error(1214 if relation is not None and relation.materialized else 1191)
    table, names = sources[0][1], {column.name.lower() for column, _ in sources}
    if any(column.relation is not relation for column in columns) or any(one is not table for _, one in sources):
        raise mysql_error(1210, "MATCH")
    index = next((i for i in table.indexes if i.kind == "FULLTEXT" and {c.lower() for c in i.columns} == names), None)
    if index is None:
        raise mysql_error(1191)
    modifier = str(node.args.get("modifier") or "").upper()
    mode = "boolean" if "BOOLEAN" in modifier else "expansion" if "EXPANSION" in modifier else "natural"
    ngram_size = translator.builder.plan_ctx.services.variables.global_value("ngram_token_size") if index.parser else 0
    return Match(table, index, values, mode, int(ngram_size))


@special("match", syntax={exp.MatchAgainst: ("expressions",)})
def match_against(translator: ExpressionTranslator, node: exp.MatchAgainst, scope: Scope) -> TypedSql:
    """Raises as :func:`resolve_match` does, 1210 unless the search string is a constant, and 1064 if it is invalid."""
    match = resolve_match(translator, node, scope)
    if any(isinstance(part, exp.Column) for part in node.this.walk(prune=lambda part: isinstance(part, exp.Query))):
        raise mysql_error(1210, "AGAINST")
    string = translator.expr(node.this, scope)
    if string.is_literal and isinstance(string.value, str):
        parse_search(match.search, string.value)  # DuckDB would notice only if the table has a row
    table, search = match.table.physical_name, text_literal(match.search)
    own, other = _join([e.sql for e in match.columns]), _join([f"ft.{quote(name)}" for name in match.index.columns])
    start = f"WITH ft_string AS MATERIALIZED (SELECT COALESCE({as_string(string)}, '') AS s)"
    terms, rows = f"my_match_terms({search}, (FROM ft_string), {other})", f"(SELECT count(*) FROM {table})"
    if match.mode == "expansion":
        words = f"SELECT unnest(list_distinct(my_match_words({search}, {other}))) AS w FROM {table} AS ft"
        relevance = _build_expansion(start, words, terms, rows, f"my_match_words({search}, {own})")
    else:
        counts = f"SELECT n || ' ' || count(*) AS c FROM (SELECT unnest({terms}) AS n FROM {table} AS ft) GROUP BY n"
        summary = f"concat({rows}, ':', (SELECT string_agg(c, ' ') FROM ({counts})), ':', (FROM ft_string))"
        relevance = f"my_match_rank({search}, ({start} SELECT {summary}), {own})"
    result = TypedSql(relevance, types.DOUBLE)
    if scope.clause == "where clause" and scope.relevance is None:
        scope.relevance = result
    return result


def _join(columns: Sequence[str]) -> str:
    """Return the columns as one text. No phrase spans the separator."""
    return f"concat_ws(chr(1), {', '.join(f'CAST({column} AS VARCHAR)' for column in columns)})"


def _build_expansion(start: str, words: str, terms: str, rows: str, own_words: str) -> str:
    """Return the relevance for all words of the rows that have a term. They may be too many to pass with each row."""
    counts = f"SELECT w, count(*) AS n FROM ({words}) WHERE w IN ({words} WHERE len({terms}) > 0) GROUP BY w"
    weight = f"pow(log10(CASE WHEN n = {rows} THEN 1.0001 ELSE {rows} / n END), 2)"
    weights = f"({start} SELECT map_from_entries(list(row(w, {weight}))) FROM ({counts}))"
    total = "list_sum(list_transform(ft_.words, lambda w: ft_.weights[w]))"
    row = f"{{'words': {own_words}, 'weights': {weights}}}"
    return f"CAST(CAST(COALESCE(list_transform([{row}], lambda ft_: {total})[1], 0) AS FLOAT) AS DOUBLE)"
