"""COM_STMT_PREPARE responses shared by equivalent sessions. Many drivers prepare a statement for every execution."""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING

from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.wire import frame, frame_all

if TYPE_CHECKING:
    from aurora_mysql.sql.context.prepared_statement import Prepared

#: The statement id follows the packet header and the OK byte.
_ID_OFFSET = 5
_SEQUENCE_NUMBERS = 256


#: The definitions of parameters differ only in their sequence numbers, so they repeat after these.
_PARAMETER_CYCLE = frame_all([server_packets.PARAMETER_DEFINITION] * _SEQUENCE_NUMBERS, 2)


class PreparedText:
    """A prepared statement with its pre-encoded COM_STMT_PREPARE response.

    Args:
        prepared: the SQL layer's description of the statement.
        collation: the collation in which the client receives text.
        deprecate_eof: the client expects no EOF packet after definitions.
    """

    __slots__ = ("_eof_ends", "_response", "prepared")

    def __init__(self, prepared: Prepared, collation: str, *, deprecate_eof: bool) -> None:
        self.prepared = prepared
        ending = [] if deprecate_eof else [server_packets.eof(0)]
        cycles, rest = divmod(prepared.param_count, _SEQUENCE_NUMBERS)
        parameters = [server_packets.PARAMETER_DEFINITION] * rest + ending if prepared.param_count else []
        columns = [server_packets.column_definition(column, collation) for column in prepared.columns or ()]
        start = frame(server_packets.prepare_ok(0, len(columns), prepared.param_count, 0), 1)
        start += _PARAMETER_CYCLE * cycles + frame_all(parameters, 2)
        self._response = start + frame_all(columns + ending if columns else [], 2 + len(parameters))
        ends = ((parameters, len(start)), (columns, len(self._response)))
        #: An EOF packet ends with the session's status flags.
        self._eof_ends = tuple([end for packets, end in ends if packets and ending])

    def build_response(self, statement_id: int, status: int) -> bytes:
        response = bytearray(self._response)
        struct.pack_into("<I", response, _ID_OFFSET, statement_id)
        for end in self._eof_ends:
            struct.pack_into("<H", response, end - 2, status)
        return bytes(response)
