"""An instance plans another's listed shapes without running them, and its clients then wait for no plan."""

from __future__ import annotations

import asyncio
import datetime as dt
import threading
from contextlib import closing
from dataclasses import replace

import mysql.connector
import pymysql
import pytest

from aurora_mysql.cluster.instance.plan_warm_up.codec import decode_shapes, encode_shapes
from aurora_mysql.cluster.instance.plan_warm_up.scheduler import QUIET_S, WarmUpScheduler
from aurora_mysql.session.mysql import shape_planner
from aurora_mysql.session.mysql.shape_planner import ShapePlanner
from aurora_mysql.sql.caches.cache_budget import CacheBudget
from aurora_mysql.sql.context.shape_list import RECURRING_AFTER_S
from aurora_mysql.sql.native.programs.steps import StepCompiler
from aurora_mysql.sql.parse.tokens.password_masking import has_password
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.local_server import query, run_local_server
from tests.support.native_server import count_native

SCHEMA = (
    "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(30), b VARBINARY(9), at TIMESTAMP NULL)",
    "INSERT INTO t VALUES (1, 'a', NULL, '2020-01-01'), (2, 'b', NULL, '2020-01-02')",
    "CREATE USER app",
    "GRANT SELECT, INSERT, UPDATE, DELETE ON d.* TO app",
)
PROGRAMS = (
    "CREATE TABLE log (n INT PRIMARY KEY, who TEXT)",
    "INSERT INTO log VALUES (0, '')",  # this loads the table into the row store
    "CREATE FUNCTION f(n INT) RETURNS INT READS SQL DATA RETURN (SELECT LENGTH(v) FROM t WHERE id = n)",
    "CREATE TRIGGER g AFTER UPDATE ON t FOR EACH ROW BEGIN DECLARE n INT DEFAULT f(NEW.id) + 9 * NEW.id;"
    " IF @off IS NULL THEN INSERT INTO log VALUES (n, CONCAT(CURRENT_USER(), USER())); END IF; END",
    "CREATE TRIGGER h BEFORE INSERT ON log FOR EACH ROW SET NEW.n = NEW.n * 2",
    "CREATE PROCEDURE q(n INT, OUT m INT) BEGIN UPDATE t SET v = CONCAT(v, '+') WHERE id = n; SET m = f(n); END",
    "CREATE PROCEDURE p(n INT) BEGIN CALL q(n, n); IF n < 0 THEN DELETE FROM missing; END IF; SELECT n; END",
    "GRANT EXECUTE ON d.* TO app",
)
SETTINGS = {
    "default": (),
    "settings": ("SET time_zone = '+02:00', sql_mode = 'ANSI_QUOTES'", "SET NAMES utf8mb3"),
    "serializable": ("SET transaction_isolation = 'SERIALIZABLE'", "SET autocommit = 0"),
    "latin1": ("SET NAMES latin1",),
}


class Node:
    """A server whose background planning the test drives, with a clock of its own."""

    def __init__(self, server):
        self.server = server
        self.shapes = server.services.shapes
        self.now_s = 0.0
        self.shapes.clock = lambda: self.now_s
        self.admin = server.connect()
        for sql in SCHEMA:
            query(self.admin, sql)
        executor = server.services.run_inner
        planner = ShapePlanner(executor)
        self.scheduler = server.call(
            lambda: WarmUpScheduler(executor, planner.try_plan, planner.try_redact, lambda: self.now_s)
        )

    def list_texts(self):
        """Return the samples that the instance would now store."""
        asyncio.run_coroutine_threadsafe(self.scheduler.redact_waiting(), self.server.loop).result(60)
        return [shape.sample.sql for shape in self.shapes]

    def learn(self, other):
        other.list_texts()
        shapes = decode_shapes(encode_shapes(other.shapes, None), None)
        self.server.call(lambda: [self.shapes.add(shape) for shape in shapes])

    def plan(self, after_s=0.0):
        self.count("pending")
        self.now_s += after_s
        asyncio.run_coroutine_threadsafe(self.scheduler.plan_due(), self.server.loop).result(60)

    def count(self, name):
        return self.server.call(self.server.services.planning_counters.list_status)[f"Aurora_plans_{name}"]

    def repeat(self, sql, times=2, **options):
        with self.server.connect(**options) as connection:
            results = [query(connection, sql) for _ in range(times)]
        self.list_texts()
        return results


