"""An HTTP proxy on a free loopback port that counts the requests and bytes for one local S3 server."""

from __future__ import annotations

import http.client
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit


@contextmanager
def count_requests(endpoint: str) -> Iterator[tuple[str, Counter[str]]]:
    """Yield the proxy's address, and its counts by kind of request and of the bytes "uploaded" and "downloaded"."""
    counts, lock = Counter[str](), threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with closing(http.client.HTTPConnection(urlsplit(endpoint).netloc, timeout=60)) as server:
                server.request(self.command, self.path, body, dict(self.headers))
                response = server.getresponse()
                content = response.read()
            with lock:
                counts["LIST" if "list-type=" in self.path else self.command] += 1
                counts.update(uploaded=len(body), downloaded=len(content))
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_HEAD = do_PUT = do_DELETE = do_POST = forward

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{proxy.server_port}", counts
        finally:
            proxy.shutdown()
