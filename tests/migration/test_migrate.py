"""Test `aurora-mysql migrate` with real servers, which the tests share."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pymysql
import pytest
from pymysql.constants import CLIENT, ER

from aurora_mysql.catalog.collations.charsets import CHARSETS
from tests.support.charset_codes import list_table_statements
from tests.support.cluster import ROOT, Cluster, wait_for
from tests.support.doc_blocks import Terminal, blocks
from tests.support.source_servers import SourceServer, run_source

pytestmark = pytest.mark.cluster

ITEMS = """
    CREATE TABLE digit (d INT PRIMARY KEY);
    INSERT INTO digit VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9);
    CREATE TABLE item (id INT AUTO_INCREMENT PRIMARY KEY, n INT);
    INSERT INTO item (n) SELECT a.d FROM digit a, digit b, digit c, digit d, digit e WHERE e.d < 4;
"""
VALUES = r"""
    SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+05:00';
    CREATE TABLE numbers (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, d DOUBLE, m FLOAT(7,2), w DECIMAL(65,30),
        u BIGINT UNSIGNED, z INT(6) ZEROFILL, b BIT(64), y YEAR, g INT AS (z + 1), h INT INVISIBLE);
    INSERT INTO numbers (id, f, d, m, w, u, z, b, y, h) VALUES
        (0, 16777215, -1.2345678901234567e-300, 1.1, 1e-30, ~0, 7, ~0, 0, 5),
        (1, 3.402823466e38, 5e-324, -99999.99, -1.5, 0, 0, 0x5c090a, 2155, NULL),
        (2, 1e-45, -0e0, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
        (3, 0.1, -0.00012345678901234567, 0, 0, 0, 0, 0, 1901, 0),
        (4, 1e15, 1.2345678901234567e-14, 0, 0, 0, 0, 0, 0, 0);
    CREATE TABLE times (d DATE PRIMARY KEY, t DATETIME(6), s TIMESTAMP(3) NULL, i TIME(2));
    INSERT INTO times VALUES (0, 0, 0, '-838:59:59'), ('2020-02-31', '2020-00-01', '2038-01-19 08:14:07.5', '-0:0:0.5'),
        ('0000-01-01', '9999-12-31 23:59:59.999999', NULL, NULL);
    CREATE TABLE `a ``b'.%é` (`x,y` VARCHAR(20), l TEXT CHARSET latin1, u CHAR(3) CHARSET utf16, b LONGBLOB,
        f BINARY(3), e ENUM('2', '1'), s SET('a', 'b'), j JSON, g GEOMETRY);
    INSERT INTO `a ``b'.%é` VALUES
        ('\\N', x'80819dff', '😀', x'fffefdfc000d0a095c', 'a', '1', 'a,b', '{"a": [1.5, "\\n\\"é"]}', POINT(1, 2)),
        ('a\t\r\n\0\\ ', 'NULL', '', '', '', 'invalid', '', 'null', ST_GeomFromText('POINT(10 20)', 4326)),
        ('j', '', '', '', '', '2', '', JSON_OBJECT('a b', JSON_ARRAY(1.50, DATE'2020-01-02', '2020-01-02')), NULL),
        (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL), (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
    CREATE TABLE legacy (k VARCHAR(4) CHARSET gbk PRIMARY KEY, c TEXT CHARSET cp1250, b BLOB) ENGINE=MyISAM;
    INSERT INTO legacy VALUES (x'aaa1', x'81e8', x'ff5c'), ('汉', NULL, NULL);
    CREATE TABLE bulk (k BINARY(16), n INT, b BLOB, t TEXT, flag BIT, f FLOAT, d DOUBLE, PRIMARY KEY (k, n),
        FOREIGN KEY (n) REFERENCES digit (d));
    INSERT INTO bulk SELECT UNHEX(LEFT(SHA2(id, 256), 32)), n, IF(n, UNHEX(SHA2(id, 256)), NULL), REPEAT('é\n\\', n),
        n % 2, RAND(1), (RAND(2) - 0.5) * POW(10, id % 60 - 30) FROM item LIMIT 3000;
"""
VALUE_QUERIES = (
    "SELECT *, f * 1e0, h FROM shop.numbers ORDER BY 1",
    "SELECT d, t, UNIX_TIMESTAMP(s), i FROM shop.times ORDER BY 1",
    "SELECT *, HEX(l), e + 0 FROM shop.`a ``b'.%é` ORDER BY HEX(`x,y`)",
    """SELECT JSON_TYPE(JSON_EXTRACT(j, CONCAT('$."a b"[', d, ']'))) FROM shop.`a ``b'.%é`, shop.digit
        WHERE `x,y` = 'j' AND d > 0 ORDER BY d""",
    "SELECT HEX(k), HEX(c), b FROM shop.legacy ORDER BY 1",
    "SELECT k, n, b, t, flag, f * 1e0, d FROM shop.bulk ORDER BY 1",
)
PROGRAMS = """
    SET sql_mode = DEFAULT;
    CREATE FUNCTION twice(x INT) RETURNS INT DETERMINISTIC RETURN 2 * x;
    CREATE VIEW z AS SELECT twice(d) AS t FROM digit;
    CREATE VIEW a AS SELECT MAX(t) AS t FROM z;
    CREATE TRIGGER b BEFORE INSERT ON item FOR EACH ROW SET NEW.n = NEW.n + 1;
    CREATE TRIGGER a BEFORE INSERT ON item FOR EACH ROW SET NEW.n = NEW.n * 10;
    CREATE EVENT running ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM digit;
    CREATE EVENT stopped ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM digit;
    SET sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT';
    CREATE PROCEDURE greet() SELECT 'é' || "t" FROM a;
    CREATE ROLE clerk;
    GRANT SELECT, INSERT, UPDATE ON shop.* TO clerk;
    CREATE USER app IDENTIFIED BY 'old';
    GRANT EXECUTE ON PROCEDURE greet TO app;
    GRANT clerk TO app;
    CREATE USER admin IDENTIFIED BY 'other', admin@'127.0.0.1' IDENTIFIED BY 'other';
"""
SYSTEM_ZONES = {"mysql": "Asia/Tokyo", "mysql84": "UTC", "mariadb": "Europe/Berlin", "newest": "America/Chicago"}
EVENT_TIMES = "SELECT CONVERT_TZ(starts, time_zone, '+00:00') FROM information_schema.events ORDER BY 1"
ENABLED_EVENTS = "SELECT event_name FROM information_schema.events WHERE status = 'ENABLED'"


def run(server: Any, script: str, **options: Any) -> list[tuple[Any, ...]]:
    """Run statements, and return the rows of the first."""
    with (
        server.connect(autocommit=True, client_flag=CLIENT.MULTI_STATEMENTS, **options) as connection,
        connection.cursor() as cursor,
    ):
        cursor.execute(script.strip())
        return list(cursor.fetchall())


@dataclass
class Pair:
    """A source and the cluster."""

    source: SourceServer
    cluster: Cluster

    @property
    def url(self) -> str:
        return f"mysql://{self.source.user}@{self.source.address}"

    def create(self, script: str) -> None:
        run(self.source, f"CREATE DATABASE shop; USE shop; {script}")

    def migrate(self, *arguments: str, code: int = 0) -> str:
        result = self.cluster.cli("migrate", *arguments)
        output = result.stdout + result.stderr
        assert result.returncode == code and "Traceback" not in output and self.source.password not in output, output
        return output

    @contextmanager
    def begin(self, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run a command in the background, and kill it at the end."""
        command = [sys.executable, "-m", "aurora_mysql.cluster.cli", "migrate", *arguments]
        with subprocess.Popen([*command, f"--data-dir={self.cluster.data_dir}"], cwd=ROOT) as process:
            try:
                yield process
            finally:
                process.kill()

    @contextmanager
    def keep_writing(self, **login: str) -> Iterator[None]:
        """Update rows on the source until the block ends or the source is read-only."""
        done = threading.Event()

        def write() -> None:
            with self.source.connect(**login) as connection:
                while not done.wait(0.01):
                    connection.query("UPDATE shop.item SET n = n + 1 WHERE id IN (1, 30000)")

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                done.set()
        assert (error := writer.exception()) is None or error.args[0] == ER.OPTION_PREVENTS_STATEMENT

    def assert_equal(self, sql: str = "SELECT COUNT(*), SUM(id * n) FROM shop.item") -> None:
        assert self.cluster.query(sql) == self.source.query(sql)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("cluster"), readers=1)) as started:
        started.start()
        yield started


