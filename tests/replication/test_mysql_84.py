"""Migration and replication between a cluster and a real MySQL 8.4 server, with tagged GTIDs."""

import itertools
import os
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pymysql
import pytest

from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.errors import ER
from aurora_mysql.migration.following import CLEAR_FILTER
from tests.migration.test_migrate import ENABLED_EVENTS, PROGRAMS, Pair, run
from tests.support.cluster import PASSWORD, Cluster, wait_for
from tests.support.mysql_server import find_programs
from tests.support.replication_links import (
    read_log_position,
    read_running_status,
    replicate,
    start_replication,
    wait_until_applied,
)
from tests.support.source_servers import run_source

pytestmark = pytest.mark.cluster

TABLES = """
    SET restrict_fk_on_non_standard_key = OFF;
    CREATE TABLE digit (d INT PRIMARY KEY);
    CREATE TABLE item (id INT AUTO_INCREMENT PRIMARY KEY, n INT, KEY (n));
    CREATE TABLE child (n INT PRIMARY KEY, FOREIGN KEY (n) REFERENCES item (n));
"""
ADD_CHILD = """SET restrict_fk_on_non_standard_key = OFF;
    CREATE TABLE shop.{} (n INT PRIMARY KEY, FOREIGN KEY (n) REFERENCES item (n))"""
INSERT = "INSERT INTO shop.item (n) VALUES (1);"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    config = '[cluster]\nengine_version = "8.4"\nlower_case_table_names = 1\n[endpoints]\nrouting_port = 0\n'
    with closing(Cluster(tmp_path_factory.mktemp("cluster"), readers=1, config=config)) as cluster:
        cluster.start()
        # start_replication would otherwise log this account, whose plugin MySQL 8.4 doesn't load.
        run(cluster, "CREATE USER replicator; GRANT REPLICATION SLAVE ON *.* TO replicator")
        yield cluster
        cluster.assert_clean_logs("replication stopped with error 13117")


@pytest.fixture(scope="module")
def mysql(tmp_path_factory):
    with run_source("mysql84", tmp_path_factory.mktemp("mysql84")) as server:
        run(server, "SET sql_log_bin = 0; CREATE USER replicator; GRANT REFERENCES ON *.* TO replicator")
        yield server


@pytest.fixture(scope="module")
def mysql80(tmp_path_factory):
    with run_source("mysql", tmp_path_factory.mktemp("mysql80"), "--gtid-mode=OFF_PERMISSIVE") as server:
        yield server


@pytest.fixture
def pair(mysql, cluster, monkeypatch):
    monkeypatch.setenv("AURORA_MYSQL_SOURCE_PASSWORD", mysql.password)
    yield Pair(mysql, cluster)
    for server in (mysql, cluster):
        run(server, "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")
        run(server, "".join(f"DROP DATABASE IF EXISTS {name};" for name in ("shop", "Shop", "aurora_migration")))
        run(server, "DROP USER IF EXISTS app, clerk; RESET BINARY LOGS AND GTIDS")
    run(cluster, f"SET GLOBAL gtid_mode = ON; {CLEAR_FILTER}")
    run(mysql, "DROP USER IF EXISTS admin, admin@'127.0.0.1'; RESET BINARY LOGS AND GTIDS")


@pytest.fixture
def logging_pair(pair):
    run(pair.cluster, "SET GLOBAL log_bin = ON")
    return pair


def read_gtids(server, variable="gtid_executed"):
    return GtidSet.parse(server.query(f"SELECT @@{variable}")[0][0])


def run_tool(name, port, user, password, *arguments, stdin=b""):
    command = [find_programs("8.4") / name, "--no-defaults", "-h127.0.0.1", f"-P{port}", f"-u{user}", *arguments]
    result = subprocess.run(command, input=stdin, capture_output=True, env={**os.environ, "MYSQL_PWD": password})
    assert result.returncode == 0, result.stderr
    return result.stdout


def log_in(server):
    if isinstance(server, Cluster):
        return server.endpoints["cluster"][1], "admin", PASSWORD
    return server.port, server.user, server.password


