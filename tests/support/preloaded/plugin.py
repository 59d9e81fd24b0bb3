"""A pytest plugin: give each worker a preloaded process. A test with the `new_interpreters` mark doesn't use it."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from aurora_mysql.util.recursion_limit import STACK_BYTES
from tests.support.preloaded import popen
from tests.support.preloaded.request import ROOT

#: A process title replaces the arguments in memory, so this argument makes room for the forks' command lines.
_TITLE_SPACE = " " * 4096
#: The product starts its fork server with the same stack size.
_RAISE_STACK_LIMIT = f'ulimit -Ss {STACK_BYTES >> 10} 2>/dev/null || ulimit -Ss "$(ulimit -Hs)"; exec "$@"'
_connections: list[popen.Connection] = []


@contextmanager
def preload(*prefix: str, **variables: str) -> Iterator[None]:
    """Provide a preloaded process for the current environment with additional `variables`. It starts on first use.

    `prefix` is a command that runs another, such as ``unshare --mount``. All forks share what it has set up.
    """
    environment, servers = {**os.environ, **variables}, []

    def connect() -> socket.socket:
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        command = [*prefix, sys.executable, "-m", "tests.support.preloaded.server", _TITLE_SPACE]
        options = {"stdin": theirs, "cwd": ROOT, "env": environment}
        with theirs:
            servers.append(subprocess.Popen(["sh", "-c", _RAISE_STACK_LIMIT, "sh", *command], **options))
        return ours

    _connections.append(connection := popen.Connection(connect, environment, prefix))
    try:
        yield
    finally:
        _connections.remove(connection)
        connection.close()
        for server in servers:
            server.wait(30)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "new_interpreters: starts every process without the preloaded one")
    stack = ExitStack()
    stack.enter_context(preload())
    config.add_cleanup(stack.close)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    popen.install(() if item.get_closest_marker("new_interpreters") else _connections)
    return (yield)
