"""An asyncio TCP server that runs one coroutine per connection."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from aurora_mysql.util.addresses import listen_arguments

log = logging.getLogger(__name__)

#: The maximum length of a line from a client.
MAX_LINE_BYTES = 1 << 20

Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


class ConnectionServer:
    """Runs `serve(reader, writer)` for each connection, then closes it.

    An OSError, EOFError or ValueError ends only that connection.

    Args:
        name: identifies the server in the log.
        max_connections: further connections are closed immediately.
    """

    def __init__(self, name: str, serve: Serve, *, max_connections: int = 1000) -> None:
        self._name, self._serve, self._max_connections = name, serve, max_connections
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        #: The number of open connections.
        self.connections = 0

    async def start(self, host: str = "127.0.0.1", port: int = 0, **options: Any) -> int:
        """Listen and return the port; 0 picks a free one. `options` are passed to asyncio's `start_server`.

        Raises:
            OSError: the address can't be bound.
        """
        address = listen_arguments(host, port, reuse_port=options.pop("reuse_port", False))
        self._server = await asyncio.start_server(self._accept, limit=MAX_LINE_BYTES, **address, **options)
        actual: int = self._server.sockets[0].getsockname()[1]
        return actual

    @property
    def is_listening(self) -> bool:
        return self._server is not None

    def stop_listening(self) -> None:
        """Stop accepting connections. Open ones are unaffected."""
        if self._server is not None:
            self._server.close()
        self._server = None

    async def stop(self) -> None:
        """Close every connection and cancel the tasks that :meth:`spawn` started."""
        self.stop_listening()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def spawn(self, work: Coroutine[object, None, None]) -> None:
        """Run `work` as a task that may outlive the connection that requested it."""
        self._track(asyncio.create_task(work))

    def _track(self, task: asyncio.Task[None]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self.connections >= self._max_connections or writer.is_closing():
            writer.close()
            return
        task = asyncio.current_task()
        assert task is not None
        self._track(task)
        self.connections += 1
        try:
            await self._serve(reader, writer)
        except (OSError, EOFError, ValueError, asyncio.CancelledError) as error:
            log.debug("a %s connection ended: %s", self._name, error or type(error).__name__)
        except RuntimeError as error:
            if "the handler is closed" not in str(error):  # uvloop's error for a write after the peer has closed
                raise
            log.debug("a %s connection ended before its answer", self._name)
        finally:
            self.connections -= 1
            writer.close()
