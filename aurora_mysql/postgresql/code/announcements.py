"""Write the conditions with which volatile code tells the session whose read view its STABLE functions use.

The mirror's planner reduces each condition to false unless the functions have the volatility for which it matters.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import pairwise

from aurora_mysql.postgresql.lexer import Token, quote_literal, split_tokens

_CLAUSE_WORDS = (
    "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "OFFSET", "FETCH", "FOR", "AS", "DISTINCT", ",",
)  # fmt: skip
_OPERATOR_WORDS = ("AND", "OR", "NOT", "IS", "FROM", "LIKE", "ILIKE", "COLLATE")


class Announcer:
    """Follows the calls of a block that stay in the mirror."""

    def __init__(self, source: str, tokens: Sequence[Token]) -> None:
        self._line_ends = [at for at, character in enumerate(source) if character == "\n"]
        #: The names of the calls that nothing has announced yet, by their offsets.
        self._calls = {one.start: one.name for one in list_calls(tokens)}
        #: Line 0 has all names. It stands for the declarations, whose lines a call stack doesn't always tell.
        self._by_line: dict[int, set[str]] = defaultdict(set, {0: set(self._calls.values())})
        for offset, name in self._calls.items():
            self._by_line[self._find_line(offset)].add(name)

    def _find_line(self, offset: int) -> int:
        return bisect_left(self._line_ends, offset) + 1

    def list_names(self, tokens: Sequence[Token]) -> set[str]:
        return {self._calls[token.start] for token in tokens if token.start in self._calls}

    def forget(self, tokens: Sequence[Token]) -> None:
        for token in tokens:
            self._calls.pop(token.start, None)

    def write(self, first: Token, tokens: Sequence[Token], *, is_whole: bool, is_declaration: bool = False) -> str:
        """Return the condition, which is never true, for the calls in `tokens` of the statement that `first` begins.

        If they are a `whole` expression or query, its view lasts while its volatile functions write.
        """
        if not (names := self.list_names(tokens)):
            return ""
        line = self._find_line(first.start)
        head = split_tokens(tokens, "LOOP")[0] if first.keyword == "FOR" and tokens[0] is first else ()
        is_loop_query = any(one.keyword in ("SELECT", "VALUES") for one in head) and len(split_tokens(head, "..")) == 1
        token = f"pg_catalog.concat('{line} ', pg_catalog.gen_random_uuid())"
        call = f"pg_catalog.mirror_set_config('endpoint.statement', {token}, true)"
        condition = f"pg_catalog.mirror_has_stable({write_names(names)}) AND {call} IS NULL"
        if is_loop_query:
            # The loop's body may write between the rows of its query.
            holds = f"pg_catalog.mirror_hold_view({line}, true, true)"
            return f"{condition} OR pg_catalog.mirror_has_stable({write_names(names)}) AND {holds}"
        # The session tells statements apart by their lines, so each one of a line must end the view of the others.
        line = 0 if is_declaration else line
        if len(neighbours := names | self._by_line[line]) < 2:
            return condition
        holds = f"pg_catalog.mirror_has_both({write_names(names)})" if is_whole else "false"
        needed = f"pg_catalog.mirror_has_both({write_names(neighbours)})"
        return f"{condition} OR {needed} AND pg_catalog.mirror_hold_view({line}, {holds}, false)"


def list_calls(tokens: Sequence[Token]) -> list[Token]:
    """Return the tokens that may be the names of called functions."""
    return [one for one, following in pairwise(tokens) if following.text == "(" and one.kind in ("word", "quoted")]


def write_sql_announcement(query: Sequence[Token], number: int, builtin_names: Collection[str]) -> str:
    """Return the statement that holds a view for the statement `number` of a volatile function in SQL, if it needs one.

    A function with such a statement is not inlined, so calls of built-in functions don't count.
    """
    names = {one.name for one in list_calls(query) if one.name not in builtin_names}
    if len(names) < 2:
        return ""
    condition = f"pg_catalog.mirror_has_both({write_names(names)})"
    return f"SELECT pg_catalog.mirror_hold_view({number}, true, false) WHERE {condition}; "


def is_plain_value(expression: Sequence[Token]) -> bool:
    """Return False for an expression that may have a label or the clauses of a query. Only a subquery accepts those."""
    own = [one for at, one in enumerate(expression) if not _is_distinct_operator(expression, at)]
    has_clause = own[0].keyword == "ALL" or any(len(split_tokens(own, word)) > 1 for word in _CLAUSE_WORDS)
    return not (has_clause or _may_have_label(expression))


def _is_distinct_operator(expression: Sequence[Token], at: int) -> bool:
    words = [one.keyword for one in expression[max(at - 1, 0) : at + 2]]
    return at > 0 and ("DISTINCT", "FROM") in pairwise(words)


def _may_have_label(expression: Sequence[Token]) -> bool:
    """Return False if the last token is no name, or if the expression would be incomplete without it."""
    words = [one.keyword for one in expression]
    if len(words) < 2 or expression[-1].kind not in ("word", "quoted"):
        return False
    if words[-1] == "END" and words.count("END") == words.count("CASE"):
        return False
    is_operator = words[-2] in _OPERATOR_WORDS or (expression[-2].kind == "symbol" and words[-2] not in (")", "]"))
    return not is_operator or words[-3:-2] == ["."]


def write_argument(expression: Sequence[Token], text: str) -> str:
    """Return the text of an expression in a form that a call accepts."""
    return text if is_plain_value(expression) else f"(SELECT {text})"


def write_names(names: Collection[str]) -> str:
    return f"ARRAY[{', '.join(map(quote_literal, sorted(names)))}]::pg_catalog.name[]"
