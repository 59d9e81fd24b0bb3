"""A child process that exchanges pickled messages with its instance, and ends when the instance does."""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import select
import signal
import struct
import sys
import threading
from typing import Any

from aurora_mysql.encryption.core_dumps import disable_core_dumps
from aurora_mysql.util.redaction import redacted_traceback
from aurora_mysql.util.subprocesses import module_command

_LENGTH = struct.Struct("<Q")
#: The instance buffers twice this many unread bytes. After that, the child blocks in `send`.
_BUFFER_BYTES = 1 << 20


class WorkerExitedError(Exception):
    """The child process has ended."""


class WorkerProcess:
    """The instance's end of the pipes. After a cancelled :meth:`receive`, the worker can only be stopped."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdin is not None and process.stdout is not None
        self._process, self._input, self._output = process, process.stdin, process.stdout

    @classmethod
    async def start(cls, module: str) -> WorkerProcess:
        """Run `module`, which must create a :class:`ParentPipe`."""
        pipe = asyncio.subprocess.PIPE
        command = module_command(module)
        return cls(await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, limit=_BUFFER_BYTES))

    async def send(self, message: object) -> None:
        data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
        if self._input.is_closing():
            raise await self._describe_exit()
        try:
            self._input.write(_LENGTH.pack(len(data)) + data)
            await self._input.drain()
        except ConnectionError:
            raise await self._describe_exit() from None

    async def receive(self) -> Any:
        try:
            (length,) = _LENGTH.unpack(await self._output.readexactly(_LENGTH.size))
            return pickle.loads(await self._output.readexactly(length))
        except asyncio.IncompleteReadError:
            raise await self._describe_exit() from None

    async def _describe_exit(self) -> WorkerExitedError:
        await self.stop()
        return WorkerExitedError(f"the worker process exited with status {self._process.returncode}")

    async def stop(self) -> None:
        """Kill the process. No other task may be waiting in :meth:`receive`."""
        self._input.close()
        with contextlib.suppress(ProcessLookupError):
            self._process.kill()
        await self._output.read()  # asyncio reports the exit only after the end of the output
        await self._process.wait()


class ParentPipe:
    """The child's end of the pipes."""

    def __init__(self) -> None:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C reaches the whole process group
        # The process handles rows in plain text, also in an encrypted cluster.
        disable_core_dumps()
        sys.excepthook = lambda _, error, __: sys.stderr.write(redacted_traceback(error) + "\n")
        threading.Thread(target=_exit_with_parent, daemon=True).start()

    def send(self, message: object) -> None:
        data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
        try:
            sys.stdout.buffer.write(_LENGTH.pack(len(data)) + data)
            sys.stdout.buffer.flush()
        except BrokenPipeError:
            os._exit(0)

    def receive(self) -> Any:
        (length,) = _LENGTH.unpack(_read(_LENGTH.size))
        return pickle.loads(_read(length))


def _read(length: int) -> bytes:
    data = sys.stdin.buffer.read(length)
    if len(data) < length:
        os._exit(0)
    return data


def _exit_with_parent() -> None:
    poller = select.poll()
    poller.register(sys.stdin.fileno(), select.POLLHUP)
    poller.poll()
    os._exit(0)