@pytest.fixture
def old(tmp_path):
    with run_local_server(tmp_path) as server, closing((node := Node(server)).admin):
        yield node


@pytest.fixture
def new(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("new")) as server, closing((node := Node(server)).admin):
        yield node


def run_round(node, number, settings, *, prepared):
    """Return the results, the number of native statements, and the number of plans that the client waited for."""
    ids = list(range(1, 20 + number))
    statements = [
        ("INSERT INTO t VALUES (%s, %s, NULL, %s)", (100 + number, f"v{number}", dt.datetime(2021, 1, 1 + number))),
        ("UPDATE t SET v = %s WHERE id = %s", (f"w{number}", 100 + number)),
        (f"{'' if prepared else '/* page */ '}SELECT v, at FROM t WHERE id = %s FOR UPDATE", (100 + number,)),
        ("SELECT v FROM t WHERE id > %s ORDER BY id LIMIT %s", (number, "5" if prepared else 5)),
        (f"SELECT id, at FROM t WHERE id IN ({', '.join(['%s'] * len(ids))}) ORDER BY id", ids),
        ("SELECT /*+ SET_VAR(div_precision_increment = 2) */ id / 3 FROM t WHERE id = %s", (100 + number,)),
        ("DELETE FROM t WHERE id = %s", (100 + number,)),
    ]
    options = {"user": "app", "database": "d", "autocommit": True, "use_pure": True, "ssl_disabled": True}
    with mysql.connector.connect(host="127.0.0.1", port=node.server.port, **options) as connection:
        for sql in settings:
            connection.cmd_query(sql)
        assert connection.sql_mode  # the driver asks for it once
        before = count_native(node.server), node.count("built")
        results = []
        for sql, values in statements:
            with connection.cursor(prepared=prepared) as cursor:
                cursor.execute(sql, values)
                results.append((cursor.description, cursor.description and cursor.fetchall(), cursor.rowcount))
        native, built = count_native(node.server) - before[0], node.count("built") - before[1]
        connection.commit()
    return results, native, built


@pytest.mark.parametrize(
    ("settings", "prepared"), [("default", True), ("settings", False), ("serializable", False), ("latin1", True)]
)
def test_the_first_round_after_a_promotion_equals_a_steady_one(old, new, settings, prepared):
    # The core folds no lists for a latin1 session, so each length has its own plan.
    numbers = [1] * 4 if settings == "latin1" else [1, 2, 3, 4]
    rounds = [run_round(old, number, SETTINGS[settings], prepared=prepared) for number in numbers]
    assert rounds[0][2] >= 7
    engine = new.server.services.engine
    new.server.call(engine.become_reader)
    new.learn(old)
    new.plan()
    new.server.call(lambda: new.server.volume.attach(engine))
    if settings == "serializable":  # only a writer's queries lock
        new.plan()
    assert run_round(new, numbers[-1], SETTINGS[settings], prepared=prepared) == (*rounds[-1][:2], 0)


@pytest.mark.parametrize("sql", ["UPDATE t SET v = 'x' WHERE id = 1", "DELETE FROM t WHERE id = 77"])
def test_a_reader_refuses_the_writes_that_it_has_compiled(old, new, sql):
    old.repeat(sql)
    new.server.call(new.server.services.engine.become_reader)
    new.learn(old)
    new.plan()
    assert new.count("background_built") == 1
    with pytest.raises(pymysql.MySQLError, match="1836"):
        new.repeat(sql)


