"""Run an application's web server on a loopback port, and send requests to it."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from recording import begin_request


class Client:
    """An HTTP client that keeps its cookies, and sends `headers` with every request."""

    def __init__(self, port: int) -> None:
        self.headers: dict[str, str] = {}
        self._port = port
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor)

    def request(self, path: str, **form: object) -> str:
        """Return a page. Keyword arguments are posted as a form."""
        return self._send("POST" if form else "GET", path, urllib.parse.urlencode(form), {})

    def call(self, method: str, path: str, **body: object) -> Any:
        """Call a JSON API."""
        text = self._send(method, path, json.dumps(body) if body else "", {"Content-Type": "application/json"})
        return json.loads(text) if text else None

    def _send(self, method: str, path: str, body: str, headers: dict[str, str]) -> str:
        begin_request()
        url = f"http://127.0.0.1:{self._port}{path}"
        request = urllib.request.Request(url, body.encode() or None, self.headers | headers, method=method)
        try:
            with self._opener.open(request, timeout=600) as response:
                return str(response.read().decode())
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{method} {path} returned {error.code}: {error.read(1000)!r}") from None


def find_free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextmanager
def run_process(command: list[str | Path], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Run a command for the duration of the block, and then kill it with its children."""
    with subprocess.Popen(command, process_group=0, **options) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def serve(command: list[str | Path], port: int, **options: Any) -> Iterator[Client]:
    with run_process(command, **options) as server:
        while not _is_listening(port):
            assert server.poll() is None, "the web server has exited"
            time.sleep(0.1)
        yield Client(port)


@contextmanager
def serve_php(root: Path) -> Iterator[Callable[..., str]]:
    port = find_free_port()
    with serve(["php", "-q", "-d", "max_execution_time=0", "-S", f"127.0.0.1:{port}", "-t", root], port) as client:
        yield client.request


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
