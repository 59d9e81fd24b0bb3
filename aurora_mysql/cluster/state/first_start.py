"""The file run/first-start exists until a cluster has been ready once. After a failed start, it has the reason."""

from __future__ import annotations

from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import write_durably


class FirstStart:
    """Reads and writes the file. Methods raise OSError."""

    def __init__(self, directory: DataDir) -> None:
        self._directory = directory
        self._path = directory.run / "first-start"

    def begin(self, state: ClusterState) -> bool:
        """Return True if the cluster has never been ready in this directory, and forget an earlier failure."""
        has_run = bool(state.last_writer) or any(
            path_checks.exists(self._directory.instance(spec.id)) for spec in state.members
        )
        if has_run and not path_checks.exists(self._path):
            return False
        write_durably(self._path, b"")
        return True

    def finish(self) -> None:
        self._path.unlink(missing_ok=True)

    def record_failure(self, reason: str) -> None:
        write_durably(self._path, reason.encode(errors="replace"))

    def read_failure(self) -> str:
        """Return why the last start has given up, or an empty string."""
        try:
            return self._path.read_bytes().decode()
        except FileNotFoundError:
            return ""
