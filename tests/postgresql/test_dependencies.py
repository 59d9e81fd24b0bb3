"""No statement breaks a definition that its account can't see, or that another session is creating."""

from concurrent.futures import ThreadPoolExecutor

import psycopg

from tests.support.cluster import wait_for
from tests.support.postgresql_scripts import run_statement

TRIGGER_FUNCTION = "CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.a := 7; RETURN NEW; END'"
TRIGGER = "CREATE TRIGGER hidden_trigger BEFORE INSERT ON pay FOR EACH ROW EXECUTE FUNCTION stamp()"


def define_function(name, argument="int"):
    return f"CREATE FUNCTION {name}({argument}) RETURNS int IMMUTABLE LANGUAGE sql RETURN 1"


def connect_with(endpoint, database, mysql, *grants):
    user, cursor = f"user_{database}", mysql.cursor()
    cursor.execute(f"CREATE USER IF NOT EXISTS {user} IDENTIFIED BY 'password'")
    for grant in grants:
        cursor.execute(f"GRANT {grant} TO {user}")
    return psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True)


def assert_refused(connection, sql, sqlstate):
    """Also check that the error names nothing that the account can't see."""
    try:
        connection.execute(sql)
    except psycopg.Error as error:
        assert error.sqlstate == sqlstate and "pay" not in str(error) and "hidden" not in str(error), (sql, error)
    else:
        raise AssertionError(f"{sql} succeeded")


def test_functions_of_hidden_definitions(endpoint, database, pg, mysql):
    pg.execute(";".join([TRIGGER_FUNCTION, *map(define_function, ("in_default", "in_index", "in_view", '"it\'s"'))]))
    pg.execute(f"""
        {define_function("in_default", "text")};
        CREATE TABLE pay (id int, a int, b int DEFAULT in_default(1), c int DEFAULT "it's"(1)); {TRIGGER};
        CREATE INDEX hidden_index ON pay (in_index(a)); CREATE VIEW hidden_view AS SELECT in_view(a) FROM pay""")
    with connect_with(endpoint, database, mysql, "ALTER ROUTINE ON *", "SELECT (id) ON pay") as limited:
        assert_refused(limited, "DROP FUNCTION in_default(int)", "2BP01")
        mysql.cursor().execute(f"REVOKE SELECT (id) ON pay FROM user_{database}")
        for function in ("stamp()", "in_default(int)", "in_index(int)", "in_view(int)", '"it\'s"(int)'):
            assert_refused(limited, f"DROP FUNCTION {function}", "2BP01")
            assert_refused(limited, f"DROP FUNCTION {function} CASCADE", "42501")
        limited.execute("DROP FUNCTION in_default(text)")
        for function in ("stamp", "in_view"):
            assert_refused(limited, f"ALTER FUNCTION {function} RENAME TO other", "42501")
    assert pg.execute("INSERT INTO pay (id) VALUES (1) RETURNING *").fetchall() == [(1, 7, 1, 1)]
    assert pg.execute("TABLE hidden_view").fetchall() == [(1,)]


def test_cascade_to_a_trigger_needs_the_trigger_privilege(endpoint, database, pg, mysql):
    pg.execute(f"{TRIGGER_FUNCTION}; CREATE TABLE pay (a int); {TRIGGER}")
    with connect_with(endpoint, database, mysql, "ALTER ROUTINE ON *", "ALTER ON pay") as limited:
        assert run_statement(limited, "DROP FUNCTION stamp CASCADE") == "42501"
    mysql.cursor().execute(f"REVOKE ALTER ON pay FROM user_{database}")
    with connect_with(endpoint, database, mysql, "TRIGGER ON pay") as limited:
        limited.execute("DROP FUNCTION stamp CASCADE")
    assert pg.execute("INSERT INTO pay VALUES (1) RETURNING a").fetchall() == [(1,)]


def test_tables_of_hidden_definitions(endpoint, database, pg, mysql):
    pg.execute("""
        CREATE TABLE open (a int, unused int); CREATE TABLE numbered (id serial);
        CREATE TABLE pay (a int, n int DEFAULT nextval('numbered_id_seq'));
        CREATE VIEW hidden_view AS SELECT open.a FROM open, pay""")
    grants = ("ALTER, DROP ON open", "ALTER, DROP ON numbered")
    with connect_with(endpoint, database, mysql, *grants) as limited:
        for sql in ("DROP TABLE open", "DROP TABLE numbered", "ALTER TABLE open DROP a"):
            assert_refused(limited, sql, "2BP01")
            assert_refused(limited, f"{sql} CASCADE", "42501")
        assert_refused(limited, "ALTER TABLE open ALTER a TYPE bigint", "0A000")
        assert_refused(limited, "ALTER SEQUENCE numbered_id_seq RENAME TO other", "42501")
        with limited.transaction():
            limited.execute("ALTER TABLE open DROP unused")
            limited.execute("ALTER TABLE open RENAME a TO b")
    pg.execute("INSERT INTO open VALUES (5); INSERT INTO pay (a) VALUES (1)")
    assert pg.execute("TABLE hidden_view").fetchall() == [(5,)]


def test_owning_a_sequence_needs_alter_on_the_table(endpoint, database, pg, mysql):
    pg.execute("CREATE TABLE pay (salary int); CREATE TABLE open (id serial); CREATE VIEW v AS SELECT 1 AS a")
    with connect_with(endpoint, database, mysql, "CREATE ON *", "ALTER ON open") as limited:
        for sql in (
            "CREATE SEQUENCE s OWNED BY pay.salary",
            "CREATE SEQUENCE s OWNED BY v.a",
            "ALTER SEQUENCE open_id_seq OWNED BY pay.salary",
        ):
            assert run_statement(limited, sql) == "42501", sql
        limited.execute("CREATE SEQUENCE s OWNED BY open.id")
        limited.execute("CREATE TABLE two (a serial, b serial)")
    assert pg.execute("SELECT pg_get_serial_sequence('pay', 'salary')").fetchall() == [(None,)]


def test_commit_fails_if_another_session_has_broken_a_dependency(endpoint, database, pg):
    pg.execute(f"{TRIGGER_FUNCTION}; CREATE TABLE pay (a int); CREATE TYPE mood AS ENUM ('ok')")
    with endpoint.connect(database) as other:
        for own, concurrent in [("DROP FUNCTION stamp", TRIGGER), ("CREATE TABLE t (m mood)", "DROP TYPE mood")]:
            pg.execute(f"BEGIN; {own}")
            other.execute(concurrent)
            assert run_statement(pg, "COMMIT") == "40001", own
        pg.execute("BEGIN; CREATE TABLE u (a int)")
        other.execute(TRIGGER.replace("hidden_trigger", "second"))
        pg.execute("DROP FUNCTION stamp CASCADE; COMMIT")


def test_waiting_statement_sees_that_its_function_is_gone(endpoint, database, pg, mysql):
    pg.execute(f"{TRIGGER_FUNCTION}; CREATE TABLE pay (a int)")
    cursor = mysql.cursor()
    with endpoint.connect(database) as other, ThreadPoolExecutor(1) as pool:
        cursor.execute("BEGIN")
        cursor.execute("SELECT * FROM pay")
        try:
            creation = pool.submit(run_statement, other, TRIGGER)
            pending = "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'"
            wait_for(lambda: cursor.execute(pending), 10, "the wait for the table")
            pg.execute("DROP FUNCTION stamp")
        finally:
            cursor.execute("COMMIT")
        assert creation.result() == "42883"
