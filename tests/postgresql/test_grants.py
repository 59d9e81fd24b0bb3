"""Test the privileges on routines, and that a grant belongs to its object."""

import json
from contextlib import closing
from dataclasses import replace

import psycopg
import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.util.formats import READABLE_FORMATS, Format, FormatState
from tests.support.cluster import Cluster, wait_for
from tests.support.postgresql import ENDPOINT_CONFIG, WARM_EXECUTIONS, Endpoint
from tests.support.postgresql_scripts import run_statement
from tests.support.postgresql_tools import dump, run_psql

ROUTINES = """
CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n';
CREATE FUNCTION twice(n text, OUT both_ text) LANGUAGE sql AS 'SELECT n || n';
CREATE FUNCTION outer_call() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN twice(id) FROM t WHERE id = 1; END';
CREATE FUNCTION add(a int, b int) RETURNS int LANGUAGE sql AS 'SELECT a + b';
CREATE AGGREGATE total(int) (SFUNC = add, STYPE = int, INITCOND = '0');
CREATE PROCEDURE work() LANGUAGE sql AS 'SELECT 1';
CREATE OPERATOR ### (FUNCTION = twice, RIGHTARG = int);
CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := 7; RETURN NEW; END';
CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT twice(1));
CREATE TRIGGER mark BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION mark();
CREATE VIEW v AS SELECT twice(id) FROM t;
INSERT INTO t VALUES (1, 1)"""
CALLS = (
    "SELECT twice(1)",
    "SELECT twice(n) FROM t WHERE id = 1",
    "SELECT twice(2) FROM t WHERE id = 1",
    "SELECT sum(twice(n)) OVER () FROM t",
    "SELECT * FROM t, twice(1)",
    "SELECT ### id FROM t",
    "TABLE v",
    "SELECT outer_call()",
    "SELECT total(id) FROM t",
    "CALL work()",
    "INSERT INTO t (id) VALUES (1) ON CONFLICT DO NOTHING",
    "UPDATE t SET n = twice(id) WHERE id = 1",
)


@pytest.fixture
def user(mysql, database):
    mysql.query(f"CREATE USER app_{database} IDENTIFIED BY 'password'")
    return f"app_{database}"


@pytest.fixture
def connect(endpoint, database, user):
    return lambda name=user: psycopg.connect(endpoint.dsn(database, name, "password"), autocommit=True)


def is_allowed(connection, sql):
    result = run_statement(connection, sql)
    assert result == "42501" or not isinstance(result, str), (sql, result)
    return result != "42501"


def list_grants(mysql, user):
    cursor = mysql.cursor()
    cursor.execute(f"SHOW GRANTS FOR {user}")
    database = user.removeprefix("app_")
    lines = [line.replace("`", "").replace(f"{database}.", "") for (line,) in cursor.fetchall()[1:]]
    return [line.removeprefix("GRANT ").replace(f" TO {user}@%", "") for line in lines]


