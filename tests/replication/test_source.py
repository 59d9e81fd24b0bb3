"""Real MySQL replicas and mysqlbinlog read the cluster's binary log."""

import os
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.binlog import events
from aurora_mysql.binlog.commands import (
    COM_BINLOG_DUMP,
    COM_BINLOG_DUMP_GTID,
    DUMP_NON_BLOCKING,
    GtidDump,
    PositionDump,
)
from aurora_mysql.binlog.decoder import EventDecoder
from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.encryption.local_key import create_key_file
from tests.replication.partition_exchanges import EXCHANGES
from tests.support.cluster import PASSWORD, ROOT, Cluster, wait_for
from tests.support.postgresql import Endpoint
from tests.support.skips import require_postgresql
from tests.support.source_servers import find_mysql_program, run_source


def read_manual_statements():
    return re.findall(r"```sql\n(.*?)```", (ROOT / "docs/operate/replication.md").read_text(), re.DOTALL)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("source")
    create_key_file(directory / "key")
    require_postgresql()
    config = f"[encryption]\nkey = 'local:{directory}/key'\n[endpoints]\npostgresql_port = 0\n"
    with closing(Cluster(directory, readers=1, config=config)) as cluster:
        cluster.start()
        cluster.query(f"CREATE USER native IDENTIFIED WITH mysql_native_password BY '{PASSWORD}'")
        cluster.query("GRANT REPLICATION SLAVE ON *.* TO native")
        for sql in read_manual_statements()[0].split(";")[:-1]:
            cluster.query(sql)
        yield cluster
        cluster.assert_clean_logs()


@pytest.fixture(scope="module")
def mysql(tmp_path_factory):
    with run_source("mysql", tmp_path_factory.mktemp("replica")) as server:
        yield server


@pytest.fixture
def run(cluster, mysql):
    """Attach MySQL as a replica, and return a function that runs statements in the cluster's new database `d`."""
    cluster.query("DROP DATABASE IF EXISTS d")
    executed = cluster.query("SELECT @@gtid_executed")[0][0]
    for sql in ("RESET REPLICA", "DROP DATABASE IF EXISTS d", "RESET MASTER", f"SET GLOBAL gtid_purged = '{executed}'"):
        mysql.query(sql)
    host, port = cluster.endpoints["cluster"]
    for sql in read_manual_statements()[1].replace("3306", str(port)).replace("CLUSTER", host).split(";")[:-1]:
        mysql.query(sql)
    cluster.query("CREATE DATABASE d")
    with closing(cluster.connect(database="d", autocommit=True)) as connection:
        yield lambda *statements: [connection.cursor().execute(sql) for sql in statements]
    mysql.query("STOP REPLICA")


def describe_source(cluster, user):
    host, port = cluster.endpoints["cluster"]
    return (
        f"SOURCE_HOST='{host}', SOURCE_PORT={port}, SOURCE_USER='{user}', SOURCE_PASSWORD='{PASSWORD}', "
        "SOURCE_CONNECT_RETRY=1"
    )


def read_status(replica):
    with closing(replica.connect(cursorclass=pymysql.cursors.DictCursor)) as connection, connection.cursor() as cursor:
        cursor.execute("SHOW REPLICA STATUS")
        return {name.replace("Master", "Source"): value for name, value in cursor.fetchone().items()}


def assert_replicated(cluster, replica, *queries):
    end = cluster.query("SHOW MASTER STATUS")[0][:2]

    def has_arrived():
        status = read_status(replica)
        if status["Last_SQL_Errno"] and replica.kind != "mariadb":
            workers = "performance_schema.replication_applier_status_by_worker"
            pytest.fail(str(replica.query(f"SELECT MAX(last_error_message) FROM {workers}")))
        assert not status["Last_SQL_Errno"] and status["Last_IO_Errno"] < 13000, status
        return (status["Relay_Source_Log_File"], status["Exec_Source_Log_Pos"]) >= end

    wait_for(has_arrived, 60, "the replica")
    tables = [f"SELECT * FROM d.`{name}`" for (name,) in cluster.query("SHOW TABLES FROM d")]
    for sql in ("SHOW TABLES FROM d", *tables, *queries):
        assert sorted(cluster.query(sql), key=repr) == sorted(replica.query(sql), key=repr), sql


