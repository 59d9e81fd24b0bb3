"""The commands that a front tells apart. `core/native/src/routing/commands.rs` has the checks of their first words."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from aurora_mysql.core import _native

QUIT: Final = 0x01
QUERY: Final = 0x03
PROCESS_KILL: Final = 0x0C
CHANGE_USER: Final = 0x11
PREPARE: Final = 0x16
EXECUTE: Final = 0x17
LONG_DATA: Final = 0x18
CLOSE_STATEMENT: Final = 0x19
RESET_CONNECTION: Final = 0x1F

#: Returns the SQL text of the prepared statement that a command names.
FindSql = Callable[[bytes], str | None]

#: Only this much of a statement is searched for its first word.
_PREFIX_BYTES = 4096


def get_text(payload: bytes, find_sql: FindSql) -> bytes:
    """Return the beginning of the SQL text that a command runs or prepares, or b"" if it has none."""
    code = payload[0]
    if code in (QUERY, PREPARE):
        return payload[1:_PREFIX_BYTES]
    sql = find_sql(payload) if code == EXECUTE else None
    return b"" if sql is None else sql[:_PREFIX_BYTES].encode("utf-8", "surrogateescape")


def is_kill(payload: bytes) -> bool:
    return payload[0] == PROCESS_KILL or (payload[0] == QUERY and _native.is_kill(payload[1:_PREFIX_BYTES]))
