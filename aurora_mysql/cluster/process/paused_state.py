"""Define the state that a supervisor exchanges with the small program that replaces it during a pause.

Both programs run in one process, so the descriptors stay open. Either may be of a later release than the other.
This module must import little, because a paused cluster consists of little more.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from aurora_mysql.network.firewall import Rule
from aurora_mysql.util.memory_files import create_memory_file
from aurora_mysql.util.subprocesses import module_command

if TYPE_CHECKING:
    from aurora_mysql.cluster.process.status_document import StatusDocument

#: Has the descriptor of a file in memory. A file on disk would show the rules of an encrypted cluster.
_VARIABLE = "AURORA_MYSQL_PAUSED_STATE"
_PAUSED_MODULE = "aurora_mysql.cluster.supervisor.paused_main"
#: Only commands read these managed settings (state/api_snapshots.py), so a snapshot resumes no cluster.
_UNUSED_SETTINGS = ("snapshots",)


@dataclass(slots=True)
class OpenListener:
    """The descriptors of a listening socket, and of the clients that were accepted from it but not read."""

    host: str
    port: int
    descriptor: int
    clients: list[int] = field(default_factory=list)


@dataclass(slots=True)
class PausedState:
    """The field names are part of the format.

    Attributes:
        command: the command line with which the manager has started the supervisor.
        module: the module that its fork server loads.
        rules: the security groups' rules by source.
        status: the status document of the paused cluster.
        fork_server: the pid and the descriptor of a fork server that was started for the resuming supervisor.
        bucket_interval_s: the time between two checks of the bucket.
        bucket_losses: what the last check of a pause has found missing. The cluster has already resumed for these.
    """

    command: list[str]
    module: str
    data_dir: str
    log_path: str
    log_bytes: int
    token: str
    control: OpenListener
    listeners: list[OpenListener]
    rules: dict[str, list[Rule]]
    settings_digest: str
    status: StatusDocument
    fork_server: list[int] = field(default_factory=list)
    bucket_interval_s: float = 240.0
    bucket_losses: list[str] = field(default_factory=list)

    @classmethod
    def receive(cls) -> PausedState | None:
        """Return the state that this process got from its previous program, if any."""
        if (descriptor := os.environ.pop(_VARIABLE, None)) is None:
            return None
        with open(int(descriptor), "rb") as file:
            saved = json.load(file)
        saved["control"] = OpenListener(**saved["control"])
        saved["listeners"] = [OpenListener(**listener) for listener in saved["listeners"]]
        state = cls(**{one.name: saved[one.name] for one in dataclasses.fields(cls) if one.name in saved})
        state._set_inheritable(False)
        return state

    def pause(self) -> NoReturn:
        """Replace this process with the program of a paused cluster. Raises OSError."""
        self._execute(module_command(_PAUSED_MODULE, f"--data-dir={self.data_dir}"))

    def resume(self) -> NoReturn:
        """Replace this process with the supervisor. Raises OSError."""
        self._execute(self.command)

    def _execute(self, command: Sequence[str]) -> NoReturn:
        with open(create_memory_file("paused-state", inheritable=True), "w+b") as file:
            file.write(json.dumps(dataclasses.asdict(self)).encode())
            file.seek(0)
            self._set_inheritable(True)
            try:
                os.execve(command[0], list(command), {**os.environ, _VARIABLE: str(file.fileno())})
            finally:
                self._set_inheritable(False)

    def _set_inheritable(self, is_inheritable: bool) -> None:
        sockets = [one for held in (self.control, *self.listeners) for one in (held.descriptor, *held.clients)]
        for descriptor in (*sockets, *self.fork_server[1:]):
            os.set_inheritable(descriptor, is_inheritable)


def compute_settings_digest(data_dir: Path) -> str:
    """Return a value that changes with the managed settings, and needs no key. Raises OSError."""
    digest = hashlib.sha256()
    for path in sorted(data_dir.glob("managed/*")):
        if path.suffix != ".tmp" and path.name not in _UNUSED_SETTINGS:
            digest.update(path.name.encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()