def test_statements_that_differ_in_a_name_in_double_quotes_are_all_planned(old, new):
    texts = [f'SELECT "{name}" FROM "t" WHERE "v" <> \'secret\' AND "id" = 1' for name in ("v", "at")]
    options = {"sql_mode": "ANSI_QUOTES"}
    expected = [old.repeat(sql, 3, **options)[0] for sql in texts]
    new.learn(old)
    new.plan()
    before = new.count("built")
    assert [new.repeat(sql, 1, **options)[0] for sql in texts] == expected
    assert new.count("built") == before


def test_a_full_plan_cache_gets_no_background_plans(old, new, monkeypatch):
    old.repeat("SELECT v FROM t WHERE id = 1")
    monkeypatch.setattr(CacheBudget, "has_room", False)
    new.learn(old)
    new.plan()
    assert (new.count("background_built"), new.count("pending"), len(new.shapes)) == (0, 0, 1)


def test_a_write_with_a_trigger_reaches_the_core_after_a_promotion(old, new):
    sql = "UPDATE t SET b = NULL WHERE id = 1"
    for node in (old, new):
        query(node.admin, "CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW SET NEW.v = CONCAT(OLD.v, '+')")
    old.repeat(sql)
    engine = new.server.services.engine
    new.server.call(engine.become_reader)
    new.learn(old)
    new.plan()
    new.server.call(lambda: new.server.volume.attach(engine))
    new.plan()
    with new.server.connect() as connection:
        for _ in range(4):
            before = count_native(new.server)
            query(connection, sql)
        assert count_native(new.server) == before + 1
    assert query(new.admin, "SELECT v FROM t WHERE id = 1") == [("a++++",)]


def define(nodes, *statements):
    for node in nodes:
        for sql in statements:
            query(node.admin, sql)


@pytest.mark.parametrize("isolation", ["REPEATABLE-READ", "READ-COMMITTED"])
def test_stored_programs_are_compiled_without_running(old, new, monkeypatch, isolation):
    texts = ("CALL p(1)", "CALL d.`q`(2, @m)", "UPDATE t SET v = 'x' WHERE id = 2", "SELECT f(id) FROM t WHERE id = 1")

    def run(node):
        with node.server.connect(user="app", init_command=f"SET transaction_isolation = '{isolation}'") as connection:
            return [query(connection, sql) for sql in (*texts, "INSERT INTO log SELECT id, v FROM t", "TABLE log")]

    define((old, new), *PROGRAMS)
    first = run(old)
    query(old.admin, "DELETE FROM log")
    run(old)
    engine = new.server.services.engine
    new.server.call(engine.become_reader)
    new.learn(old)
    new.plan()
    with pytest.raises(pymysql.MySQLError, match="1836"):
        new.repeat("CALL p(1)", user="app")
    new.server.call(lambda: new.server.volume.attach(engine))
    new.plan()
    tasks, built, compile_task = [], new.count("built"), StepCompiler.compile
    monkeypatch.setattr(StepCompiler, "compile", lambda self, task: tasks.append(task) or compile_task(self, task))
    assert (run(new), tasks, new.count("built")) == (first, [], built)


def test_the_first_prepared_call_runs_in_the_core(old, new):
    define((old, new), "CREATE PROCEDURE p(n INT) UPDATE t SET v = CONCAT(v, '+') WHERE id = n")
    define((old, new), "GRANT EXECUTE ON d.* TO app")
    options = {"user": "app", "database": "d", "autocommit": True, "use_pure": True, "ssl_disabled": True}
    for node in (old, old, new):
        new.learn(old)
        new.plan(QUIET_S)
        with mysql.connector.connect(host="127.0.0.1", port=node.server.port, **options) as connection:
            before = count_native(node.server), node.count("built")
            connection.cursor(prepared=True).execute("CALL p(%s)", (1,))
    assert (count_native(new.server) - 1, new.count("built")) == before
    assert query(new.admin, "SELECT v FROM t WHERE id = 1") == [("a+",)]