@pytest.fixture(scope="module")
def get_source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], SourceServer]]:
    with ExitStack() as stack:

        def start(description: str) -> SourceServer:
            kind, *options = description.split()
            directory = tmp_path_factory.mktemp(kind)
            with patch.dict(os.environ, TZ=SYSTEM_ZONES[kind]):
                return stack.enter_context(run_source(kind, directory, "--event-scheduler", *options))

        yield cache(start)


@pytest.fixture
def pair(request: Any, cluster: Cluster, get_source: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pair]:
    source = get_source(getattr(request, "param", "mysql"))
    monkeypatch.setenv("AURORA_MYSQL_SOURCE_PASSWORD", source.password)
    yield Pair(source, cluster)
    run(source, "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF, GLOBAL binlog_format = ROW")
    run(cluster, f"STOP REPLICA; RESET REPLICA ALL; DROP USER IF EXISTS root@localhost, {source.user}")
    run(cluster, "SET GLOBAL read_only = OFF")
    run(source, "DROP USER IF EXISTS admin, admin@'127.0.0.1'")
    for server in (source, cluster):
        drops = "".join(f"DROP DATABASE IF EXISTS {name};" for name in ("shop", "crm", "aurora_migration"))
        users = "app, migration, history, asking, limited"
        run(server, f"SET foreign_key_checks = 0; {drops} DROP USER IF EXISTS {users}; DROP ROLE IF EXISTS clerk")


