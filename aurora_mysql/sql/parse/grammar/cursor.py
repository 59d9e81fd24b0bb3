"""The parser's state: a position in a token list, and the rules for lists, names and literals."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass, field

from sqlglot import exp

from aurora_mysql.sql.parse.meta_keys import PARAM, MetaKey
from aurora_mysql.sql.parse.tokens.keywords import RESERVED
from aurora_mysql.sql.parse.tokens.lexer import unescape
from aurora_mysql.sql.parse.tokens.statement import BoundBytes
from aurora_mysql.sql.parse.trees import Node, make_node

#: The grammar symbols of tokens that are neither words nor operators.
STRING, INTEGER, NUMBER, BYTES, QUOTED, VARIABLE, PARAMETER, END = "'", "1", "1.5", "0x", "`", "@v", "?", ""
#: The grammar symbols of a fingerprint's placeholders.
_PLACEHOLDERS = {"?": PARAMETER, "?s": STRING, "?*s": STRING, "?i": INTEGER, "?I": INTEGER}
#: Looking up the most frequent tokens is faster than classifying them.
_KNOWN_SYMBOLS = _PLACEHOLDERS | {token: token for token in (*RESERVED, *"(),.=<>+-*/")}
_BY_FIRST_CHARACTER = {"`": QUOTED, "?": NUMBER, "'": STRING, '"': STRING}
_MAX_WORD_LENGTH = 64
#: This matches any identifier or keyword, quoted or not.
is_word = re.compile(r"[A-Za-z`_$]|[^\x00-\x7f]").match
#: The meta key for the offset in the text of a name, call, star or introducer. sqlglot's parser uses the same key.
OFFSET = MetaKey[int]("start")
#: The meta key that is true for a hexadecimal literal that stands for `BoundBytes`.
IS_BOUND = MetaKey[bool]("is_bound")


class UnexpectedTokenError(Exception):
    """Raised when the grammar does not allow the token at `position`."""

    def __init__(self, position: int) -> None:
        self.position = position


def _list_symbols(tokens: Sequence[str]) -> list[str]:
    symbols = []
    for token in tokens:
        first = token[0]
        if token in _KNOWN_SYMBOLS:
            symbol = _KNOWN_SYMBOLS[token]
        elif first.isalpha():
            symbol = BYTES if token[1:2] == "'" else token[:_MAX_WORD_LENGTH].upper()
        elif first.isdigit() or (first in ".-" and token[1:2].isdigit()):
            symbol = BYTES if token[1:2] in ("x", "b") else INTEGER if token[:_MAX_WORD_LENGTH].isdigit() else NUMBER
        elif first == "@":
            symbol = "@" if token[-1] in "@." else VARIABLE
        else:
            symbol = _BY_FIRST_CHARACTER.get(first) or token[:_MAX_WORD_LENGTH]
        symbols.append(symbol)
    return symbols


def make_identifier(token: str) -> Node:
    if token[0] == "`":
        return exp.Identifier(this=token[1:-1].replace("``", "`"), quoted=True)
    return exp.Identifier(this=token, quoted=False)


@dataclass(frozen=True, slots=True)
class RecursiveRules:
    """The rules that lower modules of the grammar call but can't import, because expressions and queries nest."""

    expression: Callable[[GrammarCursor], Node]
    rest_of_expression: Callable[[GrammarCursor, Node, int], Node]
    call: Callable[[GrammarCursor], Node]
    query: Callable[[GrammarCursor], Node]
    rest_of_query: Callable[[GrammarCursor, Node], Node]


@dataclass(slots=True)
class NameLog:
    """Records the positions at which a statement can read a stored program's `variables`."""

    variables: frozenset[str]
    #: The tokens of each name that is an operand, by the position of the first.
    operands: dict[int, range] = field(default_factory=dict)
    row_counts: list[range] = field(default_factory=list)
    #: The select items that have no alias.
    items: list[range] = field(default_factory=list)