def test_execute_is_checked_on_every_path(pg, user, connect):
    pg.execute(f"{ROUTINES}; GRANT ALL ON t TO {user}")
    with connect() as app:
        for sql in CALLS * (WARM_EXECUTIONS + 1):
            app.execute(sql)
        revoke = "REVOKE ALL ON ROUTINE twice(n integer), total, work, mark FROM PUBLIC"
        with pg.transaction(force_rollback=True):
            pg.execute(revoke)
            assert is_allowed(app, "SELECT twice(1)")
        with app.transaction(force_rollback=True):
            assert is_allowed(app, "SELECT twice(1)")
            pg.execute(revoke)
            assert not is_allowed(app, "SELECT twice(1)")
        assert [sql for sql in CALLS if is_allowed(app, sql)] == []
        assert all(is_allowed(pg, sql) for sql in CALLS)
        assert app.execute("SELECT twice('a'::text)").fetchall() == [("aa",)]
        # A trigger fires without EXECUTE, but creating one needs it.
        assert app.execute("UPDATE t SET n = 0 RETURNING n").fetchall() == [(7,)]
        assert not is_allowed(app, "CREATE TRIGGER other BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION mark()")
        shown = """SELECT has_function_privilege('twice(int)', 'EXECUTE'),
            has_function_privilege('public', 'work()', 'EXECUTE')"""
        assert (app.execute(shown).fetchone(), pg.execute(shown).fetchone()) == ((False, False), (True, False))
        # The mirror creates these while the account may not call the function.
        pg.execute("CREATE OPERATOR #### (FUNCTION = twice, RIGHTARG = int); CREATE INDEX doubled ON t (twice(id))")
        assert app.execute("SELECT 'doubled'::regclass::text").fetchall() == [("doubled",)]
        assert not is_allowed(app, "SELECT #### 1")
        assert not is_allowed(app, f"GRANT EXECUTE ON FUNCTION twice(int) TO {user}")
        pg.execute(f"GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO {user}")
        assert [sql for sql in CALLS if not is_allowed(app, sql)] == ["CALL work()"]
        pg.execute(f"REVOKE ALL ON ALL ROUTINES IN SCHEMA public FROM {user}; GRANT ALL ON PROCEDURE work TO PUBLIC")
        assert [sql for sql in CALLS if is_allowed(app, sql)] == ["CALL work()"]


def test_execute_belongs_to_one_routine_and_account(pg, mysql, database, user, connect):
    define = "CREATE OR REPLACE FUNCTION {}() RETURNS bigint SECURITY DEFINER LANGUAGE sql AS 'SELECT count(*) FROM t'"
    pg.execute(f"CREATE TABLE t (n int); {define.format('one')}; {define.format('two')}")
    pg.execute("CREATE FUNCTION hidden(t) RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'")
    pg.execute(f"REVOKE ALL ON FUNCTION hidden FROM PUBLIC; GRANT EXECUTE ON FUNCTION one TO {user}")
    assert list_grants(mysql, user) == []
    with connect() as app:

        def list_allowed(*names):
            return [name for name in names if is_allowed(app, f"SELECT {name}()")]

        assert list_allowed("one", "two") == ["one"]
        mysql.query(f"GRANT EXECUTE, ALTER ROUTINE ON {database}.* TO {user}")
        assert list_allowed("one", "two") == ["one", "two"]
        pg.execute("REVOKE ALL ON FUNCTION one(), two() FROM PUBLIC")
        assert list_allowed("one", "two") == ["one"]
        assert not is_allowed(app, "GRANT EXECUTE ON FUNCTION two TO PUBLIC")
        assert run_statement(app, "ALTER FUNCTION two OWNER TO CURRENT_USER") == "0A000"
        pg.execute(f"{define.format('one')}; {define.format('two')}")
        pg.execute("ALTER FUNCTION one RENAME TO x; ALTER FUNCTION two RENAME TO one; ALTER FUNCTION x RENAME TO two")
        assert list_allowed("one", "two") == ["two"]
        pg.execute(f"DROP FUNCTION one, two; {define.format('one')}; {define.format('two')}")
        pg.execute("REVOKE ALL ON FUNCTION two FROM PUBLIC")
        assert list_allowed("one", "two") == ["one"]
    pg.execute(f"GRANT EXECUTE ON FUNCTION two TO {user}")
    create = f"CREATE USER {user} IDENTIFIED BY 'password'", f"GRANT EXECUTE ON {database}.* TO {user}"
    for sql in (f"RENAME USER {user} TO {user}_renamed", *create):
        mysql.query(sql)
    with connect() as app, connect(f"{user}_renamed") as renamed:
        assert (is_allowed(app, "SELECT two()"), is_allowed(renamed, "SELECT two()")) == (False, True)
        pg.execute(f"GRANT EXECUTE ON FUNCTION two TO {user}")
    for sql in (f"DROP USER {user}", *create):
        mysql.query(sql)
    with connect() as app:
        assert not is_allowed(app, "SELECT two()")


