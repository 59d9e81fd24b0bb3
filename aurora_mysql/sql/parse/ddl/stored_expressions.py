"""Analyze and rewrite the expressions of checks, defaults, generated columns, functional indexes and partitions.

The catalog stores them as canonical text: ``(a > 0 AND b IS NULL)`` becomes `` `a` > 0 and `b` is null``. The syntax
tree decides which words are columns and functions, and its offsets tell where to edit the text.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.parse.ddl.array_cast import misplaced_array_error
from aurora_mysql.sql.parse.ddl.printer import backtick, replace_spans
from aurora_mysql.sql.parse.grammar.cursor import END, OFFSET, GrammarCursor
from aurora_mysql.sql.parse.grammar.expressions import parse_expression
from aurora_mysql.sql.parse.grammar.operands import is_bare_word
from aurora_mysql.sql.parse.quoted_keywords import try_parse_stored
from aurora_mysql.sql.parse.tokens.digest import KEYWORDS
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.parse.trees import Node, list_nodes, make_node

#: The names under which MySQL stores these calls without parentheses.
_STORED_NAMES = {
    "current_date": "curdate", "current_time": "curtime", "current_timestamp": "now", "localtime": "now",
    "localtimestamp": "now",
}  # fmt: skip
#: Canonical text has a space between these words and a parenthesis. The space has no meaning.
_SPACED_WORDS = ("AND", "OR", "XOR", "NOT", "IN", "WHEN", "THEN", "ELSE")
_CURRENT_TIMESTAMP = re.compile(r"(?i)CURRENT_TIMESTAMP\s*(\(\s*\d*\s*\))?")
_INTRODUCER = re.compile(r"\A_\w+\s*(?=')")


class ColumnReference(NamedTuple):
    """A column is named from the offset `start` to `end`, including its qualifiers."""

    start: int
    end: int
    name: str
    qualifiers: tuple[str, ...] = ()


class Call(NamedTuple):
    """A function is called by this lower-case name."""

    name: str
    has_arguments: bool


class ExpressionFacts(NamedTuple):
    """These facts come from an expression's tree. Columns and calls are in the order of the text."""

    columns: tuple[ColumnReference, ...]
    calls: tuple[Call, ...] = ()
    has_subquery: bool = False
    has_variable: bool = False
    has_array_cast: bool = False
    is_valid: bool = True


def _parse_list(cursor: GrammarCursor) -> Node:
    """Consume one expression, or the columns of a partitioning, which may be none."""
    items = [] if cursor.symbol == END else cursor.comma_list(parse_expression)
    cursor.require(cursor.symbol == END)
    return make_node(exp.Tuple, expressions=items)


def _try_list_nodes(expression: str) -> list[Node] | None:
    """Return the nodes of an expression, or None for invalid text, which only earlier releases stored."""
    offsets: list[int] = []
    statements = split(expression, starts=offsets)
    tree = try_parse_stored(statements[0].tokens if statements else (), offsets, _parse_list)
    return None if tree is None else list_nodes(tree)


@lru_cache(maxsize=1024)
def analyze_expression(expression: str) -> ExpressionFacts:
    """Return what a written or canonical expression reads and calls."""
    tokens = {token.start: token for token in tokenize(expression)}
    nodes = _try_list_nodes(expression)
    if nodes is None:  # The table must remain alterable, and canonical text has at least its columns in quotes.
        quoted = [token for token in tokens.values() if token.kind == "ident"]
        return ExpressionFacts(tuple(ColumnReference(one.start, one.end, one.value) for one in quoted), is_valid=False)
    return ExpressionFacts(
        tuple(sorted(_find_columns(nodes, tokens))),
        tuple(call for _, call in sorted(_find_calls(nodes, tokens))),
        has_subquery=any(isinstance(node, exp.Query | exp.Values) for node in nodes),
        has_variable=any(isinstance(node, exp.Parameter | exp.SessionParameter) for node in nodes),
        has_array_cast=any(isinstance(node, exp.DataType) and node.this == exp.DType.ARRAY for node in nodes),
    )


def _find_columns(nodes: Sequence[Node], tokens: Mapping[int, Token]) -> Iterator[ColumnReference]:
    for node in nodes:
        if isinstance(node, exp.Column) and OFFSET.is_on(node.this) and not is_bare_word(node):
            parts = [node.args[key] for key in ("db", "table", "this") if key in node.args]
            end = tokens[OFFSET.read(node.this)].end
            yield ColumnReference(OFFSET.read(parts[0]), end, node.name, tuple(part.name for part in parts[:-1]))


def _find_calls(nodes: Sequence[Node], tokens: Mapping[int, Token]) -> Iterator[tuple[int, Call]]:
    for node in nodes:
        if is_bare_word(node):
            yield OFFSET.read(node.this), Call(node.name.lower(), has_arguments=False)
        elif isinstance(node, exp.Dot) and OFFSET.is_on(node.this):
            name = f"{node.this.name}.{node.expression.name}".lower()
            yield OFFSET.read(node.this), Call(name, bool(node.expression.expressions))
        elif isinstance(node, exp.Func) and OFFSET.is_on(node):
            has_arguments = not isinstance(node, exp.Anonymous) or bool(node.expressions)
            yield OFFSET.read(node), Call(_spell(tokens[OFFSET.read(node)]), has_arguments)


def referenced_columns(expression: str) -> set[str]:
    """Return the lower-case names of the columns in `expression`."""
    return {column.name.lower() for column in analyze_expression(expression).columns}


