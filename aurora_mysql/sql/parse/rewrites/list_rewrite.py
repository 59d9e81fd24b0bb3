"""Collapse long runs of uniform literals into list parameters, so that one small plan serves any length.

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

A list parameter L is a tuple of kind ``*i`` (integers), ``*s`` (strings) or ``*m`` (mixed). The first or last term of a
run is left alone if it might belong to another expression, as in ``x AND a = 1 OR a = 2`` or ``a = 5 + 1``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.sql.parse.rewrites.mixed_lists import ANY_OF, read_literal_list
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Value

#: The minimum length of a run that is collapsed.
LIST_THRESHOLD = 1_000
#: The internal function that replaces a CASE of literals. Its arguments are the operand, keys, results and ELSE.
CASE_OF_LIST = "_CASE_OF_LIST"

#: The internal function that replaces a select item. It produces one row per value of its list.
EACH = "_EACH"


#: The maximum number of tokens in the unit that a run repeats.
_MAX_UNIT_LENGTH = 60
#: The maximum number of units that are compared in one batch.
_BATCH_UNITS = 512
#: Tokens that can precede and follow a complete condition.
_BEFORE_CONDITION = frozenset(("WHERE", "(", "ON", "HAVING"))
_ENDS = ("", ")", "OR", "GROUP", "ORDER", "LIMIT", "HAVING", "FOR", "LOCK", "UNION", "THEN")
_AFTER_CONDITION = {"OR": frozenset(_ENDS), "AND": frozenset((*_ENDS, "XOR", "AND"))}

Literals = dict[int, tuple[str, Value]]
#: A token's text, or a literal's (kind, value).
Replacement = str | tuple[str, Value]


def collapse_lists(statement: Statement, end: int | None = None) -> tuple[list[str], Literals]:
    """Return the statement's tokens and literals, with the long runs that start before `end` collapsed into lists."""
    return _ListCollapser(statement).run(end)


def may_have_lists(statement: Statement) -> bool:
    """Return True if the statement is long enough to contain a run, or the tokenizer has produced a list parameter."""
    return len(statement.tokens) >= 2 * LIST_THRESHOLD or any(
        [kind[0] == "*" for kind, _ in statement.literals.values()]
    )


class TokenRewriter:
    """Copies tokens and their literals while replacing ranges, which must be given from left to right."""

    def __init__(self, source: Sequence[str], literals: Literals) -> None:
        self._source, self._literals = source, literals
        self._tokens: list[str] = []
        self._new_literals: Literals = {}
        self._position = 0

    def replace(self, start: int, end: int, replacement: Sequence[Replacement]) -> None:
        """Replace the source tokens in [start, end) with `replacement`."""
        self._copy(start)
        for token in replacement:
            if isinstance(token, tuple):
                self._new_literals[len(self._tokens)] = token
                token = "?"
            self._tokens.append(token)
        self._position = end

    def finish(self) -> tuple[list[str], Literals]:
        self._copy(len(self._source))
        return self._tokens, self._new_literals

    def _copy(self, end: int) -> None:
        """Copy the source tokens before `end`, with their literals."""
        shift, literals = len(self._tokens) - self._position, self._literals
        self._new_literals.update(
            [(index + shift, literals[index]) for index in range(self._position, end) if index in literals]
        )
        self._tokens += self._source[self._position : end]
        self._position = end


@dataclass(frozen=True, slots=True)
class _Unit:
    """The repeated unit of a run: `columns` are compared with the literals at the token offsets `slots`."""

    columns: list[list[str]]
    slots: list[int]


