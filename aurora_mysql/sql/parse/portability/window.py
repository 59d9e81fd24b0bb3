"""A view of a statement's tokens from one position, and the forms that are recognized there."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

#: A warning's number and message.
FormWarning = tuple[int, str]
#: No form looks further ahead than this, which keeps a scan linear.
_MAX_GROUP_TOKENS = 64


@dataclass(slots=True)
class TokenWindow:
    """Upper-case tokens and a position among them.

    Attributes:
        type: the statement's first word.
        defines_table: the position is in the definitions of CREATE TABLE or ALTER TABLE, and not in a query.
        calls: for each parenthesis that is open at the position, the token before it, outermost first.
        in_values: the position is in the rows or assignments of an INSERT, and not in the query that it inserts.
        follows_upsert: the position is after ON DUPLICATE KEY UPDATE.
    """

    words: list[str]
    type: str
    defines_table: bool
    calls: list[str]
    in_values: bool = False
    follows_upsert: bool = False
    index: int = 0

    def __getitem__(self, offset: int) -> str:
        """Return the token at a distance from the position, or '' beyond the statement."""
        index = self.index + offset
        return self.words[index] if 0 <= index < len(self.words) else ""

    def precedes(self, *words: str) -> bool:
        """Return True if these tokens follow the one at the position."""
        return self.words[self.index + 1 : self.index + 1 + len(words)] == list(words)

    @property
    def call(self) -> str:
        """The token before the innermost open parenthesis, such as a function's name."""
        return self.calls[-1] if self.calls else ""

    def after_parentheses(self, offset: int) -> int:
        """Return the offset that follows the parenthesized group at `offset`, or `offset` if no group is there."""
        depth = 0
        for distance in range(offset, offset + _MAX_GROUP_TOKENS):
            depth += (self[distance] == "(") - (self[distance] == ")")
            if depth <= 0:
                return distance + (distance > offset)
        return offset


class Form(NamedTuple):
    """A form starts with one of `words`, at a position that it `matches`.

    The message of its warning may have ``{0}`` for that word, ``{1}`` for the next one, and the statement's ``{type}``.
    """

    words: str
    warning: FormWarning
    matches: Callable[[TokenWindow], bool] = lambda _: True
