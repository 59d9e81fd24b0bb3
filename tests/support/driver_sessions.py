"""Reads the recorded sessions of real drivers, and replays them packet by packet."""

from __future__ import annotations

import hashlib
import socket
import ssl
import struct
import tomllib
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.session.mysql.auth_plugins import xor
from aurora_mysql.session.mysql.protocol import constants
from tests.support.raw_client import RawClient

SCHEMA = ("CREATE TABLE t (id INT PRIMARY KEY, n INT)", "INSERT INTO t VALUES (1, 1), (2, 2)")
_OK, _MORE_DATA, _END, _ERROR = 0, 1, 0xFE, 0xFF
_PREPARE, _CLOSE = 0x16, 0x19


class DriverSession(NamedTuple):
    name: str
    capabilities: int
    collation_id: int
    commands: list[bytes]


def read_sessions() -> list[DriverSession]:
    recorded = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    return [
        DriverSession(name, one["capabilities"], one["collation_id"], [it.encode("latin1") for it in one["commands"]])
        for name, one in recorded.items()
    ]


class DriverClient(RawClient):
    """Logs in to the database `d` with a driver's options. The server must have cached a `password` already."""

    def __init__(
        self,
        port: int,
        driver: DriverSession,
        user: str = "admin",
        password: str = "",
        tls: ssl.SSLContext | None = None,
    ) -> None:
        super().__init__(port, timeout_s=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        capabilities = driver.capabilities & constants.SERVER_CAPABILITIES | (constants.CLIENT_SSL if tls else 0)
        self._has_eof = not capabilities & constants.CLIENT_DEPRECATE_EOF
        greeting = self.read().partition(b"\0")[2]
        start = struct.pack("<IIB23x", capabilities, 1 << 24, driver.collation_id)
        if tls is not None:
            self.send(start)
            self.socket, self.sequence = tls.wrap_socket(self.socket), 1
        digest = hashlib.sha256(password.encode()).digest()
        mask = hashlib.sha256(hashlib.sha256(digest).digest() + greeting[4:12] + greeting[31:43]).digest()
        response = xor(digest, mask) if password else b""
        self.send(start + b"%s\0%c%sd\0caching_sha2_password\0\0" % (user.encode(), len(response), response))
        if (reply := self.read())[0] == _END:  # An account without a password may have another plugin.
            self.send(b"")
        if reply[0] in (_MORE_DATA, _END):
            reply = self.read()
        assert reply[0] == _OK, reply

    def run(self, command: bytes | str) -> list[bytes]:
        """Send a command or a statement, and return the packets of its response."""
        command = b"\x03" + command.encode() if isinstance(command, str) else command
        self.send(command, 0)
        if command[0] == _CLOSE:
            return []
        packets = [first := self.read()]
        if command[0] == _PREPARE and first[0] == _OK:
            counts = filter(None, struct.unpack_from("<HH", first, 5))
            packets += [self.read() for count in counts for _ in range(count + self._has_eof)]
        elif first[0] not in (_OK, _ERROR):
            packets += [self.read() for _ in range(first[0] + self._has_eof + 1)]
            while packets[-1][0] not in (_END, _ERROR):
                packets.append(self.read())
        return packets

    def close(self) -> None:
        """Quit, and wait until the server has closed the connection."""
        self.command(b"\x01")
        super().close()
