"""Parse large JSON values in a worker thread before storing them, to keep the event loop responsive."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import TypeVar

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.json_format import ParsedJson
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.expressions.tree import RestartInDuckDB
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


_Source = TypeVar("_Source", int | RowFunction, RowFunction)


def decline_large_json(column: Column, source: _Source) -> _Source | RowFunction:
    """Wrap a parameter index or function for the non-blocking path: large JSON raises `RestartInDuckDB`."""
    if column.type.name != "json":
        return source

    def value_of(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        value = params[source] if isinstance(source, int) else source(row, params, ctx)
        if is_large_json(column, value):
            raise RestartInDuckDB
        return value

    return value_of