def test_each_of_many_concurrent_transactions_has_its_own_gtid(cluster, mysql, run):
    run("CREATE TABLE t (id INT PRIMARY KEY, n INT)", "CREATE TABLE u (id INT PRIMARY KEY)")
    before = GtidSet.parse(cluster.query("SELECT @@gtid_executed")[0][0])

    def write(first):
        with closing(cluster.connect(database="d")) as connection, connection.cursor() as cursor:
            for key in range(first, first + 100):
                cursor.execute(f"INSERT INTO t VALUES ({key}, {key})")
                cursor.execute(f"INSERT INTO u VALUES ({key})")
                connection.commit()

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(0, 800, 100)))
    assert_replicated(cluster, mysql)
    logged = list(dump(cluster, GtidDump(7, before, flags=DUMP_NON_BLOCKING)))
    gtids = [event for event in logged if isinstance(event, events.Gtid)]
    assert len(gtids) == 800 and len({gtid.commit_time_us for gtid in gtids}) < 800
    keys = [event.images[1:5] for event in logged if isinstance(event, events.Rows)]
    assert keys[::2] == keys[1::2] and len(set(keys)) == 800


def dump(cluster, request, endpoint="cluster", **options):
    """Yield the decoded events of a dump command."""
    with closing(cluster.connect(endpoint, **options)) as connection:
        connection.cursor().execute("SET @source_binlog_checksum = 'CRC32', @source_heartbeat_period = 20000000")
        code = COM_BINLOG_DUMP if isinstance(request, PositionDump) else COM_BINLOG_DUMP_GTID
        connection._execute_command(code, request if isinstance(request, bytes) else request.encode())
        decoder = EventDecoder()
        while not (packet := connection._read_packet()).is_eof_packet():
            yield from decoder.decode(packet.get_all_data()[1:])


