"""Test that a server on ``::`` accepts IPv4 and IPv6 clients, in a private network namespace."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from functools import partial
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.util.tcp_server import ConnectionServer
from tests.support.cluster import ROOT
from tests.support.fake_sql import FakeServer
from tests.support.skips import needs_programs

_UNSHARE = ("unshare", "--map-root-user", "--net")
_CLIENT_HOSTS = ("127.0.0.1", "::1", "127.0.0.2")


def sql_peers(data_dir: Path, *, reuse_port: bool) -> list[str]:
    """Connect from each client address, and return the addresses by which the SQL server knows the clients."""
    fake = FakeServer(data_dir)
    try:
        port = fake.call(partial(fake.server.add_listener, "::", 0, reuse_port=reuse_port))
        if reuse_port:
            fake.call(partial(fake.server.add_listener, "::", port, reuse_port=True))
        clients = [pymysql.connect(host=host, bind_address=host, port=port, user="empty") for host in _CLIENT_HOSTS]
        return [fake.server.connections.sessions[client.thread_id()].peer_host for client in clients]
    finally:
        fake.close()


async def greetings() -> list[str]:
    """Return the greeting that a `ConnectionServer` sends to each client address."""

    async def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"hello")

    server = ConnectionServer("test", greet)
    port = await server.start("::")
    heard = []
    for host in _CLIENT_HOSTS:
        reader, writer = await asyncio.open_connection(host, port)
        heard.append((await reader.read()).decode())
        writer.close()
    await server.stop()
    return heard


@needs_programs("unshare", "ip")
def test_both_families_connect(tmp_path: Path) -> None:
    if subprocess.run([*_UNSHARE, "ip", "link", "set", "lo", "up"], capture_output=True).returncode:
        pytest.skip("needs network namespaces")
    script = 'ip link set lo up && exec "$0" -m tests.unit.session.mysql.test_dual_stack "$1"'
    command = [*_UNSHARE, "sh", "-c", script, sys.executable, str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == [list(_CLIENT_HOSTS), list(_CLIENT_HOSTS), ["hello"] * 3]


if __name__ == "__main__":
    peers = [sql_peers(Path(sys.argv[1]), reuse_port=shared) for shared in (False, True)]
    print(json.dumps([*peers, asyncio.run(greetings())]))
