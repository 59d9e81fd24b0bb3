"""Parse large JSON values in a worker thread before storing them, to keep the event loop responsive."""

from __future__ import annotations

import asyncio

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.json_format import ParsedJson
from aurora_mysql.sql.result import Value

#: JSON up to this length parses in a few milliseconds.
MAX_INLINE_JSON_CHARS = 50_000


def is_large_json(column: Column, value: Value) -> bool:
    """Return True if `value` should go through :func:`parse_json_in_thread` before it is stored in `column`."""
    return column.type.name == "json" and isinstance(value, str | bytes) and len(value) > MAX_INLINE_JSON_CHARS


async def parse_json_in_thread(value: Value) -> Value:
    """Return the parsed document, which the column's converter accepts in place of `value`."""
    assert isinstance(value, str | bytes)
    document: Value = await asyncio.to_thread(ParsedJson, value)
    return document
