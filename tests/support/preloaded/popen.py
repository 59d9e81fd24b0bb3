"""Replacements for `subprocess.Popen` and `asyncio.create_subprocess_exec` that ask the preloaded process to fork."""

from __future__ import annotations

import asyncio
import ctypes
import inspect
import json
import os
import socket
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from aurora_mysql.cluster.process.pidfd import open_pidfd
from tests.support.preloaded.request import find_module, select_startup_variables

_PR_SET_CHILD_SUBREAPER = 36
_LIBC = ctypes.CDLL(None, use_errno=True)
_ORIGINAL = subprocess.Popen
_create_subprocess_exec = asyncio.create_subprocess_exec
_SIGNATURE = inspect.signature(_ORIGINAL._execute_child)
_PIPE_ENDS = ("p2cread", "p2cwrite", "c2pread", "c2pwrite", "errread", "errwrite")
_UNSUPPORTED_OPTIONS = ("executable", "preexec_fn", "pass_fds", "shell", "uid", "gid", "gids")


class Connection:
    """The connection to a preloaded process, which must be a descendant of this process.

    `connect` is called for the first fork. The preloaded process starts with `environment`, and through the command
    `prefix`. It serves the commands that have the same prefix.
    """

    def __init__(
        self, connect: Callable[[], socket.socket], environment: Mapping[str, str], prefix: Sequence[str] = ()
    ) -> None:
        self._connect, self._socket, self.prefix = connect, None, list(prefix)
        self._startup_variables = select_startup_variables(environment)
        self._lock, self._pid = threading.Lock(), os.getpid()

    def can_run(self, command: Any, environment: Mapping[str, str]) -> bool:
        return (
            os.getpid() == self._pid
            and isinstance(command, list | tuple)
            and list(command[: len(self.prefix)]) == self.prefix
            and find_module(command[len(self.prefix) :]) is not None
            and select_startup_variables(environment) == self._startup_variables
        )

    def fork(self, request: dict[str, Any], streams: list[int]) -> int:
        """Return the pid of a new child of this process."""
        with self._lock, open("/proc/thread-self/ns/net") as namespace:
            self._socket = self._socket or self._connect()
            # The preloaded process forks twice, and the kernel gives the orphan to its nearest subreaper.
            _set_subreaper(True)
            try:
                socket.send_fds(self._socket, [json.dumps(request).encode()], [*streams, namespace.fileno()])
                answer = self._socket.recv(32)
            except BaseException:
                self.close()  # the next request must not get this request's answer
                raise
            finally:
                _set_subreaper(False)
        if not answer:
            raise OSError("the preloaded process has exited")
        return int(answer)

    def close(self) -> None:
        """Make the preloaded process exit."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None


class ForkingPopen(_ORIGINAL):
    """Forks where it can. Without `connections`, it always executes the command."""

    connections: Sequence[Connection] = ()

    def _execute_child(self, *arguments: Any) -> None:
        options = _SIGNATURE.bind(self, *arguments).arguments
        environment = dict(os.environ if options["env"] is None else options["env"])
        connection = next((one for one in self.connections if one.can_run(options["args"], environment)), None)
        if (
            connection is None
            or any(options[name] not in (None, False, ()) for name in _UNSUPPORTED_OPTIONS)
            or (options["umask"], options["process_group"]) != (-1, -1)
            or not os.path.isdir(cwd := options["cwd"] or Path("/proc/self/cwd").readlink())  # noqa: PTH112
        ):
            super()._execute_child(*arguments)
            return
        request = {
            "command": [os.fspath(word) for word in options["args"][len(connection.prefix) :]],
            "environment": {name: os.fspath(value) for name, value in environment.items()},
            "cwd": str(Path(cwd).absolute()),
            "new_session": options["start_new_session"],
        }
        child_ends = (options["p2cread"], options["c2pwrite"], options["errwrite"])  # -1 if the stream is inherited
        self.pid = connection.fork(request, [number if end == -1 else end for number, end in enumerate(child_ends)])
        self._child_created = True
        self._close_pipe_fds(*(options[name] for name in _PIPE_ENDS))


async def _start_with_popen(*command: str, limit: int = 64 << 10, **options: Any) -> asyncio.subprocess.Process:
    """Start a process as asyncio's own event loop does. uvloop would not call `subprocess.Popen`."""
    if find_module(command) is None:
        return await _create_subprocess_exec(*command, limit=limit, **options)
    loop = asyncio.get_running_loop()
    protocol, connected = asyncio.subprocess.SubprocessStreamProtocol(limit, loop), loop.create_future()
    streams = [options.pop(name, None) for name in ("stdin", "stdout", "stderr")]
    transport = asyncio.unix_events._UnixSubprocessTransport(
        loop, protocol, command, False, *streams, 0, waiter=connected, **options
    )
    child = transport.get_extra_info("subprocess")
    pidfd = open_pidfd(child.pid)

    def on_exit() -> None:
        loop.remove_reader(pidfd)
        os.close(pidfd)
        transport._process_exited(child.wait())

    loop.add_reader(pidfd, on_exit)
    try:
        await connected
    except BaseException:
        transport.close()
        raise
    return asyncio.subprocess.Process(transport, protocol, loop)


def install(connections: Sequence[Connection]) -> None:
    """Make `subprocess` and asyncio use the first of `connections` that suits a command."""
    ForkingPopen.connections = connections
    subprocess.Popen, asyncio.create_subprocess_exec = ForkingPopen, _start_with_popen


def _set_subreaper(is_subreaper: bool) -> None:
    if _LIBC.prctl(_PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (is_subreaper, 0, 0, 0))):
        raise OSError(ctypes.get_errno(), "failed to become a subreaper")
