"""Run a private MySQL 8.0 or 8.4 server: the oracle of comparisons and the first peer of benchmarks."""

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
MISSING_84 = "needs MySQL 8.4: run scripts/test --system with micromamba on the PATH, or set MYSQL_84_PREFIX"
#: For each version, the environment variable that names its installation, and the default folder in the checkout.
_INSTALLATIONS = {"8.0": ("MYSQL_PREFIX", ".mysql"), "8.4": ("MYSQL_84_PREFIX", ".mysql-8.4")}
_TIME_ZONES = Path("/usr/share/zoneinfo")


def _prefix(version: str) -> Path:
    variable, folder = _INSTALLATIONS[version]
    return Path(os.environ.get(variable) or ROOT / folder)


def find_programs(version: str = "8.0") -> Path:
    """Return the directory that has `mysqld`, after installing it from conda-forge if necessary.

    Raises RuntimeError if the installation is missing and there is no micromamba.
    """
    prefix = _prefix(version)
    if not (prefix / "bin" / "mysqld").exists():
        if shutil.which("micromamba") is None:
            raise RuntimeError(f"no MySQL in {prefix}: install micromamba, or set {_INSTALLATIONS[version][0]}")
        run_prepare('install_mysql "$2" "$3"', prefix, version)
    return prefix / "bin"


class MySqlServer(PeerServer):
    """Run `mysqld` with utf8mb4 as its character set and with the time zone tables loaded."""

    name = "MySQL"
    series = "8.0"

    @classmethod
    def available(cls) -> bool:
        return (_prefix(cls.series) / "bin" / "mysqld").exists() and _TIME_ZONES.is_dir()

    def _initialise(self, arguments: list[str]) -> list[str]:
        command = [
            str(find_programs(self.series) / "mysqld"),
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
            self._load_time_zones(find_programs(self.series))

    def _load_time_zones(self, programs: Path) -> None:
        """Fill the time zone tables, which conda-forge's build leaves empty."""
        converter = [str(programs / "mysql_tzinfo_to_sql"), str(_TIME_ZONES)]
        script = subprocess.run(converter, check=True, capture_output=True).stdout
        client = [str(programs / "mysql"), "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-uroot", "mysql"]
        subprocess.run(client, input=b"SET sql_log_bin = 0;\n" + script, check=True, capture_output=True)


class MySql84Server(MySqlServer):
    """Run MySQL 8.4, the oracle of engine version 8.4."""

    name = "MySQL 8.4"
    series = "8.4"


#: The oracle of each engine version.
SERVERS = {kind.series: kind for kind in (MySqlServer, MySql84Server)}


class TunedMySqlServer(MySqlServer):
    """Run MySQL without the log threads and the spinning that waste a small machine's CPU time."""

    name = "MySQL, tuned"
    configuration = ("--innodb-log-writer-threads=OFF", "--innodb-log-spin-cpu-pct-hwm=0")


@contextmanager
def temporary_mysql(options: Sequence[str] = (), kind: type[MySqlServer] = MySqlServer) -> Iterator[MySqlServer]:
    """Run a MySQL that doesn't sync its commits, in a temporary directory."""
    with (
        tempfile.TemporaryDirectory(prefix="mysql-") as directory,
        closing(kind(Path(directory) / "server", options=[*WITHOUT_SYNCS, *options])) as server,
    ):
        server.start()
        yield server
