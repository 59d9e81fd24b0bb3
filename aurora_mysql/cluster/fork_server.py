"""Fork instances from a process that has already imported their modules.

The instances share that memory and start without seconds of imports, which matters most during a failover.

``python -m aurora_mysql.cluster.fork_server MODULE`` exchanges JSON messages with the supervisor over its standard
input, a socket. It exits with the supervisor; the instances keep running, and the next supervisor adopts them. The fork
server never sees the root key: instances read it from a pipe whose descriptor is only passed through.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import importlib
import json
import logging
import os
import signal
import socket
import subprocess
import sys
import traceback
import warnings
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, NoReturn, NotRequired, TypedDict

from setproctitle import setproctitle

from aurora_mysql.errors import ConfigError
from aurora_mysql.util import recursion_limit, subprocesses
from aurora_mysql.util.private_files import keep_files_private
from aurora_mysql.util.unused_packages import hide_pandas

_MESSAGE_BYTES = 64 << 10
#: After a failed import, the server exits once it has been idle for this long. The supervisor retries later than that.
_REFUSAL_IDLE_S = 0.5


class _Message(TypedDict):
    """The server has forked `pid`, has failed with `error` and `pid` 0, or reports that `pid` exited with `code`."""

    pid: int
    error: NotRequired[str]
    code: NotRequired[int]


class ForkServer:
    """The supervisor's handle on the fork server, which is started on first use and restarted after it dies.

    Args:
        module: the module whose ``main(arguments)`` each instance runs.
        log_path: the file for what the fork server prints, or None to share this process's standard error.
    """

    def __init__(self, module: str, log_path: Path | None = None) -> None:
        self._module = module
        self._log_path = log_path
        self._process: subprocess.Popen[bytes] | _InheritedChild | None = None
        self._socket: socket.socket | None = None
        self._pending_forks: deque[asyncio.Future[int]] = deque()
        self._exit_codes: dict[int, asyncio.Future[int | None]] = {}

    def prepare(self) -> None:
        """Start the fork server ahead of the first fork. Raises OSError."""
        self._connect()

    def adopt(self, pid: int, descriptor: int) -> None:
        """Use the result of a :func:`start_fork_server` by this process's previous program."""
        self._process, self._socket = _InheritedChild(pid), socket.socket(fileno=descriptor)
        asyncio.get_running_loop().add_reader(self._socket, self._on_readable)

    async def fork(self, arguments: Sequence[str], log_file: IO[bytes], key: bytes) -> int:
        """Start an instance that reads `key` from its standard input and writes to `log_file`. Return its pid.

        Raises:
            ConfigError: the process can't be created, or the fork server can't run the module.
        """
        forked: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        try:
            connection = self._connect()
            reading, writing = os.pipe()
            with open(reading, "rb") as standard_input, open(writing, "wb") as pipe:
                request = json.dumps(list(arguments)).encode()
                self._pending_forks.append(forked)
                socket.send_fds(connection, [request], [standard_input.fileno(), log_file.fileno()])
                pipe.write(key)  # fits in the pipe buffer, so this does not block
        except ConnectionError:
            self.close()  # the fork server has already exited, which `forked` now reports
        except OSError as error:
            self.close()
            raise ConfigError(f"failed to start a process: {error}") from None
        try:
            return await forked
        except asyncio.CancelledError:
            if forked.done() and not forked.cancelled():
                _kill_abandoned(forked.result())
            raise

    async def exit_code(self, pid: int) -> int | None:
        """Return the exit code of an instance that has exited, or None if it is unknown."""
        code = self._exit_codes.get(pid)
        if code is None:
            return None
        await code
        self._exit_codes.pop(pid, None)
        return code.result()

    def close(self) -> None:
        """Kill the fork server. Instances keep running, except those whose fork request was cancelled."""
        if self._process is not None:
            self._process.kill()  # it may still be importing
            self._process.wait()
            self._process = None
        connection, self._socket = self._socket, None
        if connection is not None:
            asyncio.get_running_loop().remove_reader(connection)
            with connection, contextlib.suppress(OSError):
                while message := connection.recv(_MESSAGE_BYTES, socket.MSG_DONTWAIT):
                    self._handle_message(json.loads(message))
        for forked in self._pending_forks:
            if not forked.done():
                forked.set_exception(ConfigError("the fork server has exited"))
        self._pending_forks.clear()
        for code in self._exit_codes.values():
            if not code.done():
                code.set_result(None)

    def _connect(self) -> socket.socket:
        if self._socket is None:
            self._process, self._socket = start_fork_server(self._module, self._log_path)
            asyncio.get_running_loop().add_reader(self._socket, self._on_readable)
        return self._socket

    def _on_readable(self) -> None:
        assert self._socket is not None
        try:
            message = self._socket.recv(_MESSAGE_BYTES)
        except OSError:
            message = b""
        if message:
            self._handle_message(json.loads(message))
        else:
            self.close()

    def _handle_message(self, answer: _Message) -> None:
        pid = answer["pid"]
        if "code" in answer:
            if pid in self._exit_codes:
                self._exit_codes[pid].set_result(answer["code"])
            return
        forked = self._pending_forks.popleft()
        if forked.done():  # cancelled
            if pid:
                _kill_abandoned(pid)
        elif pid:
            self._exit_codes[pid] = asyncio.get_running_loop().create_future()
            forked.set_result(pid)
        else:
            forked.set_exception(ConfigError(f"failed to start a process: {answer['error']}"))