def rename_columns(expression: str, names: Mapping[str, str]) -> str:
    """Return the canonical `expression` with new column `names`, which are given by lower-case old name."""
    renamed = [column for column in analyze_expression(expression).columns if column.name.lower() in names]
    return replace_spans(expression, [(one.start, one.end, backtick(names[one.name.lower()])) for one in renamed])


def restore_spelling(expression: str, written: str) -> str:
    """Return the canonical `expression` with each column name in the letter case that it has in the `written` text."""
    return rename_columns(expression, {one.name.lower(): one.name for one in analyze_expression(written).columns})


def unquote_keywords(expression: str) -> str:
    """Return the canonical `expression` without the quotes that an earlier release gave to its keywords."""
    columns = {column.start for column in analyze_expression(expression).columns}
    keywords = [token for token in tokenize(expression) if _is_quoted_keyword(token) and token.start not in columns]
    return replace_spans(expression, [(token.start, token.end, token.value.lower()) for token in keywords])


def _is_quoted_keyword(token: Token) -> bool:
    return token.kind == "ident" and token.value.upper() in KEYWORDS


def is_current_timestamp(default: str | None) -> bool:
    """Return whether the text of a default is CURRENT_TIMESTAMP and nothing else."""
    return default is not None and _CURRENT_TIMESTAMP.fullmatch(default) is not None


def strip_qualifiers(expression: str, table: Table) -> str:
    """Remove the qualifiers that name `table` or its database from the columns in `expression`."""
    qualified = [column for column in analyze_expression(expression).columns if column.qualifiers]
    own = [column for column in qualified if set(column.qualifiers) <= {table.name, table.database}]
    return replace_spans(expression, [(column.start, column.end, backtick(column.name)) for column in own])


def canonicalize(expression: str, table: Table | None, unknown: Callable[[str], MySQLError]) -> str:
    """Return `expression` with quoted column names, lower-case keywords and no outer parentheses.

    Canonical text of any release stays the same, because ALTER TABLE computes a column again if its text changes.

    Raises:
        MySQLError: `unknown(name)` for a column that is not in `table`, and `unknown("SELECT")` for a subquery;
            1235 for a cast to an array; 1111 or 3593 for an aggregate's clauses.
    """
    facts = analyze_expression(expression)
    if facts.has_subquery:
        raise unknown("SELECT")
    if facts.has_array_cast:
        raise misplaced_array_error()
    tokens = {token.start: token for token in _strip_parentheses(tokenize(expression))}
    texts = {start: _spell(token) for start, token in tokens.items()}
    for node in _try_list_nodes(expression) or ():
        if isinstance(node, exp.Window):
            raise mysql_error(ER.WINDOW_INVALID_WINDOW_FUNC_USE, texts[OFFSET.read(node)])
        if isinstance(node, exp.Distinct | exp.Order):
            raise mysql_error(ER.INVALID_GROUP_FUNC_USE)
        if is_bare_word(node):
            texts[OFFSET.read(node.this)] = _STORED_NAMES.get(node.name.lower(), node.name.lower()) + "()"
        elif isinstance(node, exp.Escape) and isinstance(node.expression, exp.Introducer):
            # SHOW CREATE TABLE prints an introducer, which earlier releases can't parse here.
            start = OFFSET.read(node.expression)
            texts[start] = _INTRODUCER.sub("", texts[start])
    for column in facts.columns:
        declared = None if table is None or column.qualifiers else table.column(column.name)
        if declared is None:
            raise unknown(".".join((*column.qualifiers, column.name)))
        texts[column.start] = backtick(declared.name)
    return _join(list(tokens.values()), texts)


def _spell(token: Token) -> str:
    """Return the canonical text of a token that is not a column, such as a function or a collation."""
    is_plain_name = token.kind == "ident" and token.value.isidentifier() and not _is_quoted_keyword(token)
    return str(token.value).lower() if token.kind == "word" or is_plain_name else token.text


def _join(tokens: Sequence[Token], texts: Mapping[int, str]) -> str:
    parts = [texts[token.start] for token in tokens[:1]]
    for before, token in pairwise(tokens):
        is_attached = token.text == "(" and parts[-1].isidentifier() and before.upper not in _SPACED_WORDS
        if not (is_attached or token.text in (")", ",", ".") or before.text in ("(", ".")):
            parts.append(" ")
        parts.append(texts[token.start])
    return "".join(parts)


def _strip_parentheses(tokens: list[Token]) -> list[Token]:
    """Remove the parentheses that enclose all of `tokens`."""
    while len(tokens) > 2 and tokens[0].text == "(" and _find_closing(tokens, 0) == len(tokens) - 1:
        tokens = tokens[1:-1]
    return tokens


def parenthesize(expression: str) -> str:
    """Parenthesize a canonical expression as SHOW CREATE does, unless it is a single token or function call."""
    tokens = tokenize(expression)
    single = len(tokens) == 1 or (
        tokens[0].kind == "word" and tokens[1].text == "(" and _find_closing(tokens, 1) == len(tokens) - 1
    )
    return expression if single else f"({expression})"


def _find_closing(tokens: Sequence[Token], opening: int) -> int:
    depth = 0
    for position in range(opening, len(tokens)):
        depth += {"(": 1, ")": -1}.get(tokens[position].text, 0) if tokens[position].kind == "op" else 0
        if depth == 0:
            return position
    return -1
