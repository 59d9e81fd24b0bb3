"""Translate MATCH ... AGAINST, with InnoDB's relevance formula.

Each occurrence of a word in a row adds log10(rows / rows with that word) squared. There is no inverted index: a search
scans the table with DuckDB's list functions.
"""

from __future__ import annotations

from collections import Counter

from sqlglot import exp

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bound_tree import types
from aurora_mysql.sql.functions.fulltext_ngram import NgramParser
from aurora_mysql.sql.functions.fulltext_query import (
    MAX_LENGTH,
    MIN_LENGTH,
    RELEVANCE_ADJUSTMENTS,
    STOP_WORDS,
    Group,
    Node,
    Phrase,
    Term,
    is_indexed,
    parse_boolean,
    parse_quoted,
    words_of,
)
from aurora_mysql.sql.functions.registry import special
from aurora_mysql.sql.lower_duckdb.comparison_keys import is_ci
from aurora_mysql.sql.lower_duckdb.expression import CONNECTION_COLLATION, TypedSql, text_literal
from aurora_mysql.sql.lower_duckdb.scope import RelationColumn, Scope
from aurora_mysql.sql.lower_duckdb.translator_protocol import ExpressionTranslator

#: Separates the words of two columns, so that no phrase spans both.
_COLUMN_SEPARATOR = "\x01"
#: DuckDB plans one string much faster than a list of literals.
_STOP = f"string_split({text_literal(' '.join(sorted(STOP_WORDS)))}, ' ')"


@special("match", syntax={exp.MatchAgainst: ("expressions",)})
def match_against(translator: ExpressionTranslator, node: exp.MatchAgainst, scope: Scope) -> TypedSql:
    """Raises 1191 unless a FULLTEXT index has exactly these columns; 1210 unless they are searched for a constant."""
    columns = [_column(translator, item, scope) for item in node.expressions]
    relation = columns[0].relation
    sources = [_find_source(column) for column in columns]
    if relation is None or None in sources:
        raise mysql_error(1214 if relation is not None and relation.materialized else 1191)
    table = next(filter(None, sources))[1]
    if any(column.relation is not relation for column in columns) or any(
        one and one[1] is not table for one in sources
    ):
        raise mysql_error(1210, "MATCH")
    stored_names = [one[0] for one in sources if one]
    names = {name.lower() for name in stored_names}
    index = next((i for i in table.indexes if i.kind == "FULLTEXT" and {c.lower() for c in i.columns} == names), None)
    if index is None:
        raise mysql_error(1191)
    query = _constant(translator, node.this, scope)
    if query is None:
        return TypedSql("CAST(0 AS DOUBLE)", types.DOUBLE)
    modifier = str(node.args.get("modifier") or "").upper()
    collation = columns[0].type.collation or CONNECTION_COLLATION
    ngrams = NgramParser(_ngram_token_size(translator), is_ci(collation)) if index.parser else None
    search = _Search(table, stored_names, ngrams, folded=is_ci(collation))
    if "BOOLEAN" in modifier:
        relevance = search.boolean(ngrams.parse_boolean(query) if ngrams else parse_boolean(query))
    elif not ngrams and "EXPANSION" not in modifier and (group := parse_quoted(query)) is not None:
        relevance = search.boolean(group)
    else:
        relevance = search.natural(
            ngrams.tokens(query) if ngrams else words_of(query), expanded="EXPANSION" in modifier
        )
    if not relevance:
        return TypedSql("CAST(0 AS DOUBLE)", types.DOUBLE)
    words = search.split([column.sql for column in columns])
    statistics = f"{{'w': {words}, 'v': {search.frequencies()}, 'n': {search.rows()}}}"
    sql = f"list_transform([{statistics}], lambda _ft: {relevance})[1]"
    sql = f"CAST(CAST({sql} AS FLOAT) AS DOUBLE)"
    if scope.clause == "where clause" and not scope.relevance:
        keys = [f"{relation.sql_alias}.{quote(name)}" for name in table.key_columns if relation.table]
        scope.relevance = [f"{sql} DESC", *keys]
    return TypedSql(sql, types.DOUBLE)


def _find_source(column: RelationColumn) -> tuple[str, Table] | None:
    """Return the name and the table of the stored column, also through a view or derived table that MySQL merges."""
    if column.relation is not None and column.relation.table is not None:
        return column.name, column.relation.table
    return None if column.merged_from is None else (column.merged_from[0].name, column.merged_from[1])


