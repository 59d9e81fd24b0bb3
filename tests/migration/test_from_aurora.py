"""Test a migration from a MySQL server that is set up as Aurora's user guide describes Aurora MySQL 3."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pymysql
import pytest

from aurora_mysql.migration.client import Client, MigrationError, Server
from aurora_mysql.migration.following import read_position
from aurora_mysql.migration.rds import WriteCheck
from aurora_mysql.migration.state import Selection
from tests.migration.test_migrate import ENABLED_EVENTS, ITEMS, Pair, run
from tests.support.cluster import Cluster, wait_for
from tests.support.source_servers import SourceServer, run_source

pytestmark = pytest.mark.cluster

ADMIN = {"user": "admin", "password": "aurora's-secret"}
OPS = {"user": "ops", "password": "p"}
APP = {"user": "app", "password": "p"}
OPTIONS = ("--gtid-mode=OFF_PERMISSIVE", "--partial-revokes", "--activate-all-roles-on-login", "--event-scheduler")
SERVICE = """
    CREATE USER rdsadmin@localhost IDENTIFIED BY 'x', rdsrepladmin IDENTIFIED BY 'x';
    GRANT ALL ON *.* TO rdsadmin@localhost WITH GRANT OPTION;
    GRANT REPLICATION SLAVE ON *.* TO rdsrepladmin;
    CREATE ROLE rds_superuser_role, AWS_LOAD_S3_ACCESS, AWS_SELECT_S3_ACCESS, AWS_LAMBDA_ACCESS, AWS_SAGEMAKER_ACCESS,
        AWS_COMPREHEND_ACCESS;
    GRANT ALTER, APPLICATION_PASSWORD_ADMIN, ALTER ROUTINE, CONNECTION_ADMIN, CREATE, CREATE ROLE, CREATE ROUTINE,
        CREATE TEMPORARY TABLES, CREATE USER, CREATE VIEW, DELETE, DROP, DROP ROLE, EVENT, EXECUTE, INDEX, INSERT,
        LOCK TABLES, PROCESS, REFERENCES, RELOAD, REPLICATION CLIENT, REPLICATION SLAVE, ROLE_ADMIN, SET_USER_ID,
        SELECT, SHOW DATABASES, SHOW_ROUTINE, SHOW VIEW, TRIGGER, UPDATE, XA_RECOVER_ADMIN
        ON *.* TO rds_superuser_role WITH GRANT OPTION;
    CREATE USER admin IDENTIFIED WITH mysql_native_password BY "aurora's-secret" DEFAULT ROLE rds_superuser_role;
    CREATE TABLE mysql.rds_heartbeat2 (id INT PRIMARY KEY, value BIGINT);
    CREATE TABLE mysql.rds_configuration (name VARCHAR(100) PRIMARY KEY, value VARCHAR(100), description TEXT);
    INSERT INTO mysql.rds_configuration VALUES ('binlog retention hours', NULL, '');
    CREATE DEFINER = rdsadmin@localhost PROCEDURE mysql.rds_show_configuration() SELECT * FROM mysql.rds_configuration;
    CREATE DEFINER = rdsadmin@localhost PROCEDURE mysql.rds_set_configuration(n TEXT, v INT)
        UPDATE mysql.rds_configuration SET value = v WHERE name = n;
    CREATE USER iam IDENTIFIED BY 'x';
    CREATE USER rdsadmin@'127.0.0.1' IDENTIFIED BY 'x';
    GRANT ALL ON *.* TO rdsadmin@'127.0.0.1';
"""
APPLICATION = f"""
    CREATE DATABASE shop; USE shop; {ITEMS}
    CREATE FUNCTION twice(x INT) RETURNS INT DETERMINISTIC RETURN 2 * x;
    CREATE VIEW largest AS SELECT twice(MAX(d)) AS t FROM digit;
    CREATE TRIGGER scale BEFORE INSERT ON item FOR EACH ROW SET NEW.n = NEW.n * 10;
    CREATE EVENT running ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM digit;
    CREATE USER ops IDENTIFIED BY 'p', app IDENTIFIED BY 'p';
    GRANT rds_superuser_role, AWS_LAMBDA_ACCESS, AWS_LOAD_S3_ACCESS TO ops;
    SET DEFAULT ROLE AWS_LAMBDA_ACCESS, AWS_LOAD_S3_ACCESS TO ops;
    GRANT SELECT, INSERT, UPDATE ON shop.* TO app;
    GRANT SELECT ON `sh_p`.* TO iam;
"""
#: MySQL lacks the plugin, so CREATE USER can't name it.
USE_IAM = "UPDATE mysql.user SET plugin = 'AWSAuthenticationPlugin', authentication_string = 'RDS' WHERE user = 'iam'"
HEARTBEAT = "INSERT INTO mysql.rds_heartbeat2(id, value) values (1,1) ON DUPLICATE KEY UPDATE value = value + 1"


@contextmanager
def write_heartbeats(source: SourceServer) -> Iterator[None]:
    """Log the service's own writes in both formats, far more often than it does."""
    done = threading.Event()

    def write() -> None:
        with source.connect(user="rdsadmin", password="x") as connection:
            while not done.wait(0.2):
                for log_format in ("STATEMENT", "ROW"):
                    connection.query(f"SET binlog_format = {log_format}")
                    connection.query(HEARTBEAT)

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            done.set()
    writer.result()


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    tmp_path = tmp_path_factory.mktemp("aurora")
    with run_source("mysql", tmp_path / "source", *OPTIONS) as source, closing(Cluster(tmp_path, readers=0)) as cluster:
        cluster.start()
        run(source, SERVICE)
        run(source, APPLICATION, **ADMIN)
        run(source, f"{USE_IAM}; FLUSH PRIVILEGES")
        with write_heartbeats(source):
            yield Pair(source, cluster)


