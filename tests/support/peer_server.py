"""Run a private server of the MySQL family. MySQL and MariaDB differ only in how they are initialised."""

from __future__ import annotations

import getpass
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pymysql

from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import wait_for

#: Options for a server whose data is thrown away and whose speed is not measured.
WITHOUT_SYNCS = ("--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0")


class PeerServer(ABC):
    """Run a server in `directory` on a free loopback port, with the user root and no password.

    Every commit is synced, and the buffer pool is as large as an instance's row store. `options` are further
    arguments of the server. Without `needs_time_zones`, it may lack the named time zones, which take seconds to load.
    The caller ends the server with :meth:`close`.
    """

    name: str
    #: The arguments that distinguish a subclass's configuration.
    configuration: tuple[str, ...] = ()

    def __init__(self, directory: Path, *, options: Sequence[str] = (), needs_time_zones: bool = True) -> None:
        self._directory, self._options, self._needs_time_zones = directory, options, needs_time_zones
        self._process: subprocess.Popen[bytes] | None = None
        self.port = 0

    @staticmethod
    @abstractmethod
    def available() -> bool:
        """Return whether the server is installed."""

    @abstractmethod
    def _initialise(self, arguments: list[str]) -> list[str]:
        """Create the data directory that `arguments` name, and return the command that serves it."""

    @property
    def process_id(self) -> int | None:
        return None if self._process is None else self._process.pid

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def start(self) -> None:
        self._directory.mkdir(parents=True)
        command = self._initialise(
            ["--no-defaults", f"--user={getpass.getuser()}", f"--datadir={self._directory / 'data'}"]
        )
        self.port = free_port("127.0.0.1")
        command += [
            # The name is relative to the data directory, because a socket's path is limited to 107 bytes.
            "--socket=socket",
            f"--port={self.port}",
            "--bind-address=127.0.0.1",
            "--innodb-flush-log-at-trx-commit=1",
            "--sync-binlog=1",
            f"--innodb-buffer-pool-size={load_config(None).row_store_bytes}",
            "--log-bin-trust-function-creators=1",
            "--local-infile=1",
            "--max-connections=500",
            *self.configuration,
            *self._options,
        ]
        self._run(command)

    def restart(self) -> None:
        """Kill the server and start it again on its stored data."""
        assert self._process is not None
        self._process.kill()
        self._process.wait()
        self._run(self._process.args)

    def _run(self, command: Any) -> None:
        with (self._directory / "log").open("wb") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT)
        wait_for(self._is_ready, 120, f"{self.name} to answer")

    def _is_ready(self) -> bool:
        assert self._process is not None
        if self._process.poll() is not None:
            raise RuntimeError(f"{self.name} ended: {(self._directory / 'log').read_text()[-2000:]}")
        try:
            self.query("SELECT 1")
        except pymysql.err.OperationalError:
            return False
        return True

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
