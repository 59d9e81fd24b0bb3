"""Turns the long runs that the core finds (`core/native/src/folding/long_runs.rs`) into list parameters.

    before                               after
    a IN (1, 2, ...)                     a IN (L)
    a IN (-1, 2.5, x'4A', NULL, ...)     a IN (_ANY_OF(L))
    (a, b) IN ((1, 'x'), (2, 'y'), ...)  (a, b) IN ((L, L))
    a = 1 OR a = 2 OR ...                a IN (L)
    (a = 1 AND b = 2) OR ...             (a, b) IN ((L, L))
    a <> 1 AND a <> 2 AND ...            a NOT IN (L)
    CASE a WHEN 1 THEN 2 ... ELSE x END  _CASE_OF_LIST(a, L, L, x)
    CASE WHEN a = 1 THEN 2 ... END       _CASE_OF_LIST(a, L, L, NULL)
    UNION SELECT 1, 2 UNION SELECT 3, 4  UNION SELECT _EACH(L), _EACH(L)

A list parameter L is a tuple of kind ``*i`` (integers), ``*s`` (strings) or ``*m`` (mixed).
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from decimal import Decimal
from itertools import accumulate

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.core import _native
from aurora_mysql.sql.parse.tokens.rewriter import Literals, Replacement, TokenRewriter
from aurora_mysql.sql.parse.tokens.statement import LIST_THRESHOLD, BoundBytes, Statement
from aurora_mysql.sql.result import Value

#: The internal function that replaces a CASE of literals. Its arguments are the operand, keys, results and ELSE.
CASE_OF_LIST = "_CASE_OF_LIST"
#: The internal function that replaces a select item. It produces one row per value of its list.
EACH = "_EACH"
#: The internal function around a mixed list. The call keeps the planner from taking the list for a key value.
ANY_OF = "_ANY_OF"

#: The core reads these in place of literals, so that the spelling of a literal doesn't end a run.
_PLAIN_LITERALS = {"i": "0", "s": "''"}

#: The patterns below match the *shape* of a unit, which has one character per token. A name is n, and a literal is ?.
_SYMBOLS = {"AND": "&", "THEN": "T", "SELECT": "S", "ALL": "A", "DISTINCT": "A", "<>": "~", "!=": "~"}
_SYMBOLS |= {symbol: symbol for symbol in "(),.="}
_NAME = re.compile(r"(?!\d|\w')[\w`@$]")
_COLUMN = re.compile(r"n(?:\.n)*")
_EQUALITY = rf"\(*{_COLUMN.pattern}=\?\)*"
_ITEM = re.compile(r"\?|\(\?(?:,\?)*\)")
_OR_TERM = re.compile(rf"{_EQUALITY}(?:&{_EQUALITY})*")
_AND_TERM = re.compile(_EQUALITY.replace("=", "~"))
_SEARCHED_BRANCH = re.compile(rf"{_EQUALITY}T\?")
_SIMPLE_BRANCH = re.compile(r"\?T\?")
_QUERY = re.compile(r"A?S\?(?:,\?)*")

#: A longer number may exceed DuckDB's precision, and a longer binary literal is too costly to copy.
_MAX_NUMBER_LENGTH, _MAX_BINARY_LENGTH = 30, 4096
#: A number that was bound to a ``?`` but not recorded as a literal.
_BOUND = re.compile(r"-?\d+(\.\d+)?", re.ASCII)
_HEXADECIMAL = re.compile(r"[xX]'([0-9A-Fa-f]*)'|0x([0-9A-Fa-f]+)")


def may_have_lists(statement: Statement) -> bool:
    """Return True if the statement is long enough to contain a run, or the tokenizer has produced a list parameter."""
    return len(statement.tokens) >= 2 * LIST_THRESHOLD or any(
        [kind[0] == "*" for kind, _ in statement.literals.values()]
    )


def collapse_lists(statement: Statement, end: int | None = None) -> tuple[list[str], Literals]:
    """Return the statement's tokens and literals, with list parameters for the long runs before the token `end`."""
    collapser = _Collapser(statement)
    for run, is_uniform in _find_runs(statement, end):
        collapser.collapse(run, is_uniform=is_uniform)
    return collapser.rewriter.finish()