def test_a_grant_follows_its_table_and_columns(pg, mysql, user):
    pg.execute(f"""CREATE SCHEMA s; CREATE TABLE t (a int, b int, c int); CREATE TABLE u (a int);
        INSERT INTO t VALUES (1, 2, 3); GRANT SELECT (a, b), DELETE ON t TO {user}""")
    steps = [
        (pg, "BEGIN; DROP TABLE t; ROLLBACK", ["SELECT (a, b), DELETE ON t"]),
        (pg, "ALTER TABLE t ALTER a TYPE text USING a + 1 || 'x'; TRUNCATE t", ["SELECT (a, b), DELETE ON t"]),
        (pg, "ALTER TABLE t RENAME a TO x; ALTER TABLE t RENAME c TO a", ["SELECT (b, x), DELETE ON t"]),
        (pg, "ALTER TABLE t DROP b, ADD b int", ["SELECT (x), DELETE ON t"]),
        (pg, "ALTER TABLE t RENAME TO w; ALTER TABLE u RENAME TO t", ["SELECT (x), DELETE ON w"]),
        (mysql, "RENAME TABLE w TO other, t TO w, other TO t", ["SELECT (x), DELETE ON t"]),
        (mysql, "ALTER TABLE t RENAME COLUMN x TO y, FORCE", ["SELECT (y), DELETE ON t"]),
        (mysql, f"GRANT INSERT ON t TO {user}", ["SELECT (y), INSERT, DELETE ON t"]),
        (pg, "ALTER TABLE t SET SCHEMA s", ["SELECT (y), DELETE ON s.t", "INSERT ON t"]),
        (pg, "ALTER SCHEMA s RENAME TO r", ["SELECT (y), DELETE ON r.t", "INSERT ON t"]),
        (pg, "DROP SCHEMA r CASCADE", ["INSERT ON t"]),
        (pg, f"GRANT SELECT ON w TO {user} WITH GRANT OPTION", ["INSERT ON t", "SELECT ON w WITH GRANT OPTION"]),
        (mysql, "DROP TABLE w", ["INSERT ON t"]),
        (pg, f"CREATE TEMP TABLE w (a int); GRANT SELECT ON w TO {user}", ["INSERT ON t"]),
    ]
    for connection, sql, expected in steps:
        connection.cursor().execute(sql)
        assert list_grants(mysql, user) == expected, sql


def test_grants_end_with_their_database(endpoint, mysql, user):
    with endpoint.use_new_database() as name, endpoint.connect(name) as pg:
        pg.execute(f"""CREATE TABLE t (a int); CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1';
            GRANT SELECT ON t TO {user}; GRANT EXECUTE ON FUNCTION f TO {user}""")
        mysql.query(f"DROP DATABASE {name}")
        mysql.query(f"CREATE DATABASE {name}")
        with pytest.raises(psycopg.OperationalError, match="denied"):
            psycopg.connect(endpoint.dsn(name, user, "password"))


def test_a_grant_does_not_outlast_a_concurrent_drop(endpoint, database, pg, mysql, user):
    pg.execute("CREATE TABLE t (a int)")
    grant, replace = f"GRANT SELECT ON t TO {user}", "DROP TABLE t; CREATE TABLE t (a int)"
    with endpoint.connect(database) as other:
        other.execute(f"BEGIN; {grant}")
        pg.execute(replace)
        assert run_statement(other, "COMMIT") == "40001"
        assert list_grants(mysql, user) == []
        other.execute(f"BEGIN; {grant}")
        mysql.query(f"DROP USER {user}")
        mysql.query(f"CREATE USER {user}")
        assert run_statement(other, "COMMIT") == "40001"
        other.execute(f"BEGIN; {replace}")
        pg.execute(grant)
        assert run_statement(other, "COMMIT") == "40001"


