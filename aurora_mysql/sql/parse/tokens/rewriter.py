"""Replaces ranges of a statement's tokens."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.result import Value

Literals = dict[int, tuple[str, Value]]
#: A token's text, or a literal's (kind, value).
Replacement = str | tuple[str, Value]


class TokenRewriter:
    """Copies tokens and their literals while replacing ranges, which must be given from left to right."""

    def __init__(self, source: Sequence[str], literals: Literals) -> None:
        self._source, self._literals = source, literals
        self._tokens: list[str] = []
        self._new_literals: Literals = {}
        #: The source tokens before this one have been copied or replaced.
        self.position = 0

    def replace(self, start: int, end: int, replacement: Sequence[Replacement]) -> None:
        """Replace the source tokens in [start, end) with `replacement`."""
        self._copy(start)
        for token in replacement:
            if isinstance(token, tuple):
                self._new_literals[len(self._tokens)] = token
                token = "?"
            self._tokens.append(token)
        self.position = end

    def finish(self) -> tuple[list[str], Literals]:
        self._copy(len(self._source))
        return self._tokens, self._new_literals

    def _copy(self, end: int) -> None:
        """Copy the source tokens before `end`, with their literals."""
        shift, literals = len(self._tokens) - self.position, self._literals
        self._new_literals.update(
            [(index + shift, literals[index]) for index in range(self.position, end) if index in literals]
        )
        self._tokens += self._source[self.position : end]
        self.position = end
