"""A cache of parsed DuckDB statements, and parameter binding. Parsing takes a third of a small query's time."""

from __future__ import annotations

import datetime as dt
import re
import threading
from collections import OrderedDict
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any, TypeGuard

import duckdb

#: Total length of the cached SQL. A parse tree takes about 40 bytes per character.
_MAX_CHARACTERS = 400_000
#: Longer statements rarely repeat and are not cached.
_MAX_SQL_LENGTH = 20_000
_SLICE_ITEMS, _SLICE_CHARS = 10_000, 1 << 20


class StatementCache:
    """An LRU cache of parsed statements. Parse trees are unbound, so all connections and threads can share them."""

    def __init__(self, max_characters: int = _MAX_CHARACTERS) -> None:
        self._max_characters = max_characters
        self._characters = 0
        self._statements: OrderedDict[str, duckdb.Statement] = OrderedDict()
        self._lock = threading.Lock()

    def parse(self, connection: duckdb.DuckDBPyConnection, sql: str) -> duckdb.Statement:
        """Return the parsed form of the single statement `sql`.

        Raises:
            duckdb.Error: if it can't be parsed.
        """
        with self._lock:
            statement = self._statements.get(sql)
            if statement is not None:
                self._statements.move_to_end(sql)
                return statement
        (statement,) = connection.extract_statements(sql)
        if len(sql) <= _MAX_SQL_LENGTH:
            with self._lock:
                if self._statements.setdefault(sql, statement) is statement:
                    self._characters += len(sql)
                while self._characters > self._max_characters:
                    self._characters -= len(self._statements.popitem(last=False)[0])
        return statement

    def forget(self, sql: str) -> None:
        """Evict a statement whose table was dropped or altered."""
        with self._lock:
            if self._statements.pop(sql, None) is not None:
                self._characters -= len(sql)


_STATEMENTS = StatementCache()
#: One cache serves the whole process.
parse_cached = _STATEMENTS.parse
evict_statement = _STATEMENTS.forget

#: Matches string literals and quoted names, in order to skip them, and captures placeholder numbers.
_PLACEHOLDERS = re.compile(r"""'(?:[^']|'')*+'|"(?:[^"]|"")*+"|\$(\d+)""")


class LazyParam(partial[object]):
    """A parameter that is expensive to compute. :func:`prepare_query` evaluates it off the event loop."""


def prepare_query(
    connection: duckdb.DuckDBPyConnection, sql: str, params: Sequence[object]
) -> tuple[duckdb.Statement | str, list[object]]:
    """Return the statement to execute for `sql`, and the parameters that remain to be bound.

    The parser holds the GIL for a millisecond per thousand characters. Long SQL is therefore wrapped in DuckDB's
    ``query()`` function, which parses it with the GIL released.

    Raises:
        duckdb.Error: if the SQL can't be parsed.
    """
    kinds = set(map(type, params))
    if LazyParam in kinds:
        return prepare_query(connection, sql, [value() if type(value) is LazyParam else value for value in params])
    if str in kinds and len(sql) <= _MAX_SQL_LENGTH and any(map(_is_long_text, params)):
        return _prepare_with_bytes(connection, sql, params)
    if list in kinds:
        params = [
            _encode_list_param(value, sql, at) if type(value) is list else value for at, value in enumerate(params, 1)
        ]
    if len(sql) <= _MAX_SQL_LENGTH:
        return parse_cached(connection, sql), list(params)
    literals = [_to_literal(value) for value in params]
    if None in literals:
        return parse_cached(connection, sql), list(params)

    def substitute(match: re.Match[str]) -> str:
        return match[0] if match[1] is None else str(literals[int(match[1]) - 1])

    return f"FROM query({_quote_string(_PLACEHOLDERS.sub(substitute, sql))})", []


def _is_long_text(value: object) -> TypeGuard[str]:
    return type(value) is str and len(value) > _SLICE_CHARS


def _prepare_with_bytes(
    connection: duckdb.DuckDBPyConnection, sql: str, params: Sequence[object]
) -> tuple[duckdb.Statement | str, list[object]]:
    """Prepare a query with its long strings bound as bytes, because DuckDB holds the GIL while validating a string."""

    def substitute(match: re.Match[str]) -> str:
        return f"decode({match[0]})" if match[1] and _is_long_text(params[int(match[1]) - 1]) else match[0]

    def encoded(text: str) -> bytes:
        return b"".join([text[at : at + _SLICE_CHARS].encode() for at in range(0, len(text), _SLICE_CHARS)])

    return prepare_query(
        connection,
        _PLACEHOLDERS.sub(substitute, sql),
        [encoded(param) if _is_long_text(param) else param for param in params],
    )


def _encode_list_param(items: list[Any], sql: str, number: int) -> Sequence[object] | str:
    """Encode list parameter `number` as one string if the SQL casts it. DuckDB holds the GIL while binding a list."""
    format_item: Callable[[str], str] = str
    if f"CAST(${number} AS VARCHAR[])" in sql and None not in items:
        format_item = _quote_list_item
    elif f"CAST(${number} AS BIGINT[])" not in sql:
        return items
    slices = [",".join(map(format_item, items[at : at + _SLICE_ITEMS])) for at in range(0, len(items), _SLICE_ITEMS)]
    return f"[{','.join(slices)}]"


def _quote_list_item(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


def _to_literal(value: object) -> str | None:
    """Return a parameter as a SQL literal, or None if its type is not supported."""
    match value:
        case None:
            return "NULL"
        case bool():
            return str(value)
        case int() | Decimal():
            return f"({value:f})" if isinstance(value, Decimal) else f"({value})"
        case float():
            return f"CAST('{value!r}' AS DOUBLE)"
        case str():
            return (
                f"decode({_to_literal(value.encode())})"
                if "\0" in value
                else f"CAST({_quote_string(value)} AS VARCHAR)"
            )
        case bytes():
            return f"from_hex('{value.hex()}')"
        case dt.datetime():
            return f"CAST('{value}' AS TIMESTAMP)" if value.tzinfo is None else None
        case dt.date():
            return f"CAST('{value}' AS DATE)"
        case list():
            items = [_to_literal(item) for item in value]
            return None if None in items else f"[{', '.join(map(str, items))}]"
    return None


def _quote_string(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
