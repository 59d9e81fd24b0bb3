"""Write ``a || b`` as ``CONCAT(a, b)`` in the text of a definition that is made under PIPES_AS_CONCAT.

Views, stored programs and the expressions of tables are stored as text. After this rewrite the text has one meaning in
every sql_mode. ``||`` binds tighter than all other binary operators, so each operand is a primary expression with its
unary operators and COLLATE clauses.
"""

from __future__ import annotations

from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS, RESERVED, word_set
from aurora_mysql.sql.parse.tokens.lexer import Token, syntax_error, tokenize

#: Reserved words that are values, and those that are names of functions.
_VALUES = BARE_FUNCTIONS | word_set("NULL TRUE FALSE")
_FUNCTIONS = BARE_FUNCTIONS | word_set("CHAR CONVERT EXISTS LEFT MATCH RIGHT ROW_NUMBER VALUES")
#: Reserved words that are functions only with several arguments: ``IF(a, b, c)``, but ``IF (a) THEN``.
_FUNCTIONS_WITH_COMMAS = word_set("IF INSERT INTERVAL MOD REPEAT REPLACE")
#: Words that are not reserved, but may come before an expression.
_BEFORE_EXPRESSION = word_set("DO UNTIL ESCAPE AT EVERY STARTS ENDS")
_UNARY = word_set("- + ~ ! BINARY")
_TYPED_STRINGS = word_set("DATE TIME TIMESTAMP")
#: Tokens that join a primary expression with the name, string or parentheses after them.
_SUFFIXES = word_set(". -> ->> COLLATE OVER AGAINST")


def pipes_to_concat(sql: str, *, backslash_escapes: bool) -> str:
    """Return `sql` with a CONCAT call for each chain of ``||``. Raises 1064 if an operand is missing."""
    tokens = tokenize(sql, backslash_escapes=backslash_escapes)
    operands = _Operands(tokens)
    edits: list[tuple[int, int, str]] = []
    continued: set[int] = set()
    for at, token in enumerate(tokens):
        if token.kind != "op" or token.text != "||":
            continue
        first, last = operands.starts.get(at - 1), operands.ends.get(at + 1)
        if first is None or last is None:
            raise syntax_error(sql, token.start)
        if at not in continued:
            follows_word = first and tokens[first - 1].end == tokens[first].start and tokens[first - 1].kind == "word"
            space = " " if follows_word else ""
            edits.append((tokens[first].start, tokens[first].start, f"{space}CONCAT("))
        edits.append((tokens[at - 1].end, tokens[at + 1].start, ", "))
        if operands.text(last + 1) == "||":
            continued.add(last + 1)
        else:
            edits.append((tokens[last].end, tokens[last].end, ")"))
    parts, done = [], 0
    for start, end, text in sorted(edits):
        parts += [sql[done:start], text]
        done = end
    return "".join(parts) + sql[done:]


class _Operands:
    """Finds all possible operands: `ends` maps the index of a first token to the last, and `starts` the reverse."""

    def __init__(self, tokens: list[Token]) -> None:
        self._tokens = tokens
        #: The closing token of each parenthesis and CASE expression, and the parentheses that contain a comma.
        self._closers: dict[int, int] = {}
        self._lists: set[int] = set()
        self._match_brackets()
        self.ends: dict[int, int] = {}
        self.starts: dict[int, int] = {}
        for at in reversed(range(len(tokens))):
            if (last := self._try_end(at)) is not None:
                self.ends[at], self.starts[last] = last, at

    def text(self, at: int) -> str:
        """Return the keyword or operator at `at`, or '' for anything else."""
        is_syntax = 0 <= at < len(self._tokens) and self._tokens[at].kind in ("word", "op")
        return self._tokens[at].upper if is_syntax else ""

    def _match_brackets(self) -> None:
        stack: list[int] = []
        for at in range(len(self._tokens)):
            text, opener = self.text(at), self.text(stack[-1]) if stack else ""
            if text == "(" or (text == "CASE" and self.text(at - 1) != "END"):
                stack.append(at)
            elif (opener, text) in (("(", ")"), ("CASE", "END")):
                self._closers[stack.pop()] = at
            elif text == "," and stack:
                self._lists.add(stack[-1])
            elif text == ";":
                stack.clear()  # an open CASE is a statement

    def _try_end(self, at: int) -> int | None:
        """Return the last token of the operand that starts at `at`. The operands to its right are known."""
        token, text = self._tokens[at], self.text(at)
        if text in _UNARY:
            follows_value = text in ("-", "+") and self._ends_value(at - 1)
            return None if follows_value else self.ends.get(at + 1)
        following = self._tokens[at + 1].kind if at + 1 < len(self._tokens) else ""
        if text in ("(", "CASE"):
            last = self._closers.get(at)
        elif self.text(at + 1) == "(" and self._is_function(at):
            last = self._closers.get(at + 1)
        elif following in ("string", "hex") and (text in _TYPED_STRINGS or text.startswith("_")):
            last = at + 1
        else:
            last = at if token.kind != "op" and self._ends_value(at) else None
        while last is not None and self.text(last + 1) in _SUFFIXES and last + 2 < len(self._tokens):
            last += 2
            last = self._closers.get(last + (self.text(last - 1) == "." and self.text(last + 1) == "("), last)
        return last

    def _ends_value(self, at: int) -> bool:
        text = self.text(at)
        if at < 0 or self._tokens[at].kind == "op":
            return text == ")"
        return text in _VALUES or not (text in RESERVED or text in _BEFORE_EXPRESSION)

    def _is_function(self, at: int) -> bool:
        text = self.text(at)
        if text in _FUNCTIONS or (text in _FUNCTIONS_WITH_COMMAS and at + 1 in self._lists):
            return True
        return self._tokens[at].kind in ("word", "ident") and self._ends_value(at)
