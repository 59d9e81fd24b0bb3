"""Start the two scratch servers, and exchange bytes with them without converting character sets."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pymysql
from pymysql.constants import CLIENT

from tests.rig.observation import CONNECTION_LOST_ERRORS
from tests.rig.servers import SQL_MODE, TIMESTAMP
from tests.support.cluster import PASSWORD, Cluster
from tests.support.mysql_server import TunedMySqlServer, temporary_mysql
from tests.support.mysql_test.parser import ENCODING
from tests.support.mysql_test.rows import Rows

_MYSQL_OPTIONS = (
    *TunedMySqlServer.configuration, "--skip-log-bin", "--performance-schema=OFF", "--innodb-doublewrite=OFF",
    "--innodb-flush-method=nosync", "--innodb-sync-spin-loops=0", "--secure-file-priv=NULL", "--local-infile=0",
    # A commit must reach the operating system to survive a restart after a timeout.
    "--innodb-flush-log-at-trx-commit=2",
    # With several threads, ALTER TABLE numbers the rows of a new AUTO_INCREMENT column in a random order.
    "--innodb-parallel-read-threads=1",
)  # fmt: skip
_SYSTEM_DATABASES = (b"information_schema", b"mysql", b"performance_schema", b"sys")
_SETUP_TIMEOUT_S = 120


@dataclass
class Answer:
    """An answer has the rows of each result set, and the column names of the last one."""

    results: list[Rows] = field(default_factory=list)
    columns: list[str] = field(default_factory=list)
    warnings: int = 0
    error: int = 0
    message: str = ""

    @property
    def rows(self) -> Rows:
        return [row for result in self.results for row in result]

    @property
    def lost(self) -> bool:
        return self.error in CONNECTION_LOST_ERRORS


class Client:
    """A client has one session on a scratch server. `restart` kills that server, starts it, and returns its port."""

    def __init__(self, port: int, restart: Callable[[], int], timeout_s: float) -> None:
        self._port, self._restart, self._timeout_s = port, restart, timeout_s
        self._settings: tuple[str, ...] = ()
        self._connection = self._connect(timeout_s)

    def _connect(self, timeout_s: float) -> pymysql.connections.Connection:
        connection = pymysql.connect(
            host="127.0.0.1", port=self._port, user="admin", password=PASSWORD, autocommit=True, conv={},
            use_unicode=False, client_flag=CLIENT.MULTI_STATEMENTS, read_timeout=timeout_s, write_timeout=timeout_s,
        )  # fmt: skip
        connection.encoding = ENCODING
        return connection

    def reset(self, *settings: str) -> None:
        """Leave only an empty database `test`, and open a session that begins with the statements `settings`."""
        self._settings = settings
        self.close()
        with self._connect(_SETUP_TIMEOUT_S) as connection, connection.cursor() as cursor:
            cursor.execute("SET foreign_key_checks = 0")
            cursor.execute("SHOW DATABASES")
            for (name,) in cursor.fetchall():
                if name not in _SYSTEM_DATABASES:
                    cursor.execute(b"DROP DATABASE `%s`" % name.replace(b"`", b"``"))
        self._open_session()

    def recover(self) -> None:
        """Open a new session. If the old one was lost, restart the server, which may still be running the statement."""
        if not self._connection.open:
            self._port = self._restart()
        self.close()
        self._open_session()

    def _open_session(self) -> None:
        self._connection = self._connect(self._timeout_s)
        for sql in (
            "CREATE DATABASE IF NOT EXISTS test",
            "USE test",
            "SET NAMES utf8mb4 COLLATE utf8mb4_0900_ai_ci",
            # MySQL's test runner uses this time zone.
            f"SET time_zone = '+03:00', sql_mode = '{SQL_MODE}', timestamp = {TIMESTAMP}",
            *self._settings,
        ):
            self._connection.query(sql)

    def run(self, sql: str) -> Answer:
        """Return the answer to `sql`. A timeout closes the connection, and so gives a lost answer."""
        if not self._connection.open:
            return Answer(error=CONNECTION_LOST_ERRORS[0], message="The connection is closed")
        answer, cursor = Answer(), self._connection.cursor()
        try:
            cursor.execute(sql.encode(ENCODING))
            while True:
                answer.warnings += cursor.warning_count
                if cursor.description:
                    answer.columns = [column[0] for column in cursor.description]
                    answer.results.append(list(cursor.fetchall()))
                if not cursor.nextset():
                    return answer
        except pymysql.MySQLError as error:
            number = error.args[0] if self._connection.open else CONNECTION_LOST_ERRORS[1]
            return Answer(error=number, message=str(error.args[-1]))

    def close(self) -> None:
        if self._connection.open:
            self._connection.close()


@contextmanager
def start_servers(timeout_s: float) -> Iterator[tuple[Client, Client]]:
    """Yield a client of a new cluster and a client of a new MySQL."""
    with (
        temporary_mysql(_MYSQL_OPTIONS) as mysql,
        tempfile.TemporaryDirectory(prefix="mysql-test-") as directory,
        closing(Cluster(Path(directory), readers=0)) as cluster,
    ):

        def restart_cluster() -> int:
            cluster.kill_everything()
            cluster.start()
            return cluster.endpoints["cluster"][1]

        def restart_mysql() -> int:
            mysql.restart()
            return mysql.port

        # With the same account on both servers, views and routines have the same definer.
        mysql.query(f"CREATE USER admin IDENTIFIED BY '{PASSWORD}'")
        mysql.query("GRANT ALL ON *.* TO admin")
        cluster.start()
        with (
            closing(Client(cluster.endpoints["cluster"][1], restart_cluster, timeout_s)) as ours,
            closing(Client(mysql.port, restart_mysql, timeout_s)) as reference,
        ):
            yield ours, reference
