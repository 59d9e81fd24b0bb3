"""Test the refusals, privileges, cancels and notifications of DO blocks, functions and triggers."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.support.cluster import wait_for
from tests.support.postgresql_scripts import assert_same_results, run_statement

FUNCTIONS = """
    CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1);
    CREATE FUNCTION parsed() RETURNS bigint LANGUAGE sql RETURN (SELECT count(*) FROM t);
    CREATE FUNCTION wipe() RETURNS int LANGUAGE sql AS 'DELETE FROM t RETURNING a';
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN NEW.a := txid_current(); RETURN NEW; EXCEPTION WHEN OTHERS THEN RETURN NEW; END $$;
    CREATE TRIGGER stamp BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION stamp()"""
REFUSED_IN_BLOCKS = (
    "UPDATE t SET a = 9; PERFORM ctid FROM t",
    "EXECUTE 'ALTER TABLE t FORCE ROW LEVEL SECURITY'",
    "INSERT INTO t VALUES (2)",
    "PERFORM parsed()",
    "PERFORM txid_current()",
    "PERFORM FROM t WHERE a = wipe()",
    "DELETE FROM t; COMMIT",
    "CALL mirror_drop('t')",
    "SET LOCAL client_min_messages = error; CREATE TABLE u (a money)",
)
GUARDED = """
    CREATE TABLE secret (a int); INSERT INTO secret VALUES (7); CREATE TABLE open (a int);
    CREATE TABLE audit (who text);
    CREATE FUNCTION peek() RETURNS int LANGUAGE plpgsql AS $$ DECLARE n int;
        BEGIN EXECUTE 'SELECT a FROM secret' INTO n; RETURN n; END $$;
    CREATE FUNCTION wipe() RETURNS void LANGUAGE sql AS 'DELETE FROM open';
    CREATE FUNCTION reveal(n int) RETURNS TABLE (a int, who text) SECURITY DEFINER LANGUAGE sql
        AS 'SELECT peek() + n, current_user || '' '' || session_user';
    CREATE FUNCTION note() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO audit VALUES (session_user); RETURN NEW; END $$;
    CREATE TRIGGER note BEFORE INSERT ON open FOR EACH ROW EXECUTE FUNCTION note()"""
NOTIFYING = (
    """CREATE TABLE t (a text);
    CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        NOTIFY jobs, 'row'; EXECUTE format('NOTIFY jobs, %L', NEW.a); RETURN NEW; END $$;
    CREATE TRIGGER announce AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION announce();
    CREATE FUNCTION plain() RETURNS int LANGUAGE sql AS $$ NOTIFY jobs, 'a'; NOTIFY jobs, 'b'; SELECT 1 $$;
    CREATE FUNCTION attempt(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
        PERFORM pg_notify('jobs', repeat('x', n)); RETURN 1 / n; EXCEPTION WHEN OTHERS THEN RETURN 0; END $$""",
    'DO $$ BEGIN LISTEN jobs; LISTEN "B"; LISTEN c; UNLISTEN c; END $$',
    """DO $$ BEGIN NOTIFY jobs; PERFORM pg_notify('jobs', 'call'); NOTIFY "B", E'it\\'s'; NOTIFY c; END $$""",
    "DO $$ BEGIN NOTIFY jobs, 'undone'; RAISE 'stop'; EXCEPTION WHEN OTHERS THEN NOTIFY jobs, 'handled'; END $$",
    "DO $$ BEGIN CREATE TABLE u (a int); NOTIFY jobs, 'created'; END $$",
    "BEGIN; DO $$ BEGIN NOTIFY jobs, 'lost'; END $$; INSERT INTO t VALUES ('lost'); ROLLBACK",
    """INSERT INTO t VALUES ('one'), ('t''w;o"\nPL/pgSQL function ')""",
    "INSERT INTO t VALUES ('three')",
    "SELECT plain(), attempt(0), attempt(2), attempt(9000)",
    "SELECT attempt(length(a)) FROM t WHERE a = 'one'",
)


