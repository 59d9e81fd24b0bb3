"""Test that an ended session is freed immediately, without the cycle collector."""

from __future__ import annotations

import gc
import ssl
import weakref
from collections.abc import Iterator
from typing import Any

import pymysql
import pytest

from tests.support.fake_sql import FakeServer
from tests.support.raw_client import RawClient


@pytest.fixture
def only_counts() -> Iterator[None]:
    """Disable the cycle collector, so that only reference counting frees objects."""
    gc.collect()
    gc.disable()
    yield
    gc.enable()


def session_refs(server: FakeServer) -> list[weakref.ref[Any]]:
    """Return weak references to the connections, handlers, contexts and TLS channels of all sessions."""
    found: list[weakref.ref[Any]] = []
    for connection in server.server.connections.sessions.values():
        assert connection.handler is not None
        found += [weakref.ref(part) for part in (connection, connection.handler, connection.handler.client.ctx)]
        if connection.tls is not None:
            found.append(weakref.ref(connection.tls))
    return found


@pytest.mark.usefixtures("only_counts")
@pytest.mark.parametrize("tls", [False, True])
def test_ended_session_is_freed_at_once(server: FakeServer, *, tls: bool) -> None:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    client = pymysql.connect(
        host="127.0.0.1", port=server.port, user="native", password="n4tive", ssl=context if tls else None,
        ssl_disabled=not tls,
    )  # fmt: skip
    with client.cursor() as cursor:
        for sql in ("SELECT 1", "SELECT fast", "BEGIN"):
            cursor.execute(sql)
        with pytest.raises(pymysql.ProgrammingError):
            cursor.execute("FAIL")
    left = server.run(lambda: session_refs(server))
    assert len(left) == 3 + tls
    client.close()
    server.wait_until(lambda: not any(part() for part in left))


@pytest.mark.usefixtures("only_counts")
def test_killed_session_is_freed_at_once(server: FakeServer) -> None:
    client = RawClient(server.port)
    client.log_in()
    left = server.run(lambda: session_refs(server))
    client.send(b"\x03SLEEP", 0)
    assert server.executor.sleeping.wait(5)
    server.run(server.server.close_sessions)
    server.wait_until(lambda: not any(part() for part in left))
    client.socket.close()