class _ListCollapser:
    def __init__(self, statement: Statement) -> None:
        self._tokens, self._literals = list(statement.tokens), statement.literals
        self._rewriter = TokenRewriter(self._tokens, self._literals)

    def run(self, end: int | None) -> tuple[list[str], Literals]:
        """Collapse all runs. Each rule examines one keyword and returns the index at which scanning resumes."""
        rules = {"IN": self._in, "OR": self._conditions, "AND": self._conditions, "CASE": self._case}
        rules["UNION"] = self._union
        short = ((index, token.upper()) for index, token in enumerate(self._tokens[:end]) if len(token) < 6)
        words = [(index, rules[word]) for index, word in short if word in rules]
        following = 0
        for index, rule in words:
            if index >= following:
                following = rule(index)
        return self._rewriter.finish()

    def _in(self, index: int) -> int:
        """Collapse the literals, or rows of literals, after IN."""
        tokens, first = self._tokens, index + 2
        if tokens[index + 1 : first] != ["("]:
            return first
        stride, slots = 2, [0]
        if tokens[first : first + 1] == ["("]:
            slots = self._row_slots(first)
            stride = 2 * len(slots) + 2
        count = self._count_units(first, stride, slots, last=")") if slots else 0
        end = first + count * stride
        if count >= LIST_THRESHOLD and tokens[end - 1] == ")":
            self._rewriter.replace(first, end - 1, self._build_lists(first, stride, slots, count))
        elif stride == 2:
            values, end = read_literal_list(tokens, self._literals, first)
            if len(values) >= LIST_THRESHOLD:
                self._rewriter.replace(first, end, [ANY_OF, "(", ("*m", tuple(values)), ")"])
        return max(end, first)

    def _conditions(self, index: int) -> int:
        """Collapse ``OR a = 1 OR a = 2`` or ``AND a <> 1 AND a <> 2``."""
        tokens, connector = self._tokens, self._tokens[index].upper()
        stride = self._distance_to(index, connector)
        unit = self._parse_unit(index + 1, index + stride, ("=",) if connector == "OR" else ("<>", "!="))
        if unit is None or (connector == "AND" and len(unit.columns) > 1):
            return index + 1
        count = self._count_units(index, stride, [slot + 1 for slot in unit.slots])
        end = index + count * stride
        start = index - stride + 1
        lead: list[str] = []
        includes_first = start > 0 and tokens[start - 1].upper() in _BEFORE_CONDITION
        includes_first = includes_first and self._unit_matches(index + 1, start, stride - 1, unit.slots)
        if count + includes_first < LIST_THRESHOLD:
            return end
        if not self._ends_condition(end, connector):
            count, end = count - 1, end - stride
        if includes_first:
            count += 1
        else:
            # The first AND may belong to a BETWEEN.
            start, lead = (index + stride, [connector]) if connector == "AND" else (index, [connector])
            count -= connector == "AND"
        lists = self._build_lists(start + len(lead), stride, unit.slots, count)
        row = [token for column in unit.columns for token in (",", *column)][1:]
        if len(unit.columns) > 1:
            row = ["(", *row, ")"]
        self._rewriter.replace(
            start, end, [*lead, *row, *(["IN"] if connector == "OR" else ["NOT", "IN"]), "(", *lists, ")"]
        )
        return end

    def _ends_condition(self, index: int, connector: str) -> bool:
        return "".join(self._tokens[index : index + 1]).upper() in _AFTER_CONDITION[connector]

    def _case(self, index: int) -> int:
        tokens = self._tokens
        begin = index + self._distance_to(index, "WHEN")
        stride = self._distance_to(begin, "WHEN") if begin > index else 0
        if not stride or begin + stride - 1 not in self._literals or tokens[begin + stride - 2].upper() != "THEN":
            return index + 1
        unit = self._parse_unit(begin + 1, begin + stride - 2, ("=",)) if begin == index + 1 else None
        if begin > index + 1 and stride == 4 and begin + 1 in self._literals:
            unit = _Unit([tokens[index + 1 : begin]], [0])
        if unit is None or len(unit.columns) > 1:
            return index + 1
        slots = [unit.slots[0] + 1, stride - 1]
        count = self._count_units(begin, stride, slots)
        end = begin + count * stride
        if count < LIST_THRESHOLD or end >= len(tokens) or tokens[end].upper() not in ("ELSE", "END"):
            return end
        keys, results = (self._build_lists(begin, stride, [slot], count) for slot in slots)
        replacement = [CASE_OF_LIST, "(", *unit.columns[0], ",", *keys, ",", *results, ","]
        if tokens[end].upper() == "END":
            self._rewriter.replace(index, end + 1, [*replacement, "NULL", ")"])
            return end + 1
        close, depth = end, 1
        while depth and close + 1 < len(tokens):
            close += 1
            depth += {"CASE": 1, "END": -1}.get(tokens[close].upper() if len(tokens[close]) < 5 else "", 0)
        tokens[close] = ")"
        self._rewriter.replace(index, end + 1, replacement)
        return end + 1

    def _union(self, index: int) -> int:
        """Collapse ``UNION ALL SELECT 1, 2`` branches that select only literals."""
        tokens = self._tokens
        stride = self._distance_to(index, "UNION")
        select = index + 1 + (tokens[index + 1].upper() in ("ALL", "DISTINCT")) if stride else index
        slots = range(select + 1 - index, stride, 2)
        if tokens[select].upper() != "SELECT" or any(tokens[index + slot + 1] != "," for slot in slots[:-1]):
            return index + 1
        count = self._count_units(index, stride, slots)
        end = index + count * stride
        if end < len(tokens) and tokens[end].upper() not in ("UNION", ")", "ORDER"):
            count, end = count - 1, end - stride
        if count < LIST_THRESHOLD or slots[-1] != stride - 1:
            return max(end, index + 1)
        replacement: list[Replacement] = []
        for slot in slots:
            replacement += [",", EACH, "(", *self._build_lists(index, stride, [slot], count), ")"]
        self._rewriter.replace(index, end, [*tokens[index : select + 1], *replacement[1:]])
        return end

    # --- detecting runs ---

    def _distance_to(self, index: int, word: str) -> int:
        """Return the distance from `index` to the next `word` outside parentheses, or 0 if none is within a unit."""
        depth = 0
        for position in range(index + 1, min(index + _MAX_UNIT_LENGTH, len(self._tokens))):
            token = self._tokens[position]
            depth += (token == "(") - (token == ")")
            if depth < 0:
                break
            if not depth and len(token) == len(word) and token.upper() == word:
                return position - index
        return 0

    def _row_slots(self, index: int) -> list[int]:
        """Return the offsets of the literals in the row that opens at `index`, or [] if it has anything else."""
        for position in range(index + 1, min(index + _MAX_UNIT_LENGTH, len(self._tokens) - 1), 2):
            if position not in self._literals:
                return []
            if self._tokens[position + 1] == ")":
                return list(range(1, position + 1 - index, 2))
        return []

    def _parse_unit(self, begin: int, end: int, operators: Sequence[str]) -> _Unit | None:
        """Parse ``column operator literal`` comparisons joined by AND. Parentheses must enclose whole comparisons."""
        tokens, unit, depth, index = self._tokens, _Unit([], []), 0, begin
        while index < end:
            while tokens[index] == "(":
                index, depth = index + 1, depth + 1
            name = index
            while tokens[index + 1 : index + 2] == ["."]:
                index += 2
            if (
                index + 2 >= end
                or name in self._literals
                or tokens[index + 1] not in operators
                or index + 2 not in self._literals
            ):
                return None
            unit.columns.append(tokens[name : index + 1])
            unit.slots.append(index + 2 - begin)
            index += 3
            while index < end and tokens[index] == ")":
                index, depth = index + 1, depth - 1
            if index < end and (tokens[index].upper() != "AND" or index + 1 == end):
                return None
            index += 1
        return None if depth or not unit.columns else unit

    def _count_units(self, index: int, stride: int, slots: Sequence[int], *, last: str = "") -> int:
        """Count the consecutive units that match the one at `index`, including it. The last may end with `last`."""
        count = 1
        while self._unit_matches(index, index + count * stride, stride, slots) and self._batch_matches(
            index, count, stride, slots
        ):
            count += min(count, _BATCH_UNITS)
        while self._unit_matches(index, index + count * stride, stride, slots):
            count += 1
        if last:
            # The last item is not followed by a comma.
            begin = index + count * stride
            if self._tokens[begin - 1 : begin] == [","] and self._unit_matches(index, begin, stride - 1, slots):
                count += self._tokens[begin + stride - 1 : begin + stride] == [last]
        return count

    def _batch_matches(self, index: int, count: int, stride: int, slots: Sequence[int]) -> bool:
        """Return True if the whole batch of units after the first `count` matches the unit at `index`."""
        step = min(count, _BATCH_UNITS)
        begin, end, literals = index + count * stride, index + (count + step) * stride, self._literals
        if end > len(self._tokens):
            return False
        for offset in range(stride):
            if offset in slots:
                kinds = {literals.get(position, ("",))[0] for position in range(begin + offset, end, stride)}
                if kinds != {literals[index + offset][0]}:
                    return False
            elif self._tokens[begin + offset : end : stride].count(self._tokens[index + offset]) < step:
                return False
        return True

    def _unit_matches(self, first: int, other: int, stride: int, slots: Sequence[int]) -> bool:
        """Return True if the `stride` tokens at `first` and at `other` differ only in the values of literals."""
        literals = self._literals
        tokens, expected = self._tokens[other : other + stride], self._tokens[first : first + stride]
        for slot in slots:
            kind = literals.get(first + slot, ("",))[0]
            if kind not in ("i", "s") or literals.get(other + slot, ("",))[0] != kind:
                return False
            tokens[slot] = expected[slot]
        return tokens == expected

    def _build_lists(self, first: int, stride: int, slots: Sequence[int], count: int) -> list[Replacement]:
        """Build a list parameter for each of `slots` over `count` units. Several lists form a row."""
        end = first + count * stride
        lists: list[Replacement] = []
        for slot in slots:
            values = [self._literals[index][1] for index in range(first + slot, end, stride)]
            lists += [",", (f"*{self._literals[first + slot][0]}", tuple(values))]
        return lists[1:] if len(slots) == 1 else ["(", *lists[1:], ")"]
