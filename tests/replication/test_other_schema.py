"""A cluster follows another one while it has columns, types and constraints of its own, as green follows blue."""

import itertools
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pymysql
import pytest

from tests.support.cluster import Cluster, wait_for
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import query
from tests.support.postgresql import Endpoint
from tests.support.replication_links import start_replication, wait_until_applied
from tests.support.skips import require_postgresql

NUMBERS = itertools.count()
SEATS = "CREATE TABLE seat (id INT PRIMARY KEY, pos INT {}); INSERT INTO seat VALUES (1, 1), (2, 2), (3, 3)"
NOTES = "ALTER TABLE seat ADD note INT; UPDATE seat SET note = id * 10"
SWAP = "; ".join(f"UPDATE seat SET {{0}} = {new} WHERE {{0}} = {old}" for old, new in ((1, 0), (2, 1), (0, 2)))
ORDERS = """
    CREATE TABLE cust (id INT PRIMARY KEY); CREATE TABLE ord (id INT PRIMARY KEY, cust INT, qty INT);
    CREATE TABLE item (ord INT, FOREIGN KEY (ord) REFERENCES ord (id) ON DELETE CASCADE ON UPDATE CASCADE);
    INSERT INTO cust VALUES (1), (2); INSERT INTO ord VALUES (1, 1, 1), (2, 2, 2); INSERT INTO item VALUES (1), (2)
"""
ADD_KEY = "ALTER TABLE ord ADD FOREIGN KEY (cust) REFERENCES cust (id)"


def run_script(connection, script):
    return [query(connection, sql) for sql in script.split(";")][-1]


class Pair:
    """Runs scripts in a new database of both clusters."""

    def __init__(self, source, replica):
        self.source = source
        self.replica = replica
        self.database = f"d{next(NUMBERS)}"
        source.query(f"CREATE DATABASE {self.database}")

    def connect(self):
        return self.source.connect(database=self.database, autocommit=True)

    def on_source(self, script):
        with self.connect() as connection:
            return run_script(connection, script)

    def on_replica(self, script):
        wait_until_applied(self.source, self.replica)
        with self.replica.connect(database=self.database, autocommit=True) as connection:
            return run_script(connection, script)

    def run_postgresql(self, cluster, script):
        wait_until_applied(self.source, self.replica)
        with Endpoint(cluster).connect(self.database) as connection:
            connection.execute(script)

    def skip_error(self):
        """Wait until replication stops, skip the transaction, and return the number and the text of the error."""
        with self.replica.connect() as connection, connection.cursor(pymysql.cursors.DictCursor) as cursor:

            def read_status():
                cursor.execute("SHOW REPLICA STATUS")
                return cursor.fetchone()

            wait_for(lambda: read_status()["Replica_SQL_Running"] == "No", 20, "replication to stop")
            status = read_status()
        self.replica.query("CALL mysql.rds_skip_repl_error")
        return status["Last_SQL_Errno"], status["Last_SQL_Error"]


@pytest.fixture(scope="module")
def clusters(tmp_path_factory):
    require_postgresql()
    endpoints = "[endpoints]\npostgresql_port = 0\n"
    config = f"[engine]\nuncommitted_rows_bytes = 1000000\n{endpoints}"
    with (
        closing(Cluster(tmp_path_factory.mktemp("source"), readers=1, config=config)) as source,
        closing(Cluster(tmp_path_factory.mktemp("replica"), readers=0, config=endpoints)) as replica,
    ):
        source.start()
        replica.start()
        source.query("SET PERSIST server_id = 100, log_bin = ON, binlog_row_metadata = 'FULL'")
        start_replication(source, replica)
        yield source, replica
        source.assert_clean_logs()