@pytest.mark.parametrize(
    "pair",
    [
        "mysql",
        pytest.param("mariadb", marks=pytest.mark.exhaustive),
        pytest.param("newest", marks=pytest.mark.exhaustive),
        pytest.param("mysql84", marks=pytest.mark.exhaustive),
        pytest.param("mysql --gtid-mode=OFF --server-id=1", marks=pytest.mark.exhaustive),
    ],
    indirect=True,
)
def test_everything_moves_under_load_and_comes_back(pair: Pair) -> None:
    source, cluster = pair.source, pair.cluster
    pair.create(ITEMS + VALUES + PROGRAMS + f"SET DEFAULT ROLE clerk {'FOR' if source.kind == 'mariadb' else 'TO'} app")
    with pair.keep_writing(user="app", password="old"):
        assert "admin@127.0.0.1 is not copied" in pair.migrate(pair.url)
        for sql in (*VALUE_QUERIES, EVENT_TIMES):
            pair.assert_equal(sql)
        assert not cluster.query(ENABLED_EVENTS)
        run(source, "ALTER USER app IDENTIFIED BY 'new'; ALTER USER admin ACCOUNT LOCK")
        run(source, "BEGIN; INSERT INTO shop.item VALUES (100000, 0); ROLLBACK")
        pair.migrate("compare")
        assert "shop.legacy" in pair.migrate("cutover", "--way-back", "127.0.0.1", code=1)
        run(source, "ALTER TABLE shop.legacy ENGINE = InnoDB; SET GLOBAL log_bin_trust_function_creators = 0")
        pair.migrate("cutover", "--way-back", "127.0.0.1", "--timeout", "30s")
    pair.assert_equal()
    assert (source.query(ENABLED_EVENTS), cluster.query(ENABLED_EVENTS)) == ([], [("running",)])
    app = {"user": "app", "password": "new", "database": "shop"}
    assert run(cluster, "CALL greet(); INSERT INTO item (n) VALUES (1)", **app) == [("é18",)]
    with pytest.raises(pymysql.Error, match=r"read.only"):
        run(source, "INSERT INTO item (n) VALUES (2)", **app)
    pair.migrate("revert")
    run(source, "INSERT INTO item (n) VALUES (2)", **app)
    assert "the cluster stays read-only" in pair.migrate("finish")
    with pytest.raises(pymysql.Error, match="1290"):
        run(cluster, "INSERT INTO item (n) VALUES (3)", **app)
    assert source.query("SELECT * FROM shop.item WHERE id >= 100000") == [(100001, 20), (100002, 30)]
    assert (source.query(ENABLED_EVENTS), cluster.query(ENABLED_EVENTS)) == ([("running",)], [])