def test_compiled_programs_fail_as_on_first_use(old, new):
    define(
        (old, new),
        "CREATE USER weak",
        "GRANT TRIGGER, EXECUTE ON d.* TO weak",
        "CREATE DEFINER = weak TRIGGER g BEFORE UPDATE ON t FOR EACH ROW SET NEW.v = 'x'",
        "CREATE TRIGGER h AFTER DELETE ON t FOR EACH ROW DELETE FROM t WHERE id = 2",
        "CREATE DEFINER = weak PROCEDURE p() SELECT v FROM t WHERE id = 1",
        "CREATE DEFINER = nobody PROCEDURE q() SELECT 1",
    )
    texts = ("UPDATE t SET b = 'b' WHERE id = 1", "DELETE FROM t WHERE id = 1", "CALL p", "CALL q()")

    def list_errors(node):
        errors = []
        for sql in texts:
            with pytest.raises(pymysql.MySQLError) as raised:
                node.repeat(sql)
            errors.append(raised.value.args)
        return errors

    first, _ = list_errors(old), list_errors(old)
    assert [errno for errno, _ in first] == [1143, 1442, 1142, 1449]
    new.learn(old)
    new.plan()
    assert (len(new.shapes), list_errors(new)) == (3, first)


def test_calls_of_the_builtin_procedures_are_not_listed(old):
    define((old,), "CREATE PROCEDURE p(a INT) DO a")
    for sql in ("CALL p(1)", "CALL `mysql`.rds_show_configuration()"):
        old.repeat(sql)
    old.repeat("CALL rds_show_configuration", init_command="USE mysql")
    assert old.list_texts() == ["CALL p(1)"]


def test_planning_runs_and_records_nothing(old, new):
    old.repeat("REPLACE INTO t (id, v) VALUES (9, 'planted')")
    old.repeat("SELECT GET_LOCK('planted', 0)")
    old.repeat("SELECT CONCAT(v, 'planted') FROM t WHERE id = 1")
    old.repeat("SHOW FULL COLUMNS FROM t")
    services = new.server.services
    records = []
    new.server.call(lambda: services.statements.subscribe(records.append))
    before = dict(services.status), services.engine.visible_lsn, services.processes.total_connections
    new.learn(old)
    assert new.count("pending") == 4
    new.plan()
    assert (new.count("pending"), len(new.shapes), records) == (0, 4, [])
    assert (dict(services.status), services.engine.visible_lsn, services.processes.total_connections) == before
    with new.server.connect(user="app") as connection, connection.cursor() as cursor:
        cursor.execute("SELECT CONCAT(v, 'visible') FROM t WHERE id = 1")
        assert (cursor.description[0][0], cursor.fetchall()) == ("CONCAT(v, 'visible')", (("avisible",),))
    assert "planted" not in str(query(new.admin, "TABLE performance_schema.events_statements_summary_by_digest"))
    assert query(new.admin, "SELECT IS_FREE_LOCK('planted')") == [(1,)]


def test_a_shape_is_listed_if_only_the_core_sees_its_second_execution(old, monkeypatch):
    monkeypatch.setattr(CacheBudget, "is_crowded", True)
    texts = ["SELECT @@sql_mode", "SELECT v FROM t WHERE id = 1"]
    for listed in ([], texts):
        for sql in texts:
            old.repeat(sql, times=1)
        count_native(old.server)
        assert sorted(old.list_texts()) == listed


def test_single_executions_and_account_statements_are_not_listed(old):
    old.repeat("SELECT v FROM t WHERE id = 1", times=1)
    old.repeat("ALTER USER app IDENTIFIED BY 'secret'")
    old.repeat("SELECT 1; ALTER USER app IDENTIFIED BY 'secret'", client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS)
    old.repeat("SELECT id FROM t WHERE v = 'a;b';")
    assert [sql for sql in old.list_texts() if " t" in sql or "USER" in sql] == ["SELECT id FROM t WHERE v = 'aaa';"]


