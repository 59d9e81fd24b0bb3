"""Run a machine's sidecar processes: the storage service, the gateway and etcd.

Like instances, they keep serving without the supervisor, and the next supervisor adopts them.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import subprocess
import time
from collections.abc import Callable, Sequence

from aurora_mysql.cluster.fleet.standby import Standby
from aurora_mysql.cluster.members.child_process import InstanceProcess
from aurora_mysql.cluster.members.failover import RestartBackoff
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.util.subprocesses import module_command

log = logging.getLogger(__name__)

STORAGE, GATEWAY, ETCD = SIDECARS = ("machine.storage", "machine.gateway", "machine.etcd")
#: A process found stopped in this many consecutive checks is replaced. Unlike a timer, this tolerates a paused
#: supervisor.
_MAX_STOPPED_CHECKS = 20
_KILL_TIMEOUT_S = 2.0


def build_command(name: str, directory: DataDir) -> list[str]:
    """Return the command of the storage service or the gateway."""
    return module_command("aurora_mysql.cluster.fleet.helper_main", name, f"--data-dir={directory.root}")


class Sidecar:
    """One sidecar process.

    Its owner calls :meth:`ensure_running` after `on_exit`, about once a second, and more often unless it is steady.

    Attributes:
        exits: how often the current command has exited unexpectedly. The owner resets it once the process works.
    """

    def __init__(self, name: str, directory: DataDir, on_exit: Callable[[], None] = lambda: None) -> None:
        self._name, self._directory = name, directory
        self._on_exit = on_exit
        process_info = directory.find_process(name)
        self._process = None if process_info is None else self._watch(process_info["pid"])
        self._command: list[str] = [] if process_info is None else process_info["command"]
        self._child: subprocess.Popen[bytes] | None = None
        self._backoff, self._not_before_s, self._stopped_checks = RestartBackoff(max_s=2.0), 0.0, 0
        self._standby: Standby | None = None
        #: A process that started now could not bind the address of the one that is being killed.
        self._is_exiting = False
        self._is_wanted = False
        self.exits = 0

    @property
    def is_running(self) -> bool:
        return self._process is not None

    @property
    def is_steady(self) -> bool:
        """True if the last check found the process running, or rightly absent."""
        return not self._stopped_checks and self.is_running == self._is_wanted

    def _watch(self, pid: int) -> InstanceProcess | None:
        process = InstanceProcess.adopt(pid)
        if process is not None:
            process.on_exit = self._on_exit
        return process

    async def ensure_running(self, command: Sequence[str] | None) -> bool:
        """Keep `command` running, or stop the process for None. Return True if this call started it."""
        self._is_wanted = command is not None
        process = self._process
        if process is not None:
            self._stopped_checks = self._stopped_checks + 1 if process.is_stopped() else 0
            if process.exited.is_set() or self._stopped_checks > _MAX_STOPPED_CHECKS:
                log.warning("%s (pid %d) has exited or is stopped", self._name, process.pid)
                self.exits += 1
                self._not_before_s = time.monotonic() + self._backoff.next_delay_s(time.monotonic() - process.started_s)
            elif self._command == command:
                return False
            await self.kill()
        if command is None or self._is_exiting or time.monotonic() < self._not_before_s:
            return False
        try:
            self._start(list(command))
        except OSError as error:
            log.error("%s can't be started: %s", self._name, error)
            self._not_before_s = time.monotonic() + 10
        return self._process is not None

    async def prepare(self, command: Sequence[str]) -> None:
        """Load the process that the next start uses, while the current one serves. Raises ControlError or OSError."""
        standby = Standby(command, self._directory.log(self._name))
        try:
            await standby.wait_until_loaded()
        except BaseException:
            standby.discard()
            raise
        if self._standby is not None:
            self._standby.discard()
        self._standby = standby

    def _start(self, command: list[str]) -> None:
        standby, self._standby = self._standby, None
        if standby is not None and standby.child.poll() is None:
            standby.activate()
            self._child = standby.child
        else:
            with self._directory.log(self._name).open("ab") as log_file:
                self._child = subprocess.Popen(
                    command, stdin=subprocess.DEVNULL, stdout=log_file, stderr=log_file, start_new_session=True
                )
        if command != self._command:
            self.exits = 0
        self._command, self._process = command, self._watch(self._child.pid)
        self._directory.register_process(self._name, 0, self._child.pid, command=command)

    def abandon(self) -> None:
        """Stop watching a process that will exit on its own, so that a replacement is started."""
        if self._process is not None:
            self._process.release()
        self._process = None
        self._on_exit()

    async def kill(self) -> None:
        process, self._process, child = self._process, None, self._child
        if process is not None:
            self._is_exiting = True
            process.signal(signal.SIGKILL)  # safe, because everything that a sidecar acknowledged is durable
            try:
                await asyncio.wait_for(process.exited.wait(), _KILL_TIMEOUT_S)
            except TimeoutError:
                log.warning(
                    "%s (pid %d) did not exit after SIGKILL; its disk may be unresponsive", self._name, process.pid
                )
                process.release()
            finally:
                self._is_exiting = False
        if child is not None:
            child.poll()
        elif process is not None:
            with contextlib.suppress(ChildProcessError):  # an adopted process is a child only after a re-exec
                os.waitpid(process.pid, os.WNOHANG)
        self._stopped_checks = 0
