"""Fold deeply nested, uniform calls and parentheses, so that planning time does not grow with their depth.

    before                                              after
    ((((( ... a ... )))))                               (((a)))
    F(F( ... F(F(F(a, 1), 2), 3) ... , 99), 100)        F(_NESTED(F(F(a, 1), 2), F(_NESTED(), L), N), 100)

L is a parameter of the kind ``*i`` or ``*s``: a tuple with the literals of levels 3 to 99, or one literal if they are
all equal. N lists the level numbers. The outermost level is kept for the surrounding expression, and the innermost
levels determine the type that the others must preserve. If the folded statement is rejected, the original is planned.
"""

from __future__ import annotations

import re
from collections.abc import Container
from dataclasses import dataclass

from aurora_mysql.sql.parse.rewrites.depth_check import MAX_LEVELS
from aurora_mysql.sql.parse.tokens.rewriter import Change, Replacement, replace_tokens
from aurora_mysql.sql.parse.tokens.statement import Statement

#: Shallower nesting is left alone, because the text cache and the row store can serve it.
FOLD_DEPTH_THRESHOLD = 100
#: The internal function that repeats a level. Without arguments, it stands for the result of the inner level.
NESTED = "_NESTED"

#: The number of innermost calls and of parentheses that are kept.
_INNER_CALLS, _PARENTHESES = 2, 3
#: GROUP BY may refer to an inner level, and assignments are evaluated from the syntax tree at run time.
_PREVENTS_FOLDING = re.compile(r"GROUP\b|:=", re.IGNORECASE)
_FOLDED_STATEMENTS = frozenset(("SELECT", "WITH", "(", "UPDATE", "DELETE"))
_BETWEEN_LITERALS = frozenset((",", "-", "NULL", "null"))


@dataclass(frozen=True, slots=True)
class FoldedStatement:
    """A folded statement. `levels` has the original depth of each nesting, which result column names depend on."""

    statement: Statement
    levels: tuple[int, ...]


def may_be_foldable(statement: Statement) -> bool:
    """Return True if the statement is long enough to fold. This takes constant time."""
    return len(statement.tokens) > 2 * FOLD_DEPTH_THRESHOLD and statement.type in _FOLDED_STATEMENTS


def try_fold(statement: Statement, functions: Container[str]) -> FoldedStatement | None:
    """Fold parentheses and calls of `functions` in linear time. Return None if there is nothing to fold."""
    return _Folder(statement, functions).run()


class _Folder:
    def __init__(self, statement: Statement, functions: Container[str]) -> None:
        self._functions = functions
        self._statement, self._tokens, self._literals = statement, statement.tokens, statement.literals
        self._closers: dict[int, int] = {}
        self._changes: list[Change] = []
        self._levels: list[int] = []

    def run(self) -> FoldedStatement | None:
        tokens, end = self._tokens, 0
        # Sampling is enough: a run that is long enough to fold cannot fit between two samples.
        for index in range(0, len(tokens) - 3, max(1, FOLD_DEPTH_THRESHOLD // 2)):
            opening = index + (tokens[index] != "(")
            if index >= end and tokens[opening] == "(":
                stride = 1 if tokens[opening + 1] == "(" else 2
                first, end = self._run_at(opening + 1 - stride, stride)
                if FOLD_DEPTH_THRESHOLD <= (end - first) // stride <= MAX_LEVELS:
                    (self._fold_parentheses if stride == 1 else self._fold_calls)(first, end)
        if not self._changes:
            return None
        changes = sorted(self._changes, key=lambda change: change[0])
        return FoldedStatement(replace_tokens(self._statement, changes), tuple(self._levels))

    def _run_at(self, index: int, stride: int) -> tuple[int, int]:
        """Return the start and end of the run in which the `stride` tokens at `index` repeat."""
        tokens, first, end = self._tokens, index, index + stride
        unit = tokens[index:end]
        while first >= stride and tokens[first - stride : first] == unit:
            first -= stride
        while tokens[end : end + stride] == unit:
            end += stride
        return first, end

    def _closer(self, opening: int) -> int:
        """Return the index of the parenthesis that closes the one at `opening`, or 0 if there is none."""
        if not self._closers:
            self._closers[-1], stack = 0, list[int]()
            for index, token in enumerate(self._tokens):
                if token == "(":
                    stack.append(index)
                elif token == ")" and stack:
                    self._closers[stack.pop()] = index
        return self._closers.get(opening, 0)

    def _fold_parentheses(self, first: int, end: int) -> None:
        closer, count = self._closer(end - 1), 1
        while closer and count < end - first and self._closer(end - 1 - count) == closer + count:
            count += 1
        if count >= FOLD_DEPTH_THRESHOLD:
            self._changes += [(end - count, end - _PARENTHESES, []), (closer + _PARENTHESES, closer + count, [])]
            self._levels.append(count)

    def _fold_calls(self, first: int, end: int) -> None:
        name = self._tokens[first]
        if name.lower() not in self._functions or _PREVENTS_FOLDING.search(self._statement.text):
            return
        # The opening parentheses of the foldable levels, innermost first. A level's remaining arguments follow the
        # closing parenthesis of the level inside it.
        openings = range(end - 1 - 2 * _INNER_CALLS, first + 1, -2)
        begin = self._closer(openings[0] + 2) + 1
        stride = self._closer(openings[0]) + 1 - begin
        count = self._count_uniform(begin, stride, len(openings)) if begin > 1 and stride > 0 else 0
        if count + _INNER_CALLS + 1 < FOLD_DEPTH_THRESHOLD:
            return
        stop = begin + count * stride
        step = [self._merge_tokens(range(index, stop, stride)) for index in range(begin, begin + stride)]
        repeated = [",", name, "(", NESTED, "(", ")", *step, ",", ("*i", tuple(range(1, count + 1))), ")"]
        self._changes += [(openings[count - 1] - 1, openings[0] + 1, [NESTED, "("]), (begin, stop, repeated)]
        self._levels.append(count)

    def _count_uniform(self, begin: int, stride: int, max_count: int) -> int:
        """Count the levels whose remaining arguments are literals with the shape of the `stride` tokens at `begin`."""
        tokens, literals = self._tokens, self._literals
        if tokens[begin] not in (",", ")"):
            return 0
        count = max_count
        for index in range(begin, begin + stride):
            if index not in literals and tokens[index] not in _BETWEEN_LITERALS and index != begin + stride - 1:
                return 0
            indexes = range(index, min(index + count * stride, len(tokens)), stride)
            shapes = [self._describe_token(position) for position in indexes]
            count = next((number for number, shape in enumerate(shapes) if shape != shapes[0]), len(shapes))
        return count

    def _merge_tokens(self, indexes: range) -> Replacement:
        """Return the token, literal or tuple that replaces the uniform tokens at `indexes`."""
        if indexes[0] not in self._literals:
            return self._tokens[indexes[0]]
        kind, value = self._literals[indexes[0]]
        values = tuple([self._literals[index][1] for index in indexes])
        return (kind, value) if values.count(value) == len(values) else (f"*{kind}", values)

    def _describe_token(self, index: int) -> tuple[str, str]:
        """Return a token's shape. Only integers and strings may vary: other literals' types depend on their digits."""
        kind = self._literals.get(index, ("",))[0]
        return kind, "" if kind in ("i", "s") else self._tokens[index]