SECRET = "hunter2hunter2"
LOGINS = (
    "CREATE TABLE logins (id INT PRIMARY KEY, name VARCHAR(30), token VARCHAR(99), digest VARBINARY(99), password TEXT,"
    " kind ENUM('new', 'old'), day DATE, at DATETIME(3), price DECIMAL(9, 2), doc JSON, KEY (name), KEY (day))",
    "INSERT INTO logins (id) VALUES (0)",
    "CREATE FUNCTION login(a TEXT, b TEXT) RETURNS INT DETERMINISTIC RETURN SHA2(b, 256) = a",
    "CREATE PROCEDURE sign_up(a TEXT) DO a",
    "GRANT EXECUTE ON d.* TO app",
)


def execute(node, sql, values=(), *, prepared):
    """Return the number of plans that the client waited for, and the number of statements that the core has run."""
    options = {"user": "app", "database": "d", "autocommit": True, "use_pure": True, "ssl_disabled": True}
    with mysql.connector.connect(host="127.0.0.1", port=node.server.port, **options) as connection:
        assert connection.sql_mode  # the driver asks for it once
        built, native = node.count("built"), count_native(node.server)
        with connection.cursor(prepared=prepared) as cursor:
            cursor.execute(sql, values)
            if cursor.description:
                cursor.fetchall()
        return node.count("built") - built, count_native(node.server) - native


def list_stored(node, secret, statements, *, prepared):
    """Run the statements with `secret`, and return the ids and the samples that are then stored."""
    define((node,), *LOGINS)
    for sql, value in statements:
        text = sql.replace("$hex", secret.encode().hex()).replace("$text", secret)
        text = text.replace("$bits", "".join(f"{byte:08b}" for byte in secret.encode()))
        for _ in range(3):
            execute(node, text, (value(secret),) * sql.count("%s"), prepared=prepared)
    count_native(node.server)
    node.list_texts()
    return {(shape.id, shape.pattern, shape.sample) for shape in decode_shapes(encode_shapes(node.shapes, None), None)}


@pytest.mark.parametrize("prepared", [False, True], ids=["text", "prepared"])
def test_the_stored_list_is_the_same_for_all_secrets(old, new, prepared):
    conditions = (
        "token = %s",
        "%s = password",
        "token = '$text' AND id = 1",
        'token = "$text" AND id = 2',
        "token = N'$text' OR token = _utf8mb4'$text' OR token = _binary'$text'",
        "token = BINARY %s",
        "token = %s COLLATE utf8mb4_bin",
        "token = CAST(%s AS BINARY) OR token = CONVERT(%s USING latin1)",
        "token = CONCAT('a', %s) OR token = LOWER(%s) OR token = TRIM(%s) OR token = TO_BASE64(%s)",
        "token IN (%s, 'other') OR token BETWEEN %s AND 'z'",
        f"token IN ({', '.join(['%s'] * 600)})",
        "token LIKE %s",
        "digest = UNHEX('$hex')",
        "digest = x'$hex' OR digest = 0x$hex",
        "token = x'$hex' OR token LIKE 0x$hex OR token = b'$bits'",
        "digest = SHA2(%s, 256)",
        "doc->>'$.token' = %s",
        "id = 3 /* $text */ AND id > 0 -- $text\n AND id < 9 # $text",
        "id = 4 /*+ $text */ /*!99999 $text */ /*!50000 AND token = '$text' */",
    )
    texts = [f"SELECT id FROM logins WHERE {condition}" for condition in conditions]
    texts += [
        "/* $text */ SELECT login('ann', %s)",
        "SELECT %s, id FROM logins",
        "SELECT COUNT(*) FROM logins GROUP BY AES_DECRYPT(digest, %s)",
        "REPLACE INTO logins (id, name, password) VALUES (1, 'ann', %s)",
        "REPLACE INTO logins (id, token) VALUES (1, %s), (2, %s)",
        "REPLACE INTO logins SET id = 1, token = CONCAT(%s, 'a')",
        "INSERT INTO logins (id, token) VALUES (1, %s) ON DUPLICATE KEY UPDATE token = %s",
        "UPDATE logins SET token = %s WHERE id = 1",
        "UPDATE logins SET doc = JSON_OBJECT('token', %s) WHERE id = 1",
        "CALL sign_up(%s)",
        "CALL sign_up(CONCAT(%s, 'a'))",
        "SHOW TABLES LIKE '$text'",
    ]
    statements = [(text, str) for text in texts]
    for value in (str.encode, lambda secret: b"\xfe" + secret.encode()):
        statements += [
            ("UPDATE logins SET digest = %s WHERE digest = %s", value),
            ("DELETE FROM t WHERE v = %s", value),
        ]
    stored = list_stored(old, SECRET, statements, prepared=prepared)
    assert [sample for _, _, sample in stored if SECRET in str(sample) or SECRET.encode().hex() in str(sample)] == []
    assert len(stored) >= len(texts)
    assert stored == list_stored(new, "swordfish4ever", statements, prepared=prepared)


