"""Schema statements that wait for a lock while other sessions change what they have read."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pymysql
import pytest

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.locks.report import list_waits
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server

_NUMBERS = itertools.count()
TRIGGER = "CREATE TRIGGER g BEFORE INSERT ON b FOR EACH ROW SET NEW.id = NEW.id + 100"
PARTITIONED = "CREATE TABLE p (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (9))"


class Sessions:
    """Runs statements on new connections to a database that has the tables `a` and `b`."""

    def __init__(self, server, stack):
        self.server, self.engine, self.name = server, server.services.engine, f"db{next(_NUMBERS)}"
        self._pool = stack.enter_context(ThreadPoolExecutor(8))
        self._stack, self._main = stack, stack.enter_context(server.connect())
        self.run(f"CREATE DATABASE {self.name}", f"USE {self.name}", "SET lock_wait_timeout = 3")
        self.run("CREATE TABLE a (id INT PRIMARY KEY)", "CREATE TABLE b (id INT PRIMARY KEY)")

    def run(self, *statements):
        return [query(self._main, sql) for sql in statements][-1]

    def connect(self):
        return self._stack.enter_context(
            self.server.connect(database=self.name, init_command="SET lock_wait_timeout = 10")
        )

    def start(self, sql, connection=None):
        """Return the future error number of a statement, or 0, once the statement waits for a lock or has ended."""
        connection, waiting = connection or self.connect(), self._count_waits()
        future = self._pool.submit(errno_of, connection, sql)
        wait_for(lambda: future.done() or self._count_waits() > waiting, 10, sql, every_s=0.002)
        return future

    def _count_waits(self):
        return self.server.call(lambda: len(list_waits(self.engine.locks)))

    @contextmanager
    def holding(self, sql):
        connection = self.connect()
        query(connection, "BEGIN")
        query(connection, sql)
        try:
            yield
        finally:
            query(connection, "COMMIT")
            query(connection, "DO RELEASE_ALL_LOCKS()")

    @contextmanager
    def queueing(self):
        """Make all schema changes wait for their turn, as a slow commit does."""
        locks = self.engine.locks
        owner = self.server.call(lambda: locks.create_owner(NoSession()))
        assert self.server.call(lambda: locks.try_acquire(owner, ("schema",), "X"))
        try:
            yield
        finally:
            self.server.call(lambda: locks.release_all(owner))

    def list_objects(self):
        catalog = self.engine.catalog
        kinds = (catalog.tables, catalog.views, catalog.routines, catalog.triggers, catalog.events)
        return sorted(key[-1] for kind in kinds for key in kind if key[0] == self.name)

    def store(self, delta):
        """Change the catalog as no statement can."""
        commit = self.engine.schema.commit(NoSession(), delta, ())
        task = self.server.call(lambda: self.server.loop.create_task(commit))
        wait_for(task.done, 10, "the commit", every_s=0.002)
        task.result()


def errno_of(connection, sql):
    try:
        query(connection, sql)
    except pymysql.MySQLError as error:
        return error.args[0]
    return 0


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture
def s(server):
    with ExitStack() as stack:
        yield Sessions(server, stack)


def test_creation_waits_for_drop_database(s):
    s.run("CREATE TABLE d.x (id INT)", "CREATE TABLE d.y (id INT)", "CREATE EVENT d.e ON SCHEDULE EVERY 1 DAY DO DO 1")
    statements = [
        "CREATE TABLE c (id INT)",
        "CREATE TABLE r SELECT 1 AS id",
        "CREATE VIEW v AS SELECT 1",
        "CREATE PROCEDURE p() DO 1",
        f"RENAME TABLE d.x TO {s.name}.x",
        f"ALTER TABLE d.y RENAME TO {s.name}.y",
        f"ALTER EVENT d.e RENAME TO {s.name}.e",
    ]
    with s.holding("SELECT * FROM a"):
        drop = s.start(f"DROP DATABASE {s.name}")
        others = [s.start(sql) for sql in statements]
        s.run("CREATE TABLE d.unrelated (id INT)")
    assert [drop.result(), *(other.result() for other in others)] == [0] + [1049] * len(statements)
    assert s.list_objects() == []


def test_drop_database_includes_what_a_session_under_lock_tables_has_added(s):
    holder = s.connect()
    query(holder, "LOCK TABLES a WRITE")
    drop = s.start(f"DROP DATABASE {s.name}")
    query(holder, "CREATE TABLE c (id INT)")
    query(holder, "UNLOCK TABLES")
    assert drop.result() == 0 and s.list_objects() == []


@pytest.mark.parametrize("sql", ["DROP TABLE a, b", "DROP DATABASE {}"])
def test_waiting_drop_sees_a_new_child(s, sql):
    with s.holding("SELECT * FROM a"):
        drop = s.start(sql.format(s.name))
        s.run(f"CREATE TABLE d.child_{s.name} (id INT, FOREIGN KEY (id) REFERENCES {s.name}.b (id))")
    assert drop.result() == 3730 and s.list_objects() == ["a", "b"]


def test_waiting_drop_takes_a_new_trigger_along(s):
    with s.holding("SELECT * FROM a"):
        drop = s.start("DROP TABLE a, b")
        s.run(TRIGGER)
    assert drop.result() == 0 and s.list_objects() == []


def test_waiting_drop_of_a_temporary_table_keeps_the_hidden_one(s):
    s.run("CREATE TABLE c (id INT)")
    dropper = s.connect()
    query(dropper, "CREATE TEMPORARY TABLE c (id INT)")
    with s.holding("SELECT * FROM a"):
        drop = s.start("DROP TABLE a, b, c", dropper)
        s.run("ALTER TABLE b ADD z INT")
    assert drop.result() == 0 and s.list_objects() == ["c"]


def test_waiting_triggers_get_their_own_names_and_positions(s):
    with s.holding("SELECT * FROM b"):
        results = [s.start(sql) for sql in (TRIGGER, TRIGGER.replace(" g ", " h "), TRIGGER)]
    assert [result.result() for result in results] == [0, 0, 1359]
    assert [trigger.position for trigger in s.engine.catalog.triggers_of[s.name, "b"]] == [1, 2]


def test_new_child_waits_for_an_exchange(s):
    s.run(PARTITIONED, "CREATE TABLE x (id INT PRIMARY KEY)", "INSERT INTO x VALUES (1)")
    with s.holding("SELECT * FROM p"):
        exchange = s.start("ALTER TABLE p EXCHANGE PARTITION p0 WITH TABLE x")
        child = s.start("CREATE TABLE c (id INT, FOREIGN KEY (id) REFERENCES x (id))")
        assert not child.done()
    assert (exchange.result(), child.result()) == (0, 0)


ROUTINE, EVENT = "CREATE PROCEDURE n() DO 1", "CREATE EVENT n ON SCHEDULE EVERY 1 DAY DO DO 1"


@pytest.mark.parametrize(
    ("setup", "first", "second", "errno", "names"),
    [
        ("DO 1", ROUTINE, ROUTINE, 1304, ["n"]),
        ("DO 1", EVENT, EVENT, 1537, ["n"]),
        ("DO 1", "CREATE DATABASE {}_2", "CREATE DATABASE {}_2", 1007, []),
        (ROUTINE, "DROP PROCEDURE n", "ALTER PROCEDURE n COMMENT 'x'", 1305, []),
        (ROUTINE, "DROP PROCEDURE n", "DROP PROCEDURE n", 1305, []),
        (EVENT, "DROP EVENT n", "ALTER EVENT n COMMENT 'x'", 1539, []),
        (EVENT, "ALTER EVENT n RENAME TO m", "DROP EVENT n", 1539, ["m"]),
        ("CREATE VIEW n AS SELECT 1", "RENAME TABLE n TO m", "DROP VIEW n", 1051, ["m"]),
        (TRIGGER, "DROP TRIGGER g", "DROP TRIGGER g", 1360, []),
        ("CREATE DATABASE {}_2", "DROP DATABASE {}_2", "ALTER DATABASE {}_2 CHARSET latin1", 1049, []),
        ("CREATE DATABASE {}_2", "DROP DATABASE {}_2", EVENT.replace(" n ", " {}_2.n "), 1049, []),
    ],
)
def test_queued_statement_sees_the_one_before(s, setup, first, second, errno, names):
    s.run(setup.format(s.name))
    with s.queueing():
        results = [s.start(sql.format(s.name)) for sql in (first, second)]
    assert [result.result() for result in results] == [0, errno]
    assert s.list_objects() == ["a", "b", *names]


def test_create_select_delays_only_its_own_name(s):
    with s.holding("DO GET_LOCK('gate', 0)"):
        create = s.start("CREATE TABLE r SELECT 7 AS id, GET_LOCK('gate', 20) + RELEASE_LOCK('gate') AS n")
        rivals = [s.start(sql) for sql in ("CREATE TABLE r (id INT)", "RENAME TABLE b TO r")]
        s.run("ALTER TABLE a ADD z INT", "CREATE TABLE c (id INT)", "INSERT INTO c VALUES (1)", "SELECT * FROM b")
    assert [create.result(), *(rival.result() for rival in rivals)] == [0, 1050, 1050]
    assert (s.run("SELECT * FROM r"), s.run("SELECT * FROM c")) == ([(7, 2)], [(1,)])


def test_create_select_validates_its_constraints_at_the_end(s):
    create = "CREATE TABLE {} (id INT, CONSTRAINT k CHECK (id > 0))"
    with s.queueing():
        results = [s.start(create.format("c")), s.start(create.format("r") + " SELECT 1 AS id")]
    assert [result.result() for result in results] == [0, 3822]


def test_partition_change_delays_only_its_own_table(s):
    s.run(PARTITIONED)
    bound = "GET_LOCK('gate', 20) + RELEASE_LOCK('gate') + 20"
    with s.holding("DO GET_LOCK('gate', 0)"):
        alter = s.start(f"ALTER TABLE p ADD PARTITION (PARTITION p1 VALUES LESS THAN ({bound}))")
        assert not alter.done()
        s.run("ALTER TABLE a ADD z INT")
    assert alter.result() == 0


@pytest.mark.parametrize(
    "sql", ["CREATE TABLE b (id INT)", "RENAME TABLE a TO b", "ALTER TABLE a RENAME b", "RENAME TABLE a TO b, b TO c"]
)
def test_stored_trigger_without_a_table_never_fires(s, sql):
    s.run(TRIGGER)
    trigger = s.engine.catalog.triggers[s.name, "g"]
    s.run("DROP TABLE b")
    s.store(CatalogDelta(triggers={(s.name, "g"): trigger}))
    assert [row[0] for row in s.run("SHOW TRIGGERS")] == ["g"]
    name = "c" if sql.endswith("c") else "b"
    assert s.run(sql, f"INSERT INTO {name} VALUES (1)", f"SELECT * FROM {name}") == [(1,)]
    assert s.run("SHOW TRIGGERS") == []


def test_stored_tables_without_a_database_are_reported_and_can_be_dropped(s):
    s.run("INSERT INTO a VALUES (1)")
    s.store(CatalogDelta(databases={s.name: None}))
    assert [row[1] for row in s.run(f"CREATE DATABASE {s.name}", "SHOW WARNINGS")] == [1105]
    assert s.run("SELECT * FROM a") == [(1,)]
    s.store(CatalogDelta(databases={s.name: None}))
    s.run(f"DROP DATABASE {s.name}")
    assert s.list_objects() == [] and s.run(f"CREATE DATABASE {s.name}", "SHOW WARNINGS") == []


@pytest.mark.parametrize("change", ["ALTER TABLE a ADD n INT", "TRUNCATE a"])
def test_a_write_lock_outlasts_a_schema_change(s, change):
    s.run("LOCK TABLES a WRITE", change)
    insert = s.start("INSERT INTO a (id) VALUES (1)")
    assert not insert.done()
    s.run("UNLOCK TABLES")
    assert insert.result() == 0