def test_cutover_neither_repeats_nor_splits_an_execution(pair: Pair) -> None:
    pair.create("""CREATE TABLE log (id SERIAL, what CHAR(9));
        CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO INSERT INTO log (what) VALUES ('daily')""")
    pair.migrate(pair.url)
    pair.migrate("compare")
    run(
        pair.source,
        """CREATE EVENT shop.slow ON SCHEDULE EVERY 1 DAY DISABLE DO BEGIN
            INSERT INTO log (what) VALUES ('begun'); DO GET_LOCK('gate', 120); INSERT INTO log (what) VALUES ('ended');
        END""",
    )
    with pair.source.connect() as holder:
        holder.query("DO GET_LOCK('gate', 0)")
        holder.query("ALTER EVENT shop.slow ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 SECOND ENABLE")
        wait_for(lambda: len(pair.source.query("SELECT 1 FROM shop.log")) == 2, 30, "the event to start")
        assert "an event is still running" in pair.migrate("cutover", "--timeout", "1s", code=1)
    pair.migrate("cutover", "--timeout", "30s")
    pair.cluster.query("CREATE EVENT shop.last ON SCHEDULE AT NOW() + INTERVAL 1 SECOND DO DO 1")
    wait_for(lambda: len(pair.cluster.query(ENABLED_EVENTS)) == 2, 30, "a later event to complete")
    assert pair.cluster.query("SELECT what FROM shop.log ORDER BY id") == [("daily",), ("begun",), ("ended",)]


@pytest.mark.parametrize("pair", ["mariadb"], indirect=True)
def test_report_names_the_problems_and_leaves_nothing(pair: Pair) -> None:
    pair.create("""CREATE TABLE t (a INET6); CREATE SEQUENCE s; CREATE TABLE fine (a INT) ENGINE=Aria;
        CREATE VIEW v AS SELECT a FROM t; SET GLOBAL binlog_format = MIXED; CREATE USER app IDENTIFIED BY 'p@'""")
    names = "SELECT user FROM mysql.user UNION SELECT schema_name FROM information_schema.schemata ORDER BY 1"
    before = pair.cluster.query(names)
    problems = re.findall(r"^problem: ([^:\n]+)", pair.migrate(pair.url, code=1), re.M)
    assert problems == ["the source's binlog_format is MIXED", "sequence shop.s", "table shop.t", "view shop.v"]
    run(pair.source, "SET GLOBAL binlog_format = ROW")
    pair.migrate("check", pair.url, *(f"--exclude=shop.{name}" for name in "stv"))
    assert pair.cluster.query(names) == before
    run(pair.cluster, "CREATE DATABASE shop")
    assert "database shop exists" in pair.migrate(pair.url, code=1)
    assert ("shop",) in pair.cluster.query(names)
    assert "Grant it SELECT" in pair.migrate(f"mysql://app:p%40@{pair.source.address}", code=1)
    assert re.search("SSL|TLS", pair.migrate(pair.url, "--ssl-mode=required", code=1))
    assert "app:***@" in pair.migrate("status", f"mysql://app:{pair.source.password}@127.0.0.1", code=2)
    assert "give the source as" in pair.migrate(f"mysql://app:{pair.source.password}/@127.0.0.1", code=1)


def test_comparison_names_the_range_and_recopy_repairs_it(pair: Pair) -> None:
    pair.create(ITEMS + "CREATE TABLE skipped (a INT); CREATE DATABASE crm")
    authority = Path(pair.source.query("SELECT @@datadir")[0][0]) / "ca.pem"
    start = (f"{pair.url}/shop", "--exclude=shop.skipped", f"--ssl-ca={authority}", "--no-accounts")
    assert "certificate" in pair.migrate(*start, code=1)
    pair.migrate(*start, "--ssl-mode=verify-ca")
    run(pair.source, "INSERT INTO shop.skipped VALUES (1); CREATE TABLE crm.t (a INT); FLUSH BINARY LOGS")
    run(pair.cluster, "UPDATE shop.item SET n = NULL WHERE id = 20000; ALTER TABLE shop.digit ADD extra INT")
    output = pair.migrate("compare", code=1)
    assert "the source lacks column shop.digit.extra" in output
    (condition,) = re.findall(r"shop.item differs in (.*) \(", output)
    assert pair.cluster.query(f"SELECT SUM(n IS NULL), COUNT(*) < 40000 FROM shop.item WHERE {condition}") == [(1, 1)]
    assert "not known to be equal" in pair.migrate("cutover", code=1)
    assert "and kept" in pair.migrate(*start, "--ssl-mode=verify-ca", "--recopy")
    pair.migrate("compare")
    assert "other databases (crm)" in pair.migrate("cutover", code=1)