def _ngram_token_size(translator: ExpressionTranslator) -> int:
    translator.builder.cacheable = False  # The plan cache's key has no global variables.
    return int(translator.builder.plan_ctx.services.variables.global_value("ngram_token_size"))


def _column(translator: ExpressionTranslator, item: exp.Expression, scope: Scope) -> RelationColumn:
    if not isinstance(item, exp.Column):
        raise mysql_error(1210, "MATCH")
    origin = translator.column(item, scope).origin
    if not isinstance(origin, RelationColumn):
        raise mysql_error(1210, "MATCH")
    return origin


def _constant(translator: ExpressionTranslator, item: exp.Expression, scope: Scope) -> str | None:
    """Return the search string, on which the generated SQL depends."""
    if isinstance(item, exp.Parameter):
        translator.builder.cacheable = False
        value = translator.builder.plan_ctx.ctx.user_variables.get(item.name.lower())
    else:
        if item.find(exp.Column) is not None:
            raise mysql_error(1210, "AGAINST")
        e = translator.expr(item, scope)
        if e.is_literal and e.param_index is not None:
            translator.builder.plan_ctx.mark_inlined(e.param_index)
        value = e.value if e.is_literal else translator.compute_constant(e, "AGAINST")
    if isinstance(value, bytes):
        return value.decode("utf-8", "replace")
    return None if value is None else str(value)


def _weight(frequency: str) -> str:
    return f"pow(CASE WHEN {frequency} = _ft.n THEN log10(1.0001) ELSE log10(_ft.n / {frequency}) END, 2)"


def _score(count: str, frequency: str) -> str:
    """Return a word's score as a FLOAT, the type in which InnoDB sums."""
    return f"COALESCE(CAST({count} * {_weight(frequency)} AS FLOAT), 0)"


