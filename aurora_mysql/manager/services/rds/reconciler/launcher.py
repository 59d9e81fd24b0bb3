"""Start a cluster's supervisor as a process that outlives the manager, and stop a cluster's processes."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import time

from aurora_mysql.cluster.commands.background import DETACHED_VARIABLE
from aurora_mysql.cluster.fleet.sidecars import STORAGE
from aurora_mysql.cluster.fleet.token_source import TOKEN_VARIABLE
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.data_dir import ROUTER, DataDir, is_process_running
from aurora_mysql.cluster.supervisor.shutdown import list_processes, stop_cluster
from aurora_mysql.manager.services.rds.reconciler.directory import find_config_path
from aurora_mysql.util.memory_files import create_memory_file
from aurora_mysql.util.subprocesses import module_command

#: These are meant for the home cluster.
_HIDDEN_VARIABLES = ("NOTIFY_SOCKET", "AURORA_MYSQL_ADMIN_PASSWORD", TOKEN_VARIABLE)
_TIMEOUT_S, _POLL_S = 60.0, 0.05
_MAX_ERROR_BYTES = 1 << 16
#: After a supervisor has exited with an error, the next one starts no sooner than this after the last start.
_CRASH_LOOP_INTERVAL_S = 5.0


def is_running(directory: DataDir) -> bool:
    """Return True if the cluster has a process other than its storage service, which may run alone for a backup."""
    return bool(set(list_processes(directory)) - {STORAGE})


async def stop_processes(directory: DataDir, timeout_s: float) -> None:
    """Return once a cluster's processes have exited. Raises ControlError, after killing them, if they take too long."""
    instances = [spec.id for spec in directory.load().members] if directory.exists() else []
    # The supervisor comes first, so that it replaces no process that is killed.
    running = [found for name in ("supervisor", ROUTER, *instances) if (found := directory.find_process(name))]
    try:
        await stop_cluster(directory, timeout_s)
        # A process removes its file in run/ some time before it exits.
        deadline_s = time.monotonic() + timeout_s
        while any(map(is_process_running, running)):
            if time.monotonic() > deadline_s:
                raise ControlError(f"a process did not exit within {timeout_s:g} s")
            await asyncio.sleep(_POLL_S)
    except ControlError:
        for process_info in filter(is_process_running, running):  # committed data survives this, as it does a crash
            with contextlib.suppress(ProcessLookupError):
                os.kill(process_info["pid"], signal.SIGKILL)
        raise


class Launcher:
    """Starts the supervisors of one cluster, and collects their exit status."""

    def __init__(self) -> None:
        self._child: subprocess.Popen[bytes] | None = None
        self._launched_s = 0.0

    def reap(self) -> int:
        """Return the exit code of the last supervisor, or 0 if there is none yet."""
        return (self._child and self._child.poll()) or 0

    async def launch(self, directory: DataDir) -> None:
        """Start a supervisor, and wait until it takes requests. Raises ControlError with the reason if it exits."""
        if self.reap() > 0:
            await asyncio.sleep(self._launched_s + _CRASH_LOOP_INTERVAL_S - time.monotonic())
        self._launched_s = time.monotonic()
        options = [
            f"--data-dir={directory.root}",
            f"--config={find_config_path(directory)}",
            "--listed-instances",
        ]
        environment = {name: value for name, value in os.environ.items() if name not in _HIDDEN_VARIABLES}
        # Unlike a pipe, a file in memory stays writable after the manager has exited.
        with open(create_memory_file("start-errors"), "rb") as errors:
            child = self._child = subprocess.Popen(
                module_command("aurora_mysql.cluster.cli", "start", "--must-exist", *options),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=errors,
                env={**environment, DETACHED_VARIABLE: "1"},
                start_new_session=True,
            )
            # Registered at once, so that `aurora-mysql stop` and the next manager find it while it is still loading.
            directory.register_process("supervisor", 0, child.pid)
            deadline_s = time.monotonic() + _TIMEOUT_S
            while not directory.find_control_port("supervisor"):
                if child.poll() is not None:
                    lines = os.pread(errors.fileno(), _MAX_ERROR_BYTES, 0).decode(errors="replace").splitlines()
                    raise ControlError(lines[-1] if lines else f"the supervisor exited with code {child.returncode}")
                if time.monotonic() > deadline_s:
                    raise ControlError(f"the supervisor takes no requests after {_TIMEOUT_S:g} s")
                await asyncio.sleep(_POLL_S)
