"""The words such as 'now' and 'today' in the text of a time, for which the mirror would read its own clock."""

from __future__ import annotations

import re

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.connection import MirrorConnection

TIME_TYPES = frozenset((*types.DATETIMES, types.TIME, types.TIMETZ))
WORD = re.compile(r"\b(?:now|today|tomorrow|yesterday)\b", re.IGNORECASE)
_VALUE = re.compile(rf" ?{WORD.pattern}[ :.+0-9-]{{0,30}}", re.IGNORECASE)
_QUERY = """
SELECT pg_catalog.now(), today, today + 1, today - 1 FROM pg_catalog."current_date"() today"""


def is_relative(text: str) -> bool:
    return _VALUE.fullmatch(text) is not None


async def read_times(mirror: MirrorConnection) -> dict[str, str]:
    """Return what each word means in the session's transaction."""
    (texts,) = (await mirror.query(_QUERY)).decode_rows()
    return dict(zip(("now", "today", "tomorrow", "yesterday"), map(str, texts), strict=True))


def replace_words(text: str, times: dict[str, str]) -> str:
    return WORD.sub(lambda word: times[word[0].lower()], text)
