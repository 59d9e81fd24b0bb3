"""Split an optimizer hint comment into its hints, and parse those that name tables and indexes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.tokens.keywords import word_set

#: Keys in a node's meta: a block's hint comment; on a block's first table, that its joins keep the written order.
COMMENT = MetaKey[str]("hint_comment")
FIXED_ORDER = MetaKey[bool]("fixed_order")
#: Hints beyond this offset in their comment are reported as a syntax error, which bounds the work on the event loop.
MAX_COMMENT_CHARS = 4096
#: What each hint, and its NO_ form, uses its indexes for. An empty purpose stands for the next three.
INDEX_PURPOSES = {
    "INDEX": "",
    "JOIN_INDEX": "JOIN",
    "ORDER_INDEX": "ORDER BY",
    "GROUP_INDEX": "GROUP BY",
    "INDEX_MERGE": "MERGE",
}
_OTHER_HINTS = word_set("""
    BKA NO_BKA BNL NO_BNL DERIVED_CONDITION_PUSHDOWN NO_DERIVED_CONDITION_PUSHDOWN HASH_JOIN NO_HASH_JOIN MERGE NO_MERGE
    MRR NO_MRR NO_ICP NO_RANGE_OPTIMIZATION SEMIJOIN NO_SEMIJOIN SKIP_SCAN NO_SKIP_SCAN SUBQUERY SET_VAR
    MAX_EXECUTION_TIME RESOURCE_GROUP
""")
_HINT = re.compile(r"""\s*+(\w++)\s*+\(((?:'[^']*+'|"[^"]*+"|`[^`]*+`|[^()'"`])*+)\)""")
_NAME = r"""(?:[\w$]++|`[^`]++`|"[^"]++")"""
_BLOCK, _TABLE = rf"(?:@{_NAME}\s*+)?", rf"{_NAME}(?:@{_NAME})?"
_INDEXES = re.compile(rf"{_BLOCK}{_TABLE}(?:\s*+{_NAME}(?:\s*+,\s*+{_NAME})*)?")
_TABLES = re.compile(rf"{_BLOCK}(?:{_TABLE}(?:\s*+,\s*+{_TABLE})*)?")
_ARGUMENTS = {
    **{prefix + name: _INDEXES for name in INDEX_PURPOSES for prefix in ("", "NO_")},
    **dict.fromkeys(("JOIN_ORDER", "JOIN_PREFIX", "JOIN_SUFFIX"), _TABLES),
    "JOIN_FIXED_ORDER": re.compile(_BLOCK),
    "QB_NAME": re.compile(_NAME),
}
_REFERENCE = re.compile(rf"({_NAME}|(?=@))(?:@({_NAME}))?")


class PlanHint(NamedTuple):
    """`block` is the name after a leading @. Each of `references` is a name, and the block after its own @."""

    name: str
    block: str
    references: list[tuple[str, str]]


def split_hints(comment: str) -> Iterator[tuple[str, str, int]]:
    """Yield the name, the argument and the end of each hint before the first syntax error."""
    position = 0
    while match := _HINT.match(comment, position, MAX_COMMENT_CHARS):
        name, argument, position = match[1].upper(), match[2].strip(), match.end()
        if not (_ARGUMENTS[name].fullmatch(argument) if name in _ARGUMENTS else name in _OTHER_HINTS):
            return
        yield name, argument, position


def parse_plan_hints(comment: str) -> Iterator[PlanHint]:
    for name, argument, _ in split_hints(comment):
        if name in _ARGUMENTS:
            references = [(own.strip('`"'), block.strip('`"')) for own, block in _REFERENCE.findall(argument)]
            yield PlanHint(name, references.pop(0)[1] if argument.startswith("@") else "", references)
