"""The supervisor's handle on a process that it started or adopted. It watches and signals it through a pidfd."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Callable

from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.failover import Activity
from aurora_mysql.cluster.process.pidfd import open_pidfd, send_signal
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError

#: This signal makes an instance dump the stack of every thread to its log, even while it is busy.
DUMP_STACKS_SIGNAL = signal.SIGUSR1
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


class InstanceProcess:
    """A started or adopted process. `exited` is set as soon as the process exits, without polling."""

    def __init__(self, pid: int, forks: ForkServer | None = None) -> None:
        self.pid = pid
        self.started_s = time.monotonic()
        self.exited = asyncio.Event()
        self.on_exit: Callable[[], None] = lambda: None
        self._forks = forks
        self._pidfd: int | None = None
        try:
            self._pidfd = open_pidfd(pid)
        except ProcessLookupError:
            if forks is None:
                raise
            self.exited.set()  # it has already exited, and the fork server has its exit code
        else:
            asyncio.get_running_loop().add_reader(self._pidfd, self._on_exit)

    @classmethod
    async def start(
        cls, forks: ForkServer, directory: DataDir, instance_id: str, root: RootKey | None = None
    ) -> InstanceProcess:
        """Start an instance in a new session, so that it survives the supervisor and its terminal.

        The root key of an encrypted cluster is passed only on standard input.

        Raises:
            ConfigError: the instance can't be started.
        """
        arguments = ["--data-dir", str(directory.root), "--id", instance_id]
        try:
            with directory.log(instance_id).open("ab") as log_file:
                pid = await forks.fork(arguments, log_file, b"\n" if root is None else root.to_line())
            return cls(pid, forks)
        except OSError as error:
            raise ConfigError(f"instance {instance_id} can't be started: {error}") from None

    @classmethod
    def adopt(cls, pid: int) -> InstanceProcess | None:
        """Watch a running process. Return None if it has exited."""
        try:
            return cls(pid)
        except ProcessLookupError:
            return None

    def signal(self, number: int) -> None:
        """Signal exactly this process (never a later one with its pid)."""
        if self._pidfd is not None:
            with contextlib.suppress(ProcessLookupError):
                send_signal(self._pidfd, number)

    def is_stopped(self) -> bool:
        """Return whether a signal or a debugger has stopped the process. This costs far less than :meth:`activity`."""
        stat = _read_stat(f"/proc/{self.pid}/stat")
        return stat is not None and stat[0] in "Tt"

    def activity(self) -> Activity:
        """Sample the process's scheduling state from proc(5). A process that has exited shows no activity."""
        loop, threads = _read_stat(f"/proc/{self.pid}/task/{self.pid}/stat"), f"/proc/{self.pid}/task"
        if loop is None:
            return Activity()
        process = _read_stat(f"/proc/{self.pid}/stat") or loop
        is_runnable = loop[0] == "R"
        if not is_runnable:
            with contextlib.suppress(FileNotFoundError):  # it has exited
                others = (_read_stat(f"{threads}/{thread}/stat") for thread in os.listdir(threads))
                is_runnable = any(stat is not None and stat[0] == "R" for stat in others)
        return Activity(process[0] in "Tt", is_runnable, loop[0] == "R", process[1], loop[1])

    def read_usage(self) -> tuple[float, int] | None:
        """Return the process's CPU seconds and resident bytes, or None if it has exited."""
        stat = _read_stat(f"/proc/{self.pid}/stat")
        try:
            with open(f"/proc/{self.pid}/statm") as file:
                resident_bytes = int(file.read().split()[1]) * _PAGE_BYTES
        except (FileNotFoundError, ProcessLookupError):
            return None
        return None if stat is None or self.exited.is_set() else (stat[1], resident_bytes)

    def kill(self) -> None:
        self.signal(signal.SIGKILL)

    def _on_exit(self) -> None:
        if self._pidfd is None:
            return
        asyncio.get_running_loop().remove_reader(self._pidfd)
        os.close(self._pidfd)
        self._pidfd = None
        self.exited.set()
        self.on_exit()

    async def exit_code(self) -> int | None:
        """Return the exit code of the exited process, or None if it was adopted."""
        return None if self._forks is None else await self._forks.exit_code(self.pid)

    def abandon(self) -> None:
        """Stop watching the process and treat it as exited, although it keeps running."""
        self.release()
        self._forks = None
        self.exited.set()

    def release(self) -> None:
        """Stop watching the process without killing it."""
        if self._pidfd is not None:
            asyncio.get_running_loop().remove_reader(self._pidfd)
            os.close(self._pidfd)
            self._pidfd = None


def _read_stat(path: str) -> tuple[str, float] | None:
    """Return the state letter and CPU seconds of a process or thread, or None if it has exited."""
    try:
        with open(path, "rb", buffering=0) as file:
            fields = file.read().rpartition(b")")[2].decode().split()
    except (FileNotFoundError, ProcessLookupError):
        return None
    return fields[0], (int(fields[11]) + int(fields[12])) / _TICKS_PER_S