@pytest.mark.parametrize("pair", ["mariadb"], indirect=True)
def test_copy_resumes_after_a_bad_value_a_kill_and_a_failover(pair: Pair) -> None:
    pair.create(ITEMS + "CREATE TABLE bad (a TEXT CHECK (a <> '')); ANALYZE TABLE item")
    run(pair.source, "SET check_constraint_checks = 0; INSERT INTO shop.bad VALUES ('')")
    assert "shop.bad: the cluster can't store" in pair.migrate(pair.url, "--jobs=1", code=1)
    run(pair.source, "USE shop; UPDATE bad SET a = 'good'; DELETE FROM item WHERE id = 5; ALTER TABLE digit ADD e INT")
    waiting = "SELECT id FROM information_schema.processlist WHERE info LIKE 'LOCK TABLES%bad%'"
    with pair.keep_writing(), pair.cluster.connect() as blocker:
        blocker.query("LOCK TABLES shop.bad READ")
        with pair.begin(pair.url):
            killed = wait_for(lambda: pair.cluster.query(waiting), 60, "the copy")
        with pair.begin(pair.url) as process:
            wait_for(lambda: set(pair.cluster.query(waiting)) - set(killed), 60, "the resumed copy")
            pair.cluster.kill(pair.cluster.writer())
            assert process.wait(120) == 0
    assert pair.cluster.query("SELECT @@read_only") == [(1,)]
    pair.migrate("compare")
    pair.assert_equal()
    pair.assert_equal("SELECT * FROM shop.bad, shop.digit ORDER BY d")
    pair.migrate("finish", "--force")
    assert pair.cluster.query("SELECT @@read_only") == [(0,)]


def test_only_administrators_can_write_and_that_outdates_the_comparison(pair: Pair) -> None:
    pair.create("""CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1);
        CREATE USER app IDENTIFIED BY 'p'; GRANT ALL ON shop.* TO app""")
    pair.migrate(pair.url)
    with pytest.raises(pymysql.Error, match="1290"):
        run(pair.cluster, "DELETE FROM shop.t", user="app", password="p")
    for write, undo in (
        ("DELETE FROM shop.t WHERE id = 1", "INSERT INTO shop.t VALUES (1)"),
        ("TRUNCATE shop.t", "INSERT INTO shop.t VALUES (1)"),
        ("CREATE PROCEDURE shop.p() DO 1", "DROP PROCEDURE shop.p"),
    ):
        pair.migrate("compare")
        run(pair.cluster, write)
        assert "since the comparison" in pair.migrate("cutover", code=1)
        run(pair.cluster, undo)
    pair.migrate("compare")
    run(pair.source, "INSERT INTO shop.t VALUES (2); ALTER TABLE shop.t ADD n INT")
    pair.migrate("cutover", "--timeout=30s")
    run(pair.cluster, "DELETE FROM shop.t", user="app", password="p")


def test_a_cluster_with_other_databases_stays_writable_for_them(pair: Pair) -> None:
    pair.create("CREATE TABLE t (id INT PRIMARY KEY)")
    run(pair.cluster, "CREATE DATABASE crm; CREATE TABLE crm.t (n INT); CREATE USER app; GRANT ALL ON crm.* TO app")
    assert "stays writable, because it has other databases (crm)" in pair.migrate(pair.url)
    pair.migrate("compare")
    run(pair.cluster, "INSERT INTO crm.t VALUES (1)", user="app", password="")
    pair.migrate("cutover", "--timeout=30s")


