"""RPC between the supervisor, the instances and the command line: JSON lines over loopback TCP.

A connection's first line is the cluster token. Each later line is a request ``{"id", "op", "args"}`` or a response
``{"id", "result"}`` or ``{"id", "error"}``. Requests run concurrently and may complete out of order, because a
checkpoint takes minutes and a promotion must not wait for it. methods.py declares the requests.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import json
import logging
import socket
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, NotRequired, TypedDict

from aurora_mysql.cluster.process.methods import Binding, Request
from aurora_mysql.errors import AuroraError
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES, ConnectionServer

log = logging.getLogger(__name__)

Handler = Callable[[Request[object]], Awaitable[object]]


class _Response(TypedDict):
    id: int
    #: The request's declaration has the type of the result.
    result: NotRequired[Any]
    error: NotRequired[str]


class ControlError(AuroraError):
    """A request was rejected or failed, or the peer disconnected. The message is meant for the operator."""


class NoResponseError(ControlError):
    """The outcome of a request is unknown, because it timed out or the peer disconnected."""


class Handlers:
    """A table of the handlers of declared methods."""

    def __init__(self, *bindings: Binding) -> None:
        self._serve = dict(bindings)

    def __contains__(self, op: str) -> bool:
        return op in self._serve

    async def handle[R](self, request: Request[R]) -> R:
        """Run the request's handler. Raises ControlError if there is none."""
        if request.op not in self._serve:
            raise ControlError(f"unknown request {request.op!r}")
        result: R = await self._serve[request.op](request.args)
        return result


class ControlServer(ConnectionServer):
    """Serves `handler(request) -> result`. An AuroraError becomes an error response."""

    def __init__(self, handler: Handler, token: str) -> None:
        super().__init__("control", self._serve_connection)
        self._handler = handler
        self._token = token.encode()

    async def start_on(self, listener: socket.socket, clients: Sequence[socket.socket]) -> int:
        """Serve an inherited listener, and the connections that were accepted from it. Return its port."""
        self._server = await asyncio.start_server(self._accept, sock=listener, limit=MAX_LINE_BYTES)
        for client in clients:
            self.spawn(self._accept(*await asyncio.open_connection(sock=client, limit=MAX_LINE_BYTES)))
        return int(listener.getsockname()[1])

    def get_descriptor(self) -> int:
        """Return the descriptor of the listener, which must be open."""
        assert self._server is not None
        return self._server.sockets[0].fileno()

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(5):
            token = (await reader.readline()).strip()
        if not hmac.compare_digest(token, self._token):
            return
        while line := await reader.readline():
            self.spawn(self._reply(line, writer))  # survives a disconnect, as a promotion must

    async def _reply(self, line: bytes, writer: asyncio.StreamWriter) -> None:
        try:
            writer.write(await self._handle_request(line))
            await writer.drain()
        except (ValueError, KeyError, TypeError):
            log.debug("malformed request; closing the connection")
            writer.close()
        except (OSError, RuntimeError):
            log.debug("the client disconnected before the response")

    async def _handle_request(self, line: bytes) -> bytes:
        request = json.loads(line)
        response: _Response = {"id": request["id"]}
        try:
            response["result"] = await self._handler(Request(request["op"], request.get("args", {})))
        except AuroraError as error:
            response["error"] = str(error)
        except Exception as error:
            log.exception("control request %s failed", request["op"])
            response["error"] = f"internal error: {error}"
        return json.dumps(response).encode() + b"\n"


class ControlClient:
    """A connection to a :class:`ControlServer` that supports concurrent calls.

    A late response is dropped and the connection stays usable, because the peer was only busy.
    """

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writer = writer
        self._next_id = 0
        self._pending: dict[int, asyncio.Future[_Response]] = {}
        self._listening = asyncio.create_task(self._listen(reader), name="control-answers")

    @classmethod
    async def connect(cls, port: int, token: str, *, timeout_s: float = 5.0) -> ControlClient:
        """Open a connection. Raises ControlError on failure."""
        try:
            async with asyncio.timeout(timeout_s):
                reader, writer = await asyncio.open_connection("127.0.0.1", port, limit=MAX_LINE_BYTES)
        except (OSError, TimeoutError) as error:
            raise ControlError(f"no answer on control port {port}: {str(error) or 'timeout'}") from None
        writer.write(token.encode() + b"\n")
        return cls(reader, writer)

    @property
    def is_closed(self) -> bool:
        return self._listening.done() or bool(self._listening.cancelling())

    async def wait_closed(self, timeout_s: float) -> None:
        """Return when the connection has ended, or after the timeout."""
        await asyncio.wait([self._listening], timeout=timeout_s)

    async def call[R](self, request: Request[R], /, *, timeout_s: float = 10.0) -> R:
        """Run `request` on the peer and return its result.

        Raises:
            NoResponseError: the peer disconnected or did not respond within `timeout_s`.
            ControlError: the request was rejected or failed.
        """
        op, args = request.op, dict(request.args)
        if self.is_closed:
            raise NoResponseError(f"{op}: the process disconnected")
        self._next_id += 1
        request_id = self._next_id
        future = self._pending[request_id] = asyncio.get_running_loop().create_future()
        try:
            async with asyncio.timeout(timeout_s):
                self._writer.write(json.dumps({"id": request_id, "op": op, "args": args}).encode() + b"\n")
                response = await future
        except TimeoutError:
            raise NoResponseError(f"{op}: no answer within {timeout_s:g} s") from None
        except OSError:
            raise NoResponseError(f"{op}: the process disconnected") from None
        finally:
            del self._pending[request_id]
        if "error" in response:
            raise ControlError(response["error"])
        result: R = response["result"]
        return result

    async def _listen(self, reader: asyncio.StreamReader) -> None:
        try:
            while line := await reader.readline():
                response = json.loads(line)
                future = self._pending.get(response["id"])
                if future is not None and not future.done():
                    future.set_result(response)
        except (OSError, ValueError) as error:
            log.debug("a control connection ended: %s", error)
        finally:
            for future in self._pending.values():
                if not future.done():
                    future.set_exception(ConnectionResetError())

    def close(self) -> None:
        """Close the connection. Pending calls raise NoResponseError."""
        self._listening.cancel()
        with contextlib.suppress(OSError, RuntimeError):
            self._writer.close()
