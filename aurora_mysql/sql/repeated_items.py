"""A SELECT of very many names and plain literals runs with one of each kind; its result is spread over all of them."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from operator import itemgetter

from aurora_mysql.engine.held_stream import HeldStream, close
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value

#: With fewer, planning each of them takes no time to speak of.
MANY_ITEMS = 1_000
#: Items that are read at once, and values of a result that are put together at once: others wait meanwhile.
_SLICE = 10_000

_NAME = r"(?:[A-Za-z_]\w*|`\w+`)"
#: One that heads its column as it is.
_TEXT = r"'[!-&(-\[\]-~][ -&(-\[\]-~]{0,199}'"
_ITEM = rf"(?>{_NAME}(?:\.{_NAME})?|[1-9]\d{{0,17}}|0|{_TEXT})"
_EACH = re.compile(_ITEM, re.ASCII)
HEAD = re.compile(r"\s*SELECT\s+", re.IGNORECASE | re.ASCII)
_ITEMS = re.compile(rf"(?:{_ITEM}\s*,\s*){{1,{_SLICE}}}", re.ASCII)
_LAST = re.compile(rf"({_ITEM})(?=\s+FROM\b|\s*\Z)", re.IGNORECASE | re.ASCII)
#: What counts the items or names one by its place, and what may hide the like.
_COUNTS = re.compile(
    r"\b(?:UNION|EXCEPT|INTERSECT|INTO|GROUP|HAVING)\b|\bBY\b(?:.*?,)?[\s(+-]*\d|[;#]|/\*|--", re.I | re.S
)
_LONGEST_REST = 2_000

_Rows = Sequence[Sequence[Value]]


@dataclass(frozen=True, slots=True)
class RepeatedItems:
    """`narrow` is the statement with each name once, and one integer or text of each length. For each of the `items`
    as they are written, `places` has the column of its result that is like it."""

    narrow: str
    items: list[str]
    places: list[int]

    def spread(self, result: ResultSet) -> ResultSet:
        """What the whole statement answers, given the answer of the narrow one. It takes microseconds for each item."""
        rows = self._rows(result)
        return ResultSet(self._columns(result.columns), HeldStream(rows, partial(close, result.rows)), result.warnings)

    def _columns(self, narrow: Sequence[ResultColumn]) -> list[ResultColumn]:
        return [
            narrow[place] if _value(item) is None else replace(narrow[place], name=item.strip("'"))
            for item, place in zip(self.items, self.places, strict=True)
        ]

    async def _rows(self, result: ResultSet) -> AsyncIterator[_Rows]:
        # Behind a narrow row's own values stand the items that are literals.
        given = [_value(item) for item in self.items]
        width, step = len(result.columns), max(1, _SLICE // len(given))
        taken = itemgetter(*[place if given[at] is None else width + at for at, place in enumerate(self.places)])
        async for batch in _batches(result.rows):
            for at in range(0, len(batch), step):
                yield [taken([*row, *given]) for row in batch[at : at + step]]
                await asyncio.sleep(0)


def _value(item: str) -> int | str | None:
    """None of a name."""
    return int(item) if item.isdigit() else item[1:-1] if item[0] == "'" else None


def _like(item: str) -> str:
    """What stands for all items of its type."""
    return "9" * len(item) if item.isdigit() else f"'{'?' * (len(item) - 2)}'" if item[0] == "'" else item


async def _batches(rows: _Rows | AsyncIterator[_Rows]) -> AsyncIterator[_Rows]:
    if isinstance(rows, Sequence):
        yield rows
    else:
        async for batch in rows:
            yield batch


def is_blind_to_items(rest: str) -> bool:
    """Whether what follows the items of a SELECT means the same however many there are."""
    return len(rest) <= _LONGEST_REST and not _COUNTS.search(rest)


def repeated_items(sql: str) -> RepeatedItems | None:
    """None for whatever is not quite plain, and where it spares less than half of the items."""
    head = HEAD.match(sql)
    if head is None:
        return None
    items: list[str] = []
    at = head.end()
    while (run := _ITEMS.match(sql, at)) is not None:
        items += _EACH.findall(run[0])
        at = run.end()
    last = _LAST.match(sql, at)
    if last is None or len(items) < MANY_ITEMS or not is_blind_to_items(rest := sql[last.end() :]):
        return None
    items.append(last[1])
    kinds: dict[str, int] = {}
    places = [kinds.setdefault(_like(item), len(kinds)) for item in items]
    if 2 * len(kinds) > len(items) or ("ORDER" in rest.upper() and any(kind[0] == "'" for kind in kinds)):
        return None  # an order may name a text by its heading
    return RepeatedItems(f"{head[0]}{', '.join(kinds)}{rest}", items, places)
