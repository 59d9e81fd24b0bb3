"""Let queries whose IN lists vary in length share plans, by repeating the last value up to a round length.

A padded statement can't enter the text cache, which needs one parameter for each literal. The first lengths seen for a
query, and lengths that recur often, therefore get plans of their own.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from aurora_mysql.sql.parse.rewrites.lifted_values import find_outer_clause
from aurora_mysql.sql.parse.rewrites.list_rewrite import LIST_THRESHOLD, TokenRewriter, may_have_lists
from aurora_mysql.sql.parse.tokens.statement import Statement

#: Lists are padded to a power of two between these lengths, and above them to a multiple of the larger.
_MIN_LENGTH, _MAX_STEP = 8, 64
#: After this many executions outside the text cache, a plan for the exact lengths is worth its cost.
MAX_PADDED_USES = 8
_MAX_ENTRIES = 10_000
#: Padding runs on the event loop, so longer statements are left alone.
_MAX_CHARS = 65_536
#: The number of values may decide what is locked, and later branches of a set operation affect the result's columns.
_EXCLUDING_WORDS = frozenset(("FOR", "LOCK", "UNION", "EXCEPT", "INTERSECT"))


class PaddedStatement(NamedTuple):
    """A statement with longer lists, and the parameter index of the last value of each."""

    statement: Statement
    last_params: frozenset[int]


class _List(NamedTuple):
    """An IN list: the token positions of its first and last value, and the parameter index of the last."""

    first: int
    last: int
    last_param: int

    @property
    def length(self) -> int:
        return (self.last - self.first) // 2 + 1


class ListPadding:
    """Decides which statements to pad. It keeps only hashes, because a collision merely changes that decision."""

    def __init__(self) -> None:
        self._queries: set[int] = set()
        self._uses: dict[int, int] = {}

    def try_pad(self, statement: Statement) -> PaddedStatement | None:
        """Count an execution of `statement`. Return its padded form, or None if it should have its own plan."""
        if statement.type != "SELECT" or may_have_lists(statement) or statement.length > _MAX_CHARS:
            return None
        if not (lists := list(_find_lists(statement))):
            return None
        if len(self._uses) >= _MAX_ENTRIES:
            self._queries.clear()
            self._uses.clear()
        literals = statement.literals
        query = hash(tuple([text for at, text in enumerate(statement.tokens) if at not in literals and text != ","]))
        lengths = hash((query, *[one.length for one in lists]))
        uses = self._uses.get(lengths, 0) if query in self._queries else MAX_PADDED_USES
        self._queries.add(query)
        self._uses[lengths] = uses + 1
        return _try_pad(statement, lists) if uses < MAX_PADDED_USES else None


def _find_lists(statement: Statement) -> Iterator[_List]:
    """Yield the IN lists that consist of only integers or only strings."""
    tokens, literals = statement.tokens, statement.literals
    for param, (first, (kind, _)) in enumerate(literals.items()):
        if kind in ("i", "s") and tokens[first - 1] == "(" and tokens[first - 2][:3].upper() == "IN":
            last = first
            while last + 2 in literals and tokens[last + 1] == "," and literals[last + 2][0] == kind:
                last += 2
            if tokens[last + 1 : last + 2] == [")"]:
                yield _List(first, last, param + (last - first) // 2)


def _try_pad(statement: Statement, lists: list[_List]) -> PaddedStatement | None:
    words = [token.upper() for token in statement.tokens]
    # The names of result columns refer to the literals of the select list by their number in the original text.
    if not _EXCLUDING_WORDS.isdisjoint(words) or min(statement.literals) < find_outer_clause(words, "FROM"):
        return None
    where = find_outer_clause(words, "WHERE")
    rewriter, added, last_params = TokenRewriter(statement.tokens, statement.literals), 0, set()
    for one in lists:
        length = _round_up(one.length)
        # A list before WHERE may be part of a column's name, and a list of one value is planned as an equality.
        if one.first > where and 1 < one.length < length < LIST_THRESHOLD:
            rewriter.replace(one.last + 1, one.last + 1, (",", statement.literals[one.last]) * (length - one.length))
            added += length - one.length
            last_params.add(one.last_param + added)
    tokens, literals = rewriter.finish()
    padded = replace(statement, tokens=tokens, literals=literals)
    return PaddedStatement(padded, frozenset(last_params)) if added and not may_have_lists(padded) else None


def _round_up(length: int) -> int:
    if length > _MAX_STEP:
        return length + -length % _MAX_STEP
    return max(_MIN_LENGTH, 1 << (length - 1).bit_length())
