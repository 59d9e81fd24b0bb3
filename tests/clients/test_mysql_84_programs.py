"""Compare engine version 8.4 with the catalog of a live MySQL 8.4, and run that version's client programs."""

from __future__ import annotations

import subprocess
from contextlib import closing

import pymysql
import pytest

from tests.support.cluster import PASSWORD, Cluster
from tests.support.local_server import query, run_local_server
from tests.support.mysql_server import MISSING, MISSING_84, MySql84Server, MySqlServer, find_programs, temporary_mysql

pytestmark = pytest.mark.skipif(not MySql84Server.available(), reason=MISSING_84)

#: The query for each list of names, with the additions that are left out.
CATALOGS = {
    "SHOW VARIABLES": set(),
    "SHOW PRIVILEGES": set(),
    "SELECT word FROM information_schema.keywords": set(),
    # These count things that the server doesn't measure.
    "SHOW GLOBAL STATUS": {
        "Com_show_binary_log_status",
        "Com_show_parse_tree",
        "Performance_schema_meter_lost",
        "Performance_schema_metric_lost",
    },
    "SELECT CONCAT(table_name, '.', column_name) FROM information_schema.columns WHERE table_name NOT LIKE 'ndb%' "
    "AND table_schema IN ('information_schema', 'performance_schema', 'mysql', 'sys')": set(),
}
SCHEMA = """
CREATE DATABASE shop; USE shop;
CREATE TABLE item (id INT PRIMARY KEY, `manual` VARCHAR(9), doc JSON, data BLOB, kind INT);
CREATE TABLE line (item INT, FOREIGN KEY (item) REFERENCES item (id));
CREATE TABLE part (a INT) PARTITION BY LIST (a) (PARTITION `qualify` VALUES IN (1));
INSERT INTO item VALUES (1, 'é$$', '[1]', x'00ff', 1), (2, NULL, NULL, NULL, 2);
ANALYZE TABLE item UPDATE HISTOGRAM ON kind;
CREATE VIEW totals AS SELECT kind, COUNT(*) AS n FROM item GROUP BY ROLLUP (kind);
CREATE TRIGGER added AFTER INSERT ON item FOR EACH ROW INSERT INTO line VALUES (NEW.id);
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DISABLE ON REPLICA DO DELETE FROM line;
DELIMITER $$
CREATE PROCEDURE report() BEGIN SELECT 1; SELECT * FROM totals; END$$
"""
DUMP_OPTIONS = ("--routines", "--events", "--triggers", "--hex-blob", "--skip-comments", "--set-gtid-purged=OFF")


@pytest.fixture(scope="module")
def mysql():
    with temporary_mysql(kind=MySql84Server) as server:
        yield server


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(
        Cluster(tmp_path_factory.mktemp("cluster"), readers=0, config='[cluster]\nengine_version = "8.4"\n')
    ) as running:
        running.start()
        running.query("SET GLOBAL log_bin = ON")
        yield running


def run(server, program, *arguments, text=""):
    """Return the output of a client program, which must report no error."""
    is_cluster = isinstance(server, Cluster)
    host, port = (server.address() if is_cluster else server.address).split(":")
    login = [f"-h{host}", f"-P{port}", "-uadmin" if is_cluster else "-uroot", "--default-character-set=utf8mb4"]
    command = [find_programs("8.4") / program, "--no-defaults", *login, *arguments]
    environment = {"MYSQL_PWD": PASSWORD} if is_cluster else {}
    done = subprocess.run(command, input=text, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 and "error" not in done.stderr.lower(), done.stderr
    return done.stdout


def read_catalogs(port, user):
    with pymysql.connect(host="127.0.0.1", port=port, user=user, ssl_disabled=True) as connection:
        return {sql: {row[0] for row in query(connection, sql)} for sql in CATALOGS}


@pytest.mark.exhaustive  # tests/golden/mysql84 compares with recorded results by default
@pytest.mark.skipif(not MySqlServer.available(), reason=MISSING)
def test_only_version_84_has_the_additions_to_mysqls_catalogs(mysql, tmp_path_factory):
    with temporary_mysql() as old:
        before = read_catalogs(old.port, "root")
    after = read_catalogs(mysql.port, "root")
    for version in ("8.0", "8.4"):
        with run_local_server(tmp_path_factory.mktemp("server"), engine_version=version) as server:
            ours = read_catalogs(server.port, "admin")
        for sql, omitted in CATALOGS.items():
            added = after[sql] - before[sql] - omitted
            assert added
            assert added & ours[sql] == (added if version == "8.4" else set())


def test_dump_from_mysql_and_back(mysql, cluster):
    run(mysql, "mysql", text=SCHEMA)
    original = run(mysql, "mysqldump", *DUMP_OPTIONS, "--databases", "shop")
    assert "UPDATE HISTOGRAM" in original
    run(cluster, "mysql", text="CREATE USER root@localhost; GRANT ALL ON *.* TO root@localhost;\n" + original)
    assert run(cluster, "mysql", text="CALL shop.report()") == run(mysql, "mysql", text="CALL shop.report()")
    run(mysql, "mysql", text="DROP DATABASE shop;\n" + run(cluster, "mysqldump", *DUMP_OPTIONS, "--databases", "shop"))
    assert run(mysql, "mysqldump", *DUMP_OPTIONS, "--databases", "shop") == original


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("mysql -e status", "8.4.7"),
        ("mysqldump --source-data --single-transaction --flush-logs tools", "CHANGE REPLICATION SOURCE TO"),
        ("mysqldump --source-data --output-as-version=BEFORE_8_0_23 --events tools", "CHANGE MASTER TO"),
        ("mysqldump --output-as-version=BEFORE_8_2_0 --events tools", "DISABLE ON SLAVE"),
        ("mysqldump --all-databases --hex-blob --routines --events", "CREATE TABLE `t`"),
        ("mysqladmin ping version processlist variables extended-status", "restrict_fk_on_non_standard_key"),
        ("mysqladmin reload flush-hosts flush-logs flush-status flush-tables status", "Uptime"),
        ("mysqlshow --keys tools t", "PRIMARY"),
        ("mysqlcheck --analyze tools", "OK"),
        ("mysqlcheck --optimize --skip-write-binlog tools", "OK"),
    ],
)
def test_client_program(cluster, command, expected):
    cluster.query("CREATE DATABASE IF NOT EXISTS tools")
    cluster.query("CREATE TABLE IF NOT EXISTS tools.t (id INT PRIMARY KEY)")
    cluster.query("CREATE EVENT IF NOT EXISTS tools.e ON SCHEDULE EVERY 1 DAY DISABLE ON REPLICA DO DO 1")
    assert expected in run(cluster, *command.split())