def read_with_mysqlbinlog(cluster, *arguments):
    host, port = cluster.endpoints["cluster"]
    command = [find_mysql_program("mysqlbinlog"), "--no-defaults", f"-h{host}", f"-P{port}", "-uadmin", f"-p{PASSWORD}"]
    done = subprocess.run([*command, "--verify-binlog-checksum", "-v", *arguments], capture_output=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout.decode(errors="replace")


def find_encoders(cluster):
    tasks = Path(f"/proc/{cluster.pids()[cluster.writer()]}/task")
    children = [int(pid) for task in tasks.glob("*/children") for pid in task.read_text().split()]
    return [pid for pid in children if b"encoder_main" in Path(f"/proc/{pid}/cmdline").read_bytes()]


def fail_over(cluster):
    old = cluster.writer()
    cluster.kill(old)
    wait_for(lambda: cluster.writer() != old, 30, "a new writer")
    cluster.wait_all_available(60)


def test_a_replica_can_apply_moved_keys_and_cascades(cluster, mysql, run):
    run(
        "CREATE TABLE p (id INT PRIMARY KEY, u VARCHAR(9) UNIQUE, g INT AS (id + 1), KEY ((id * 2)))",
        "CREATE TABLE c (p INT, n INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE ON UPDATE CASCADE)",
        "INSERT INTO p (id, u) VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')",
        "INSERT INTO c VALUES (1, 1), (1, 1), (1, 2), (3, 3), (4, 4)",
        *("BEGIN", "UPDATE c SET n = n + 1", "UPDATE p SET u = NULL WHERE id = 1", "UPDATE p SET u = 'A' WHERE id = 2"),
        *("UPDATE p SET u = 'b' WHERE id = 1", "DELETE FROM p WHERE id = 3", "UPDATE p SET id = 5 WHERE id = 4"),
        *("INSERT INTO p (id, u) VALUES (6, 'c')", "INSERT INTO c VALUES (6, 6)", "COMMIT"),
        *("BEGIN", "INSERT INTO p (id) VALUES (7)", "DELETE FROM p WHERE id = 7", "COMMIT"),
        *("XA START 'x'", "REPLACE INTO p (id, u) VALUES (8, 'c')", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'"),
        *("XA START 'y'", "DELETE FROM p", "XA END 'y'", "XA PREPARE 'y'", "XA ROLLBACK 'y'"),
    )
    assert_replicated(cluster, mysql)


def test_bulk_writes_and_large_rows_are_replicated(cluster, mysql, run):
    values = ",".join(f"({n},{n},'{n}')" for n in range(12_000))
    run(
        *("CREATE TABLE t (id INT PRIMARY KEY, n INT, s LONGTEXT)", f"INSERT INTO t VALUES {values}"),
        *("BEGIN", "UPDATE t SET n = n + 1", "UPDATE t SET s = n WHERE id > 50", "DELETE FROM t WHERE id < 6000"),
        *("INSERT INTO t SELECT id - 6000, 0, s FROM t", "UPDATE t SET n = 7 WHERE id = 3", "COMMIT"),
        *("CREATE TABLE copy (PRIMARY KEY (id)) SELECT * FROM t", "DELETE FROM copy WHERE id > 9"),
        "INSERT INTO t VALUES (-1, 0, REPEAT('x', 17000000))",
    )
    assert_replicated(cluster, mysql)


def test_concurrent_writes_are_replicated_unless_sql_log_bin_is_off(cluster, mysql, run):
    run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, k INT, n INT)")

    def write(client):
        with closing(cluster.connect(database="d", autocommit=True)) as connection, connection.cursor() as cursor:
            cursor.execute(f"SET sql_log_bin = {client > 0}")
            for number in range(150):
                cursor.execute(f"INSERT INTO t (k, n) VALUES ({client}, {number})")
                cursor.execute(f"UPDATE t SET n = n + 1 WHERE id = {cursor.lastrowid}")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write, range(4)))
    assert run("SET sql_log_bin = 0", "DELETE FROM t WHERE k = 0", "CREATE TABLE u (n INT)", "DROP TABLE u")[1] == 150
    assert_replicated(cluster, mysql)


def test_schema_changes_have_the_same_effect_on_a_replica(cluster, mysql, run):
    run(
        *("CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9) DEFAULT 'é😀')", "INSERT INTO t (id) VALUES (1), (2)"),
        *("SET time_zone = '+05:00'", "ALTER TABLE t ADD at DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6)"),
        "ALTER TABLE t ADD g INT AS (id * 2) STORED, MODIFY s VARCHAR(20)",
        *("SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'", r"""ALTER TABLE "t" ADD b CHAR(5) DEFAULT 'a\'"""),
        *(r"CREATE FUNCTION f() RETURNS TEXT DETERMINISTIC RETURN 'a\'", "SET sql_mode = DEFAULT"),
        *(
            "CREATE TEMPORARY TABLE tmp (n INT)",
            "INSERT INTO tmp VALUES (1)",
            "CREATE TABLE a LIKE tmp",
        ),
        *(
            "CREATE TABLE b SELECT *, RAND() r FROM tmp",
            "CREATE TABLE c SELECT * FROM tmp WHERE 0",
            "DROP TABLE tmp, c",
        ),
        *("RENAME TABLE a TO log", "CREATE ALGORITHM = MERGE VIEW v AS SELECT id FROM t"),
        "/*!50003 CREATE*/ /*!50003 TRIGGER tr AFTER INSERT ON t FOR EACH ROW INSERT INTO log VALUES (NEW.id) */",
        "CREATE PROCEDURE p() BEGIN CREATE TABLE made (n INT); INSERT INTO t (id) VALUES (3); END",
        *("CALL p()", "PREPARE s FROM 'CREATE INDEX i ON made (n)'", "EXECUTE s", "TRUNCATE made"),
        *("ALTER TABLE made ENGINE = MyISAM, ADD engine INT", "ALTER TABLE made CHANGE engine memory INT"),
        *("ALTER TABLE made ADD KEY (memory), ALGORITHM = INSTANT", "ALTER TABLE made MODIFY n BIGINT, LOCK NONE"),
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM t",
        "CREATE TABLE r (n INT) PARTITION BY RANGE (n) "
        "(PARTITION x VALUES LESS THAN (5), PARTITION y VALUES LESS THAN (9))",
        *("INSERT INTO r VALUES (1), (7)", "ALTER TABLE r DROP PARTITION x", "ALTER DATABASE d CHARSET latin1"),
        *("SET sql_generate_invisible_primary_key = 1", "CREATE TABLE k (s TEXT)", "INSERT INTO k VALUES ('é')"),
    )
    mysql.query("CREATE USER IF NOT EXISTS admin")
    mysql.query("GRANT ALL ON d.* TO admin")
    routines = "SELECT routine_name, definer, security_type FROM information_schema.routines WHERE routine_schema = 'd'"
    assert_replicated(cluster, mysql, "SELECT d.f()", "SHOW CREATE TABLE d.made", "SHOW CREATE TABLE d.k", routines)
    assert list(mysql.query("SELECT status FROM information_schema.events")) == [("SLAVESIDE_DISABLED",)]


