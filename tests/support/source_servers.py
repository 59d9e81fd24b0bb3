"""Run MySQL and MariaDB servers as the sources or replicas of replication and migration tests."""

from __future__ import annotations

import getpass
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pymysql
import pytest

from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import ROOT
from tests.support.mariadb import MariaDb
from tests.support.mysql_server import MISSING, MISSING_84, MySql84Server, MySqlServer, find_programs
from tests.support.peer_server import WITHOUT_SYNCS, PeerServer

#: Every kind of server, as the parameters of a test.
KINDS = ("mysql", "mariadb", pytest.param("newest", marks=pytest.mark.exhaustive))
#: Initialised data directories are kept here, because copying one is much faster than creating it.
_TEMPLATES = ROOT / ".pytest_cache" / "source-servers"
_MYSQL_STORAGE = ("--innodb-redo-log-capacity=32M", "--innodb-doublewrite=OFF")
_MARIADB_STORAGE = ("--innodb-log-file-size=32M",)
_MYSQL_OPTIONS = ("--mysqlx=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--innodb-log-writer-threads=OFF")


def find_mysql_program(name: str) -> Path:
    """Return the path of a program of MySQL 8.0, such as mysqlbinlog, or skip the test."""
    if not MySqlServer.available():
        pytest.skip(MISSING)
    return find_programs() / name


def _find_server_program(kind: str) -> Path:
    if kind == "mysql":
        return find_mysql_program("mysqld")
    if kind == "mysql84":
        if not MySql84Server.available():
            pytest.skip(MISSING_84)
        return find_programs("8.4") / "mysqld"
    if kind == "mariadb":
        if not MariaDb.available():
            pytest.skip("not installed: mariadb-server")
        return Path(str(shutil.which("mariadbd")))
    assert kind == "newest", kind
    program = Path(os.environ.get("NEWEST_MYSQL_PREFIX") or ROOT / ".mysql-newest") / "bin" / "mysqld"
    if not program.exists():
        pytest.skip("needs the newest MySQL: set NEWEST_MYSQL_PREFIX")
    return program


class SourceServer(PeerServer):
    """A server with a row-format binary log and GTIDs. Its server id is its port, and `user` has every privilege.

    Commits are written but not synced, so they survive :meth:`kill`.
    """

    user = "source_admin"
    password = "source-secret"

    def __init__(self, kind: str, directory: Path, *options: str) -> None:
        super().__init__(directory, options=options)
        self.name = self.kind = kind
        self._program = _find_server_program(kind)
        #: These options can't change after the data directory is initialised.
        self._fixed_options = [option for option in options if option.startswith("--lower-case-table-names")]

    @staticmethod
    def available() -> bool:
        return MySqlServer.available()

    def _initialise(self, arguments: list[str]) -> list[str]:
        template = _TEMPLATES / f"{self.kind}-{self._program.stat().st_mtime_ns}{''.join(self._fixed_options)}"
        if not template.exists():
            self._create_template(template)
        # auto.cnf has the server's UUID.
        shutil.copytree(template, self._directory / "data", ignore=shutil.ignore_patterns("auto.cnf"))
        own_options = _MARIADB_STORAGE if self.kind == "mariadb" else (*_MYSQL_STORAGE, *_MYSQL_OPTIONS)
        return [str(self._program), *arguments, *own_options]

    def _create_template(self, template: Path) -> None:
        _TEMPLATES.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=_TEMPLATES) as directory:
            data = Path(directory) / "data"
            arguments = [*_build_arguments(data), *self._fixed_options]
            if self.kind == "mariadb":
                command = ["mariadb-install-db", *arguments, *_MARIADB_STORAGE, "--skip-test-db"]
            else:
                command = [str(self._program), *arguments, *_MYSQL_STORAGE, *WITHOUT_SYNCS, "--initialize-insecure"]
            subprocess.run(command, check=True, capture_output=True)
            try:
                data.rename(template)
            except OSError:
                if not template.exists():  # otherwise another process was faster
                    raise

    def start(self) -> None:
        """Start the server. After :meth:`kill`, it has the same port and data."""
        if self._process is not None:
            self._run(self._process.args)
            return
        self._directory.mkdir(parents=True, exist_ok=True)
        command = self._initialise(_build_arguments(self._directory / "data"))
        self.port = free_port("127.0.0.1")
        script = self._directory / "init.sql"
        script.write_text(
            "SET sql_log_bin = 0;\n"
            f"CREATE USER IF NOT EXISTS {self.user} IDENTIFIED BY '{self.password}';\n"
            f"GRANT ALL ON *.* TO {self.user} WITH GRANT OPTION;\n"
        )
        collation = "utf8mb4_general_ci" if self.kind == "mariadb" else "utf8mb4_0900_ai_ci"
        command += [
            "--socket=socket",
            f"--port={self.port}",
            f"--server-id={self.port}",
            f"--init-file={script}",
            "--bind-address=127.0.0.1",
            "--skip-name-resolve",
            "--log-bin=binlog",
            "--relay-log=relay",
            "--binlog-format=ROW",
            "--character-set-server=utf8mb4",
            f"--collation-server={collation}",
            "--innodb-flush-log-at-trx-commit=2",
            "--sync-binlog=0",
            "--log-bin-trust-function-creators=1",
            "--local-infile=1",
        ]
        self._run([*command, *self._options])

    def connect(self, database: str | None = None, **options: Any) -> pymysql.connections.Connection:
        defaults = {"user": self.user, "password": self.password, "autocommit": True}
        return pymysql.connect(host="127.0.0.1", port=self.port, database=database, **{**defaults, **options})

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def close(self) -> None:
        """Kill the server and delete its data."""
        self.kill()
        shutil.rmtree(self._directory / "data", ignore_errors=True)


def _build_arguments(data: Path) -> list[str]:
    return ["--no-defaults", f"--user={getpass.getuser()}", f"--datadir={data}"]


@contextmanager
def run_source(kind: str, directory: Path, *options: str) -> Iterator[SourceServer]:
    """Run a "mysql", "mysql84", "newest" or "mariadb" server, or skip the test. `options` override the defaults."""
    with closing(SourceServer(kind, directory.absolute(), *options)) as server:
        server.start()
        yield server
