"""Runs statements on two servers, of which only one uses the native executor, and compares their packets."""

from __future__ import annotations

import datetime as dt
import struct
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from decimal import Decimal
from pathlib import Path

from pymysql.converters import escape_item

from aurora_mysql.session.mysql.protocol import constants
from tests.support.local_server import LocalServer, query, run_local_server
from tests.support.raw_client import RawClient

Literal = int | float | str | bytes | Decimal | dt.date | dt.timedelta | None
_OK, _END, _ERROR = 0, 0xFE, 0xFF


class PacketClient(RawClient):
    """Returns the unparsed packets of each response."""

    def __init__(self, port: int, user: str = "admin") -> None:
        super().__init__(port, timeout_s=60)
        self._prepared: dict[str, bytes] = {}
        if self.log_in(user)[0] == _END:  # The server asks for another plugin.
            self.send(b"")
            assert self.read()[0] == _OK
        for sql in ("USE d", "SET NAMES utf8mb4"):
            assert self.run(sql)[0][0] == _OK

    def run(self, template: str, values: Sequence[Literal] = (), *, is_binary: bool = False) -> list[bytes]:
        """Run a statement with a question mark for each value."""
        if not is_binary:
            sql = fill_in(template, values)
            return self._read_response(self.command(b"\x03" + sql.encode(errors="surrogateescape")))
        if template not in self._prepared:
            reply = self.command(b"\x16" + template.encode())
            if reply[0] == _ERROR:
                return [reply]
            for _ in range(sum(struct.unpack_from("<HH", reply, 5))):
                self.read()
            for _ in filter(None, struct.unpack_from("<HH", reply, 5)):
                self.read()
            self._prepared[template] = reply[1:5]
        request = b"\x17" + self._prepared[template] + struct.pack("<BI", 0, 1) + _encode_parameters(values)
        return self._read_response(self.command(request))

    def close_statement(self, template: str) -> bytes:
        """Close a prepared statement, and return its id."""
        statement_id = self._prepared.pop(template)
        self.send(b"\x19" + statement_id, 0)
        return statement_id

    def _read_response(self, first: bytes) -> list[bytes]:
        packets = [first]
        if first[0] not in (_OK, _ERROR):
            packets += [self.read() for _ in range(first[0])]
            # Clients look for the flag only after the rows, and Python doesn't know of further results before that.
            packets += [split_more_results(self.read())[0], self.read()]
            while packets[-1][0] not in (_END, _ERROR):
                packets.append(self.read())
        return packets + self._read_response(self.read()) if split_more_results(packets[-1])[1] else packets


def split_more_results(packet: bytes) -> tuple[bytes, bool]:
    """Return an OK, EOF or error packet without the flag for more results, and whether it has had that flag."""
    if packet[0] == _ERROR:
        return packet, False
    at = 3 if packet[0] == _END else 1
    for _ in range(2 if packet[0] == _OK else 0):
        at += {0xFC: 3, 0xFD: 4, 0xFE: 9}.get(packet[at], 1)
    flag = packet[at] & constants.STATUS_MORE_RESULTS
    return packet[:at] + bytes([packet[at] - flag]) + packet[at + 1 :], bool(flag)


def fill_in(template: str, values: Sequence[Literal]) -> str:
    texts = [escape_item(value, "utf8") for value in values]
    return template.replace("?", "{}").format(*texts) if texts else template


def _encode_parameters(values: Sequence[Literal]) -> bytes:
    nulls, types, data = 0, b"", b""
    for number, value in enumerate(values):
        if value is None:
            nulls |= 1 << number
            types += bytes([constants.TYPE_NULL, 0])
        elif isinstance(value, int):
            types += bytes([constants.TYPE_LONGLONG, 0x80 * (value >= 2**63)])
            data += value.to_bytes(8, "little", signed=value < 0)
        elif isinstance(value, float):
            types, data = types + bytes([constants.TYPE_DOUBLE, 0]), data + struct.pack("<d", value)
        elif isinstance(value, bytes):
            types, data = types + bytes([constants.TYPE_BLOB, 0]), data + bytes([len(value)]) + value
        elif isinstance(value, dt.datetime):
            types += bytes([constants.TYPE_DATETIME, 0])
            data += struct.pack("<BH5BI", 11, *value.timetuple()[:6], value.microsecond)
        elif isinstance(value, dt.timedelta):
            clock = (dt.datetime.min + abs(value)).timetuple()[3:6]
            types += bytes([constants.TYPE_TIME, 0])
            data += struct.pack("<2BI3BI", 12, value.days < 0, abs(value).days, *clock, abs(value).microseconds)
        elif isinstance(value, dt.date):
            types += bytes([constants.TYPE_DATE, 0])
            data += struct.pack("<BH2B", 4, *value.timetuple()[:3])
        else:
            types += bytes([constants.TYPE_VAR_STRING if isinstance(value, str) else constants.TYPE_NEWDECIMAL, 0])
            data += bytes([len(str(value).encode())]) + str(value).encode()
    return nulls.to_bytes((len(values) + 7) // 8, "little") + b"\1" + types + data if values else b""


class Twins:
    """Holds one session on each server. `server` is the one that runs statements natively."""

    def __init__(self, server: LocalServer, reference: LocalServer) -> None:
        self.server, self._observer = server, server.connect()
        self.native, self.python = PacketClient(server.port), PacketClient(reference.port)
        # The core serves no session that has a temporary table.
        self.python.run("CREATE TEMPORARY TABLE keeps_python (id INT)")

    def close(self) -> None:
        for connection in (self.native, self.python, self._observer):
            connection.close()

    def set_up(self, *statements: str) -> None:
        for sql in statements:
            for client in (self.native, self.python):
                reply = client.run(sql)[-1]
                assert reply[0] != _ERROR, (sql, reply)

    def compare(
        self, template: str, values: Sequence[Literal] = (), *, is_binary: bool = False, is_ordered: bool = True
    ) -> bool:
        """Assert that both servers give the same response, and return True if the core ran the statement."""
        before = self.count_native_statements()
        actual = self.native.run(template, values, is_binary=is_binary)
        expected = self.python.run(template, values, is_binary=is_binary)
        is_native = self.count_native_statements() > before
        is_same = actual == expected if is_ordered else sorted(actual) == sorted(expected)
        assert is_same, f"{template} {values}, {is_native=}\nnative: {actual}\nPython: {expected}"
        return is_native

    def count_native_statements(self) -> int:
        return int(query(self._observer, "SHOW GLOBAL STATUS LIKE 'Aurora_native_statements'")[0][1])


@contextmanager
def run_twins(path: Path) -> Iterator[Twins]:
    with (
        run_local_server(path / "native") as server,
        run_local_server(path / "python") as reference,
        closing(Twins(server, reference)) as twins,
    ):
        yield twins
