"""Encodes and decodes the commands that a replica sends. A payload does not include the command byte."""

from __future__ import annotations

import struct
from dataclasses import dataclass

from aurora_mysql.binlog.events import FIRST_POSITION
from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.binlog.wire import Cursor, pack_name

COM_BINLOG_DUMP, COM_REGISTER_SLAVE, COM_BINLOG_DUMP_GTID = 0x12, 0x15, 0x1E
#: With this flag, the source sends EOF at the end of its log instead of waiting.
DUMP_NON_BLOCKING = 1

_DUMP = struct.Struct("<IHI")
_GTID_DUMP = struct.Struct("<HII")
_GTID_DUMP_START = struct.Struct("<QI")
#: The port is followed by a rank and a source id, which MySQL ignores.
_PORT = struct.Struct("<H8x")


@dataclass(frozen=True, slots=True)
class PositionDump:
    """COM_BINLOG_DUMP asks for the events from a position on. An empty `file` means the oldest one."""

    server_id: int
    file: str = ""
    position: int = FIRST_POSITION
    flags: int = 0

    @classmethod
    def decode(cls, payload: bytes) -> PositionDump:
        cursor = Cursor(payload)
        position, flags, server_id = cursor.unpack(_DUMP)
        return cls(server_id, cursor.read_text(cursor.remaining_bytes).partition("\0")[0], position, flags)

    def encode(self) -> bytes:
        return _DUMP.pack(self.position, self.flags, self.server_id) + self.file.encode()


@dataclass(frozen=True, slots=True)
class GtidDump:
    """COM_BINLOG_DUMP_GTID asks for the transactions that are not in `gtids`."""

    server_id: int
    gtids: GtidSet
    file: str = ""
    position: int = FIRST_POSITION
    flags: int = 0

    @classmethod
    def decode(cls, payload: bytes) -> GtidDump:
        cursor = Cursor(payload)
        flags, server_id, file_bytes = cursor.unpack(_GTID_DUMP)
        file = cursor.read_text(file_bytes).partition("\0")[0]
        position, set_bytes = cursor.unpack(_GTID_DUMP_START)
        return cls(server_id, GtidSet.decode(cursor.read(set_bytes)) if set_bytes else GtidSet(), file, position, flags)

    def encode(self) -> bytes:
        file, gtids = self.file.encode(), self.gtids.encode()
        start = _GTID_DUMP_START.pack(self.position, len(gtids))
        return _GTID_DUMP.pack(self.flags, self.server_id, len(file)) + file + start + gtids


@dataclass(frozen=True, slots=True)
class Registration:
    """COM_REGISTER_SLAVE announces a replica for SHOW REPLICAS. Its password field is neither kept nor sent."""

    server_id: int
    host: str = ""
    port: int = 0
    user: str = ""

    @classmethod
    def decode(cls, payload: bytes) -> Registration:
        cursor = Cursor(payload)
        server_id, host, user = cursor.read_int(4), cursor.read_name(), cursor.read_name()
        cursor.read(cursor.read_int(1))
        return cls(server_id, host, cursor.unpack(_PORT)[0], user)

    def encode(self) -> bytes:
        names = pack_name(self.host) + pack_name(self.user) + pack_name("")
        return self.server_id.to_bytes(4, "little") + names + _PORT.pack(self.port)
