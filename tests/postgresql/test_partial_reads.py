"""A query that is read only in part locks the same rows, and makes the same calls, as in PostgreSQL."""

from contextlib import closing, suppress

import psycopg
import pytest

from aurora_mysql.postgresql.messages import SYNC, encode_execute
from aurora_mysql.postgresql.session.portals import MAX_PORTALS
from tests.postgresql.test_protocol import RawClient, run
from tests.support.postgresql import WARM_EXECUTIONS
from tests.support.postgresql_scripts import list_statements, run_statement

SETUP = """
    CREATE TABLE job (id int PRIMARY KEY, kind int); INSERT INTO job SELECT i, i % 2 FROM generate_series(1, 99) i;
    CREATE SEQUENCE s;
    CREATE FUNCTION next_id() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('s'); END $$;
    CREATE FUNCTION add_id(a int) RETURNS bigint LANGUAGE sql AS 'SELECT a + next_id()';
    CREATE FUNCTION twice(a int) RETURNS int LANGUAGE sql AS 'SELECT a * 2';
    CREATE FUNCTION take() RETURNS int LANGUAGE sql AS 'SELECT id FROM job ORDER BY id FOR UPDATE SKIP LOCKED'"""
QUEUE = "SELECT id FROM job ORDER BY id FOR UPDATE SKIP LOCKED"
UNLOCKED = "SELECT array_agg(id ORDER BY id) FROM (SELECT id FROM job FOR UPDATE SKIP LOCKED) q"
BLOCKS = [
    "SELECT id INTO x FROM job ORDER BY id FOR UPDATE SKIP LOCKED",
    f"EXECUTE '{QUEUE}' INTO x",
    "SELECT id INTO STRICT x FROM job WHERE id = 7 FOR UPDATE",
    f"WITH q AS ({QUEUE}) SELECT id INTO x FROM q",
    f"SELECT id INTO x FROM ({QUEUE}) q",
    f"IF EXISTS ({QUEUE}) THEN END IF",
    f"FOR x IN {QUEUE} LOOP EXIT WHEN x = 11; END LOOP",
    f"OPEN c FOR {QUEUE}; FETCH c INTO x; FETCH c INTO x; CLOSE c",
    "PERFORM FROM job WHERE kind = 1 FOR UPDATE",
]
SCRIPTS = [
    *(f"DO $$ DECLARE x int; c refcursor; BEGIN {block}; END $$" for block in BLOCKS),
    "SELECT take()",
    f"DECLARE c CURSOR FOR {QUEUE}",
    f"DECLARE c CURSOR FOR {QUEUE} OFFSET 1; FETCH 2 c; UPDATE job SET kind = 5 WHERE id = 4; FETCH c",
    f"DECLARE c CURSOR FOR {QUEUE} LIMIT 3; FETCH 2 c; FETCH ALL c",
    f"SELECT * FROM ({QUEUE}) q LIMIT 2 OFFSET 1",
    f"SELECT * FROM ({QUEUE}) q LIMIT 0",
    f"SELECT * FROM (SELECT * FROM ({QUEUE} LIMIT 9) q LIMIT 5) r LIMIT 2",
    f"SELECT * FROM ({QUEUE}) q WHERE id > 5 LIMIT 2",
    f"SELECT count(*) FROM ({QUEUE}) q JOIN job USING (id) WHERE q.id % 10 = 0",
    f"SELECT * FROM ({QUEUE}) q ORDER BY -id LIMIT 1",
    f"WITH q AS ({QUEUE} LIMIT 9) SELECT * FROM q LIMIT 2",
    "SELECT id FROM job WHERE add_id(id) > 0 LIMIT 2; SELECT nextval('s')",
    "SELECT id FROM job, generate_series(1, 1) WHERE add_id(id) > 0 ORDER BY kind, id LIMIT 2; SELECT nextval('s')",
    "SELECT id FROM job, generate_series(1, 1) WHERE twice(id) = 4 LIMIT 2",
    "SELECT nextval('s'), id FROM job ORDER BY id LIMIT 2 OFFSET 1 FOR UPDATE SKIP LOCKED; SELECT nextval('s')",
    *(
        f"{sql}; SELECT nextval('s')"
        for sql in (
            "SELECT id FROM job WHERE nextval('s') % 9 = 0 LIMIT 200",
            "SELECT id FROM job WHERE id = 5 AND nextval('s') > 0 LIMIT 1",
            "SELECT id FROM job, generate_series(1, 1) WHERE add_id(id) > 0 LIMIT (SELECT 9) OFFSET 95",
            "SELECT count(*) FROM (SELECT * FROM (SELECT id FROM job WHERE nextval('s') > 0) a LIMIT 99) b",
            "SELECT EXISTS (SELECT FROM job WHERE nextval('s') < 0)",
            "SELECT nextval('s') FROM job WHERE id < 3 UNION ALL SELECT 0 FROM job WHERE id < 3 LIMIT 5",
            "SELECT * FROM (SELECT nextval('s'), id FROM job) a WHERE id > 96 LIMIT 5",
            "SELECT (SELECT nextval('s') FROM job i WHERE i.id = job.id) > 0 FROM job WHERE id < 4 LIMIT 5",
        )
    ),
    "SELECT id FROM job WHERE id = 1 OR id > 97 ORDER BY id LIMIT 2 FOR SHARE SKIP LOCKED",
]