@contextmanager
def keep_inserting(source):
    """Insert rows with and without tags until the source is read-only. Yield the ids of the committed rows."""
    done = threading.Event()
    ids = []

    def insert():
        with source.connect(user="app", password="old") as connection:
            for value in itertools.cycle(("AUTOMATIC:orders", "AUTOMATIC", "AUTOMATIC:batch")):
                if done.wait(0.02):
                    return
                connection.query(f"SET gtid_next = '{value}'")
                connection.query(INSERT)
                ids.append((connection.insert_id(),))

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(insert)
        try:
            wait_for(lambda: len(ids) > 3, 30, "the first writes")
            yield ids
            assert writer.exception(30).args[0] == ER.OPTION_PREVENTS_STATEMENT
        finally:
            done.set()


def test_migrate_moves_a_server_under_writes_and_that_server_then_follows(pair, mysql, cluster):
    pair.create(TABLES + PROGRAMS + "SET DEFAULT ROLE clerk TO app")
    run(mysql, "GRANT TRANSACTION_GTID_TAG, SESSION_VARIABLES_ADMIN ON *.* TO app")
    with keep_inserting(mysql) as ids:
        report = pair.migrate(pair.url)
        assert not re.search("doesn't get (?!PROXY)", report) and "engine version" not in report, report
        run(mysql, "SET gtid_next = 'AUTOMATIC:ddl';" + ADD_CHILD.format("second"))
        assert cluster.cli("failover").returncode == 0
        pair.migrate("compare")
        assert ("REPLICA_SIDE_DISABLED",) in cluster.query("SELECT status FROM information_schema.events")
        assert "mysql_native_password" in pair.migrate("cutover", "--way-back", "127.0.0.1", "--timeout", "30s")
    assert cluster.query("SELECT id FROM shop.item ORDER BY 1") == ids
    assert read_gtids(mysql).is_subset(read_gtids(cluster))
    assert cluster.query(ENABLED_EVENTS) == [("running",)]
    run(cluster, f"{INSERT} SET gtid_next = 'AUTOMATIC:orders'; {INSERT}", user="app", password="old")
    run(cluster, ADD_CHILD.format("third") + "; ALTER USER app IDENTIFIED BY 'new'")
    assert "no differences" in pair.migrate("compare")
    assert read_gtids(mysql).contains(cluster.query("SELECT @@server_uuid")[0][0] + ":orders", 1)
    assert run(mysql, "SELECT COUNT(*) FROM shop.item", user="app", password="new") == [(len(ids) + 2,)]
    pair.migrate("revert")
    pair.migrate("finish")