def test_check_names_both_ends_of_a_dependency_on_what_stays_behind(pair: Pair) -> None:
    pair.create("""CREATE DATABASE crm; CREATE TABLE crm.p (id INT PRIMARY KEY); CREATE TABLE p (id INT PRIMARY KEY);
        CREATE TABLE ch (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES crm.p (id) ON DELETE CASCADE,
            FOREIGN KEY (id) REFERENCES p (id));
        CREATE TABLE lg (id INT); CREATE TRIGGER g AFTER INSERT ON ch FOR EACH ROW INSERT INTO lg VALUES (NEW.id);
        CREATE TABLE crm.note (id INT, FOREIGN KEY (id) REFERENCES shop.ch (id));
        CREATE PROCEDURE report() SELECT * FROM crm.p""")
    excluded = (f"--exclude=shop.{name}" for name in ("p", "lg", "CH"))
    output = pair.migrate("check", f"{pair.url}/shop", "--no-accounts", *excluded, code=1)
    assert set(re.findall(r"^.*(?:not copied|matches nothing).*", output, re.M)) == {
        "problem: --exclude shop.CH matches nothing",
        "problem: table shop.ch has a foreign key to crm.p, which is not copied",
        "problem: table shop.ch has a foreign key to shop.p, which is not copied",
        "problem: trigger shop.g uses shop.lg, which is not copied",
        "warning: procedure shop.report uses crm.p, which is not copied",
        "warning: table crm.note is not copied, but has a foreign key to shop.ch",
    }


@pytest.mark.parametrize("pair", ["mariadb"], indirect=True)
def test_mariadb_collations_and_views_move_unless_keys_collide(pair: Pair) -> None:
    pair.create(
        """ALTER DATABASE shop COLLATE utf8mb4_uca1400_ai_ci;
        CREATE TABLE w (id INT PRIMARY KEY, s VARCHAR(9) COLLATE utf8mb3_uca1400_as_ci UNIQUE);
        CREATE VIEW v AS SELECT id FROM w WHERE id < 5 AND id > 0;
        INSERT INTO w VALUES (1, 'cote'), (2, 'côte')"""
    )
    output = pair.migrate(pair.url, code=1)
    assert "utf8mb3_uca1400_as_ci is replaced with utf8mb3_unicode_520_ci" in output and "Duplicate entry" in output
    run(pair.source, "UPDATE shop.w SET s = 'coast' WHERE id = 2")
    pair.migrate(pair.url)
    pair.migrate("compare")
    pair.assert_equal("SELECT * FROM shop.w ORDER BY id")


@pytest.mark.exhaustive  # the test of --recopy finds a different definition by default
@pytest.mark.parametrize("pair", ["mysql", "mariadb"], indirect=True)
def test_comparison_names_the_definitions_that_differ(pair: Pair) -> None:
    pair.create("CREATE TABLE u (id INT PRIMARY KEY, e VARCHAR(9), UNIQUE (e))")
    pair.migrate(pair.url)
    run(
        pair.source,
        """USE shop; CREATE TABLE c (id INT PRIMARY KEY, n INT, CHECK (n != -1), FOREIGN KEY (n) REFERENCES u (id));
        CREATE TABLE o (a INT, b INT); CREATE FUNCTION f(x INT) RETURNS INT DETERMINISTIC RETURN x + 1;
        CREATE VIEW same AS SELECT f(id) x, UCASE(e) y FROM u WHERE id > 2 * 3;
        CREATE VIEW rewritten AS SELECT id FROM u WHERE WEEKOFYEAR(e) = 1;
        CREATE VIEW v AS SELECT 1 + 2 * id AS x FROM u;
        CREATE TRIGGER g1 BEFORE INSERT ON u FOR EACH ROW SET NEW.e = 'a';
        CREATE TRIGGER g2 BEFORE INSERT ON u FOR EACH ROW PRECEDES g1 SET NEW.e = 'b';
        CREATE EVENT e ON SCHEDULE AT '2037-01-01' DO DO 1""",
    )
    assert re.findall(r"an expression of (.*) differently", pair.migrate("compare")) == ["view shop.rewritten"]
    definer = f"DEFINER = {pair.source.user}"
    run(
        pair.cluster,
        f"""USE shop; ALTER TABLE u DROP KEY e, MODIFY e VARCHAR(5); ALTER TABLE c DROP FOREIGN KEY c_ibfk_1;
        ALTER TABLE o MODIFY b INT FIRST; ALTER {definer} VIEW v AS SELECT (1 + 2) * id AS x FROM u;
        DROP FUNCTION f; CREATE {definer} FUNCTION f(x INT) RETURNS INT DETERMINISTIC RETURN x + 2;
        DROP TRIGGER g2; CREATE {definer} TRIGGER g2 BEFORE INSERT ON u FOR EACH ROW SET NEW.e = 'b';
        ALTER {definer} EVENT e ON SCHEDULE AT '2037-01-01'""",
    )
    output = pair.migrate("compare", code=1)
    assert set(re.findall(r"shop\.(\w+) differs", output)) == {"u", "c", "o", "v", "f", "e"}
    for text in ("only the source has UNIQUE KEY `e`", "only the cluster has `e` varchar(5)", "fire in another order"):
        assert text in output
    pair.migrate(pair.url, "--recopy")
    assert "warning" not in pair.migrate("compare")


