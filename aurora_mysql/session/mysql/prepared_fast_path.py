"""COM_STMT_EXECUTE of a statement that has a shortcut: its parameters, read without looking at each one's type."""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from typing import Any

from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.session.mysql.protocol.binary_encoding import TEXT_PARAMS
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.execution.fast_path import Shortcuts
from aurora_mysql.sql.result import Value

#: Binary sizes of integer parameters, and what reads them.
_INTEGERS = {
    constants.TYPE_TINY: "bB",
    constants.TYPE_SHORT: "hH",
    constants.TYPE_LONG: "iI",
    constants.TYPE_INT24: "iI",
    constants.TYPE_LONGLONG: "qQ",
}
#: Command, statement, flags, iterations.
_HEAD_BYTES = 10
_LEAST_LONG = 2**63
#: Texts of up to this many bytes have one byte for their length; others take the long way from 64 KiB on.
_SHORT_TEXT_BYTES = 250
_LENGTH_OF_2 = 0xFC


def types_of(execution: bytes, count: int, last_types: Sequence[int] | None) -> bytes | None:
    """The parameter types of a COM_STMT_EXECUTE, packed; None when none were ever sent."""
    at = _HEAD_BYTES + (count + 7) // 8
    if count and execution[at : at + 1] == b"\1":
        return execution[at + 1 : at + 1 + 2 * count]
    if count and last_types is None:
        return None
    return _packed(last_types or ())


def list_kinds(types: Sequence[int]) -> tuple[str, ...] | None:
    """Return the literal kind of each parameter type, or None unless all are integers or text."""
    kinds = tuple(["i" if code & 0xFF in _INTEGERS else "s" if code & 0xFF in TEXT_PARAMS else "" for code in types])
    return kinds if all(kinds) else None


def _packed(types: Sequence[int]) -> bytes:
    return struct.pack(f"<{len(types)}H", *types)


class ShortExecution:
    """A prepared statement's shortcut for parameters of known types, all of them integers and texts. The client's
    character set is UTF-8."""

    __slots__ = ("_bare", "_full", "_parts", "merge", "packed_types", "reply", "table", "types")

    def __init__(self, table: Shortcuts, reply: Any, types: Sequence[int], merge: Any) -> None:
        self.table, self.reply = table, reply
        #: Returns all literals of the statement in order, given the values of its parameters.
        self.merge: Callable[[Sequence[Value]], Sequence[Value]] = merge
        count = len(types)
        self.types = types
        self.packed_types = _packed(types)
        #: Texts (None), and runs of integers in between.
        self._parts: list[struct.Struct | None] = []
        run = ""
        for code in types:
            if code & 0xFF in _INTEGERS:
                run += _INTEGERS[code & 0xFF][code >> 15]
                continue
            self._parts += [struct.Struct("<" + run), None] if run else [None]
            run = ""
        if run:
            self._parts.append(struct.Struct("<" + run))
        bitmap = bytes((count + 7) // 8)
        #: What stands before the values, when the types come along and when they don't.
        self._full = b"\0\1\0\0\0" + bitmap + b"\1" + self.packed_types if types else b""
        self._bare = b"\0\1\0\0\0" + bitmap + b"\0" if types else b""

    @classmethod
    def of(
        cls, table: Shortcuts, ctx: SessionContext, prepared: Prepared, types: Sequence[int], params: Sequence[Value]
    ) -> ShortExecution | None:
        """None when the statement has no shortcut, or one of its parameters is neither an integer nor a text."""
        kinds = list_kinds(types)
        if kinds is None or len(types) != len(params):
            return None
        reply = table.of_prepared(ctx, prepared, kinds)
        return None if reply is None else cls(table, reply, types, prepared.values)

    def is_for(self, table: Shortcuts, types: Sequence[int]) -> bool:
        """Whether it was made for sessions like those of `table` and parameters of these types."""
        return self.table is table and self.packed_types == _packed(types)

    def params(self, payload: bytes) -> Sequence[Value] | None:
        """Return the values of the parameters, or None if one of them needs the general path."""
        parts = self._parts
        if not parts:
            return () if len(payload) == _HEAD_BYTES and payload[5] == 0 else None
        at = 5 + len(self._bare)
        if payload[5:at] != self._bare:
            at = 5 + len(self._full)
            if payload[5:at] != self._full:
                return None
        values: list[Value] = []
        try:
            for part in parts:
                if part is None:
                    length = payload[at]
                    at += 1
                    if length > _SHORT_TEXT_BYTES:
                        if length != _LENGTH_OF_2:
                            return None
                        length = payload[at] | payload[at + 1] << 8
                        at += 2
                    values.append(payload[at : at + length].decode())
                    at += length
                else:
                    numbers = part.unpack_from(payload, at)
                    if not 0 <= min(numbers) <= max(numbers) < _LEAST_LONG:
                        return None
                    values += numbers
                    at += part.size
        except (IndexError, struct.error, UnicodeDecodeError):
            return None  # the long way says what is wrong with it, or takes a text that is none for bytes
        return values if at == len(payload) else None