@pytest.fixture
def pair(clusters):
    return Pair(*clusters)


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("UPDATE seat SET pos = pos + 1 ORDER BY pos DESC", [(1, 2), (2, 3), (3, 4)]),
        ("UPDATE seat SET id = id + 1 ORDER BY id DESC", [(2, 1), (3, 2), (4, 3)]),
        (f"BEGIN; {SWAP.format('id')}; COMMIT", [(2, 1), (1, 2), (3, 3)]),
        ("REPLACE INTO seat VALUES (1, 7), (8, 2)", [(1, 7), (8, 2), (3, 3)]),
    ],
)
def test_an_update_keeps_the_columns_of_the_replica(pair, script, expected):
    pair.on_source(SEATS.format("UNIQUE"))
    pair.on_replica(NOTES)
    pair.on_source(script)
    assert pair.on_replica("SELECT id, pos FROM seat WHERE note IS NOT NULL ORDER BY note") == expected


def test_concurrent_native_swaps_apply_under_a_unique_index_of_the_replica(pair):
    pair.on_source("CREATE TABLE seat (id INT PRIMARY KEY, pos INT)")
    pair.on_source("INSERT INTO seat VALUES " + ", ".join(f"({n}, {n})" for n in range(8)))
    pair.on_replica(f"ALTER TABLE seat ADD UNIQUE (pos); {NOTES}")

    def swap(first):
        with pair.connect() as connection:
            for turn in range(41):
                steps = (first, first + 100), (first + 1, first + turn % 2), (first, first + 1 - turn % 2)
                updates = ";".join(f"UPDATE seat SET pos = {pos} WHERE id = {key}" for key, pos in steps)
                key = 1000 + 10 * turn + first
                run_script(connection, f"BEGIN; {updates}; COMMIT; INSERT INTO seat VALUES ({key}, {key})")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(swap, range(0, 8, 2)))
    assert int(pair.on_source("SHOW GLOBAL STATUS LIKE 'Aurora_native_statements'")[0][1]) > 300
    assert pair.on_replica("SELECT * FROM seat WHERE id < 8 ORDER BY id") == [(n, n ^ 1, n * 10) for n in range(8)]
    assert pair.on_replica("SELECT COUNT(*) FROM seat") == [(8 + 4 * 41,)]


def test_a_spilled_transaction_keeps_its_order_without_its_undone_writes(pair):
    rows = ", ".join(f"({n}, REPEAT('x', 20000))" for n in range(300))
    pair.on_source(f"CREATE TABLE seat (id INT PRIMARY KEY, pad TEXT); INSERT INTO seat VALUES {rows}")
    pair.on_replica(NOTES)
    shift = "UPDATE seat SET id = id + 1 ORDER BY id DESC"
    pair.on_source(f"BEGIN; {shift}; SAVEPOINT a; {shift}; DELETE FROM seat; ROLLBACK TO a; {shift}; COMMIT")
    assert pair.on_replica("SELECT id, note FROM seat ORDER BY id") == [(n + 2, n * 10) for n in range(300)]


def test_the_foreign_keys_of_the_replica_cascade(pair):
    pair.on_source(ORDERS)
    pair.on_replica(f"{ADD_KEY} ON DELETE CASCADE ON UPDATE CASCADE")
    pair.on_source(
        "DELETE FROM cust WHERE id = 1; UPDATE cust SET id = 5; UPDATE ord SET id = 6, cust = 5 WHERE id = 2"
    )
    assert pair.on_replica("SELECT * FROM ord, item") == [(6, 5, 2, 6)]
    pair.on_source(
        "BEGIN; INSERT INTO ord VALUES (7, 7, 7); INSERT INTO cust VALUES (7); COMMIT; DELETE FROM cust WHERE id = 7"
    )
    pair.on_source("DELETE FROM ord WHERE id = 7; SET foreign_key_checks = 0; DELETE FROM cust")
    assert pair.on_replica("SELECT id FROM ord") == [(6,)]
    pair.on_source("INSERT INTO item VALUES (1)")
    assert pair.skip_error()[0] == 1452


def test_an_unchecked_write_may_follow_a_cascade(pair):
    pair.on_source(f"{ORDERS}; BEGIN; UPDATE ord SET id = id + 5; SET foreign_key_checks = 0; DELETE FROM ord; COMMIT")
    assert pair.on_replica("SELECT * FROM item ORDER BY ord") == [(6,), (7,)]