def _find_runs(statement: Statement, end: int | None) -> Iterator[tuple[range, bool]]:
    """Yield the tokens of each run, and whether its units have one form. If so, the range has their first tokens."""
    texts = statement.tokens[:end]
    for at, (kind, _) in statement.literals.items():
        if at < len(texts):
            texts[at] = _PLAIN_LITERALS.get(kind, "0.0")
    text = " ".join([*texts, ")"])  # the parenthesis ends the last unit
    if runs := _native.find_long_runs(text.encode(errors="replace"), LIST_THRESHOLD):
        offsets = list(accumulate([len(one) + 1 for one in texts], initial=0))
        for start, stop, unit_count, values in runs:
            first = bisect_left(offsets, start)
            after = bisect_left(offsets, stop)
            yield range(first, after, (after + 1 - first) // unit_count), values is not None


class _Collapser:
    """Replaces runs, from left to right. A run is the range of its units' first tokens, and stops at its end."""

    def __init__(self, statement: Statement) -> None:
        self._tokens = list(statement.tokens)
        self._literals = statement.literals
        self.rewriter = TokenRewriter(self._tokens, self._literals)

    def collapse(self, run: range, *, is_uniform: bool) -> None:
        """Replace a run, unless its units have no form that DuckDB can read from lists."""
        shape = "".join(map(self._get_symbol, range(run.start, run.start + run.step - 1))) if is_uniform else ""
        separator = self._tokens[run[1] - 1].upper() if is_uniform else ","
        match separator:
            case "," if _ITEM.fullmatch(shape):
                self.rewriter.replace(run.start, run.stop, _make_row(self._read_lists(run, shape)))
            case ",":
                self._collapse_mixed_items(run)
            case "OR" if _OR_TERM.fullmatch(shape):
                self._collapse_terms(run, shape, ["IN"])
            case "AND" if _AND_TERM.fullmatch(shape):
                may_end_between = self._tokens[run.start - 1].upper() == "AND"
                self._collapse_terms(range(run[may_end_between], run.stop, run.step), shape, ["NOT", "IN"])
            case "WHEN":
                self._collapse_branches(run, shape)
            case "UNION" if _QUERY.fullmatch(shape):
                items = _join([[EACH, "(", *values, ")"] for values in self._read_lists(run, shape)])
                self.rewriter.replace(run.start + shape.index("?"), run.stop, items)

    def _get_symbol(self, at: int) -> str:
        if at in self._literals:
            return "?" if self._literals[at][0] in _PLAIN_LITERALS else "!"
        return _SYMBOLS.get(self._tokens[at].upper(), "n" if _NAME.match(self._tokens[at]) else "!")

    def _read_lists(self, run: range, shape: str) -> list[list[Replacement]]:
        """Return a list parameter for each literal of a unit."""
        lists: list[list[Replacement]] = []
        for first in (at for at, symbol in enumerate(shape, run.start) if symbol == "?"):
            values = [self._literals[at][1] for at in range(first, run.stop, run.step)]
            lists.append([(f"*{self._literals[first][0]}", tuple(values))])
        return lists

    def _read_columns(self, run: range, shape: str) -> list[Replacement]:
        """Return the column that a unit compares, or the row of its columns."""
        unit = self._tokens[run.start : run.start + run.step]
        return _make_row([unit[name.start() : name.end()] for name in _COLUMN.finditer(shape)])

    def _collapse_terms(self, run: range, shape: str, operator: list[str]) -> None:
        row = _make_row(self._read_lists(run, shape))
        self.rewriter.replace(run.start, run.stop, [*self._read_columns(run, shape), *operator, "(", *row, ")"])

    def _collapse_branches(self, run: range, shape: str) -> None:
        tokens = self._tokens
        case = next(at for at in range(run.start - 2, -1, -1) if tokens[at].upper() == "CASE" and tokens[at - 1] != ".")
        is_searched = case == run.start - 2
        if case < self.rewriter.position or not (_SEARCHED_BRANCH if is_searched else _SIMPLE_BRANCH).fullmatch(shape):
            return
        if (end := self._find_end(run.stop)) is None or tokens[run.stop].upper() == "WHEN":
            return
        tokens[end] = ")"
        arguments = _join([self._read_columns(run, shape) if is_searched else [], *self._read_lists(run, shape)])
        self.rewriter.replace(case, case + 1, [CASE_OF_LIST, "("])
        if end == run.stop:
            self.rewriter.replace(run.start - 1, end, [*arguments, ",", "NULL"])
        else:
            self.rewriter.replace(run.start - 1, run.stop + 1, [*arguments, ","])

    def _find_end(self, start: int) -> int | None:
        """Return the position of the END of the CASE around the token `start`."""
        depth = 1
        for at in range(start, len(self._tokens)):
            depth += {"CASE": 1, "END": -1}.get(self._tokens[at][:5].upper(), 0)
            if not depth:
                return at
        return None

    def _collapse_mixed_items(self, run: range) -> None:
        """Replace the items if all are signed or 19-digit integers, decimals, strings, binary strings or NULL."""
        values: list[Value] = []
        at = run.start
        while at < run.stop:
            parsed = _read_literal(self._tokens, self._literals, at)
            if parsed is None or self._tokens[parsed[1] : parsed[1] + 1] not in ([","], [")"]):
                return
            values.append(parsed[0])
            at = parsed[1] + 1
        self.rewriter.replace(run.start, run.stop, [ANY_OF, "(", ("*m", tuple(values)), ")"])


def _join(items: Sequence[Sequence[Replacement]]) -> list[Replacement]:
    return [token for item in items for token in (",", *item)][1:]


def _make_row(items: Sequence[Sequence[Replacement]]) -> list[Replacement]:
    return _join(items) if len(items) == 1 else ["(", *_join(items), ")"]


def _read_literal(tokens: Sequence[str], literals: Literals, index: int) -> tuple[Value, int] | None:
    """Return the literal value at `index` and the index after it, or None."""
    token = tokens[index]
    kind, value = literals.get(index, ("", None))
    if kind:
        is_supported = kind == "s" or (kind in ("i", "I", "d", "D", "f") and len(token) <= _MAX_NUMBER_LENGTH)
        return (value, index + 1) if is_supported else None
    if token == "-":
        parsed = _read_literal(tokens, literals, index + 1) if index + 1 in literals else None
        if parsed is None or not isinstance(number := parsed[0], int | float | Decimal):
            return None
        return number.copy_negate() if isinstance(number, Decimal) else -number, parsed[1]
    if len(token) > _MAX_BINARY_LENGTH:
        return None
    if (digits := _HEXADECIMAL.fullmatch(token)) is not None:
        data = BytesLiteral.from_digits(digits[1] or digits[2] or "")
        return bytes(data) if isinstance(token, BoundBytes) else data, index + 1
    word = token.upper()
    if word == "_BINARY" and tokens[index + 1].upper() != word and index + 2 < len(tokens):
        parsed = _read_literal(tokens, literals, index + 1)
        # A string's bytes depend on the connection's character set, unless it is ASCII.
        if parsed is not None and isinstance(parsed[0], str) and parsed[0].isascii():
            return parsed[0].encode(), parsed[1]
        return (bytes(parsed[0]), parsed[1]) if parsed is not None and isinstance(parsed[0], bytes) else None
    if len(token) <= _MAX_NUMBER_LENGTH and (bound := _BOUND.fullmatch(token)) is not None:
        return Decimal(token) if bound[1] else int(token), index + 1
    return (None, index + 1) if word == "NULL" else None
