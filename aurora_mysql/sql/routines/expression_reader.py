"""Finds the end of each expression in a stored program's control flow. END and DO may also be names within it."""

from __future__ import annotations

from contextlib import suppress

from aurora_mysql.sql.parse.grammar.cursor import END, UnexpectedTokenError
from aurora_mysql.sql.parse.grammar.expressions import parse_expression
from aurora_mysql.sql.parse.grammar.statements import make_cursor
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

#: Only the kind of these tokens matters, and the grammar would not recognize all their spellings.
_SAMPLES = {"ident": "`a`", "string": "''"}


class ExpressionReader:
    def __init__(self, cur: TokenCursor) -> None:
        self._cur = cur
        self._grammar = make_cursor([_SAMPLES.get(token.kind, token.text) for token in cur.tokens], {})

    def read_up_to(self, *ends: str) -> str:
        """Consume an expression that a semicolon or a token in `ends` follows, and return its source text."""
        cur = self._cur
        start = cur.position
        self._grammar.move_to(start)
        with suppress(UnexpectedTokenError, RecursionError):
            parse_expression(self._grammar)
            if self._grammar.symbol in (*ends, ";", END):
                cur.position = self._grammar.position
        if cur.position == start:
            self._skip_other_text(ends)
        if cur.position == start:
            raise cur.syntax_error()
        return cur.text_between(start, cur.position)

    def _skip_other_text(self, ends: tuple[str, ...]) -> None:
        """Skip a setting of SET, or an invalid expression, which in a stored program must fail only when it runs."""
        cur = self._cur
        start = cur.position
        depth = 0
        cases = 0
        while (token := cur.peek()) is not None:
            is_end = token.upper in ends and token.kind in ("word", "op")
            if is_end and depth == 0 and cases == 0 and cur.position > start:
                break
            if token.kind == "op":
                if depth == 0 and (token.text in (";", ")") or (token.text == "," and "," in ends)):
                    break
                depth += (token.text == "(") - (token.text == ")")
            elif token.kind == "word":
                cases += (token.upper == "CASE") - (token.upper == "END" and cases > 0)
            cur.position += 1
