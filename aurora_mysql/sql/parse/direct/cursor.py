"""The base of the direct parser: node construction, names and literals."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from sqlglot import exp
from sqlglot.dialects.mysql import MySQL

from aurora_mysql.sql.parse.grammar.cursor import QUOTED, GrammarCursor, UnexpectedTokenError
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS, RESERVED, SELECT_MODIFIERS, word_set
from aurora_mysql.sql.parse.trees import link_children

#: sqlglot recognizes these words by their text, in some positions even if they are quoted.
_CONTEXTUAL_WORDS = word_set("ASYMMETRIC DEFAULT EXCLUDE SYMMETRIC").union(
    MySQL.Parser.NO_PAREN_FUNCTION_PARSERS, SELECT_MODIFIERS
)
_KEYWORDS = frozenset(keyword.split()[0] for keyword in MySQL.Tokenizer.KEYWORDS) | RESERVED | BARE_FUNCTIONS
#: These keywords of sqlglot are frequent as names of columns, and have no other meaning after a dot.
_COLUMN_KEYWORDS = word_set("COMMENT DATE FILE FORMAT NUMBER OBJECT REF SETTINGS TEXT TIME TIMESTAMP UUID YEAR")
#: Longer tokens are not valid names.
_MAX_NAME_CHARS = 300


class TreeCursor(GrammarCursor):
    """A cursor whose rules return nodes. `literals` has the node of each literal, by the position of its token."""

    def __init__(self, tokens: Sequence[str], literals: Mapping[int, exp.Expression]) -> None:
        super().__init__(tokens)
        self.tokens, self.literals = tokens, literals
        self._nodes: list[exp.Expression] = []

    def node(self, kind: type[exp.Expression], /, **args: Any) -> exp.Expression:
        """Create a node without linking its children to it, so that a declined statement leaves no reference cycles."""
        node = kind()
        node.args = args
        self._nodes.append(node)
        return node

    def link_nodes(self) -> None:
        link_children(self._nodes)

    def parse_list(self, item: Callable[[], exp.Expression]) -> list[exp.Expression]:
        items = [item()]
        while self.accept(","):
            items.append(item())
        return items

    def parse_enclosed_list(self, item: Callable[[], exp.Expression]) -> list[exp.Expression]:
        self.expect("(")
        items = self.parse_list(item)
        self.expect(")")
        return items

    def is_plain_word(self) -> bool:
        """Return True if the current token is an unquoted word that is a keyword in neither MySQL nor sqlglot."""
        if not "A" <= self.symbol[:1] <= "Z" or self.symbol in _KEYWORDS or self.symbol in _CONTEXTUAL_WORDS:
            return False
        token = self.tokens[self.position]
        return token.isascii() and token.isidentifier()

    def identifier(self) -> exp.Expression:
        is_quoted = self.symbol == QUOTED
        if is_quoted:
            name = self.tokens[self.position][1:-1]
            if not 0 < len(name) < _MAX_NAME_CHARS or "`" in name or "\\" in name or name.upper() in _CONTEXTUAL_WORDS:
                raise UnexpectedTokenError(self.position)
        elif self.is_plain_word() or (self.symbol in _COLUMN_KEYWORDS and self.peek(-1) == "."):
            name = self.tokens[self.position]
        else:
            raise UnexpectedTokenError(self.position)
        self.advance()
        return exp.Identifier(this=name, quoted=is_quoted)

    def try_alias(self) -> exp.Expression | None:
        return self.identifier() if self.accept("AS") or self.symbol == QUOTED or self.is_plain_word() else None

    def column(self) -> exp.Expression:
        name = self.identifier()
        if self.accept("."):
            return self.node(exp.Column, this=self.identifier(), table=name)
        return self.node(exp.Column, this=name)

    def literal(self) -> exp.Expression:
        self.require(self.position in self.literals)
        self.advance()
        return self.literals[self.position - 1]