def test_a_cycle_of_shared_foreign_keys_cascades_once(pair):
    key = "FOREIGN KEY (up) REFERENCES t (id) ON DELETE CASCADE"
    pair.on_source(f"CREATE TABLE t (id INT PRIMARY KEY, up INT, {key}); INSERT INTO t VALUES (1, 1), (2, 1), (3, 3)")
    pair.on_source("UPDATE t SET up = 2 WHERE id = 1; DELETE FROM t WHERE id = 1")
    assert pair.on_replica("SELECT * FROM t") == [(3, 3)]


@pytest.mark.parametrize(
    ("change", "write", "errno"),
    [
        (ADD_KEY, "INSERT INTO ord VALUES (3, 9, 1)", 1452),
        (ADD_KEY, "DELETE FROM cust", 1451),
        (ADD_KEY, "DROP TABLE cust", 3730),
        (ADD_KEY, "TRUNCATE cust", 1701),
        ("ALTER TABLE ord ADD CHECK (qty > 0)", "INSERT INTO ord VALUES (3, 1, -5)", 3819),
        ("ALTER TABLE ord ADD CHECK (qty > 0)", "UPDATE ord SET qty = qty - 1", 3819),
        ("ALTER TABLE ord ADD twice TINYINT AS (qty * 2) STORED", "UPDATE ord SET qty = 100", 1264),
        ("ALTER TABLE ord ADD twice INT AS (qty * 2) STORED NOT NULL", "UPDATE ord SET qty = NULL", 1048),
        ("DO 0", "ALTER TABLE item ADD id SERIAL", 1674),
    ],
)
def test_replication_stops_before_wrong_rows(pair, change, write, errno):
    pair.on_source(ORDERS)
    everything = "SELECT * FROM cust, ord, item ORDER BY cust.id, ord.id, item.ord"
    before = pair.on_replica(f"{change}; {everything}")
    pair.on_source(write)
    assert pair.skip_error()[0] == errno
    assert pair.on_replica(everything) == before


def test_tables_that_are_emptied_together_stop_only_at_a_key_of_the_replica(pair):
    truncate = 'TRUNCATE "p`" RESTART IDENTITY CASCADE'
    child = "(p INT, FOREIGN KEY (p) REFERENCES `p``` (id))"
    pair.on_source(f"CREATE TABLE `p``` (id INT AUTO_INCREMENT PRIMARY KEY); CREATE TABLE shared {child}")
    pair.run_postgresql(pair.source, truncate)
    pair.on_source("INSERT INTO `p``` VALUES (1)")
    pair.on_replica(f"CREATE TABLE own {child}; INSERT INTO own VALUES (1)")
    pair.run_postgresql(pair.source, truncate)
    errno, message = pair.skip_error()
    assert errno == 1701 and "own_ibfk_1" in message
    assert pair.on_replica("SELECT id FROM `p```") == [(1,)]
    pair.on_source("SET foreign_key_checks = 0; TRUNCATE `p```")
    assert pair.on_replica("SELECT id FROM `p```") == []


def test_values_must_have_the_postgresql_types_of_the_replica(pair):
    types = "CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TYPE mood AS ENUM ('ok')"
    pair.run_postgresql(pair.source, types)
    pair.run_postgresql(
        pair.source, "CREATE TABLE t (id int, e varchar(63), u char(36), n int, ip text, shared positive, j json)"
    )
    declared = {"e": "mood", "u": "uuid", "n": "positive", "ip": "inet", "shared": "positive", "j": "json"}
    changes = ", ".join(f"ALTER {name} TYPE {kind} USING {name}::{kind}" for name, kind in declared.items())
    pair.run_postgresql(pair.replica, f"{types}; ALTER TABLE t {changes}; ALTER TABLE t ADD a int[] DEFAULT '{{}}'")
    pair.run_postgresql(pair.source, "INSERT INTO t VALUES (1, 'ok', gen_random_uuid(), NULL, NULL, 5, '1e999')")
    for column, errno in (("e", 3819), ("u", 3819), ("n", 1235), ("ip", 1235)):
        pair.run_postgresql(pair.source, f"INSERT INTO t ({column}) VALUES ('-1')")
        assert pair.skip_error()[0] == errno
    pair.run_postgresql(pair.source, "UPDATE t SET shared = 6 WHERE id = 1")
    pair.run_postgresql(pair.source, "UPDATE t SET n = -1 WHERE id = 1")
    assert pair.skip_error()[0] == 1235
    assert pair.on_replica("SELECT e, n, shared, a FROM t") == [("ok", None, 6, "{}")]