def test_a_migration_works_as_auroras_administrator(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AURORA_MYSQL_SOURCE_PASSWORD", ADMIN["password"])
    source, cluster, url = pair.source, pair.cluster, f"mysql://admin@{pair.source.address}"
    role = "SHOW GRANTS FOR rds_superuser_role"
    pair.assert_equal(role)
    run(cluster, "CREATE ROLE rds_superuser_role")  # scripts for earlier releases do that

    report = pair.migrate("check", url)
    for text in ("binlog retention hours", "no way back", "--adopt-admin-password", "iam@% logs in with IAM"):
        assert text in report
    assert "ops@% doesn't get `AWS_LAMBDA_ACCESS`@`%`\n" in report
    run(source, "CALL mysql.rds_set_configuration('binlog retention hours', 72)", **ADMIN)
    run(source, "REVOKE RELOAD ON *.* FROM rds_superuser_role")  # Aurora may refuse FLUSH TABLES WITH READ LOCK
    cutover = ("cutover", "--adopt-admin-password", "--timeout=30s")
    with pair.keep_writing(**APP):
        assert "binlog retention hours" not in pair.migrate(url)
        pair.migrate("compare")
        assert "no way back to Aurora" in pair.migrate(*cutover, "--way-back=127.0.0.1", code=1)
        assert "Set read_only to 1 in its parameter group" in pair.migrate(*cutover, "--force", code=1)
        assert "table shop.item has changed" in pair.migrate(*cutover, "--keep-writable", code=1)
    with source.connect(**APP, autocommit=False) as connection:
        connection.query("INSERT INTO shop.digit VALUES (-1)")
        assert "a transaction is open" in pair.migrate("cutover", "--keep-writable", "--timeout=2s", code=1)
        connection.commit()
    assert source.query(ENABLED_EVENTS) == [("running",)]

    run(source, "SET GLOBAL read_only = ON")  # as the parameter group does
    with source.connect(**OPS) as connection:
        connection.query("UPDATE shop.item SET n = 77 WHERE id = 2")
        assert "these sessions on the source: ops from 127.0.0.1" in pair.migrate(*cutover, code=1)
    pair.assert_equal("SELECT 1")  # the refusals have left the cluster's password
    wait_for(lambda: not source.query("SELECT 1 FROM information_schema.processlist WHERE user = 'ops'"), 10, "logout")
    output = pair.migrate(*cutover)
    assert "admin now has the source's password" in output and "admin@% is not copied" not in output

    total = "SELECT COUNT(*), SUM(id * n) FROM shop.item"
    assert run(cluster, total, **ADMIN) == source.query(total)
    assert run(cluster, ENABLED_EVENTS, **ADMIN) == [("running",)]
    run(cluster, "SET ROLE rds_superuser_role; CREATE TABLE shop.later (n INT)", **ADMIN)
    assert run(cluster, "SELECT t FROM shop.largest; INSERT INTO shop.item VALUES (90000, 1)", **APP) == [(18,)]
    assert run(cluster, "SELECT n FROM shop.item WHERE id = 90000", **APP) == [(10,)]
    run(cluster, "CREATE USER dba IDENTIFIED BY 'p'; GRANT rds_superuser_role TO dba; DROP TABLE shop.later", **OPS)
    for refused in ("SET GLOBAL read_only = ON", "DROP USER admin"):
        with pytest.raises(pymysql.Error, match="1227"):
            run(cluster, refused, **OPS)
    assert ("GRANT SELECT ON `sh\\_p`.* TO `iam`@`%`",) in run(cluster, "SHOW GRANTS FOR iam", **ADMIN)
    service = run(cluster, "SELECT user FROM mysql.user WHERE user RLIKE '^(rds|AWS)'", **ADMIN)
    assert sorted(service) == [("AWS_LOAD_S3_ACCESS",), ("AWS_SELECT_S3_ACCESS",), ("rds_superuser_role",)]
    assert cluster.cli("key", "admin-password").stdout == ADMIN["password"] + "\n"
    pair.migrate(*cutover)  # as after an interruption
    pair.migrate("finish")


def test_heartbeats_and_a_new_log_file_do_not_hide_or_count_as_writes(pair: Pair) -> None:
    run(pair.source, "SET GLOBAL read_only = OFF")
    with Client(Server("the source", "127.0.0.1", pair.source.port, ADMIN["user"], ADMIN["password"])) as source:
        check, position = WriteCheck(source, Selection([], [], True), keeps_writable=True), read_position(source)
        run(pair.source, f"FLUSH BINARY LOGS; {HEARTBEAT}")
        check.require_no_writes(source, position)
        run(pair.source, "INSERT INTO shop.digit VALUES (-2)")
        with pytest.raises(MigrationError, match=r"table shop\.digit has changed"):
            check.require_no_writes(source, position)
