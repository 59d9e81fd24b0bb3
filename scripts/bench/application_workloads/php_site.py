"""Serve a PHP application from Debian's packages with PHP's own web server."""

from __future__ import annotations

import socket
import subprocess
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path


def require_package(name: str) -> Path:
    """Return the directory of an application, or exit with the command that installs it."""
    if not (directory := Path("/usr/share", name)).is_dir():
        raise SystemExit("Run: apt install php-cli php-mysql wordpress wordpress-theme-twentytwentythree mediawiki")
    return directory


@contextmanager
def serve(root: Path) -> Iterator[Callable[..., str]]:
    """Yield a function that requests a path. Its keyword arguments are posted as a form."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def request(path: str, **form: object) -> str:
        with opener.open(f"http://127.0.0.1:{port}{path}", urllib.parse.urlencode(form).encode() or None) as response:
            return str(response.read().decode())

    with subprocess.Popen(["php", "-q", "-S", f"127.0.0.1:{port}", "-t", root]) as server:
        try:
            while server.poll() is None and not _is_listening(port):
                time.sleep(0.05)
            yield request
        finally:
            server.terminate()


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