def test_handlers_do_not_hide_refusals(pg):
    pg.execute(FUNCTIONS)
    blocks = [f"DO $$ BEGIN {sql}; EXCEPTION WHEN OTHERS THEN NULL; END $$" for sql in REFUSED_IN_BLOCKS]
    for sql in (*blocks, *["SELECT parsed()", "INSERT INTO t VALUES (2)", "CALL mirror_drop('t')"] * 2):
        assert run_statement(pg, sql) == "0A000", sql
    assert pg.execute("TABLE t").fetchall() == [(1,)]


def test_code_has_the_privileges_of_its_caller_or_definer(endpoint, database, pg, mysql):
    pg.execute(GUARDED)
    user = f"user_{database}"
    mysql.query(f"CREATE USER {user} IDENTIFIED BY 'password'")
    pg.execute(f"GRANT SELECT, INSERT ON open TO {user}")
    with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited:
        for sql, sqlstate in {"SELECT peek()": "42P01", "SELECT wipe()": "42501", "SELECT reveal(1)": "42501"}.items():
            assert run_statement(limited, sql) == sqlstate, sql
        limited.execute("INSERT INTO open VALUES (1)")
        assert pg.execute("TABLE audit").fetchall() == [(user,)]
        mysql.query(f"GRANT EXECUTE, ALTER ROUTINE, CREATE ROUTINE ON {database}.* TO {user}")
        assert limited.execute("SELECT * FROM reveal(1)").fetchall() == [(8, f"admin {user}")]
        assert run_statement(limited, "SELECT * FROM reveal(1), peek()") == "42P01"
        assert run_statement(limited, "ALTER FUNCTION reveal SET search_path = public") == "42501"
        limited.execute("""CREATE OR REPLACE FUNCTION reveal(n int) RETURNS TABLE (a int, who text) SECURITY DEFINER
            LANGUAGE sql AS 'SELECT peek(), NULL::text'""")
    assert run_statement(pg, "SELECT reveal(1)") == "42P01"


@pytest.mark.parametrize("wait", ["PERFORM pg_sleep(60)", "UPDATE t SET a = 3 WHERE a = 1"])
def test_a_cancel_undoes_the_statement_and_frees_its_locks(endpoint, database, pg, wait):
    pg.execute("CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1)")
    work = f"INSERT INTO t VALUES (2); RAISE NOTICE 'ready'; PERFORM FROM t; {wait}"
    block = f"DO $$ BEGIN {work}; EXCEPTION WHEN OTHERS THEN NULL; END $$"
    with endpoint.connect(database) as other, other.transaction(), ThreadPoolExecutor(1) as pool:
        other.execute("SELECT FROM t FOR UPDATE")
        pg.execute("BEGIN; INSERT INTO t VALUES (5); SAVEPOINT s")
        running = pool.submit(run_statement, pg, block)
        written = "SELECT 1 FROM information_schema.innodb_trx WHERE trx_rows_modified = 2"
        wait_for(lambda: endpoint.cluster.query(written), 20, "the block's insertion")
        pg.cancel_safe()
        assert running.result(20) == "57014"
        pg.execute("ROLLBACK TO s")
        other.execute("SET lock_timeout = '1s'; INSERT INTO t VALUES (2)")
        pg.execute("COMMIT")
    assert pg.execute("TABLE t ORDER BY a").fetchall() == [(1,), (2,), (5,)]


def test_concurrent_calls_lose_no_update(endpoint, database, pg):
    pg.execute("""CREATE TABLE c (id int PRIMARY KEY, n int); INSERT INTO c VALUES (1, 0);
        CREATE FUNCTION bump() RETURNS int LANGUAGE plpgsql AS $$ DECLARE old int;
        BEGIN SELECT n INTO old FROM c WHERE id = 1 FOR UPDATE; UPDATE c SET n = old + 1; RETURN old; END $$""")

    def call(number):
        with endpoint.connect(database) as connection:
            connection.execute(f"CREATE TABLE other{number} (a int)")
            return [connection.execute("SELECT bump()").fetchone()[0] for _ in range(25)]

    with ThreadPoolExecutor(4) as pool:
        assert sorted(value for values in pool.map(call, range(4)) for value in values) == list(range(100))


