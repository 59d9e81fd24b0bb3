"""Writes the SQL with which DuckDB scans for MATCH ... AGAINST when the row store lacks the table."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.sql.bound_tree.index_searches import BoundMatch
from aurora_mysql.sql.lower.duckdb.expression import as_string, text_literal
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers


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
