"""COM_STMT_PREPARE responses shared by equivalent sessions. Many drivers prepare a statement for every execution."""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING

from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.wire import frame

if TYPE_CHECKING:
    from aurora_mysql.sql.context.prepared_statement import Prepared

#: The packet header, the OK byte and the statement id.
_HEAD = struct.Struct("<IBI")
_SEQUENCE_NUMBERS = 256


def _frame_definitions(packets: list[bytes]) -> bytes:
    return b"".join(frame(packet, sequence % _SEQUENCE_NUMBERS) for sequence, packet in enumerate(packets, 2))


#: The definitions of parameters differ only in their sequence numbers, so they repeat after these.
_PARAMETER_CYCLE = _frame_definitions([server_packets.PARAMETER_DEFINITION] * _SEQUENCE_NUMBERS)


class PreparedText:
    """A prepared statement with its pre-encoded COM_STMT_PREPARE response.

    Args:
        prepared: the SQL layer's description of the statement.
        collation: the collation in which the client receives text.
        deprecate_eof: the client expects no EOF packet after definitions.
    """

    __slots__ = ("_collation", "_deprecate_eof", "_first", "_rest", "prepared")

    def __init__(self, prepared: Prepared, collation: str, *, deprecate_eof: bool) -> None:
        self.prepared = prepared
        self._collation = collation
        self._deprecate_eof = deprecate_eof
        self._first = frame(server_packets.prepare_ok(0, len(prepared.columns or ()), prepared.param_count, 0), 1)
        #: The bytes after the statement id, keyed by the session's status flags.
        self._rest: dict[int, bytes] = {}

    def build_response(self, statement_id: int, status: int) -> bytes:
        status = 0 if self._deprecate_eof else status
        rest = self._rest.get(status)
        if rest is None:
            rest = self._rest[status] = self._first[_HEAD.size :] + self._definitions(status)
        header = int.from_bytes(self._first[:4], "little")
        return _HEAD.pack(header, 0, statement_id) + rest

    def _definitions(self, status: int) -> bytes:
        ending = [] if self._deprecate_eof else [server_packets.eof(status)]
        cycles, rest = divmod(self.prepared.param_count, _SEQUENCE_NUMBERS)
        out = [server_packets.PARAMETER_DEFINITION] * rest + ending if self.prepared.param_count else []
        if self.prepared.columns:
            out += [
                server_packets.column_definition(column, self._collation) for column in self.prepared.columns
            ] + ending
        return _PARAMETER_CYCLE * cycles + _frame_definitions(out)
