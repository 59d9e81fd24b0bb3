"""This module drives a cluster that follows a source server."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pymysql
from pymysql.constants import CLIENT

from tests.support.cluster import Cluster, wait_for
from tests.support.source_servers import SourceServer


class Follower:
    """Pairs a cluster with its source. Scripts for the source run in the database `app`."""

    def __init__(self, cluster: Cluster, source: SourceServer) -> None:
        self.cluster, self.source = cluster, source

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        """Run a statement on the current writer. Setting up TLS would take most of the tests' time."""
        with self.cluster.connect(autocommit=True, ssl_disabled=True) as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall())

    def attach(self) -> None:
        """Give both sides an empty database, and point the stopped replica at the end of the source's log."""
        self.query("CALL mysql.rds_reset_external_source")
        for side in (self.source, self.cluster):
            side.query("DROP DATABASE IF EXISTS app")
            side.query("CREATE DATABASE app CHARSET utf8mb4 COLLATE utf8mb4_general_ci")
        self.query(f"SET GLOBAL gtid_purged = '{self.read_source_gtids()}'")
        self.change(
            f"SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {self.source.port}, SOURCE_USER = '{self.source.user}', "
            f"SOURCE_PASSWORD = '{self.source.password}', SOURCE_AUTO_POSITION = 1, SOURCE_CONNECT_RETRY = 0"
        )

    def change(self, options: str) -> None:
        self.query("STOP REPLICA")
        self.query(f"CHANGE REPLICATION SOURCE TO {options}")

    def write(self, script: str, **options: Any) -> None:
        with self.source.connect(
            "app", client_flag=CLIENT.MULTI_STATEMENTS, ssl_disabled=True, **options
        ) as connection:
            cursor = connection.cursor()
            cursor.execute(script.strip())
            while cursor.nextset():
                pass

    def read_source_gtids(self) -> str:
        name = "gtid_binlog_pos" if self.source.kind == "mariadb" else "gtid_executed"
        return str(self.source.query(f"SELECT @@global.{name}")[0][0])

    def read_source_position(self) -> tuple[Any, ...]:
        return self.source.query("SHOW BINARY LOGS")[-1][:2]

    def read_status(self, sql: str = "SHOW REPLICA STATUS") -> dict[str, Any]:
        with (
            self.cluster.connect(ssl_disabled=True) as connection,
            connection.cursor(pymysql.cursors.DictCursor) as cursor,
        ):
            cursor.execute(sql)
            return dict(cursor.fetchone() or {})

    def catch_up(self) -> None:
        file, offset = self.read_source_position()
        ((moves,),) = self.query(f"SELECT SOURCE_POS_WAIT('{file}', {offset}, 25)")
        if moves in (None, -1):
            status = self.read_status()
            raise AssertionError(status["Last_Error"] or status["Last_IO_Error"] or (file, offset, status))

    def wait_until_stopped(self) -> dict[str, Any]:
        wait_for(lambda: self.read_status()["Replica_SQL_Running"] == "No", 25, "replication to stop")
        return self.read_status()

    def assert_equal(self) -> None:
        self.catch_up()
        tables = self.source.query("SHOW TABLES FROM app")
        assert sorted(self.query("SHOW TABLES FROM app")) == sorted(tables)
        for (table,) in tables:
            sql = f"SELECT * FROM app.`{table}`"
            assert Counter(self.query(sql)) == Counter(self.source.query(sql)), table
