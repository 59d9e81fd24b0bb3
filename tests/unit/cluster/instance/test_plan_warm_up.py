"""An instance plans another's listed shapes without running them, and its clients then wait for no plan."""

from __future__ import annotations

import asyncio
import datetime as dt
import threading
from contextlib import closing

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
        self.scheduler = server.call(
            lambda: WarmUpScheduler(executor, ShapePlanner(executor).try_plan, lambda: self.now_s)
        )

    def learn(self, other):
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
            return [query(connection, sql) for _ in range(times)]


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
        ("/* page */ SELECT v, at FROM t WHERE id = %s FOR UPDATE", (100 + number,)),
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


def test_calls_that_may_have_secrets_are_not_listed(old):
    define(
        (old,),
        "CREATE PROCEDURE p(a TEXT) DO a",
        "CREATE PROCEDURE q(a TEXT) DO SHA2(a, 256)",
        "CREATE PROCEDURE r(new_password TEXT) DO 1",
    )
    for sql in ("CALL p('a')", "CALL q('a')", "CALL r('a')", "CALL `mysql`.rds_show_configuration()"):
        old.repeat(sql)
    old.repeat("CALL rds_show_configuration", init_command="USE mysql")
    assert [shape.sample.sql for shape in old.shapes] == ["CALL p('a')"]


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
        assert sorted(shape.sample.sql for shape in old.shapes) == listed


def test_single_executions_and_secrets_are_not_listed(old):
    old.repeat("SELECT v FROM t WHERE id = 1", times=1)
    old.repeat("ALTER USER app IDENTIFIED BY 'secret'")
    old.repeat("SELECT 1; ALTER USER app IDENTIFIED BY 'secret'", client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS)
    old.repeat("SELECT AES_ENCRYPT(v, 'secret') FROM t")
    old.repeat("SELECT id FROM t WHERE v = 'a;b';")
    assert [shape.sample.sql for shape in old.shapes if " t" in shape.sample.sql or "secret" in shape.sample.sql] == [
        "SELECT id FROM t WHERE v = 'a;b';"
    ]


def test_the_passwords_of_applications_are_not_listed(old):
    query(old.admin, "CREATE TABLE logins (id INT PRIMARY KEY, sha TEXT, password TEXT)")
    options = {"user": "app", "database": "d", "use_pure": True, "ssl_disabled": True}
    with mysql.connector.connect(host="127.0.0.1", port=old.server.port, **options) as connection:
        for condition in ("password = %s", "sha = SHA2(%s, 256)", "sha = md5 (%s)", "password = '' AND sha = %s"):
            for prepared in (False, False, True, True):
                with connection.cursor(prepared=prepared) as cursor:
                    cursor.execute(f"SELECT password FROM logins WHERE {condition}", ("x",))
                    cursor.fetchall()
    listed = {shape.sample.sql.partition("WHERE ")[2] for shape in old.shapes if "logins" in shape.sample.sql}
    assert listed == {"password = '' AND sha = 'x'", "password = '' AND sha = ?"}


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
    monkeypatch.setattr(old.scheduler, "_try_plan", write_meanwhile)
    step = old.scheduler._plan(next(iter(old.shapes)))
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