@pytest.mark.parametrize("prepared", [False, True], ids=["text", "prepared"])
def test_samples_with_fillers_get_the_plans_that_clients_use(old, new, prepared):
    statements = [
        ("SELECT id FROM logins WHERE name = %s AND token <> %s", ("Zoë", "it's")),
        ("SELECT id FROM logins WHERE name LIKE %s", ("a long prefix%",)),
        ("SELECT id FROM logins WHERE name LIKE %s", ("_nn",)),
        ("SELECT name FROM logins WHERE id = %s AND price > %s", ("17", "-12.50")),
        ("SELECT name FROM logins WHERE day = %s AND at < %s", ("2024-02-29", "2024-02-29 23:59:58.125")),
        ("SELECT name FROM logins WHERE day IN (%s, %s)", ("20240229", "2024-2-9")),
        ("SELECT name FROM logins WHERE kind = %s AND digest = %s", ("old", b"\x00\xfe\x01\x02\x03")),
        ("SELECT name FROM logins WHERE id & 0x0F = %s", (1,)),
        ("SELECT DATE_FORMAT(at, '%Y') AS 'year', doc->>'$.a' FROM logins WHERE name = %s", ("ann",)),
        ("SELECT GROUP_CONCAT(name SEPARATOR '; ') FROM logins WHERE token = %s GROUP BY CONCAT(kind, '!')", ("t",)),
        ("SELECT CONCAT(name, %s) FROM logins WHERE id = 0 ORDER BY CONCAT(name, %s)", ("ab", "cd")),
        ("UPDATE logins SET doc = JSON_SET(doc, %s, 1), name = REPLACE(name, %s, '') WHERE id = 0", ("$.a", "a")),
        ("REPLACE INTO logins (id, kind, day, doc) VALUES (5, %s, %s, %s)", ("new", "2024-02-29", '{"a": 1}')),
        ("DELETE FROM logins WHERE token LIKE %s", ("a\\_%",)),
        ("DELETE FROM logins WHERE password LIKE %s", ("Zoë%",)),
        ("SELECT login(%s, %s)", ("ann", SECRET)),
    ]
    define((old, new), *LOGINS)
    steady = [[execute(old, *one, prepared=prepared) for _ in range(4)][-1] for one in statements]
    new.learn(old)
    new.plan()
    first = [execute(new, *one, prepared=prepared) for one in statements]
    assert dict(zip(statements, first, strict=True)) == dict(zip(statements, steady, strict=True))


def test_a_prepared_text_with_strings_waits_for_no_plan(old, new):
    sql = "/* page */ SELECT id FROM t WHERE v = 'active' AND id = %s"
    for _ in range(2):
        execute(old, sql, (1,), prepared=True)
    new.learn(old)
    new.plan()
    assert [execute(new, sql, (1,), prepared=True) for _ in range(2)] == [(0, 0), (0, 1)]


