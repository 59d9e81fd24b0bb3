"""Decide from its text whether a trigger could notice that its rows lack the columns that its account can't see."""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import lru_cache

from aurora_mysql.postgresql.lexer import tokenize

_ROW = r"(?:(?:row )?\( (?:new|old) \. \* \)|(?:new|old)(?: \. \*)?)(?! \.)"
#: These uses of whole rows have the right result in any case.
_HARMLESS = re.compile(rf" (?:return (?:new|coalesce \( new , old \)) ;|{_ROW} is (?:not )?null)(?= )")
#: These have it if OLD and NEW agree in their hidden columns.
_COMPARED = re.compile(
    rf" (?:{_ROW} (?:is (?:not )?distinct from|[<!*]? ?[=>]) {_ROW}|return (?:old|coalesce \( old , new \)) ;)(?= )"
)
_NOT_ALIASES = (
    "where", "join", "left", "right", "full", "inner", "cross", "on", "using", "group", "order", "limit", "union",
    "except", "intersect", "into", "loop", "returning",
)  # fmt: skip
_MAX_CACHED_TEXTS = 256


@lru_cache(_MAX_CACHED_TEXTS)
def _normalize(code: str) -> str:
    """Return the tokens between single spaces, with names in lower case and without the text of strings."""
    return "".join([*(" '" if one.kind == "string" else f" {one.name}" for one in tokenize(code)), " "])


def may_miss_columns(code: str, hidden: Collection[str], transitions: Collection[str], *, are_changed: bool) -> bool:
    """`code` is a body or a condition. `are_changed` says that OLD and NEW differ in the `hidden` columns."""
    text = _HARMLESS.sub("", _normalize(code))
    text = text if are_changed else _COMPARED.sub("", text)
    if re.search(r"(?<! \.) (?:new|old) (?!\. [^*])", text):
        return True
    # A missing column is an error, unless a handler catches it.
    if " exception when " in text and any(f" {name} " in text for name in hidden):
        return True
    return any(_reads_whole_rows(text, name) for name in map(re.escape, transitions))


def _reads_whole_rows(text: str, table: str) -> bool:
    source = rf" (?:from|join|using|,) {table}(?: as)? (\S+)(?= )"
    aliases = [one for one in re.findall(source, text) if one.isidentifier() and one not in _NOT_ALIASES]
    rest = re.sub(source, " ", text)
    if re.search(r" (?:(?:select|distinct|,|\.) \*|execute|natural) ", text):
        return True
    return re.search(rf"(?<! \.) (?:{'|'.join([table, *aliases])}) (?!\.)", rest) is not None