def test_schema_changes_and_rows_of_a_postgresql_transaction_are_replicated_in_order(cluster, mysql, run):
    run("CREATE TABLE p (id int PRIMARY KEY, v int)", "INSERT INTO p VALUES (1, 1), (2, 1)")
    with Endpoint(cluster).connect("d") as pg:
        pg.execute("BEGIN; DELETE FROM p; ALTER TABLE p DROP v; CREATE TABLE undone (a int); ROLLBACK")
        pg.execute("""
            UPDATE p SET v = 2 WHERE id = 2; CREATE UNIQUE INDEX ON p (v) WHERE v > 0; INSERT INTO p VALUES (3, 3);
            CREATE TYPE e AS ENUM ('a'); CREATE SCHEMA s;
            CREATE TABLE s.c (k text PRIMARY KEY, p int, u uuid DEFAULT gen_random_uuid(), e e, a int[] DEFAULT '{}');
            INSERT INTO s.c (k, p, e) VALUES ('k', 3, 'a'); ALTER TABLE s.c ADD FOREIGN KEY (p) REFERENCES p;
            ALTER TABLE p ADD z timestamptz DEFAULT now(), ADD w int DEFAULT 5; DELETE FROM p WHERE id = 1;
            INSERT INTO s.c (k) VALUES ('K')""")
    assert_replicated(cluster, mysql, "SELECT count(*) FROM d.`s.c`")


def test_a_replica_can_revoke_a_grant_that_has_followed_a_rename(cluster, mysql, run):
    run("CREATE TABLE t (a int, b int)", "CREATE USER renaming")
    with Endpoint(cluster).connect("d") as pg:
        pg.execute("GRANT SELECT (a), UPDATE (b), DELETE ON t TO renaming WITH GRANT OPTION")
        pg.execute("ALTER TABLE t RENAME a TO c")
        run("REVOKE SELECT (c) ON t FROM renaming")
        pg.execute("ALTER TABLE t RENAME TO w")
    run("REVOKE DELETE ON w FROM renaming")
    assert_replicated(cluster, mysql)
    expected = ("GRANT UPDATE (`b`) ON `d`.`w` TO `renaming`@`%` WITH GRANT OPTION",)
    assert all(expected in server.query("SHOW GRANTS FOR renaming") for server in (cluster, mysql))
    run("DROP USER renaming")


def test_a_definition_from_a_binary_connection_has_the_same_text_on_a_replica(cluster, mysql, run):
    run("SET NAMES binary", "CREATE TABLE t (id INT PRIMARY KEY, e ENUM('é') DEFAULT 'é') CHARSET latin1")
    run("INSERT INTO t (id) VALUES (1)")
    assert_replicated(cluster, mysql, "SHOW CREATE TABLE d.t", "SELECT HEX(e) FROM d.t")