def test_a_restriction_is_in_force_or_refused(pg, mysql, database, user):
    pg.execute("""CREATE TABLE t (a serial); CREATE VIEW v AS TABLE t; CREATE TYPE e AS ENUM (); CREATE SCHEMA s;
        CREATE EXTENSION fuzzystrmatch SCHEMA s; CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'""")
    pg.execute("REVOKE USAGE ON TYPE e FROM PUBLIC")
    pg.execute(f"GRANT SELECT ON t TO {user} WITH GRANT OPTION")
    pg.execute(f"""REVOKE CREATE ON SCHEMA public FROM PUBLIC; REVOKE ALL ON SCHEMA s FROM PUBLIC;
        REVOKE ALL ON v, t_a_seq FROM PUBLIC; REVOKE TEMP ON DATABASE {database} FROM PUBLIC;
        GRANT EXECUTE ON FUNCTION s.soundex TO {user}; GRANT EXECUTE ON FUNCTION f TO nobody""")
    mysql.query(f"CREATE USER second_{database}")
    pg.execute(f"GRANT SELECT ON t TO second_{database}")
    mysql.query(f"GRANT ALTER ON t TO second_{database}")
    refused = (
        "REVOKE USAGE ON TYPE e FROM PUBLIC",
        f"REVOKE USAGE ON SCHEMA public FROM {user}",
        f"REVOKE CONNECT ON DATABASE {database} FROM PUBLIC, {user}",
        "REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC",
        "REVOKE ALL ON FUNCTION s.soundex FROM PUBLIC",
        "REVOKE ALL ON FUNCTION pg_sleep FROM PUBLIC",
        "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA s FROM PUBLIC",
        "REVOKE ALL ON FUNCTION f FROM CURRENT_USER",
        f"REVOKE SELECT ON v FROM {user}",
        f"REVOKE ALL ON SEQUENCE t_a_seq FROM {user}",
        f"REVOKE SELECT ON t FROM {user} CASCADE",
        f"GRANT MAINTAIN ON t TO {user}",
        "ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC",
        f"ALTER FUNCTION f OWNER TO {user}",
    )
    for sql, sqlstate in {
        **dict.fromkeys(refused, "0A000"),
        "REVOKE ALL ON FUNCTION missing() FROM PUBLIC": "42883",
        "REVOKE ALL ON PROCEDURE f() FROM PUBLIC": "42809",
        "GRANT SELECT ON FUNCTION f TO PUBLIC": "0LP01",
        "REVOKE ALL ON FUNCTION f FROM nobody": "42704",
    }.items():
        assert run_statement(pg, sql) == sqlstate, sql


def test_only_accounts_with_privileges_can_use_a_database(pg, database, user, connect):
    warnings = []
    pg.execute(f"CREATE TABLE t (a int); GRANT SELECT ON t TO {user}")
    pg.add_notice_handler(lambda notice: warnings.append(notice.sqlstate))
    pg.execute(f"REVOKE ALL ON SCHEMA public FROM PUBLIC; REVOKE CONNECT ON DATABASE {database} FROM PUBLIC")
    assert warnings == ["01006", "01006"]
    with connect() as app:
        assert is_allowed(app, "TABLE t")
    pg.execute(f"REVOKE ALL ON t FROM {user}")
    with pytest.raises(psycopg.OperationalError, match="denied"):
        connect()


def test_a_dump_opens_no_routine_to_everyone(pg, oracle):
    for name, security in (("plain", "INVOKER"), ("closed", "DEFINER"), ("opened", "DEFINER")):
        pg.execute(f"CREATE FUNCTION {name}() RETURNS int SECURITY {security} LANGUAGE sql AS 'SELECT 1'")
    pg.execute("""GRANT EXECUTE ON FUNCTION opened TO PUBLIC;
        CREATE PROCEDURE altered() LANGUAGE sql AS 'SELECT 1'; ALTER PROCEDURE altered SECURITY DEFINER""")
    run_psql(oracle, dump(pg, "--no-owner"))
    public = """SELECT proname FROM pg_proc
        WHERE pronamespace = 'public'::regnamespace AND has_function_privilege('public', oid, 'EXECUTE') ORDER BY 1"""
    assert oracle.execute(public).fetchall() == [("opened",), ("plain",)]