def test_tags_continue_after_a_dump_a_failover_and_a_restart(logging_pair, mysql, cluster):
    long_tag = "t" * 32
    writes = f"SET gtid_next = 'automatic:A'; {INSERT * 50} SET gtid_next = DEFAULT; {INSERT}"
    writes += f"SET gtid_next = 'AUTOMATIC:{long_tag}'; BEGIN; {INSERT * 2} COMMIT; BEGIN; {INSERT} ROLLBACK;"
    run(cluster, f"CREATE DATABASE shop; USE shop; {TABLES} {writes} FLUSH BINARY LOGS")
    dump = run_tool("mysqldump", *log_in(cluster), "--single-transaction", "--source-data=2", "--databases", "shop")
    run(mysql, "RESET BINARY LOGS AND GTIDS")
    run_tool("mysql", *log_in(mysql), "--init-command=SET restrict_fk_on_non_standard_key = OFF", stdin=dump)
    file, _ = read_log_position(cluster)
    start_replication(cluster, mysql, auto_position=True)
    with cluster.connect(autocommit=True) as connection:  # The core would run a repeated statement.
        connection.query("SET gtid_next = 'AUTOMATIC:a'")
        for _ in range(50):
            connection.query(INSERT)
    with cluster.connect("routing", autocommit=True) as connection:
        for sql in (
            "SELECT 1 FROM shop.digit",
            "SET gtid_next = 'AUTOMATIC:routed'",
            "SELECT 2 FROM shop.digit",
            INSERT,
        ):
            connection.query(sql)
    assert ":routed:1" in str(read_gtids(cluster))
    assert cluster.cli("failover").returncode == 0
    run(cluster, writes)
    wait_until_applied(cluster, mysql)
    run(mysql, "STOP REPLICA")
    cluster.stop()
    cluster.start()
    run(cluster, writes + f"XA START 'x'; {INSERT} XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'; DROP TABLE shop.child")
    start_replication(cluster, mysql, auto_position=True)
    wait_until_applied(cluster, mysql)
    logging_pair.assert_equal()
    assert mysql.query("SELECT @@gtid_executed") == cluster.query("SELECT @@gtid_executed")
    tagged = (
        f"SELECT gtid_tag, interval_start, interval_end FROM mysql.gtid_executed WHERE gtid_tag IN ('a', '{long_tag}')"
    )
    assert cluster.query(tagged) == [("a", 1, 200), (long_tag, 1, 5)]
    printed = run_tool("mysqlbinlog", *log_in(cluster), "-R", "--verify-binlog-checksum", file).decode()
    assert all(text in printed for text in ("server v 8.4.", ":a:1-50", ":a:200'", "immediate_server_version=804"))
    assert any(row[5].endswith(":a:200'") for row in cluster.query(f"SHOW BINLOG EVENTS IN '{file}'"))

    run(mysql, "STOP REPLICA")
    run(cluster, f"SET gtid_next = 'AUTOMATIC:a'; {INSERT} RESET BINARY LOGS AND GTIDS")
    assert read_gtids(cluster, "gtid_purged") == read_gtids(cluster)
    run(mysql, "START REPLICA")
    with pytest.raises(AssertionError, match=r"missing transactions are '.*:a:201'"):
        wait_until_applied(cluster, mysql)


def test_both_versions_follow_the_statements_that_only_one_has(logging_pair, mysql, mysql80, cluster):
    script = """
        CREATE DATABASE shop; USE shop; CREATE USER app, clerk;
        CREATE TABLE manual (qualify INT PRIMARY KEY, parallel INT); INSERT INTO MANUAL VALUES (1, 2);
        CREATE DEFINER = source_admin VIEW v AS SELECT qualify + manual.parallel AS tablesample FROM manual;
        CREATE DEFINER = source_admin PROCEDURE everything() SELECT manual.* FROM manual;
        CREATE DEFINER = source_admin EVENT e ON SCHEDULE EVERY 1 DAY DISABLE ON REPLICA DO SHOW BINARY LOG STATUS;
        CREATE DEFINER = source_admin PROCEDURE p(n INT) IF n THEN SHOW MASTER STATUS; ELSE
            START SLAVE; FLUSH HOSTS; RESET MASTER; SHOW SLAVE HOSTS; END IF;
        GRANT SET_USER_ID, FLUSH_PRIVILEGES, PROCESS ON *.* TO app; REVOKE FLUSH_PRIVILEGES ON *.* FROM app;
        GRANT TRANSACTION_GTID_TAG ON *.* TO clerk WITH GRANT OPTION"""
    grants = "SELECT priv, with_grant_option FROM mysql.global_grants WHERE user IN ('app', 'clerk') ORDER BY 1"
    run(mysql80, "CREATE USER IF NOT EXISTS replicator; SET GLOBAL gtid_mode = ON_PERMISSIVE")
    run(mysql, "CREATE USER IF NOT EXISTS admin")
    run(mysql80, "CREATE USER IF NOT EXISTS admin")
    with replicate(cluster, mysql), replicate(cluster, mysql80):
        run(cluster, script)
        for server in (mysql, mysql80):
            wait_until_applied(cluster, server)
            assert server.query("SELECT * FROM shop.v") == [(3,)]
            assert server.query("CALL shop.p(1)")[0][0].startswith("binlog.")
            assert server.query("SELECT grant_priv FROM mysql.user WHERE user = 'clerk'") == [("N",)]
    assert mysql.query(grants) == cluster.query(grants)
    assert mysql80.query(grants) == [("SET_USER_ID", "N")]
    dump = run_tool("mysqldump", *log_in(mysql), "--set-gtid-purged=OFF", "--routines", "--events", "shop")
    run_tool("mysql", *log_in(mysql), "shop", stdin=dump)
    assert mysql.query("CALL shop.everything") == [(1, 2)]

    run(cluster, "SET GLOBAL gtid_mode = OFF")
    with replicate(cluster, mysql80):
        for size in range(1, 33):
            run(cluster, f"SET gtid_next = 'AUTOMATIC:{'x' * size}'; UPDATE shop.manual SET parallel = parallel + 1")
        wait_until_applied(cluster, mysql80)
    assert mysql80.query("SELECT * FROM shop.v") == [(35,)]

    # MySQL 8.0 refuses a dump command that has tags.
    run(mysql80, "SET GLOBAL gtid_mode = ON; RESET MASTER; DELETE FROM shop.manual")
    start_replication(mysql80, cluster, auto_position=True)
    wait_until_applied(mysql80, cluster)
    assert not cluster.query("SELECT * FROM shop.manual")