def test_a_password_policy_admits_the_copied_accounts(pair: Pair) -> None:
    pair.create("CREATE USER app IDENTIFIED BY 'old'; CREATE USER history")
    component = "COMPONENT 'file://component_validate_password'"
    run(pair.cluster, f"INSTALL {component}")
    try:
        assert "history@% is locked in the cluster: it has no password" in pair.migrate(pair.url)
        run(pair.cluster, "DO 1", user="app", password="old")
    finally:
        run(pair.cluster, f"UNINSTALL {component}")


def test_cutover_repeats_which_logins_will_fail(pair: Pair) -> None:
    pair.create("""CREATE USER app IDENTIFIED BY 'old'; ALTER USER app IDENTIFIED BY 'new' RETAIN CURRENT PASSWORD;
        CREATE USER history IDENTIFIED BY 'p' PASSWORD HISTORY 3 PASSWORD REUSE INTERVAL 9 DAY;
        CREATE USER asking IDENTIFIED BY 'p' PASSWORD REQUIRE CURRENT;
        CREATE USER limited IDENTIFIED BY 'p' WITH MAX_QUERIES_PER_HOUR 5""")
    for output in (pair.migrate(pair.url), pair.migrate("cutover", "--force", "--timeout=30s")):
        assert "app@% has two passwords" in output
        assert dict(re.findall(r"account (\w+)@% is locked in the cluster, which can't enforce (.*)", output)) == {
            "history": "PASSWORD HISTORY 3, PASSWORD REUSE INTERVAL 9 DAY",
            "asking": "PASSWORD REQUIRE CURRENT",
            "limited": "MAX_QUERIES_PER_HOUR 5",
        }
    for user in ("history", "asking", "limited"):
        with pytest.raises(pymysql.Error, match="3118"):
            run(pair.cluster, "DO 1", user=user, password="p")
        run(pair.cluster, f"ALTER USER {user} ACCOUNT UNLOCK")
        run(pair.cluster, "DO 1", user=user, password="p")


@pytest.mark.parametrize(
    ("column", "value"),
    [
        ("CHAR(2) CHARSET cp932", "x'8790'"),
        pytest.param("ENUM(x'adf0') CHARSET eucjpms", "1", marks=pytest.mark.exhaustive),
        pytest.param("VARCHAR(2) CHARSET ucs2", "x'd83dde00'", marks=pytest.mark.exhaustive),
    ],
)
def test_text_that_would_change_stops_the_copy(pair: Pair, column: str, value: str) -> None:
    pair.create(f"CREATE TABLE t (fine TEXT CHARSET gbk, odd {column}); INSERT INTO t VALUES ('汉', {value})")
    assert "shop.t: the cluster can't store a value as it is: column odd" in pair.migrate(pair.url, code=1)


@pytest.mark.exhaustive  # `VALUES` has single-byte, multi-byte and wide character sets by default
def test_every_character_set_keeps_its_bytes(pair: Pair) -> None:
    pair.create("; ".join(list_table_statements()))
    pair.migrate(pair.url)
    for name in CHARSETS:
        pair.assert_equal(f"SELECT id, HEX(v), HEX(t) FROM shop.`{name}` ORDER BY id")


def test_large_table_gets_its_unique_keys_after_the_copy(pair: Pair) -> None:
    pair.create("""CREATE TABLE t (id INT PRIMARY KEY, a INT UNIQUE, b TEXT, UNIQUE `b,` (b(5)) COMMENT 'c')
            STATS_AUTO_RECALC = 0;
        CREATE TABLE child (a INT, FOREIGN KEY (a) REFERENCES t (a)); INSERT INTO t VALUES (1, 1, 'b');
        UPDATE mysql.innodb_table_stats SET n_rows = 1e8 WHERE table_name = 't'; FLUSH TABLE t""")
    pair.migrate(pair.url)
    pair.assert_equal("SHOW CREATE TABLE shop.t")
    pair.assert_equal("SELECT * FROM shop.t")