class _Search:
    """Builds the SQL of one search.

    In that SQL, `_ft.w` is the list of a row's words, `_ft.v` maps each query word to the number of rows that have it,
    and `_ft.n` is the number of rows.
    """

    def __init__(self, table: Table, columns: list[str], ngrams: NgramParser | None, *, folded: bool) -> None:
        self._table, self._columns, self._folded = table, columns, folded
        self._ngrams = ngrams
        self._is_indexed = is_indexed if ngrams is None else ngrams.is_indexed
        self._word_filters: list[str] = []

    def words(self, alias: str) -> str:
        """Return SQL for the list of the words in a row of the table."""
        return self.split([f"{alias}.{quote(name)}" for name in self._columns])

    def split(self, texts: list[str]) -> str:
        parts = []
        for text in texts:
            column = f"COALESCE({text}, '')"
            if self._ngrams is not None:
                parts.append(self._ngrams.tokens_sql(self._fold(column)))
            else:
                parts.append(f"regexp_extract_all({self._fold(column)}, '[\\p{{L}}\\p{{M}}\\p{{N}}_]+')")
        sql = parts[0]
        for part in parts[1:]:
            sql = f"list_concat(list_append({sql}, {text_literal(_COLUMN_SEPARATOR)}), {part})"
        return sql

    def _fold(self, sql: str) -> str:
        return f"lower(strip_accents(CAST({sql} AS VARCHAR)))" if self._folded else f"CAST({sql} AS VARCHAR)"

    def _literal(self, word: str) -> str:
        return self._fold(text_literal(word))

    def rows(self) -> str:
        return f"(SELECT count(*) FROM {self._table.physical_name})"

    def frequencies(self) -> str:
        """Return SQL for the map from each query word to the number of rows that have it."""
        row_words = f"SELECT unnest(list_distinct({self.words('ft')})) AS w FROM {self._table.physical_name} AS ft"
        indexed = f"length(w) BETWEEN {MIN_LENGTH} AND {MAX_LENGTH} AND NOT list_contains({_STOP}, lower(w))"
        if self._ngrams is not None:
            indexed = self._ngrams.is_indexed_sql("w")
        return (
            f"(SELECT map_from_entries(list(row(w, n))) FROM (SELECT w, count(*) AS n FROM ({row_words}) AS words "
            f"WHERE ({' OR '.join(self._word_filters)}) AND {indexed} GROUP BY w) AS counted)"
        )

    def natural(self, words: list[str], *, expanded: bool) -> str:
        """Return SQL for the relevance in natural language mode, or '' if no word is indexed."""
        terms = [Term(word) for word in dict.fromkeys(words) if self._is_indexed(word)]
        if not terms:
            return ""
        scores = self._scores(words)
        if not expanded:
            return " + ".join(scores)
        literals = ", ".join(self._literal(term.word) for term in terms)
        inner = self.words("fx")
        self._word_filters.append(
            f"w IN (SELECT unnest({inner}) FROM {self._table.physical_name} AS fx "
            f"WHERE list_has_any({inner}, [{literals}]))"
        )
        return f"COALESCE(list_sum(list_transform(_ft.w, lambda w: COALESCE({_weight('_ft.v[w]')}, 0))), 0)"

    def boolean(self, group: Group) -> str:
        matched, score = self._group(group)
        return f"CASE WHEN {matched} THEN {score} ELSE 0 END" if self._word_filters else ""

    def _node(self, item: Node) -> tuple[str, str]:
        """Return SQL for the condition that `item` matches, and for its relevance if it does."""
        if isinstance(item, Group):
            return self._group(item)
        if isinstance(item, Phrase):
            return self._phrase(item)
        return self._term(item)

    def _scores(self, words: list[str]) -> list[str]:
        """Return SQL for the score of each distinct indexed word."""
        # InnoDB counts the rows of an ngram again each time that the search string repeats the ngram.
        counts = Counter(filter(self._is_indexed, words))
        return [self._term(Term(word), count if self._ngrams else 1)[1] for word, count in counts.items()]

    def _term(self, term: Term, repeats: int = 1) -> tuple[str, str]:
        word = self._literal(term.word)
        if term.prefix:
            self._word_filters.append(f"starts_with(w, {word})")
            hits = f"list_sort(list_filter(_ft.w, lambda w: starts_with(w, {word}) AND _ft.v[w] IS NOT NULL))"
            # InnoDB weighs all words with the prefix as one, and counts only the first of them in a row.
            prefixed = f"list_filter(map_keys(_ft.v), lambda k: starts_with(k, {word}))"
            frequency = f"list_sum(list_transform({prefixed}, lambda k: _ft.v[k]))"
            return f"len({hits}) > 0", _score(f"len(list_filter({hits}, lambda w: w = {hits}[1]))", frequency)
        if not self._is_indexed(term.word):
            return "FALSE", "CAST(0 AS FLOAT)"
        self._word_filters.append(f"w = {word}")
        count = f"len(list_filter(_ft.w, lambda w: w = {word}))"
        return f"list_contains(_ft.w, {word})", _score(count, f"(_ft.v[{word}] * {repeats})")

    def _phrase(self, phrase: Phrase) -> tuple[str, str]:
        score = " + ".join(self._scores(phrase.words))
        if not score:
            return "FALSE", "CAST(0 AS FLOAT)"
        literals = ", ".join(self._literal(word) for word in phrase.words)
        if phrase.distance:
            near = f"list_has_all(_ft.w[i : i + {phrase.distance - 1}], [{literals}])"
            return f"len(list_filter(range(1, len(_ft.w) + 1), lambda i: {near})) > 0", score
        size = len(phrase.words)
        same = f"_ft.w[i : i + {size - 1}] = [{literals}]"
        return f"len(list_filter(range(1, len(_ft.w) - {size - 2}), lambda i: {same})) > 0", score

    def _group(self, group: Group) -> tuple[str, str]:
        required: list[str] = []
        optional: list[str] = []
        excluded: list[str] = []
        scores: list[str] = []
        for item in group.items:
            matched, score = self._node(item)
            if item.operator == "-":
                excluded.append(matched)
                continue
            if item.operator == "+":
                required.append(matched)
            elif item.operator != "~":
                optional.append(matched)
            change = RELEVANCE_ADJUSTMENTS.get(item.operator)
            if change is not None:
                score = f"CAST({change} AS FLOAT) + {score}"
            scores.append(f"CASE WHEN {matched} THEN {score} ELSE CAST(0 AS FLOAT) END")
        if not required and not optional:
            return "FALSE", "CAST(0 AS FLOAT)"
        condition = " AND ".join(f"({c})" for c in required) or " OR ".join(f"({c})" for c in optional)
        if excluded:
            condition = f"({condition}) AND NOT ({' OR '.join(f'({c})' for c in excluded)})"
        return condition, "(" + " + ".join(scores) + ")"
