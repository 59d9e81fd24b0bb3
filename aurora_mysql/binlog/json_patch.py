"""Applies the partial JSON updates that MySQL logs with binlog_row_value_options=PARTIAL_JSON."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Any

from aurora_mysql.binlog.json_binary import decode_json
from aurora_mysql.binlog.wire import PARSE_ERRORS, BinlogError, Cursor
from aurora_mysql.catalog.values.json_format import MAX_JSON_DEPTH, dump_json, parse_json
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import MySQLError

_REPLACE, _INSERT, _REMOVE = range(3)
_STEP = re.compile(
    r'\.(?P<quoted>"(?:[^"\\]|\\.)*+")|\.(?P<key>[^.\["*]++)|\[(?P<index>\d++)\]|\[last(?:-(?P<back>\d++))?\]'
)
_PATH = re.compile(rf"\$(?:{_STEP.pattern}){{0,{MAX_JSON_DEPTH}}}")


@dataclass(frozen=True, slots=True)
class JsonPatch:
    """A patch is a list of changes to a document, in MySQL's encoding."""

    data: bytes

    def apply(self, document: str | None) -> str:
        """Return the stored text of `document` after the changes, or raise BinlogError if they don't fit it."""
        if document is None:
            raise BinlogError("Can't apply a partial JSON update to NULL")
        cursor = Cursor(self.data)
        try:
            # In a list, the root can be replaced like any other value.
            holder = [parse_json(document)]
            while cursor.remaining_bytes:
                operation, path = cursor.read_int(1), _parse_path(cursor.read_sized().decode())
                _change(holder, operation, path, None if operation == _REMOVE else decode_json(cursor.read_sized()))
            (root,) = holder
            return dump_json(root)
        except (BinlogError, MySQLError, *PARSE_ERRORS) as error:
            raise BinlogError(f"Can't apply a partial JSON update: {error}") from error


def _parse_path(text: str) -> list[str | int]:
    """Return the keys and the indexes of a path. A negative index counts from the end."""
    if not _PATH.fullmatch(text):
        raise BinlogError("its path is invalid")
    return [
        json.loads(quoted) if quoted else key or (int(index) if index else -1 - int(back or 0))
        for quoted, key, index, back in _STEP.findall(text)
    ]


def _has_step(parent: JsonNode, step: str | int) -> bool:
    if isinstance(step, str):
        return isinstance(parent, dict) and step in parent
    return isinstance(parent, list) and -len(parent) <= step < len(parent)


def _change(holder: list[JsonNode], operation: int, path: list[str | int], value: JsonNode) -> None:
    parent: Any = holder
    last: str | int = 0
    for step in path:
        if not _has_step(parent, last):
            raise BinlogError("the document does not have its path")
        # MySQL treats any other value as an array with one element.
        if isinstance(parent[last], list) or step not in (0, -1):
            parent, last = parent[last], step
    if operation == _INSERT and isinstance(parent, list) and isinstance(last, int):
        parent.insert(last, value)
    elif operation == _INSERT and isinstance(parent, dict) and isinstance(last, str):
        parent[last] = value
    elif operation not in (_REPLACE, _REMOVE) or not _has_step(parent, last):
        raise BinlogError("the document does not have its path")
    elif operation == _REPLACE:
        parent[last] = value
    else:
        del parent[last]
