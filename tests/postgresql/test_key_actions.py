"""Compare foreign keys beside other transactions with PostgreSQL. `scripts/key_actions.sql` has their order."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.support.cluster import wait_for
from tests.support.postgresql import WARM_EXECUTIONS
from tests.support.postgresql_scenarios import count_lock_waits, parametrize_scenarios, run_scenario
from tests.support.postgresql_scripts import run_statement

SETUP = """
    CREATE TABLE p (id int PRIMARY KEY, n int);
    CREATE TABLE k (id int PRIMARY KEY, p int REFERENCES p ON DELETE CASCADE ON UPDATE SET NULL, n int);
    CREATE TABLE kept (id int PRIMARY KEY, p int REFERENCES p);
    INSERT INTO p SELECT generate_series(1, 6);
    INSERT INTO k VALUES (3, 3), (4, 4), (5, 5)
"""
TRIGGER = """
    CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
    CREATE TRIGGER pass AFTER DELETE ON k FOR EACH ROW EXECUTE FUNCTION pass()
"""
NEWER_ROWS = """
    A BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM p; SAVEPOINT s
    B INSERT INTO k VALUES (1, 1); INSERT INTO kept VALUES (2, 2); UPDATE k SET n = 1 WHERE id = 3
    B INSERT INTO p VALUES (7); DELETE FROM p WHERE id = 6
    A DELETE FROM p WHERE id = 1
    A ROLLBACK TO s
    A UPDATE p SET id = 11 WHERE id = 1
    A ROLLBACK TO s
    A WITH d AS (DELETE FROM p WHERE id = 1 RETURNING id) SELECT * FROM d
    A ROLLBACK TO s
    A DELETE FROM p WHERE id = 2
    A ROLLBACK TO s
    A DELETE FROM p WHERE id = 3
    A ROLLBACK TO s
    A INSERT INTO k VALUES (7, 7)
    A ROLLBACK TO s
    A INSERT INTO k VALUES (6, 6)
    A ROLLBACK TO s
    A DELETE FROM p WHERE id = 4
    A INSERT INTO k VALUES (8, 5)
    A COMMIT
    A SELECT * FROM k ORDER BY id
