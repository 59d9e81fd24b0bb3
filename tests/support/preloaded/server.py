"""The preloaded process: it imports the entry points, and forks for each request on its standard input."""

from __future__ import annotations

import atexit
import ctypes
import gc
import importlib
import json
import os
import runpy
import signal
import socket
import sys
import threading
import time
import traceback
import warnings
from typing import Any, NoReturn

from setproctitle import getproctitle, setproctitle

from aurora_mysql.util.unused_packages import hide_pandas
from tests.support.preloaded import popen
from tests.support.preloaded.request import FORK_SERVER_MODULE, MODULES, PARENT_MODULES, find_module

_INSTANCE_MODULES = ("aurora_mysql.cluster.instance_main", "aurora_mysql.cluster.postgresql_main")
_MESSAGE_BYTES = 128 << 10
_CLONE_NEWNET = 0x4000_0000
#: A signal for the parent's process group must not end the preloaded process. It exits when its connection closes.
_GROUP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}
_os_fork = os.fork
_LIBC = ctypes.CDLL(None, use_errno=True)


def _serve(connection: socket.socket) -> NoReturn:
    signal.pthread_sigmask(signal.SIG_BLOCK, _GROUP_SIGNALS)
    while True:
        request, descriptors, _, _ = socket.recv_fds(connection, _MESSAGE_BYTES, 4)
        if not request:
            os._exit(0)
        reading, writing = os.pipe()
        if not (intermediate := _fork()):
            if pid := _fork():
                os.write(writing, str(pid).encode())
                os._exit(0)
            connection.close()
            os.close(reading)
            _run(json.loads(request), descriptors, writing)
        for descriptor in (*descriptors, writing):
            os.close(descriptor)
        with open(reading, "rb") as pipe:
            answer = pipe.read()  # until the child has its session and its title
        os.waitpid(intermediate, 0)
        connection.send(answer)


def _fork() -> int:
    with warnings.catch_warnings():
        # Python warns about forking with threads. The only one belongs to Arrow's allocator, which is fork-safe.
        warnings.simplefilter("ignore", DeprecationWarning)
        return _os_fork()


def _fork_instance() -> int:
    """Fork for the product's fork server. An instance starts processes too, so it gets a preloaded child."""
    pid = _fork()
    if not pid:
        os.fork = _os_fork
        _fork_own_server()
    return pid


def _run(request: dict[str, Any], descriptors: list[int], started: int) -> NoReturn:
    """Run a command in this fork, and exit as the interpreter would. `started` is closed just before the command."""
    code = 1
    try:
        _enter(request, descriptors)
        module, arguments = find_module(request["command"])
        popen.install(())
        if module in PARENT_MODULES:
            _fork_own_server()
        elif module == FORK_SERVER_MODULE:
            os.fork = _fork_instance
        setproctitle(" ".join(request["command"]))
        os.close(started)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        sys.orig_argv, sys.argv = request["command"], [module, *arguments]
        sys.modules.pop(module, None)  # or runpy warns
        runpy.run_module(module, run_name="__main__", alter_sys=True)
        code = 0
    except SystemExit as error:
        if isinstance(error.code, int | None):
            code = error.code or 0
        else:
            print(error.code, file=sys.stderr)
    except BaseException:
        traceback.print_exc()
    finally:
        try:
            threading._shutdown()
            atexit._run_exitfuncs()
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(code)


def _enter(request: dict[str, Any], descriptors: list[int]) -> None:
    """Take on the streams, session, network namespace, directory and environment of the request."""
    *streams, namespace = descriptors
    _replace_streams(streams)
    if request["new_session"]:
        os.setsid()
    is_same = os.path.samestat(os.fstat(namespace), os.stat("/proc/self/ns/net"))  # noqa: PTH116
    if not is_same and _LIBC.setns(namespace, _CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "failed to enter the network namespace")
    for descriptor in descriptors:
        os.close(descriptor)
    os.chdir(request["cwd"])
    os.environ.clear()
    os.environ.update(request["environment"])
    time.tzset()
    sys.stdin = sys.__stdin__ = open(0, closefd=False)  # noqa: SIM115
    sys.stdout = sys.__stdout__ = open(1, "w", errors=sys.stdout.errors, closefd=False)  # noqa: SIM115
    sys.stderr = sys.__stderr__ = open(2, "w", buffering=1, errors=sys.stderr.errors, closefd=False)  # noqa: SIM115


def _replace_streams(streams: list[int]) -> None:
    for number, descriptor in enumerate(streams):
        os.dup2(descriptor, number)


def _fork_own_server() -> None:
    """Give this process a preloaded child, while it has no threads and no state. The child inherits its namespace."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    if not _fork():
        # Other processes wait for the end of the parent's pipes and sockets, so this process must not keep them open.
        ours.close()
        with open(os.devnull, "r+") as devnull:
            _replace_streams([devnull.fileno()] * 3)
        os.closerange(3, theirs.fileno())
        os.closerange(theirs.fileno() + 1, os.sysconf("SC_OPEN_MAX"))
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        _serve(theirs)
    theirs.close()
    popen.install([popen.Connection(lambda: ours, os.environ)])


def main() -> NoReturn:
    getproctitle()  # finds the memory for titles, which is possible only before the environment changes
    gc.disable()
    hide_pandas()
    for module in (*MODULES, *_INSTANCE_MODULES):
        importlib.import_module(module)
    gc.collect()
    gc.freeze()
    gc.enable()
    _serve(socket.socket(fileno=os.dup(0)))


if __name__ == "__main__":
    main()