def test_recursion_has_a_limit(pg):
    pg.execute("""CREATE TABLE t (a int); CREATE FUNCTION again() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO t VALUES (1); RETURN NEW; END';
        CREATE TRIGGER again AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION again()""")
    assert run_statement(pg, "INSERT INTO t VALUES (1)") == "54001"
    assert pg.execute("TABLE t").fetchall() == []


def test_handlers_catch_other_errors(pg, oracle):
    script = """
        CREATE TABLE t (a int PRIMARY KEY, b int);
        DO $$ BEGIN ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES t; PERFORM now() FROM information_schema.columns;
            CREATE TABLE t (a int); EXCEPTION WHEN OTHERS THEN ALTER TABLE t ADD c int; END $$;
        INSERT INTO t VALUES (1, 2, 3); TABLE t"""
    assert_same_results(pg, oracle, script)


def test_code_notifies_as_in_postgresql(pg, oracle):
    def receive(connection):
        received = []
        connection.add_notify_handler(lambda one: received.append((one.channel, one.payload)))
        for sql in NOTIFYING:
            connection.execute(sql)
        return received

    expected = receive(oracle)
    assert len(expected) == 14
    assert receive(pg) == expected


@pytest.mark.parametrize(("level", "expected"), [("notice", ["n", "w"]), ("warning", ["w"])])
def test_client_gets_only_the_messages_of_its_level(pg, level, expected):
    pg.execute("""CREATE FUNCTION talk() RETURNS void LANGUAGE plpgsql AS $$
        BEGIN RAISE DEBUG 'd'; RAISE NOTICE 'n'; RAISE WARNING 'w'; NOTIFY jobs; END $$""")
    received = []
    pg.add_notice_handler(lambda notice: received.append(notice.message_primary))
    pg.execute(f"SET client_min_messages = {level}; BEGIN; SELECT talk()")
    assert pg.execute("SELECT current_setting('client_min_messages')").fetchall() == [(level,)]
    assert received == expected


def test_code_has_its_own_lock_timeout_and_no_setting_of_another_session(endpoint, database, pg):
    pg.execute("""CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (1);
        CREATE FUNCTION read_user() RETURNS text LANGUAGE sql AS $$ SELECT current_setting('app.id', true) FROM t $$""")
    with endpoint.connect(database) as other, other.transaction():
        other.execute("SET app.id = '1'; SELECT FROM t FOR UPDATE")
        assert other.execute("SELECT read_user()").fetchall() == [("1",)]
        assert run_statement(pg, "DO $$ BEGIN SET LOCAL lock_timeout = 100; DELETE FROM t; END $$") == "55P03"
    assert pg.execute("SELECT read_user()").fetchall() == [(None,)]


def test_old_body_of_a_replaced_function_gives_no_result(pg):
    pg.execute("""CREATE FUNCTION number() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
        CREATE FUNCTION redefine(name text, n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
            EXECUTE format(
                'CREATE OR REPLACE FUNCTION %s RETURNS int LANGUAGE plpgsql AS ''BEGIN RETURN %s; END''', name, n);
            RETURN 0;
        END $$""")
    late = "DO $$ DECLARE n int; BEGIN PERFORM redefine('number()', 2); n := number(); END $$"
    assert run_statement(pg, late) == "0A000"
    assert pg.execute("SELECT number()").fetchone() == (1,)
    pg.execute("DO $$ DECLARE n int := number(); BEGIN PERFORM redefine('number()', n + 2); END $$")
    assert pg.execute("SELECT number()").fetchone() == (3,)
    assert pg.execute("SELECT redefine('redefine(name text, n int)', 4)").fetchone() == (0,)
    assert pg.execute("SELECT redefine('', 0)").fetchone() == (4,)