@pytest.mark.parametrize("column", ["required", "int DEFAULT nextval('s')"])
def test_an_insert_stops_at_a_default_that_only_postgresql_can_compute(pair, column):
    pair.on_source("CREATE TABLE t (id INT PRIMARY KEY)")
    objects = "CREATE DOMAIN required AS int NOT NULL DEFAULT 1; CREATE SEQUENCE s"
    pair.run_postgresql(pair.replica, f"{objects}; ALTER TABLE t ADD own {column}")
    pair.on_source("INSERT INTO t VALUES (1)")
    assert pair.skip_error()[0] == 1235
    assert pair.on_replica("SELECT * FROM t") == []


def test_the_replica_computes_only_the_generated_columns_that_differ(pair):
    pair.on_source(
        """CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT AS (a * 2) STORED, c INT AS (b + 1) STORED,
        at TIMESTAMP, h INT AS (HOUR(at)) STORED, CHECK (HOUR(at) = 9))"""
    )
    pair.on_replica("ALTER TABLE t MODIFY b INT AS (a * 3) STORED")
    pair.on_source("SET time_zone = '+05:00'; INSERT INTO t (id, a, at) VALUES (1, 5, '2020-01-01 09:00')")
    assert pair.on_replica("SELECT b, c, h FROM t") == [(15, 16, 9)]


def test_values_are_converted_if_they_fit(pair):
    pair.on_source(
        "CREATE TABLE t (y YEAR, n INT, a CHAR(70), b VARCHAR(80), c TEXT, d CHAR(2) CHARSET latin1) CHARSET utf8"
    )
    pair.on_replica("ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4; ALTER TABLE t MODIFY n BIGINT UNSIGNED")
    pair.on_source("INSERT INTO t VALUES (2000, 1, '€', 'ü', '語', 'éé'); UPDATE t SET n = 2147483647")
    assert pair.on_replica("SELECT * FROM t") == [(2000, 2147483647, "€", "ü", "語", "éé")]
    pair.on_source("UPDATE t SET n = -1")
    errno, message = pair.skip_error()
    assert errno == 13146 and "signed int: Out of range" in message


def test_a_geometry_must_have_the_kind_and_the_srid_of_the_replica(pair):
    pair.on_source("CREATE TABLE t (g GEOMETRY)")
    pair.on_replica("ALTER TABLE t MODIFY g POINT SRID 0")
    for value in ("ST_SRID(POINT(1, 2), 4326)", "MULTIPOINT(POINT(1, 2))"):
        pair.on_source(f"INSERT INTO t VALUES (POINT(1, 2)); INSERT INTO t VALUES ({value})")
        assert pair.skip_error()[0] == 13146
    assert pair.on_replica("SELECT COUNT(*) FROM t") == [(2,)]


def test_a_schema_change_gives_equal_values_or_is_refused(pair):
    pair.on_source("CREATE TABLE t (id INT PRIMARY KEY); ALTER TABLE t ADD a CHAR(36) DEFAULT (UUID())")
    pair.on_source("INSERT INTO t (id) VALUES (3), (1), (2)")
    for call in ("UUID()", "RAND() + 1", "SYSDATE(6)", "CONNECTION_ID()", "CURRENT_USER"):
        with pytest.raises(pymysql.MySQLError, match="1674"):
            pair.on_source(f"ALTER TABLE t ADD token VARCHAR(99) NOT NULL DEFAULT ({call})")
    pair.on_source(
        "ALTER TABLE t ADD b DATETIME(6) DEFAULT (NOW(6) + INTERVAL id DAY), ADD c DATETIME DEFAULT NOW(), ADD d SERIAL"
    )
    assert pair.on_replica("SELECT * FROM t ORDER BY id") == pair.on_source("SELECT * FROM t ORDER BY id")