def test_exchanged_partitions_are_replicated(cluster, mysql, run):
    run(*EXCHANGES)
    assert_replicated(cluster, mysql, "SHOW CREATE TABLE d.sub", "SELECT * FROM d.sub PARTITION (odd)")


def test_accounts_are_replicated_without_their_passwords(cluster, mysql, run):
    run(
        *("CREATE ROLE r", "GRANT SELECT ON d.* TO r", "CREATE USER u IDENTIFIED BY 'hidden-1', w DEFAULT ROLE r"),
        *("ALTER USER w IDENTIFIED WITH mysql_native_password BY 'hidden-2'", "SET PASSWORD FOR u = 'hidden-3'"),
        *("RENAME USER w TO x", "GRANT INSERT ON d.* TO x", "SET DEFAULT ROLE ALL TO x"),
    )
    assert_replicated(cluster, mysql, "SHOW GRANTS FOR x")
    mysql.connect("d", user="u", password="hidden-3").close()
    mysql.connect("d", user="x", password="hidden-2").close()
    listed = str(cluster.query(f"SHOW BINLOG EVENTS IN '{cluster.query('SHOW MASTER STATUS')[0][0]}'"))
    assert "ALTER USER" in listed and "hidden-" not in listed
    assert [row[0] for row in cluster.query("SHOW REPLICAS")][-1] == mysql.port
    with pytest.raises(pymysql.Error, match="1227"):
        list(dump(cluster, PositionDump(0), user="u", password="hidden-3"))


def test_a_new_writer_keeps_all_positions_and_logs_what_was_pending(cluster, mysql, run):
    run("FLUSH BINARY LOGS", "CREATE TABLE t (id INT PRIMARY KEY, s TEXT)", "INSERT INTO t VALUES (1, 'first-marker')")
    file, position, _, _, gtids = cluster.query("SHOW MASTER STATUS")[0]
    before = cluster.query(f"SHOW BINLOG EVENTS IN '{file}'")
    (encoder,) = find_encoders(cluster)
    os.kill(encoder, signal.SIGSTOP)
    try:
        run("INSERT INTO t VALUES (2, 'second-marker')", "ALTER TABLE t ADD n INT FIRST", "RENAME TABLE t TO u")
        run("UPDATE u SET n = 5 WHERE id = 2")
        executed = cluster.query("SELECT @@gtid_executed")
        fail_over(cluster)
    finally:
        os.kill(encoder, signal.SIGKILL)
    assert cluster.query("SELECT @@gtid_executed") == executed
    assert cluster.query(f"SHOW BINLOG EVENTS IN '{file}' LIMIT {len(before)}") == before
    cluster.query("INSERT INTO d.u VALUES (0, 3, 'third-marker')")
    assert_replicated(cluster, mysql)
    by_gtids = ("--read-from-remote-source=BINLOG-DUMP-GTIDS", f"--exclude-gtids={gtids}")
    for arguments in (("--read-from-remote-server", f"--start-position={position}"), by_gtids):
        text = read_with_mysqlbinlog(cluster, *arguments, file)
        assert re.findall(r"(\w+)-marker", text) == ["second", "second", "second", "third"]
    assert cluster.query("SHOW BINARY LOGS")[-1][2] == "Yes"
    assert subprocess.run(["grep", "-rqs", "-e", "-marker", cluster.data_dir]).returncode != 0