def test_a_sample_of_release_0_6_is_planned_but_listed_only_with_fillers(old, new):
    sql = f"SELECT id FROM t WHERE v = '{SECRET}'"
    old.repeat(sql)
    (shape,) = old.shapes
    received = replace(shape, id=b"old", sample=shape.sample._replace(sql=sql), generation=0, is_redacted=False)
    new.server.call(lambda: new.shapes.add(received))
    assert (list(new.shapes), new.count("pending")) == ([], 1)
    new.plan()
    assert (new.list_texts(), new.count("pending")) == ([shape.sample.sql], 0)
    assert execute(new, sql, prepared=False)[0] == 0


@pytest.mark.parametrize("column_count", [1, 2000])
def test_naming_a_password_column_is_no_secret(column_count):
    columns = "`u`.`a` AS `u_a`, " * column_count + "`u`.`password`, passwd, `u`.`password` AS `u_password`"
    start = rf"SELECT /* Auth\LocalPasswordProvider::test */ {columns} FROM u WHERE name = 'a' AND post_password"
    ends = ("= ''", "<> ''", "!=  ''", "= 'x'", "<> ?", "= '''x'")
    assert [has_password(f"{start} {end}", True, False) for end in ends] == [False] * 3 + [True] * 3


def test_an_endless_plan_is_interrupted_and_leaves_the_list(old, monkeypatch):
    running = threading.Lock()

    def plan_endlessly(*_):
        with running:
            while True:
                running.locked()

    old.repeat("SELECT * FROM t WHERE id = 1")
    query(old.admin, "ALTER TABLE t ADD c INT")
    monkeypatch.setattr(planning, "_parameterize_and_hash", plan_endlessly)
    monkeypatch.setattr(shape_planner, "_TIMEOUT_S", 0.1)
    old.plan()
    assert len(old.shapes) == 0
    assert running.acquire(timeout=10)


def test_planning_pauses_for_commits_that_run_in_the_core(old, monkeypatch):
    async def write_meanwhile(*_):
        await asyncio.to_thread(query, old.admin, "UPDATE t SET v = CONCAT(v, '+') WHERE id = 1")
        return True

    for _ in range(4):
        asyncio.run(write_meanwhile())
    old.list_texts()
    monkeypatch.setattr(old.scheduler, "_try_plan", write_meanwhile)
    step = old.scheduler._charge(old.scheduler._plan(next(iter(old.shapes))))
    assert asyncio.run_coroutine_threadsafe(step, old.server.loop).result(60) > 0


@pytest.mark.parametrize("change", ["REVOKE SELECT ON d.* FROM app", "DROP USER app", "DROP TABLE t"])
def test_a_shape_that_can_no_longer_run_leaves_the_list(old, change):
    old.repeat("SELECT v FROM t WHERE id = 1", user="app")
    count_native(old.server)
    assert len(old.shapes) == 1
    query(old.admin, change)
    old.plan()
    assert len(old.shapes) == 0
    with pytest.raises(pymysql.MySQLError, match=r"1142|1045|1146"):
        old.repeat("SELECT v FROM t WHERE id = 1", user="app")


def test_after_a_schema_change_recurring_shapes_are_planned_first_and_bursts_when_it_is_quiet(old):
    old.plan()
    old.repeat("SELECT v FROM t WHERE id = 1")
    old.repeat("SELECT * FROM t WHERE id = 1")
    for _ in range(2):  # only the core sees these executions
        count_native(old.server)
        old.server.call(old.shapes.count_native_uses)
        old.now_s += RECURRING_AFTER_S
        old.repeat("SELECT * FROM t WHERE id = 2")
    query(old.admin, "ALTER TABLE t ADD c INT DEFAULT 7")
    for after_s, pending in ((0, 2), (1, 1), (QUIET_S, 0)):
        old.plan(after_s)
        assert old.count("pending") == pending
    built = old.count("built")
    assert old.repeat("SELECT * FROM t WHERE id = 2")[0][0][-1] == 7
    assert (old.count("built"), old.count("background_built")) == (built, 2)
