"""An HTTP server on loopback that records the messages which SNS delivers to it."""

from __future__ import annotations

import json
import threading
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass
class Delivery:
    path: str
    headers: Message
    text: str

    @property
    def body(self):
        return json.loads(self.text)


class Webhook:
    """`answer` gets each Delivery, and returns the status or None to stay silent. A redirect leads to /moved."""

    def __init__(self, tls=None):
        self.deliveries = []
        self.answer = lambda _: 200
        self._closed = threading.Event()
        webhook = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                text = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                delivery = Delivery(self.path, self.headers, text)
                status = webhook.answer(delivery)
                webhook.deliveries.append(delivery)
                if status is None:
                    webhook._closed.wait()
                    return
                self.send_response(status)
                self.send_header("Location", "/moved")
                self.send_header("Content-Length", "0")
                self.end_headers()

            do_GET = do_POST

            def log_message(self, *_):
                """Keep the test's output clean."""

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls is not None:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self.port = self._server.server_port
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def list_notifications(self, path):
        return [d for d in self.deliveries if d.path == path and d.headers["x-amz-sns-message-type"] == "Notification"]

    def close(self):
        self._closed.set()
        self._server.shutdown()
        self._server.server_close()
