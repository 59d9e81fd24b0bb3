"""Run a private MariaDB server: the second peer of benchmarks, and a source of dumps. It is not an oracle."""

from __future__ import annotations

import shutil
import subprocess

from tests.support.peer_server import PeerServer


class MariaDb(PeerServer):
    """Run `mariadbd` with its binary log on, as MySQL has it."""

    name = "MariaDB"

    @staticmethod
    def available() -> bool:
        return shutil.which("mariadbd") is not None and shutil.which("mariadb-install-db") is not None

    def _initialise(self, arguments: list[str]) -> list[str]:
        install = ["mariadb-install-db", *arguments, "--skip-test-db", "--auth-root-authentication-method=normal"]
        subprocess.run(install, check=True, capture_output=True)
        return ["mariadbd", *arguments, "--skip-name-resolve", "--log-bin=binlog", "--character-set-server=utf8mb4"]


class MariaDbWithoutBinlog(MariaDb):
    """Run `mariadbd` without its binary log, so that a commit needs one sync."""

    name = "MariaDB, no binlog"
    configuration = ("--skip-log-bin",)
