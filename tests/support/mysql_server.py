"""Run a private MySQL 8.0 server: the oracle of comparisons and the first peer of benchmarks."""

from __future__ import annotations

import getpass
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pymysql

from aurora_mysql.cluster.config import load_config
from aurora_mysql.cluster.membership import free_port
from tests.support.cluster import ROOT, wait_for

PACKAGES = ("mysql-server=8.0", "mysql-client=8.0")
_TIME_ZONES = Path("/usr/share/zoneinfo")


def find_programs() -> Path:
    """Return the directory that has `mysqld`, after installing it from conda-forge if necessary.

    The installation is `$MYSQL_PREFIX`, or `.mysql` in the checkout. Raises RuntimeError if it is missing and there
    is no micromamba.
    """
    prefix = Path(os.environ.get("MYSQL_PREFIX") or ROOT / ".mysql")
    if not (prefix / "bin" / "mysqld").exists():
        if shutil.which("micromamba") is None:
            raise RuntimeError(f"no MySQL in {prefix}: install micromamba, or set MYSQL_PREFIX to a MySQL 8.0")
        subprocess.run(["micromamba", "create", "-qy", "-p", str(prefix), "-c", "conda-forge", *PACKAGES], check=True)
    return prefix / "bin"


class MySqlServer:
    """Run `mysqld` in `directory` on a free loopback port, with the user root and no password.

    Every commit is synced, and the buffer pool is as large as an instance's row store. `options` are further
    arguments of `mysqld`. The caller ends the server with :meth:`close`.
    """

    def __init__(self, directory: Path, *, options: Sequence[str] = ()) -> None:
        self._directory, self._options = directory, options
        self._process: subprocess.Popen[bytes] | None = None
        self.port = 0

    @property
    def process_id(self) -> int | None:
        return None if self._process is None else self._process.pid

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def start(self) -> None:
        programs = find_programs()
        self._directory.mkdir(parents=True)
        command = [
            str(programs / "mysqld"),
            "--no-defaults",
            f"--user={getpass.getuser()}",
            f"--datadir={self._directory / 'data'}",
            # conda-forge's build defaults to utf8mb3, unlike Oracle's.
            "--character-set-server=utf8mb4",
            "--collation-server=utf8mb4_0900_ai_ci",
        ]
        subprocess.run([*command, "--initialize-insecure"], check=True, capture_output=True)
        self.port = free_port("127.0.0.1")
        command += [
            f"--socket={self._directory / 'socket'}",
            f"--port={self.port}",
            "--bind-address=127.0.0.1",
            "--mysqlx=OFF",
            "--innodb-flush-log-at-trx-commit=1",
            "--sync-binlog=1",
            f"--innodb-buffer-pool-size={load_config(None).row_store_bytes}",
            "--log-bin-trust-function-creators=1",
            "--local-infile=1",
            "--max-connections=500",
            *self._options,
        ]
        self._run(command)
        self._load_time_zones(programs)

    def restart(self) -> None:
        """Kill the server and start it again on its stored data."""
        assert self._process is not None
        self._process.kill()
        self._process.wait()
        self._run(self._process.args)

    def _run(self, command: Any) -> None:
        with (self._directory / "log").open("wb") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT)
        wait_for(self._is_ready, 120, "MySQL to answer")

    def _is_ready(self) -> bool:
        assert self._process is not None
        if self._process.poll() is not None:
            raise RuntimeError(f"mysqld ended: {(self._directory / 'log').read_text()[-2000:]}")
        try:
            self.query("SELECT 1")
        except pymysql.err.OperationalError:
            return False
        return True

    def _load_time_zones(self, programs: Path) -> None:
        """Fill the time zone tables, which conda-forge's build leaves empty."""
        converter = [str(programs / "mysql_tzinfo_to_sql"), str(_TIME_ZONES)]
        script = subprocess.run(converter, check=True, capture_output=True).stdout
        client = [str(programs / "mysql"), "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-uroot", "mysql"]
        subprocess.run(client, input=b"SET sql_log_bin = 0;\n" + script, check=True, capture_output=True)

    def connect(self, **options: Any) -> pymysql.connections.Connection:
        return pymysql.connect(host="127.0.0.1", port=self.port, user="root", autocommit=True, **options)

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        with self.connect() as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall())

    def close(self) -> None:
        if self._process is not None and self._process.poll() is None:
            self._process.terminate()
            try:
                self._process.wait(30)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait(10)
