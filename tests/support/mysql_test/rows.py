"""Compare two results, allowing the orders that SQL leaves open.

Ties in a window, in a subquery with LIMIT, or between strings that a collation makes equal are not recognised.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable

from tests.support.mysql_test.statements import mask

Row = tuple[bytes | None, ...]
Rows = list[Row]

_LIMIT = re.compile(r"\blimit\s+(?:(\d+)\s*,\s*)?\d+(?:\s+offset\s+(\d+))?")
_ORDER_BY = re.compile(r"\border\s+by\b")


def are_equivalent(sql: str, ours: Rows, mysql: Rows, ask_mysql: Callable[[str], Rows | None]) -> bool:
    """Return whether `ours` is as valid a result of `sql` as `mysql`.

    `ask_mysql` runs a variant of the query that reveals its ties, and returns None if it can't.
    """
    if ours == mysql or len(ours) != len(mysql):
        return ours == mysql
    code = mask(sql).lower()
    outer = _mask_parentheses(code)
    ordered, limit = _ORDER_BY.search(outer), _LIMIT.search(outer)
    normalize = _sort_list_items if _has_unordered_aggregate(code) else list
    ours, mysql = normalize(ours), normalize(mysql)
    if ours == mysql or (not ordered and Counter(ours) == Counter(mysql)):
        return True
    unlimited = sql[: limit.start()] if limit else sql
    if not ordered:
        return bool(limit) and Counter(ours) <= Counter(normalize(ask_mysql(unlimited) or []))
    ascending, descending = (
        ask_mysql(unlimited + "\n" + "".join(f", {column + 1} {direction}" for column in range(len(mysql[0]))))
        for direction in ("ASC", "DESC")
    )
    if not ascending or not descending or len(ascending) != len(descending):
        return False
    offset = int(limit[1] or limit[2] or 0) if limit else 0
    groups = _number_tie_groups(ascending, descending)
    placed = Counter(zip(groups[offset:], ours, strict=False))
    return placed.total() == len(ours) and placed <= Counter(zip(groups, normalize(ascending), strict=True))


def _number_tie_groups(ascending: Rows, descending: Rows) -> list[int]:
    """Return each position's group. A group ends where both ways to break ties have returned the same rows."""
    balance: Counter[Row] = Counter()
    groups, group = [], 0
    for first, second in zip(ascending, descending, strict=True):
        groups.append(group)
        for row, step in ((first, 1), (second, -1)):
            balance[row] += step
            if not balance[row]:
                del balance[row]
        group += not balance
    return groups


def _mask_parentheses(code: str) -> str:
    replaced = 1
    while replaced:
        code, replaced = re.subn(r"\([^()]*\)", lambda match: " " * len(match[0]), code)
    return code


def _has_unordered_aggregate(code: str) -> bool:
    for call in re.finditer(r"\b(?:group_concat|json_arrayagg)\s*\(", code):
        arguments, _, rest = _mask_parentheses(code[call.end() :]).partition(")")
        if not _ORDER_BY.search(arguments) and not re.match(r"\s*over\b", rest):
            return True
    return False


def _sort_list_items(rows: Rows) -> Rows:
    return [tuple(value and b",".join(sorted(re.split(rb", ?|[\[\]]", value))) for value in row) for row in rows]