SHARED_SCHEMA = """
    CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, v INT, g INT AS (v * 2) STORED);
    CREATE TABLE shared (p INT, n INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE SET NULL ON UPDATE CASCADE);
    CREATE TABLE own (p INT, n INT)
"""
OWN_SCHEMA = """
    ALTER TABLE p ADD first_v INT DEFAULT (v), ADD UNIQUE (v), ADD CHECK (v < 19), MODIFY g INT AS (v * 3) STORED;
    ALTER TABLE shared MODIFY n BIGINT UNSIGNED;
    ALTER TABLE own ADD FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE ON UPDATE CASCADE
"""
WRITES = (
    *["INSERT INTO p (id, u, v) VALUES ({}, {}, {})"] * 3,
    "INSERT INTO shared VALUES ({}, {})",
    "INSERT INTO own VALUES ({}, {})",
    "UPDATE p SET id = {} WHERE id = {}",
    "UPDATE p SET u = {}, v = {} WHERE id = {}",
    "UPDATE p SET id = id + 1 WHERE id BETWEEN {} AND 18 ORDER BY id DESC",
    "UPDATE p SET u = u + 1 WHERE u > {} ORDER BY u DESC",
    "UPDATE p SET v = v - 1 WHERE v < {} ORDER BY v",
    "UPDATE shared SET n = n + 1 WHERE p > {}",
    "DELETE FROM p WHERE id = {}",
)
CONTROLS = ("BEGIN", "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT a", "ROLLBACK TO a")


@pytest.mark.parametrize("seed", mark_seeds(range(20), default=[0]))
def test_random_writes_have_the_effect_that_they_would_have_on_the_replica(pair, clusters, seed):
    """The model runs the statements directly under the replica's schema, and the source those that it accepts."""
    generator = random.Random(seed)
    model = Pair(*clusters)
    model.on_source(f"{SHARED_SCHEMA}; {OWN_SCHEMA}")
    pair.on_source(SHARED_SCHEMA)
    pair.on_replica(OWN_SCHEMA)
    for _ in range(3):
        with pair.connect() as source, model.connect() as direct:
            for _ in range(150):
                template = generator.choice(CONTROLS if generator.random() < 0.2 else WRITES)
                sql = template.format(*generator.choices(range(20), k=3))
                try:
                    query(direct, sql)
                except pymysql.MySQLError as error:
                    if error.args[0] not in (1062, 1305, 1452, 3819):
                        raise
                else:
                    query(source, sql)
        for table in ("p", "shared", "own"):
            sql = f"SELECT * FROM {table} ORDER BY 1, 2"
            assert pair.on_replica(sql) == model.on_source(sql) == model.on_replica(sql)
    assert pair.on_replica("SELECT 1 FROM p WHERE v <> first_v")


def test_a_prepared_transaction_keeps_its_order_across_a_failover(pair):
    pair.on_source(SEATS.format("UNIQUE"))
    pair.on_replica(NOTES)
    pair.on_source(f"XA START 'x'; {SWAP.format('pos')}; XA END 'x'; XA PREPARE 'x'")
    old = pair.source.writer()
    pair.source.kill(old)
    wait_for(lambda: pair.source.writer() != old, 30, "a new writer")
    pair.source.wait_all_available(60)
    pair.on_source("XA COMMIT 'x'")
    assert pair.on_replica("SELECT * FROM seat ORDER BY id") == [(1, 2, 10), (2, 1, 20), (3, 3, 30)]


def test_a_transaction_from_before_the_log_never_erases_a_column(pair):
    pair.on_source(SEATS.format(""))
    pair.on_replica(f"{NOTES}; STOP REPLICA; RESET REPLICA ALL")
    pair.on_source("SET PERSIST log_bin = OFF")
    with pair.connect() as early:
        run_script(early, "BEGIN; UPDATE seat SET id = 9 WHERE id = 1")
        pair.on_source("SET PERSIST log_bin = ON")
        start_replication(pair.source, pair.replica)
        query(early, "COMMIT")
    errno, message = pair.skip_error()
    assert errno == 13146 and "net effect" in message