def observe(server, database, script):
    """Return the results of a script beside a transaction that has locked a row, and the rows that stay unlocked."""
    with server.connect(database) as own, server.connect(database) as other:
        other.execute("BEGIN; SELECT FROM job WHERE id = 2 FOR UPDATE")
        own.execute("BEGIN")
        found = [run_statement(own, sql) for sql in list_statements(script)], run_statement(other, UNLOCKED)
        own.execute("ROLLBACK")  # an update would change the unspecified order in which later scripts read the rows
        return found


@pytest.fixture(scope="module")
def targets(endpoint, reference):
    endpoint.cluster.query("CREATE USER IF NOT EXISTS raw")
    endpoint.cluster.query("GRANT ALL ON *.* TO raw")
    with reference.connect("postgres") as connection, suppress(psycopg.errors.DuplicateObject):
        connection.execute("CREATE USER raw SUPERUSER")
    with endpoint.use_new_database() as ours, reference.use_new_database() as theirs:
        targets = [(endpoint, ours), (reference, theirs)]
        for server, database in targets:
            with server.connect(database) as connection:
                connection.execute(SETUP)
        yield targets
    endpoint.cluster.query("DROP USER raw")
    with reference.connect("postgres") as connection:
        connection.execute("DROP USER raw")


@pytest.mark.parametrize("script", SCRIPTS)
def test_only_the_rows_that_are_read_are_locked(targets, script):
    ours, theirs = (observe(*target, script) for target in targets)
    assert ours == theirs


@pytest.mark.parametrize("sql", [QUEUE, f"{QUEUE} LIMIT 5", "SELECT nextval('s') FROM job"])
def test_execute_with_a_row_limit_stops_there(targets, sql):
    def execute(server, database):
        with closing(RawClient(server, database)) as client, server.connect(database) as other:
            for _ in range(WARM_EXECUTIONS):
                client.exchange(run(sql) + SYNC)
            client.exchange("BEGIN")
            steps = [run(sql, max_rows=1), run(sql, portal="p", max_rows=2), encode_execute("p", 1)]
            return [
                (client.exchange(step + SYNC), run_statement(other, f"SELECT nextval('s'), ({UNLOCKED})"))
                for step in steps
            ]

    ours, theirs = (execute(*target) for target in targets)
    assert ours == theirs


def test_closed_cursors_of_code_do_not_count_towards_the_limit(targets):
    loop = f"FOR i IN 0..{MAX_PORTALS} LOOP OPEN c FOR {QUEUE} LIMIT 1; CLOSE c; END LOOP"
    endpoint, database = targets[0]
    with endpoint.connect(database) as connection:
        assert run_statement(connection, f"DO $$ DECLARE c refcursor; BEGIN {loop}; END $$") == ("DO", [])


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT id FROM job WHERE nextval('s') > 0 LIMIT 2",
        "SELECT id FROM job, generate_series(1, 1) WHERE add_id(id) > 0 LIMIT 2",
        "SELECT EXISTS (SELECT FROM job WHERE nextval('s') > 0)",
        "SELECT nextval('s') FROM job UNION ALL SELECT nextval('s') FROM job LIMIT 2",
        "SELECT (SELECT nextval('s') FROM job i WHERE i.id = job.kind) FROM job LIMIT 2",
        "SELECT * FROM (SELECT nextval('s') FROM job WHERE nextval('s') > 0) a LIMIT 98",
        "WITH a AS (SELECT id FROM job WHERE nextval('s') > 0) SELECT * FROM a WHERE id > 5 LIMIT 2",
        "SELECT count(*) FROM (SELECT FROM job WHERE nextval('s') > 0 LIMIT 2) a",
        "SELECT id FROM job WHERE random() > ALL (SELECT kind FROM job)",
        f"SELECT * FROM ({QUEUE}) q WHERE id IN (SELECT kind FROM job) LIMIT 1",
    ],
)
def test_other_counts_are_refused(targets, sql):
    endpoint, database = targets[0]
    with endpoint.connect(database) as connection, pytest.raises(psycopg.errors.FeatureNotSupported) as raised:
        connection.execute(sql)
    assert raised.value.diag.message_hint


def test_function_takes_no_lock_for_a_row_that_limit_leaves_unread(pg):
    pg.execute("""CREATE TABLE job (id int PRIMARY KEY); INSERT INTO job SELECT generate_series(1, 4);
        CREATE FUNCTION claim(int) RETURNS bool LANGUAGE sql AS 'SELECT pg_try_advisory_xact_lock($1)'""")
    for query in (
        "SELECT claim(id) FROM job UNION ALL SELECT claim(-id) FROM job",
        "SELECT * FROM (SELECT claim(id) AS is_mine FROM job) q WHERE is_mine",
    ):
        assert run_statement(pg, f"{query} LIMIT 2") == "0A000"
        assert len(pg.execute(f"{query} LIMIT 8").fetchall()) in (4, 8)