def test_a_dump_restores_with_its_owners_and_privileges(pg, oracle, user, connect):
    oracle.execute(f"""{ROUTINES}; CREATE TYPE e AS ENUM (); CREATE ROLE {user};
        REVOKE ALL ON SCHEMA public FROM PUBLIC; GRANT USAGE ON SCHEMA public TO {user};
        REVOKE ALL ON TYPE e FROM PUBLIC; REVOKE ALL ON ALL ROUTINES IN SCHEMA public FROM PUBLIC;
        GRANT SELECT ON t TO {user}; GRANT EXECUTE ON ROUTINE total, add, work TO {user}""")
    run_psql(pg, dump(oracle))
    with connect() as app:
        assert [sql for sql in CALLS if is_allowed(app, sql)] == ["SELECT total(id) FROM t", "CALL work()"]


def list_logged(cluster):
    """Return the first word of each statement in the binary log."""
    events = cluster.query("SHOW BINLOG EVENTS")
    return [event[-1].rpartition("; ")[2].split()[0] for event in events if event[2] == "Query"]


@pytest.mark.cluster
def test_grants_wait_for_the_end_of_an_upgrade(programs, tmp_path):
    with closing(Cluster(tmp_path, readers=0, config=ENDPOINT_CONFIG)) as cluster:
        cluster.start()
        assert cluster.stop() == 0
        # This process stands for one that can't read the format.
        directory, older = DataDir(cluster.data_dir), READABLE_FORMATS - {Format.POSTGRESQL_GRANTS}
        directory.save(replace(directory.load(), formats=FormatState(older, older)))
        directory.register_process("older", 0)
        record = directory.run / "older.json"
        record.write_text(json.dumps({**directory.find_process("older"), "formats": sorted(older)}))
        cluster.start()
        endpoint, warnings = Endpoint(cluster), []
        database = endpoint.create_database()
        user = f"app_{database}"
        cluster.query(f"CREATE USER {user} IDENTIFIED BY 'password'")
        cluster.query("SET PERSIST log_bin = ON")
        with endpoint.connect(database) as pg, endpoint.connect_mysql(database) as mysql:
            pg.add_notice_handler(lambda notice: warnings.append(notice.sqlstate))
            pg.execute("""CREATE TABLE t (a int); CREATE FUNCTION open() RETURNS int LANGUAGE sql AS 'SELECT 1';
                CREATE FUNCTION closed() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'""")
            grant = f"GRANT SELECT ON t TO {user}; GRANT EXECUTE ON FUNCTION closed TO {user}"
            revoke = "REVOKE ALL ON FUNCTION open FROM PUBLIC"
            pg.execute(f"{grant}; DROP TABLE t; CREATE TABLE t (a int)")
            assert (warnings, run_statement(pg, revoke)) == (["01000", "01007"], "55000")
            assert list_grants(mysql, user) == ["SELECT ON t"]
            with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as app:
                assert (is_allowed(app, "SELECT open()"), is_allowed(app, "SELECT closed()")) == (True, False)
                record.unlink()
                wait_for(lambda: directory.formats.is_active(Format.POSTGRESQL_GRANTS), 30, "the format")
                pg.execute(f"{grant}; {revoke}; DROP TABLE t")
                assert (is_allowed(app, "SELECT open()"), is_allowed(app, "SELECT closed()")) == (False, True)
            assert (list_grants(mysql, user), len(warnings)) == ([], 2)
        # A replica gets only the grants on tables, in either form.
        wait_for(lambda: list_logged(cluster).count("DROP") == 2, 30, "the binary log")
        assert list_logged(cluster) == ["CREATE", "GRANT", "DROP", "CREATE", "GRANT", "DROP"]
