"""Run a private MySQL 8.0 server: the oracle of comparisons and the first peer of benchmarks."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from tests.support.cluster import ROOT
from tests.support.peer_server import WITHOUT_SYNCS, PeerServer
from tests.support.prepare import run_prepare

#: The reason for skipping a test that needs MySQL.
MISSING = "needs MySQL 8.0: run scripts/test --system with micromamba on the PATH, or set MYSQL_PREFIX"
_TIME_ZONES = Path("/usr/share/zoneinfo")


def _prefix() -> Path:
    return Path(os.environ.get("MYSQL_PREFIX") or ROOT / ".mysql")


def find_programs() -> Path:
    """Return the directory that has `mysqld`, after installing it from conda-forge if necessary.

    The installation is `$MYSQL_PREFIX`, or `.mysql` in the checkout. Raises RuntimeError if it is missing and there
    is no micromamba.
    """
    prefix = _prefix()
    if not (prefix / "bin" / "mysqld").exists():
        if shutil.which("micromamba") is None:
            raise RuntimeError(f"no MySQL in {prefix}: install micromamba, or set MYSQL_PREFIX to a MySQL 8.0")
        run_prepare('install_mysql "$2"', prefix)
    return prefix / "bin"


class MySqlServer(PeerServer):
    """Run `mysqld` with utf8mb4 as its character set and with the time zone tables loaded."""

    name = "MySQL"

    @staticmethod
    def available() -> bool:
        return (_prefix() / "bin" / "mysqld").exists() and _TIME_ZONES.is_dir()

    def _initialise(self, arguments: list[str]) -> list[str]:
        command = [
            str(find_programs() / "mysqld"),
            *arguments,
            # conda-forge's build defaults to utf8mb3, unlike Oracle's.
            "--character-set-server=utf8mb4",
            "--collation-server=utf8mb4_0900_ai_ci",
        ]
        subprocess.run([*command, "--initialize-insecure"], check=True, capture_output=True)
        return [*command, "--mysqlx=OFF"]

    def start(self) -> None:
        super().start()
        if self._needs_time_zones:
            self._load_time_zones(find_programs())

    def _load_time_zones(self, programs: Path) -> None:
        """Fill the time zone tables, which conda-forge's build leaves empty."""
        converter = [str(programs / "mysql_tzinfo_to_sql"), str(_TIME_ZONES)]
        script = subprocess.run(converter, check=True, capture_output=True).stdout
        client = [str(programs / "mysql"), "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-uroot", "mysql"]
        subprocess.run(client, input=b"SET sql_log_bin = 0;\n" + script, check=True, capture_output=True)


class TunedMySqlServer(MySqlServer):
    """Run MySQL without the log threads and the spinning that waste a small machine's CPU time."""

    name = "MySQL, tuned"
    configuration = ("--innodb-log-writer-threads=OFF", "--innodb-log-spin-cpu-pct-hwm=0")


@contextmanager
def temporary_mysql(options: Sequence[str] = ()) -> Iterator[MySqlServer]:
    """Run a MySQL that doesn't sync its commits, in a temporary directory."""
    with (
        tempfile.TemporaryDirectory(prefix="mysql-") as directory,
        closing(MySqlServer(Path(directory) / "server", options=[*WITHOUT_SYNCS, *options])) as server,
    ):
        server.start()
        yield server