def test_a_dump_with_tags_loads_and_names_are_folded_for_rows_statements_and_filters(pair, mysql, cluster):
    run(mysql, "SET gtid_next = 'AUTOMATIC:early'; CREATE DATABASE Shop; CREATE TABLE Shop.Item (id INT PRIMARY KEY)")
    run_tool("mysql", *log_in(cluster), stdin=run_tool("mysqldump", *log_in(mysql), "--databases", "Shop"))
    run(cluster, "CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (SHOP.SKIPPED)")
    start_replication(mysql, cluster, auto_position=True)
    script = """SET gtid_next = 'AUTOMATIC:late'; CREATE TABLE Skipped (a INT); INSERT INTO Skipped VALUES (1);
        CREATE TRIGGER Fire BEFORE INSERT ON Item FOR EACH ROW SET NEW.id = 7; INSERT INTO Item VALUES (1);
        DROP TRIGGER Shop.Fire; RENAME TABLE Item TO Article; CREATE USER app IDENTIFIED BY 'p';
        GRANT SELECT ON Article TO app"""
    run(mysql, script, database="Shop")
    assert cluster.query(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{read_gtids(mysql)}', 30)") == [(0,)]
    assert (cluster.query("SHOW TABLES FROM shop"), cluster.query("SHOW TRIGGERS FROM shop")) == ([("article",)], [])
    assert run(cluster, "SELECT * FROM SHOP.ARTICLE", user="app", password="p") == [(7,)]
    script = """SET sql_log_bin = 0; CREATE TABLE article (id INT); SET sql_log_bin = 1;
        INSERT Article VALUES (1); CREATE TABLE other (a INT); INSERT article VALUES (2)"""
    run(mysql, script, database="Shop")
    with pytest.raises(AssertionError, match="the source has both"):
        wait_until_applied(mysql, cluster)


@pytest.mark.parametrize(
    "script",
    [
        "DROP TABLE IF EXISTS missing, Shop.ITEM",
        "CREATE TABLE IF NOT EXISTS ITEM (id INT)",
        "DROP DATABASE IF EXISTS SHOP",
        "CREATE OR REPLACE VIEW ITEMS AS SELECT 2",
        "UPDATE Item SET id = 2; UPDATE Item SET id = 1; CREATE TABLE b (a INT); DROP TABLE IF EXISTS ITEM; "
        "RENAME TABLE Item TO Article",
    ],
    ids=["drop", "create", "database", "view", "renamed since"],
)
def test_a_conditional_statement_spares_a_name_in_another_case(pair, mysql, cluster, script):
    start_replication(mysql, cluster, auto_position=True)
    tables = """CREATE DATABASE Shop; USE Shop; CREATE TABLE item (a INT); INSERT item VALUES (1);
        DROP TABLE IF EXISTS item; CREATE TABLE Item (a INT); DROP TABLE IF EXISTS Item;
        CREATE TABLE Item (id INT PRIMARY KEY); CREATE TABLE IF NOT EXISTS Item (a INT); INSERT Item VALUES (1);
        CREATE SQL SECURITY INVOKER VIEW Items AS SELECT * FROM Item"""
    run(mysql, tables)
    wait_until_applied(mysql, cluster)
    run(cluster, "STOP REPLICA")
    run(mysql, script, database="Shop")
    run(cluster, "START REPLICA")
    with pytest.raises(AssertionError, match="which it spells differently"):
        wait_until_applied(mysql, cluster)
    assert cluster.query("SELECT * FROM shop.items") == [(1,)]


def test_migrate_folds_mixed_case_names_unless_they_collide(pair, mysql, cluster):
    script = """CREATE DATABASE Shop; USE Shop; CREATE TABLE Item (id SERIAL PRIMARY KEY); CREATE TABLE ITEM (a INT);
        CREATE TABLE Line (id SERIAL, FOREIGN KEY (id) REFERENCES Item (id), CHECK (1 = 1));
        CREATE TABLE Skipped (a INT);
        CREATE VIEW Items AS SELECT * FROM Item; CREATE EVENT Daily ON SCHEDULE EVERY 1 DAY DO DO 1;
        CREATE TRIGGER Fire AFTER INSERT ON Item FOR EACH ROW INSERT INTO Line VALUES (NEW.id); INSERT Item VALUES ()"""
    run(mysql, script)
    start = f"{pair.url}/Shop", "--exclude=Shop.Skipped"
    assert "Shop.ITEM and Shop.Item have the same name" in pair.migrate(*start, code=1)
    # The filter for an excluded program would also skip the changes of the table.
    run(mysql, "DROP TABLE Shop.ITEM; CREATE PROCEDURE Shop.ITEM() DO 1")
    assert "Shop.ITEM and Shop.Item have the same name" in pair.migrate(*start, "--exclude=Shop.ITEM", code=1)
    assert "lower_case_table_names is 0" in pair.migrate(*start)
    script = """CREATE TABLE Later (id SERIAL, FOREIGN KEY (id) REFERENCES Item (id)); INSERT Skipped VALUES (1);
        INSERT Item VALUES (); BEGIN; INSERT Item VALUES (50); ROLLBACK"""
    run(mysql, script, database="Shop")
    assert "4 rows in 3 tables: no differences" in pair.migrate("compare")
    assert "and kept 4" in pair.migrate(*start, "--recopy")
    assert "without --way-back" in pair.migrate("cutover", "--force", "--way-back", "127.0.0.1", code=1)
    pair.migrate("cutover", "--force", "--timeout", "30s")
    cluster.query("INSERT INTO SHOP.item VALUES ()")
    assert cluster.query("SELECT * FROM shop.line ORDER BY 1") == [(1,), (2,), (51,)]
    assert cluster.query(ENABLED_EVENTS) == [("Daily",)]


@pytest.mark.parametrize(
    ("grant", "script", "errno"),
    [
        ("ALL", "SET gtid_next = 'AUTOMATIC:'", 1774),
        ("ALL", "SET gtid_next = 'AUTOMATIC:1a'", 1774),
        ("ALL", f"SET gtid_next = 'AUTOMATIC:{'a' * 33}'", 1774),
        ("ALL", "BEGIN; SET gtid_next = 'AUTOMATIC:a'", 1766),
        ("ALL", "SET gtid_next = 'AUTOMATIC:a'; BEGIN; SET gtid_next = AUTOMATIC", 1766),
        ("SESSION_VARIABLES_ADMIN", "SET gtid_next = 'AUTOMATIC:a'", 6038),
        ("TRANSACTION_GTID_TAG", "SET gtid_next = 'AUTOMATIC:a'", 6038),
        ("SELECT", "RESET BINARY LOGS AND GTIDS", 1227),
    ],
)
def test_refusals_equal_those_of_mysql(pair, grant, script, errno):
    for server in (pair.source, pair.cluster):
        run(server, f"CREATE USER app IDENTIFIED BY 'p'; GRANT {grant} ON *.* TO app")
        with pytest.raises(pymysql.Error, match=str(errno)):
            run(server, script, user="app", password="p")


def test_positions_stay_valid_when_the_engine_version_changes(pair, mysql, tmp_path):
    with closing(Cluster(tmp_path, readers=0)) as cluster:
        cluster.start()
        old_pair = Pair(mysql, cluster)
        old_pair.create(f"SET gtid_next = 'AUTOMATIC:a'; {TABLES}")
        assert "engine-version 8.4" in old_pair.migrate(pair.url)
        run(mysql, f"SET gtid_next = 'AUTOMATIC:a'; {INSERT}")
        old_pair.migrate("cutover", "--force", "--way-back", "127.0.0.1", "--timeout", "30s")
        writes = f"SET gtid_next = 'AUTOMATIC:mine'; {INSERT}"
        run(cluster, writes)
        wait_until_applied(cluster, mysql)
        run(mysql, "STOP REPLICA")
        run(cluster, writes)
        with cluster.connect() as connection:
            connection.query("SET gtid_next = 'AUTOMATIC:unchecked'")
            assert cluster.cli("engine-version", "8.4").returncode == 0
            connection.query(INSERT.rstrip("; "))
        assert "unchecked" not in read_gtids(cluster)
        run(cluster, writes)
        run(mysql, "START REPLICA")
        wait_until_applied(cluster, mysql)
        old_pair.assert_equal()
        assert read_gtids(mysql).get_intervals(cluster.query("SELECT @@server_uuid")[0][0] + ":mine") == ((1, 1),)
        files = [row[0] for row in cluster.query("SHOW BINARY LOGS")]
        versions = [cluster.query(f"SHOW BINLOG EVENTS IN '{file}' LIMIT 1")[0][5][:15] for file in files]
        assert versions == ["Server ver: 8.0", "Server ver: 8.4"]

        # Another cluster follows as the green one of a deployment does.
        green = pair.cluster
        run(green, f"SET GLOBAL gtid_purged = '{read_gtids(cluster)}'; CREATE DATABASE shop; USE shop; {TABLES}")
        start_replication(cluster, green, auto_position=True)
        run(cluster, writes + "CREATE VIEW shop.v AS SELECT manual+1 FROM (SELECT n AS manual FROM shop.item) t")
        assert green.query(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{read_gtids(cluster)}', 30)") == [(0,)]
        assert green.query("SELECT `manual+1` FROM shop.v") == [(2,)]
        run(green, "STOP REPLICA; CALL mysql.rds_set_binlog_source_ssl(1)")
        assert read_running_status(green)["Source_SSL_Allowed"] == "Yes"


@pytest.mark.exhaustive
def test_servers_that_both_ignore_case_follow_each_other(pair, cluster, tmp_path):
    script = """USE SHOP; CREATE TABLE New{0} (id SERIAL, n INT, FOREIGN KEY (n) REFERENCES DIGIT (d));
        INSERT NEW{0} VALUES (); RENAME TABLE nEW{0} TO Shop.Old{0}; GRANT SELECT ON Shop.OLD{0} TO app;
        CREATE DEFINER = source_admin VIEW View{0} AS SELECT id FROM OLD{0}"""
    with run_source("mysql84", tmp_path, "--lower-case-table-names=1", "--mysql-native-password=ON") as mysql:
        pair = Pair(mysql, cluster)
        pair.create(TABLES + "CREATE USER admin, app IDENTIFIED WITH mysql_native_password BY 'old'")
        assert "case" not in pair.migrate(pair.url)
        run(mysql, script.format(1))
        pair.migrate("compare")
        assert "native" not in pair.migrate("cutover", "--way-back", "127.0.0.1", "--timeout", "30s")
        assert run(cluster, "SELECT id FROM shop.old1", user="app", password="old") == [(1,)]
        run(cluster, script.format(2) + "; ALTER USER app IDENTIFIED BY 'new'")
        pair.migrate("compare")
        assert run(mysql, "SELECT id FROM shop.old2", user="app", password="new") == [(1,)]