def start_fork_server(module: str, log_path: Path | None = None) -> tuple[subprocess.Popen[bytes], socket.socket]:
    """Start a fork server, and return it with the connection to it. Raises OSError."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    # OpenBLAS is unused, and its threads would make fork() unsafe.
    environment = {"OPENBLAS_NUM_THREADS": "1", **os.environ}
    environment.pop("AURORA_MYSQL_ADMIN_PASSWORD", None)
    command = subprocesses.module_command("aurora_mysql.cluster.fork_server", module)
    recursion_limit.raise_stack_limit()
    with theirs, contextlib.nullcontext() if log_path is None else log_path.open("ab") as errors:
        process = subprocess.Popen(
            command, stdin=theirs.fileno(), stderr=errors, start_new_session=True, env=environment
        )
    return process, ours


class _InheritedChild:
    """A child that this process started before it replaced its program."""

    def __init__(self, pid: int) -> None:
        self._pid = pid

    def kill(self) -> None:
        with contextlib.suppress(ChildProcessError):  # it has been reaped, so its pid may be another process's
            if not os.waitpid(self._pid, os.WNOHANG)[0]:
                os.kill(self._pid, signal.SIGKILL)

    def wait(self) -> None:
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self._pid, 0)


def _kill_abandoned(pid: int) -> None:
    """Kill an instance whose fork request was cancelled, because nothing else would stop it."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def serve(connection: socket.socket, module: str) -> None:
    """Fork an instance for each request, until the supervisor is gone."""
    # The project has no imports inside functions, so this loads every module of it that an instance can need. An
    # instance therefore never loads a file that a later upgrade has replaced.
    gc.disable()  # collections during the imports would take a fifth of the time for which a resume waits
    try:
        run = importlib.import_module(module).main
    except Exception as error:
        _refuse_requests(connection, error)
        return
    gc.enable()
    gc.collect()
    gc.freeze()  # objects that the collector never touches stay shared after fork()

    def reap(*_: object) -> None:
        with contextlib.suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                answer: _Message = {"pid": ended[0], "code": os.waitstatus_to_exitcode(ended[1])}
                with contextlib.suppress(OSError):  # the supervisor has exited
                    connection.send(json.dumps(answer).encode())

    signal.signal(signal.SIGCHLD, reap)
    while True:
        request, descriptors, _, _ = socket.recv_fds(connection, _MESSAGE_BYTES, 2)
        if not request:
            return
        # Block SIGCHLD so that the response is sent before the child's exit notification.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD})
        try:
            pid = _fork()
            if not pid:
                connection.close()
                _run_instance(run, json.loads(request), descriptors)
            answer: _Message = {"pid": pid}
        except OSError as error:
            answer = {"pid": 0, "error": str(error)}
        for descriptor in descriptors:
            os.close(descriptor)
        connection.send(json.dumps(answer).encode())
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGCHLD})


def _refuse_requests(connection: socket.socket, error: Exception) -> None:
    """Answer the waiting requests with the error of an import, and put its traceback into their logs."""
    answer: _Message = {"pid": 0, "error": f"{type(error).__name__}: {error}"[:1000]}
    with contextlib.suppress(TimeoutError):
        while descriptors := socket.recv_fds(connection, _MESSAGE_BYTES, 2)[1]:
            with open(descriptors[0], "rb"), open(descriptors[1], "a") as log_file:
                traceback.print_exception(error, file=log_file)
            connection.send(json.dumps(answer).encode())
            connection.settimeout(_REFUSAL_IDLE_S)


def _fork() -> int:
    with warnings.catch_warnings():
        # Python warns about forking with threads. The only one belongs to Arrow's allocator, which is fork-safe.
        warnings.simplefilter("ignore", DeprecationWarning)
        return os.fork()


def _run_instance(run: Callable[[list[str]], int], arguments: list[str], descriptors: Sequence[int]) -> NoReturn:
    code = 1
    try:
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGCHLD})
        key, log_file = descriptors
        for descriptor, number in ((key, 0), (log_file, 1), (log_file, 2)):
            os.dup2(descriptor, number)
        for descriptor in descriptors:
            os.close(descriptor)
        setproctitle(f"aurora-mysql {' '.join(arguments)}")
        code = run(arguments)
        logging.shutdown()
    except BaseException:
        traceback.print_exc()
    finally:
        with contextlib.suppress(OSError):
            sys.stderr.flush()
        os._exit(code)


if __name__ == "__main__":
    hide_pandas()
    keep_files_private()
    serve(socket.socket(fileno=os.dup(0)), sys.argv[1])