class GrammarCursor:
    """A cursor over grammar symbols. `symbol` is the current one. Rules raise UnexpectedTokenError on a mismatch.

    `literals` has the node of each placeholder of a fingerprint, by the position of its token. `is_stored` means that
    the text comes from the catalog or the server itself.
    """

    def __init__(
        self, rules: RecursiveRules, tokens: Sequence[str], literals: Mapping[int, Node], *, is_stored: bool
    ) -> None:
        self.rules = rules
        self.tokens, self.literals, self.is_stored = tokens, literals, is_stored
        self.symbols = _list_symbols(tokens) + [END] * 4
        self.position, self.symbol = 0, self.symbols[0]
        #: The parameters whose values shape the tree, such as a type's length or an alias.
        self.pinned: set[int] = set()
        #: The position of the first token that the tree can't express. See :meth:`refuse`.
        self.refused: int | None = None
        #: The nodes whose joins have a comma before a JOIN.
        self.mixed_joins: list[Node] = []
        #: The query that has an INTO clause, and the clause's targets.
        self.into: tuple[Node, list[Node]] | None = None
        #: A caller that will edit the text sets the offset of each token. See :meth:`locate`.
        self.offsets: Sequence[int] = ()
        #: For each chain of ``||``, the positions of the first and the last token of each operand.
        self.concatenations: list[list[tuple[int, int]]] = []
        #: A caller that resolves variables sets this, together with `offsets`.
        self.names: NameLog | None = None

    def move_to(self, position: int) -> None:
        self.position = position
        self.symbol = self.symbols[position]

    def locate(self, node: Node, position: int | None = None) -> Node:
        """Return `node` with the OFFSET of the token at `position`, or else of the last consumed token."""
        if self.offsets:
            OFFSET.set(node, self.offsets[self.position - 1 if position is None else position])
        return node

    def advance(self) -> str:
        """Consume the current token and return its text."""
        self.position = position = self.position + 1
        self.symbol = self.symbols[position]
        return self.tokens[position - 1]

    def peek(self, offset: int = 1) -> str:
        return self.symbols[self.position + offset]

    def require(self, condition: object) -> None:
        if not condition:
            raise UnexpectedTokenError(self.position)

    def refuse(self, offset: int = -1) -> None:
        """Make the token at `offset` an error if the statement runs. A stored program that has it stays readable."""
        if self.refused is None:
            self.refused = self.position + offset

    def accept(self, first: str, *rest: str) -> bool:
        """Consume `first` if it is next and return True. The symbols in `rest` are then required to follow."""
        if self.symbol != first:
            return False
        self.position += 1
        self.symbol = self.symbols[self.position]
        if rest:
            self.expect(*rest)
        return True

    def accept_any(self, symbols: Container[str]) -> str | None:
        """Consume one of `symbols` and return it, or return None."""
        symbol = self.symbol
        if symbol not in symbols:
            return None
        self.advance()
        return symbol

    def expect(self, *symbols: str) -> None:
        for symbol in symbols:
            if self.symbol != symbol:
                raise UnexpectedTokenError(self.position)
            self.position += 1
            self.symbol = self.symbols[self.position]

    def expect_any(self, symbols: Container[str]) -> str:
        """Consume one of `symbols` and return it."""
        symbol = self.symbol
        if symbol == QUOTED and self.is_stored:  # Earlier releases quoted DAY or DATE if a column had that name.
            symbol = self.tokens[self.position][1:-1].upper()
        self.require(symbol in symbols)
        self.advance()
        return symbol

    def comma_list[T](self, item: Callable[[GrammarCursor], T]) -> list[T]:
        """Consume one or more comma-separated items."""
        items = [item(self)]
        while self.symbol == ",":
            self.position += 1
            self.symbol = self.symbols[self.position]
            items.append(item(self))
        return items

    def enclosed_list[T](self, item: Callable[[GrammarCursor], T], *, allow_empty: bool = False) -> list[T]:
        """Consume a parenthesized, comma-separated list."""
        self.expect("(")
        items = [] if allow_empty and self.symbol == ")" else self.comma_list(item)
        self.expect(")")
        return items

    @property
    def is_name(self) -> bool:
        return self.symbol not in RESERVED and is_word(self.symbol) is not None

    def name(self, keywords: Container[str] = ()) -> Node:
        """Consume a name. It may be a reserved word only if that is one of `keywords`."""
        if not is_word(self.symbol) or (self.symbol in RESERVED and self.symbol not in keywords):
            raise UnexpectedTokenError(self.position)
        token = self.tokens[self.position]
        is_quoted = token[0] == "`"
        node = exp.Identifier(this=token[1:-1].replace("``", "`") if is_quoted else token, quoted=is_quoted)
        self.position += 1
        self.symbol = self.symbols[self.position]
        return self.locate(node) if self.offsets else node

    def dotted_name(self, max_parts: int = 3) -> list[Node]:
        """Consume a name of up to `max_parts` parts, stopping before ``.*``. No word is reserved next to a dot."""
        parts: list[Node] = []
        while True:
            if self.symbol in RESERVED and self.peek() == ".":
                parts.append(self.locate(exp.Identifier(this=self.advance(), quoted=True)))
            else:
                parts.append(self.name(RESERVED if parts else ()))
            if self.symbol != "." or len(parts) == max_parts or self.symbols[self.position + 1] == "*":
                return parts
            self.advance()

    def literal(self, *symbols: str) -> Node:
        """Consume a literal or a placeholder, which must be one of `symbols`."""
        symbol, node = self.symbol, self.literals.get(self.position)
        if symbol not in symbols:
            raise UnexpectedTokenError(self.position)
        token = self.tokens[self.position]
        self.position += 1
        self.symbol = self.symbols[self.position]
        if node is not None:
            return node
        if token[0] == "?":
            return exp.Placeholder()
        if symbol == STRING:
            return exp.Literal(this=unescape(token[1:-1], token[0]), is_string=True)
        if symbol == BYTES:
            kind = exp.HexString if "x" in token[:2].lower() else exp.BitString
            digits = token[2:] if token[0] == "0" else token[2:-1]
            if kind is exp.BitString and digits.strip("01"):
                self.refuse(-1)
            node = kind(this=digits)
            if isinstance(token, BoundBytes):
                IS_BOUND.set(node, True)
            return node
        if token[0] == "-":  # A bound value.
            return make_node(exp.Neg, this=exp.Literal(this=token[1:], is_string=False))
        return exp.Literal(this="0" + token if token[0] == "." else token, is_string=False)

    def pin(self, node: Node) -> Node:
        """Return `node`. If it is a parameter, record that the tree is valid only for its current value."""
        if PARAM.is_on(node):
            self.pinned.add(PARAM.read(node))
        return node