def test_failed_or_killed_cutover_is_undone(pair: Pair) -> None:
    pair.create(ITEMS + "CREATE EVENT running ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM digit")
    pair.migrate(pair.url)
    run(pair.source, "BEGIN; INSERT INTO shop.item VALUES (100000, 0); ROLLBACK")
    with pair.cluster.connect() as blocker:
        blocker.query("LOCK TABLES shop.item READ")  # the counter can't be set
        assert "was undone" in pair.migrate("cutover", "--force", "--timeout=1s", code=1)
        run(pair.source, "INSERT INTO shop.digit VALUES (10)")
        wait_for(lambda: pair.cluster.query("SELECT 1 FROM shop.digit WHERE d = 10"), 30, "replication")
        assert (pair.source.query(ENABLED_EVENTS), pair.cluster.query(ENABLED_EVENTS)) == ([("running",)], [])
        with pair.begin("cutover", "--force", "--timeout=60s"):
            wait_for(lambda: pair.source.query("SELECT @@super_read_only") == [(1,)], 30, "the cutover")
    pair.migrate("cutover", "--force", "--timeout=30s")
    assert (pair.source.query(ENABLED_EVENTS), pair.cluster.query(ENABLED_EVENTS)) == ([], [("running",)])


@pytest.mark.exhaustive  # the tests above run the migration's commands by default
def test_commands_of_the_guide_work(pair: Pair, tmp_path: Path) -> None:
    page = ROOT / "docs/operate/migrating.md"
    run(
        pair.source,
        """CREATE DATABASE crm; USE crm; CREATE TABLE customer (id INT PRIMARY KEY, name TEXT);
        INSERT INTO customer VALUES (1, 'Ann'), (2, 'Bo'); CREATE EVENT e ON SCHEDULE AT '2037-01-01' DO DO 1;"""
        + "".join(re.findall(r"```sql\n(.*?)```", page.read_text(), re.S)),
    )
    (tmp_path / "data").symlink_to(pair.cluster.data_dir)
    replacements = {
        "aurora-mysql": f"{sys.executable} -m aurora_mysql.cluster.cli",
        "--port=3307": f"--port={pair.cluster.endpoints['reader'][1]}",
        "--host=db.example.com": f"--host=127.0.0.1 --port={pair.source.port}",
        "db.example.com": pair.source.address,
        "cluster.example.com": "127.0.0.1",
    }
    with closing(Terminal(tmp_path, {**os.environ, "HOME": str(tmp_path), "PYTHONPATH": str(ROOT)})) as terminal:
        for block in blocks(page):
            commands = re.sub("|".join(replacements), lambda match: replacements[match[0]], block.commands)
            terminal.begin(commands, tmp_path / "block")
            code, output = terminal.wait(120)
            assert code == 0 and (not block.shown or block.prints(output)), f"{block}:\n{output}"


def test_a_broken_way_back_is_explained_and_not_taken(pair: Pair) -> None:
    pair.create("CREATE TABLE t (id INT PRIMARY KEY); SET GLOBAL log_bin_trust_function_creators = 0")
    pair.migrate(pair.url)
    assert "no account admin" in pair.migrate("cutover", "--force", "--way-back", "127.0.0.1", "--timeout", "30s")
    run(pair.cluster, "CREATE FUNCTION shop.f() RETURNS INT RETURN 1; SET sql_log_bin = 0; INSERT shop.t VALUES (1)")
    assert "shop.t differs" in pair.migrate("compare", code=1)
    assert "not known to be equal" in pair.migrate("revert", code=1)
    run(pair.cluster, "DELETE FROM shop.t")
    assert "Can't find record" in pair.migrate("revert", "--force", code=1)
    assert pair.cluster.query("SELECT @@read_only") == [(0,)]
    run(pair.source, "SET GLOBAL super_read_only = OFF; INSERT INTO shop.t VALUES (1); START REPLICA")
    assert "the source lacks admin@%" in pair.migrate("revert", "--force")
    run(pair.cluster, "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'")
    assert "mysql.%" not in str(pair.cluster.query("SHOW REPLICA STATUS"))