def test_a_json_key_that_mysql_cannot_store_is_refused_and_the_replica_continues(cluster, mysql, run):
    run("CREATE TABLE t (j JSON)")
    with pytest.raises(pymysql.MySQLError, match="3151"):
        run("INSERT INTO t VALUES (JSON_OBJECT(REPEAT('k', 70000), 1))")
    run("INSERT INTO t VALUES (JSON_OBJECT(REPEAT('k', 65535), 1))")
    executed = cluster.query("SELECT @@gtid_executed")[0][0]
    assert int(mysql.query(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 30)")[0][0]) == 0
    assert int(mysql.query("SELECT LENGTH(j) FROM d.t")[0][0]) == 65542


def test_a_killed_encoder_is_replaced(cluster, mysql, run):
    run("CREATE TABLE t (n INT)", "SHOW MASTER STATUS")
    os.kill(*find_encoders(cluster), signal.SIGKILL)
    run("INSERT INTO t VALUES (1)")
    assert_replicated(cluster, mysql)


def test_a_dump_with_its_gtids_starts_a_replica(cluster, mysql, run):
    mysql.query("STOP REPLICA")
    run("CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    host, port = cluster.endpoints["cluster"]
    options = ["--no-defaults", f"-h{host}", f"-P{port}", "-uadmin", f"-p{PASSWORD}", "--single-transaction"]
    text = subprocess.check_output([find_mysql_program("mysqldump"), *options, "--source-data=2", "--databases", "d"])
    run("INSERT INTO t VALUES (2)")
    mysql.query("RESET MASTER")
    mysql.query("RESET REPLICA")
    options = ["--no-defaults", "-h127.0.0.1", f"-P{mysql.port}", f"-u{mysql.user}", f"-p{mysql.password}"]
    subprocess.run([find_mysql_program("mysql"), *options], input=text, check=True)
    mysql.query("START REPLICA")
    assert_replicated(cluster, mysql)


def test_files_are_rotated_purged_and_expired(cluster, mysql, run):
    run("CREATE TABLE t (s TEXT)", "FLUSH LOGS", "SET GLOBAL max_binlog_size = 4096")
    run(*["INSERT INTO t VALUES (REPEAT('x', 5000))"] * 4, "INSERT INTO t VALUES ('')")
    assert_replicated(cluster, mysql)
    files = cluster.query("SHOW BINARY LOGS")
    assert [size // 1000 for _, size, _ in files[-5:]] == [5, 5, 5, 5, 0]
    run("SET GLOBAL max_binlog_size = DEFAULT", f"PURGE BINARY LOGS TO '{files[-3][0]}'")
    run("PURGE BINARY LOGS BEFORE NOW() - INTERVAL 1 DAY")
    assert cluster.query("SHOW BINARY LOGS") == files[-3:]
    ((uuid, purged),) = cluster.query("SELECT @@server_uuid, @@gtid_purged")
    last = int(purged.rpartition("-")[2])
    request = GtidDump(9, GtidSet.parse(purged).add(uuid, last + 2), flags=DUMP_NON_BLOCKING)
    assert [event.number for event in dump(cluster, request) if isinstance(event, events.Gtid)] == [last + 1, last + 3]
    for request in (GtidDump(9, GtidSet([(uuid, 1, last - 1)])), PositionDump(9, files[-4][0])):
        with pytest.raises(pymysql.Error, match="1236"):
            list(dump(cluster, request))
    run("CALL mysql.rds_set_configuration('binlog retention hours', NULL)", "SET GLOBAL binlog_expire_logs_seconds = 1")
    wait_for(lambda: cluster.query("SELECT @@gtid_purged = @@gtid_executed")[0][0], 20, "the files to expire")
    run("SET GLOBAL binlog_expire_logs_seconds = DEFAULT", "DELETE FROM t LIMIT 1")
    assert_replicated(cluster, mysql)


def test_invalid_requests_are_refused(cluster):
    file, position = cluster.query("SHOW MASTER STATUS")[0][:2]
    too_many = GtidSet([(cluster.query("SELECT @@server_uuid")[0][0], 1, 10**9)])
    for request, endpoint, message in [
        (PositionDump(9, file, position + 1), "cluster", "outside the file"),
        (PositionDump(9, file, 5), "cluster", "No event starts"),
        (GtidDump(9, too_many), "cluster", "more GTIDs"),
        (b"\1\2", "cluster", "1835"),
        (bytes(300_000), "cluster", "longer than"),
        (PositionDump(9), "reader", "not open"),
        (PositionDump(9), "routing", "use the cluster endpoint"),
    ]:
        with pytest.raises(pymysql.Error, match=message):
            list(dump(cluster, request, endpoint))
    for sql, errno in (("SHOW BINLOG EVENTS IN 'x'", "1220"), ("PURGE BINARY LOGS TO 'x'", "1373")):
        with pytest.raises(pymysql.Error, match=errno):
            cluster.query(sql)


@pytest.mark.parametrize("cause", ["backtrack", "off"])
def test_consumers_get_an_error_if_the_log_misses_changes(cluster, cause):
    earlier = datetime.now(UTC).isoformat()
    cluster.query(f"CREATE DATABASE {cause}")
    file, position, _, _, gtids = cluster.query("SHOW MASTER STATUS")[0]
    waiting = dump(cluster, PositionDump(9, file, position))
    assert next(event for event in waiting if isinstance(event, events.Heartbeat)).position == position
    if cause == "backtrack":
        cluster.query(f"CALL mysql.aurora_backtrack('{earlier}')")
    else:
        cluster.query("SET GLOBAL log_bin = OFF")
        assert (find_encoders(cluster), cluster.query("SHOW MASTER STATUS")) == ([], [])
        cluster.query("SET GLOBAL log_bin = ON")
    with pytest.raises(pymysql.Error):
        list(waiting)
    for request in (PositionDump(9, file, position), GtidDump(9, GtidSet.parse(gtids))):
        with pytest.raises(pymysql.Error, match="1236"):
            list(dump(cluster, request))
    cluster.query(f"CREATE DATABASE after_{cause}")
    queries = [event.sql for event in dump(cluster, PositionDump(0)) if isinstance(event, events.Query)]
    assert queries == [f"CREATE DATABASE after_{cause}".encode()]


@pytest.mark.parametrize("kind", ["mariadb", pytest.param("newest", marks=pytest.mark.exhaustive)])
def test_a_replica_without_gtids_follows_by_position(cluster, tmp_path, kind):
    for sql in ("DROP DATABASE IF EXISTS d", "SET GLOBAL gtid_mode = OFF"):
        cluster.query(sql)
    file, position = cluster.query("SHOW MASTER STATUS")[0][:2]
    user = "native" if kind == "mariadb" else "admin"
    source = f"{describe_source(cluster, user)}, SOURCE_LOG_FILE='{file}', SOURCE_LOG_POS={position}, SOURCE_SSL=1"
    change = f"CHANGE REPLICATION SOURCE TO {source}"
    try:
        with run_source(kind, tmp_path, "--loose-gtid-mode=OFF") as replica:
            replica.query(re.sub("(REPLICATION )?SOURCE", "MASTER", change) if kind == "mariadb" else change)
            replica.query("START REPLICA")
            with closing(cluster.connect(autocommit=True, collation="utf8mb4_general_ci")) as connection:
                for sql in (
                    *("SET collation_server = utf8mb4_general_ci", "CREATE DATABASE d", "FLUSH LOGS"),
                    *("CREATE TABLE d.t (n INT, s TEXT)", "INSERT INTO d.t VALUES (1, 'é')", "UPDATE d.t SET n = 2"),
                ):
                    connection.cursor().execute(sql)
            assert_replicated(cluster, replica)
    finally:
        cluster.query("SET GLOBAL gtid_mode = ON")


def test_a_clone_starts_a_log_of_its_own(cluster, tmp_path):
    with closing(Cluster(tmp_path, readers=0)) as clone:
        done = cluster.cli("clone", "--target-dir", str(clone.data_dir))
        assert done.returncode == 0, done.stderr
        clone.start()
        assert len(clone.query("SHOW BINARY LOGS")) == 1
        clone.query("CREATE DATABASE cloned")
        sources = [(event.source,) for event in dump(clone, PositionDump(0)) if isinstance(event, events.Gtid)]
        assert sources == clone.query("SELECT @@server_uuid") != cluster.query("SELECT @@server_uuid")
