"""The base of the recursive-descent syntax checker: a position in a token list and primitives to advance it."""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence

from aurora_mysql.sql.parse.tokens.keywords import RESERVED

#: The grammar symbols of tokens that are neither words nor operators.
STRING, INTEGER, NUMBER, BYTES, QUOTED, VARIABLE, PARAMETER, END = "'", "1", "1.5", "0x", "`", "@v", "?", ""
#: The grammar symbols of a fingerprint's placeholders.
_PLACEHOLDERS = {"?": PARAMETER, "?s": STRING, "?*s": STRING, "?i": INTEGER, "?I": INTEGER}
_MAX_WORD_LENGTH = 64


class UnexpectedTokenError(Exception):
    """Raised when the grammar does not allow the token at `position`."""

    def __init__(self, position: int) -> None:
        self.position = position


def _symbol(token: str) -> str:
    first = token[0]
    if first.isalpha():
        return BYTES if token[1:2] == "'" else token[:_MAX_WORD_LENGTH].upper()
    if first == "?":
        return _PLACEHOLDERS.get(token, NUMBER)
    if first in "'\"":
        return STRING
    if first.isdigit() or (first in ".-" and token[1:2].isdigit()):
        return BYTES if token[1:2] in ("x", "b") else INTEGER if token[:_MAX_WORD_LENGTH].isdigit() else NUMBER
    if first == "@":
        return "@" if token[-1] in "@." else VARIABLE
    return QUOTED if first == "`" else token[:_MAX_WORD_LENGTH]


def is_word(symbol: str) -> bool:
    """Return True for any identifier or keyword, quoted or not."""
    first = symbol[:1]
    return first.isalpha() or first in ("`", "_", "$") or first > "\x7f"


class GrammarCursor:
    """A cursor over grammar symbols. `symbol` is the current one. Rules raise UnexpectedTokenError on a mismatch."""

    def __init__(self, tokens: Sequence[str]) -> None:
        self._symbols = [_symbol(token) for token in tokens]
        self._symbols += [END] * 4
        self.position, self.symbol = 0, self._symbols[0]

    def advance(self) -> None:
        self.position += 1
        self.symbol = self._symbols[self.position]

    def peek(self, offset: int = 1) -> str:
        return self._symbols[self.position + offset]

    def require(self, condition: object) -> None:
        if not condition:
            raise UnexpectedTokenError(self.position)

    def accept(self, first: str, *rest: str) -> bool:
        """Consume `first` if it is next and return True. The symbols in `rest` are then required to follow."""
        if self.symbol != first:
            return False
        self.advance()
        if rest:
            self.expect(*rest)
        return True

    def accept_any(self, symbols: Container[str]) -> bool:
        if self.symbol not in symbols:
            return False
        self.advance()
        return True

    def expect(self, *symbols: str) -> None:
        for symbol in symbols:
            self.require(self.symbol == symbol)
            self.advance()

    def expect_any(self, symbols: Container[str]) -> None:
        self.require(self.accept_any(symbols))

    def comma_list(self, item: Callable[[], object]) -> int:
        """Consume one or more comma-separated items and return their count."""
        count = 1
        item()
        while self.accept(","):
            count += 1
            item()
        return count

    def enclosed_list(self, item: Callable[[], object], *, allow_empty: bool = False) -> None:
        """Consume a parenthesized, comma-separated list."""
        self.expect("(")
        if not (allow_empty and self.symbol == ")"):
            self.comma_list(item)
        self.expect(")")

    @property
    def is_name(self) -> bool:
        return is_word(self.symbol) and self.symbol not in RESERVED

    def name(self) -> None:
        self.require(self.is_name)
        self.advance()

    def name_or_string(self) -> None:
        """Consume the name of a character set or collation."""
        if not self.accept_any((STRING, "BINARY")):
            self.name()

    def dotted_name(self, max_parts: int = 3) -> None:
        """Consume a name of up to `max_parts` parts, stopping before ``.*``. No word is reserved next to a dot."""
        self.require(self.is_name or (is_word(self.symbol) and self.peek() == "."))
        self.advance()
        for _ in range(max_parts - 1):
            if self.symbol != "." or self.peek() == "*":
                break
            self.advance()
            self.require(is_word(self.symbol))
            self.advance()