"""
SCENARIOS = {
    "rows that the snapshot lacks": (SETUP, NEWER_ROWS),
    "a child with a trigger that the snapshot lacks": (f"{SETUP}; {TRIGGER}", NEWER_ROWS),
    "children that go during the wait": (
        f"{SETUP}; INSERT INTO kept VALUES (2, 2)",
        """
        A BEGIN; DELETE FROM k WHERE id = 3; DELETE FROM kept
        B BEGIN ISOLATION LEVEL REPEATABLE READ; DELETE FROM p WHERE id = 3 ...
        C BEGIN ISOLATION LEVEL REPEATABLE READ; DELETE FROM p WHERE id = 2 ...
        A COMMIT
        B
        C""",
    ),
    "a statement trigger lets new children in": (
        f"{SETUP}; {TRIGGER}; CREATE TRIGGER pass BEFORE UPDATE ON p EXECUTE FUNCTION pass()",
        """
        A BEGIN; UPDATE p SET n = 1
        B SELECT id FROM p WHERE id = 1 FOR KEY SHARE NOWAIT""",
    ),
    "an upsert lets new children in unless it assigns a key": (
        f"{SETUP}; ALTER TABLE p ADD u int UNIQUE; UPDATE p SET u = id",
        """
        A BEGIN; INSERT INTO kept VALUES (1, 1); INSERT INTO p VALUES (7)
        B BEGIN; INSERT INTO p VALUES (1), (2) ON CONFLICT (id) DO UPDATE SET n = 1
        B INSERT INTO p VALUES (8, 0, 3) ON CONFLICT (u) DO UPDATE SET n = 1
        B INSERT INTO p VALUES (4) ON CONFLICT (id) DO UPDATE SET u = 14
        B INSERT INTO p VALUES (7) ON CONFLICT (id) DO UPDATE SET n = 1 ...
        A COMMIT
        B
        C SELECT id FROM p ORDER BY id FOR KEY SHARE SKIP LOCKED
        C SELECT id FROM p ORDER BY id FOR SHARE SKIP LOCKED
        A SELECT id FROM p WHERE id = 5 FOR UPDATE NOWAIT
        B SELECT id FROM p WHERE id = 5 FOR UPDATE
        B INSERT INTO p VALUES (5) ON CONFLICT (id) DO UPDATE SET n = 1
        C SELECT id FROM p ORDER BY id FOR KEY SHARE SKIP LOCKED""",
    ),
    "DO NOTHING keeps no lock after its wait": (
        f"{SETUP}; ALTER TABLE p ADD u int UNIQUE",
        """
        A BEGIN; INSERT INTO p VALUES (7, 0, 7), (8, 0, 8); UPDATE p SET n = 1 WHERE id = 1
        B BEGIN; INSERT INTO p VALUES (9), (7), (9), (1) ON CONFLICT DO NOTHING ...
        C BEGIN; INSERT INTO p VALUES (10, 0, 8) ON CONFLICT DO NOTHING ...
        A COMMIT
        B
        C
        A SELECT id FROM p ORDER BY id FOR UPDATE NOWAIT
        A DELETE FROM p WHERE id = 8; INSERT INTO p VALUES (10, 0, 8)
        A INSERT INTO p VALUES (9) ...
        B COMMIT
        A""",
    ),
    "a child doesn't wait for an uncommitted parent": (
        f"{SETUP}; ALTER TABLE p ADD u int UNIQUE; ALTER TABLE kept ADD u int REFERENCES p (u)",
        """
        A BEGIN; INSERT INTO p VALUES (7, 0, 7); UPDATE p SET id = 8, u = 8 WHERE id = 1; DELETE FROM p WHERE id = 2
        B SET lock_timeout = '5s'
        B INSERT INTO k VALUES (7, 7)
        B INSERT INTO kept VALUES (7, NULL, 7)
        B UPDATE k SET p = 8 WHERE id = 3
        B INSERT INTO kept VALUES (8, NULL, 8)
        B BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO k VALUES (7, 7)
        B ROLLBACK
        C INSERT INTO k VALUES (2, 2) ...
        A COMMIT
        C
        B INSERT INTO kept VALUES (7, 8, 7)""",
    ),
    "a deferred key looks for a new parent only at the end": (
        f"{SETUP}; CREATE TABLE late (p int REFERENCES p DEFERRABLE INITIALLY DEFERRED)",
        """
        A SET lock_timeout = '5s'
        B SET lock_timeout = '5s'
        A BEGIN; INSERT INTO p VALUES (7)
        B INSERT INTO late VALUES (7)
        B BEGIN; INSERT INTO late VALUES (7), (8)
        A INSERT INTO p VALUES (8); COMMIT
        B SET CONSTRAINTS ALL IMMEDIATE
        C DELETE FROM p WHERE id = 8 ...
        B COMMIT
        C
        B BEGIN; INSERT INTO late VALUES (9)
        A INSERT INTO p VALUES (9)
        A BEGIN; DELETE FROM p WHERE id = 9
        B COMMIT ...
        A COMMIT
        B
        B SELECT * FROM late ORDER BY p""",
    ),
}


@parametrize_scenarios(SCENARIOS)
def test_scenario_matches_postgresql(endpoint, reference, name, is_warm):
    assert run_scenario(endpoint, *SCENARIOS[name], is_warm) == run_scenario(reference, *SCENARIOS[name])


def test_warm_deletion_checks_a_key_before_a_deeper_action(pg):
    pg.execute("""
        CREATE TABLE author (id int PRIMARY KEY);
        CREATE TABLE post (id int PRIMARY KEY, author int REFERENCES author ON DELETE CASCADE);
        CREATE TABLE note (id int, post int REFERENCES post ON DELETE CASCADE, author int REFERENCES author);
        INSERT INTO author SELECT generate_series(0, 99);
        INSERT INTO post SELECT id, id FROM author;
        INSERT INTO note SELECT id, id, CASE id WHEN 99 THEN id END FROM post
    """)
    for number in range(WARM_EXECUTIONS + 1):
        pg.execute(f"DELETE FROM author WHERE id = {number}")
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        pg.execute("DELETE FROM author WHERE id = 99")
    assert pg.execute("SELECT count(*) FROM note").fetchone() == (99 - WARM_EXECUTIONS,)


def test_warm_writes_of_a_tree_leave_the_core_only_if_the_order_of_keys_matters(endpoint, database, pg, oracle):
    setup = """
        CREATE TABLE t (id int PRIMARY KEY, p int REFERENCES t ON UPDATE CASCADE ON DELETE SET NULL, n int);
        CREATE INDEX ON t (p); INSERT INTO t VALUES (1, NULL), (2, 1), (3, 2), (4, 4), (5, 1)"""
    row = "UPDATE t SET id = {}, p = {}, n = 1 WHERE id = {} RETURNING *"
    rows = "UPDATE t SET id = id - {}, p = {} WHERE id > {} RETURNING *"
    upsert = "INSERT INTO t VALUES ({2}, {1}) ON CONFLICT (id) DO UPDATE SET id = {0}, p = excluded.p RETURNING *"
    native = [row.format(2, 5, 2), row.format(6, 6, 5), rows.format(0, 1, 1), upsert.format(2, 5, 2)]
    others = [row.format(*values) for values in ((6, 1, 2), (6, 4, 4), (6, 5, 5), (6, 1, 4), (2, 9, 2))]
    others += [upsert.format(6, 4, 4), upsert.format(6, 5, 5), rows.format(1, 1, 3)]
    # The key of the first row passes to the second, which the third then references.
    others.append("UPDATE t SET id = CASE id WHEN 3 THEN 9 WHEN 5 THEN 3 END, p = 3 WHERE id IN (3, 5) RETURNING *")

    def run(connection, sql):
        with connection.transaction(force_rollback=True):
            result = run_statement(connection, sql)
            return result, isinstance(result, str) or connection.execute("TABLE t ORDER BY id").fetchall()

    for connection in (pg, oracle):
        connection.execute(setup)
    for sql in [*native, *others] * (WARM_EXECUTIONS + 1):
        assert run(pg, sql) == run(oracle, sql), sql
    counted = f"SELECT sum(native_count) FROM sys.statement_analysis WHERE db = '{database}' AND query LIKE '%RETURN%'"
    ((before,),) = endpoint.cluster.query(counted)
    for sql in native:
        run(pg, sql)
    assert endpoint.cluster.query(counted)[0][0] - before == len(native)


def test_warm_actions_fire_the_statement_triggers_of_a_table_without_children(pg):
    pg.execute("""
        CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE);
        CREATE INDEX ON c (p); CREATE TABLE log (event text); INSERT INTO p SELECT generate_series(1, 99);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN INSERT INTO log VALUES (TG_OP); RETURN NULL; END';
        CREATE TRIGGER note AFTER DELETE OR UPDATE ON c EXECUTE FUNCTION note()""")
    count = WARM_EXECUTIONS + 2
    for key in range(1, count + 1):
        pg.execute("UPDATE p SET id = %s WHERE id = %s", [key + 100, key])
        pg.execute("DELETE FROM p WHERE id = %s", [key + 100])
    assert dict(pg.execute("SELECT event, count(*) FROM log GROUP BY 1")) == {"UPDATE": count, "DELETE": count}


def test_a_mysql_trigger_cascades_to_a_child_that_the_snapshot_lacks(endpoint, pg):
    pg.execute("""
        CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE request (id int PRIMARY KEY);
        CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE);
        INSERT INTO parent VALUES (1)""")
    with endpoint.connect_mysql(pg.info.dbname) as mysql, mysql.cursor() as cursor:
        cursor.execute("CREATE TRIGGER t AFTER INSERT ON request FOR EACH ROW DELETE FROM parent WHERE id = NEW.id")
        pg.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM parent")
        cursor.execute("INSERT INTO child VALUES (1, 1)")
    pg.execute("INSERT INTO request VALUES (1); COMMIT")
    assert pg.execute("SELECT id FROM parent UNION ALL SELECT id FROM child").fetchall() == []


def test_a_mysql_child_waits_for_an_uncommitted_parent(endpoint, pg):
    pg.execute(SETUP)
    with endpoint.connect_mysql(pg.info.dbname) as mysql, mysql.cursor() as cursor, ThreadPoolExecutor() as pool:
        with pg.transaction():
            pg.execute("INSERT INTO p VALUES (7); INSERT INTO kept VALUES (1, 7)")
            insert = pool.submit(cursor.execute, "INSERT INTO kept VALUES (2, 7)")
            wait_for(lambda: count_lock_waits(endpoint, pg.info.dbname), 20, "the child's wait")
        assert insert.result(20) == 1
