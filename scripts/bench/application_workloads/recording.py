"""Tell the recording proxy where rounds and requests begin.

A workload's arguments are the proxy's port and the number of rounds. What it sends before the first round is the
installation. Every round makes the same requests with new values. A third argument is the URL of a PostgreSQL database,
which the application then uses directly.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import Iterator

DATABASE_PORT = int(sys.argv[1])
_ROUND_COUNT = int(sys.argv[2])
POSTGRESQL_URL = sys.argv[3] if len(sys.argv) > 3 else ""


def iterate_rounds() -> Iterator[int]:
    for number in range(_ROUND_COUNT):
        _send_mark(b"round")
        yield number
    _send_mark(b"round")


def begin_request() -> None:
    _send_mark(b"request")


def _send_mark(mark: bytes) -> None:
    with socket.create_connection(("127.0.0.1", DATABASE_PORT)) as proxy, proxy.makefile("rb") as replies:
        replies.read(int.from_bytes(replies.read(4), "little"))  # the greeting
        proxy.sendall(len(mark).to_bytes(4, "little") + mark)
        assert replies.read(), "the proxy refused the mark"
