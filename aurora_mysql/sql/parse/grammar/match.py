"""Parse MATCH ... AGAINST with any search expression. sqlglot accepts only a string literal."""

from __future__ import annotations

from typing import Any

from sqlglot import exp

_MODIFIERS = (
    ("IN", "NATURAL", "LANGUAGE", "MODE", "WITH", "QUERY", "EXPANSION"),
    ("IN", "NATURAL", "LANGUAGE", "MODE"),
    ("IN", "BOOLEAN", "MODE"),
    ("WITH", "QUERY", "EXPANSION"),
)


def _parse_enclosed(parser: Any) -> exp.Expression:
    """Parse from after ``MATCH (`` up to the parenthesis that closes AGAINST."""
    columns = parser._parse_csv(parser._parse_column)
    if not parser._match_text_seq(")", "AGAINST", "("):
        parser.raise_error("Expecting AGAINST")
    return _parse_search(parser, columns)


def try_parse_match(parser: Any) -> exp.Expression | None:
    """Parse from after MATCH, whose columns need no parentheses. View definitions have that form."""
    start = parser._index
    if parser._match_text_seq("("):
        match = _parse_enclosed(parser)
    else:
        columns = parser._parse_csv(parser._parse_column)
        if not columns or not parser._match_text_seq("AGAINST", "("):
            parser._retreat(start - 1)  # the word is a name
            return None
        match = _parse_search(parser, columns)
    parser._match_r_paren()
    return match


def _parse_search(parser: Any, columns: list[exp.Expression]) -> exp.Expression:
    query = parser._parse_bitwise()
    modifier = next((" ".join(words) for words in _MODIFIERS if parser._match_text_seq(*words)), None)
    return parser.expression(exp.MatchAgainst(this=query, expressions=columns, modifier=modifier))  # type: ignore[no-any-return]
