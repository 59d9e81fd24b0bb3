"""The file run/waiting says why a machine of `[machines] peers` has not started its supervisor yet."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.util.durable_files import write_durably


class WaitingReason:
    """Reads and writes the file. Methods raise OSError."""

    def __init__(self, directory: DataDir) -> None:
        self._directory = directory
        self._path = directory.run / "waiting"

    @contextmanager
    def published(self) -> Iterator[None]:
        """Register this process as the supervisor, without a control port, so that `status` and `stop` find it."""
        self.write("the peers have not answered yet")
        self._directory.register_process("supervisor", 0)
        try:
            yield
        finally:
            (self._directory.run / "supervisor.json").unlink(missing_ok=True)
            self._path.unlink(missing_ok=True)

    def write(self, reason: str) -> None:
        write_durably(self._path, reason.encode(errors="replace"))

    def read(self) -> str:
        """Return the reason, or an empty string if no process waits."""
        process = self._directory.find_process("supervisor")
        if process is None or process["control_port"]:
            return ""
        try:
            return self._path.read_bytes().decode()
        except FileNotFoundError:
            return ""
