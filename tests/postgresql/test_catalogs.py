"""The catalogs describe MySQL's tables, and show each account only what it may see through MySQL."""

import json

import psycopg
import pymysql
import pytest

from aurora_mysql.postgresql.mirror.databases import MAX_UNUSED_DATABASES
from tests.support.cluster import PASSWORD, wait_for
from tests.support.postgresql_tools import dump, run_psql, run_tool


def run_all(connection, script):
    for sql in script.split(";"):
        connection.cursor().execute(sql)


def fetch(connection, sql):
    cursor = connection.cursor()
    cursor.execute(sql)
    return sorted(cursor.fetchall())


@pytest.fixture
def user(mysql, database):
    run_all(mysql, f"CREATE USER u{database} IDENTIFIED BY '{PASSWORD}'")
    return f"u{database}"


def test_dump_of_mysql_tables_restores_into_postgresql(pg, mysql, oracle):
    long = "x" * 63
    run_all(
        mysql,
        f"""CREATE TABLE a (id int AUTO_INCREMENT PRIMARY KEY, xmin int, e enum('p') DEFAULT 'p', b bit(3) DEFAULT 5,
            t time DEFAULT '01:00', y varbinary(3) DEFAULT 'a', half decimal(9,1) AS (xmin / 2), KEY k (xmin));
        CREATE TABLE {long}1 (id serial, {long}1 int, {long}2 int, KEY k ({long}1), KEY ((({long}2 + 1))));
        CREATE TABLE {long}2 (a int, CONSTRAINT f FOREIGN KEY (a) REFERENCES a (xmin),
            CONSTRAINT g FOREIGN KEY (a) REFERENCES a (id));
        CREATE TABLE gone (a int); CREATE VIEW broken AS SELECT a FROM gone; DROP TABLE gone;
        CREATE VIEW v AS SELECT id FROM a; INSERT INTO a (id, xmin) VALUES (7, 1)""",
    )
    run_psql(oracle, dump(pg))
    assert dump(oracle) == dump(pg)
    assert fetch(oracle, "INSERT INTO a DEFAULT VALUES RETURNING id, e, b, y") == [(8, "p", 5, b"a")]
    assert fetch(oracle, "SELECT xmin1, half FROM a WHERE id = 7") == [(1, 0.5)]
    assert len(fetch(oracle, "SELECT indexname FROM pg_indexes WHERE schemaname = 'public'")) == 4
    with pytest.raises(psycopg.DataError, match="MySQL view"):
        oracle.execute("SELECT * FROM v")


def test_dump_restores_into_the_endpoint(endpoint, pg, mysql, tmp_path):
    run_all(
        mysql,
        """CREATE TABLE a (id int AUTO_INCREMENT PRIMARY KEY, v varchar(9) UNIQUE CHECK (v IN ('a', 'b')));
        CREATE TABLE b (a int, FOREIGN KEY (a) REFERENCES a (id)); INSERT INTO a (v) VALUES ('a'), ('b')""",
    )
    run_tool("pg_dump", pg, "-Fc", "-f", tmp_path / "dump")
    with endpoint.connect(endpoint.create_database()) as copy:
        run_tool("pg_restore", copy, tmp_path / "dump", "-d")
        assert dump(copy) == dump(pg)


def test_text_in_definitions_stays_text(pg, mysql):
    text = "a'\\\"; $$ --"
    annotations = dict.fromkeys(("primary", "sequence", "identity", "default:n", "type:v", "constraint:f"), text)
    mysql.cursor().execute(
        "CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, n int DEFAULT 1, "
        "v varchar(20) DEFAULT %s COMMENT %s CHECK (v <> %s)) ENGINE_ATTRIBUTE %s",
        [text, text, text, json.dumps(annotations)],
    )
    output = run_psql(pg, r"\d+ t")
    assert output.count(text) == output.count(text.replace("'", "''")) == 2 and "n|integer|||1|" in output


def test_names_and_sizes_are_the_clusters(pg, mysql, database):
    run_all(mysql, "CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1)")
    names = "SELECT current_user, current_database(), current_catalog, pg_is_in_recovery()"
    assert fetch(pg, names) == fetch(pg, f"{names} FROM {database}.public.t") == [("admin", database, database, False)]
    assert fetch(pg, "SELECT DISTINCT table_catalog FROM information_schema.tables") == [(database,)]
    output = run_psql(pg, r"\dt+ \di+ \l+ \du \dx")
    assert "|16 kB|" in output and f"{database}|admin|UTF8" in output and "mirror" not in output
    wait_for(lambda: fetch(pg, "SELECT n_live_tup FROM pg_stat_user_tables") == [(1,)], 30, "the estimate")


def test_functions_that_would_answer_for_the_mirror_are_refused(pg):
    pg.execute("CREATE TABLE t (id serial)")
    for call in (
        "query_to_xml('TABLE t', true, true, '')", "table_to_xml('t', true, true, '')",
        "mirror_nextval('t_id_seq')", "mirror_pg_advisory_lock(1)", "mirror_try('[]')", "lo_create(0)",
        "txid_current()",
        "pg_cancel_backend(pg_backend_pid())", "* FROM pg_locks", "* FROM pg_stat_database", "10::regrole",
    ):  # fmt: skip
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            pg.execute(f"SELECT {call}")


def is_allowed(connection, sql):
    try:
        run_all(connection, sql)
    except pymysql.Error as error:
        assert error.args[0] in (1142, 1143), error
        return False
    except psycopg.Error as error:
        assert error.sqlstate in ("42501", "42P01", "42703"), error
        return False
    return True


def test_open_session_follows_grants_as_mysql_does(endpoint, mysql, database, user):
    run_all(
        mysql,
        f"""CREATE TABLE t (id int PRIMARY KEY, a int, secret int); CREATE VIEW v AS SELECT secret AS s FROM t;
        CREATE SQL SECURITY INVOKER VIEW w AS SELECT secret AS s FROM t; CREATE ROLE r{user};
        GRANT SELECT ON w TO {user}; GRANT r{user} TO {user}; SET DEFAULT ROLE ALL TO {user}""",
    )
    statements = [
        "SELECT a FROM t", "SELECT a FROM t WHERE secret = 1", "SELECT secret FROM t WHERE id = 1", "SELECT s FROM v",
        "SELECT count(*) FROM t", "UPDATE t SET a = 1", "UPDATE t SET a = secret", "DELETE FROM t WHERE id = 1",
        "ALTER TABLE t ADD n int; ALTER TABLE t DROP n", "CREATE TABLE n (a int); DROP TABLE n", "TRUNCATE TABLE t",
    ]  # fmt: skip
    columns = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = '{}'"
    with endpoint.connect(database, user=user) as pg, endpoint.connect_mysql(database, user=user) as same:
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            pg.execute("SELECT s FROM w")
        for change in (
            "GRANT SELECT ON v TO ", "GRANT SELECT (id, a) ON t TO ", "GRANT UPDATE, DELETE ON t TO r",
            "GRANT ALL ON * TO ", "REVOKE ALL ON * FROM ", f"REVOKE r{user} FROM ",
        ):  # fmt: skip
            run_all(mysql, change + user)
            assert fetch(pg, columns.format("public")) == fetch(same, columns.format(database)), change
            for sql in statements:
                assert is_allowed(pg, sql) == is_allowed(same, sql), (change, sql)
        rights = "SELECT has_table_privilege('t', 'SELECT'), has_column_privilege(current_user, 't', 'a', 'SELECT')"
        assert fetch(pg, rights) == [(False, True)]
        assert "secret" not in run_psql(pg, r"\d+ public.*")
        run_all(mysql, f"GRANT INDEX ON t TO {user}")
        assert is_allowed(pg, "CREATE INDEX i ON t (a); DROP INDEX i")
        assert not is_allowed(pg, "ALTER TABLE t DROP a") and not is_allowed(pg, "DROP TABLE t")


def test_other_accounts_and_databases_are_hidden(endpoint, pg, mysql, database, user):
    endpoint.create_database()
    run_all(mysql, f"GRANT SELECT ON * TO {user}")
    ((admin_oid,),) = fetch(pg, "SELECT oid FROM pg_roles WHERE rolname = current_user")
    with endpoint.connect(database, user=user) as limited:
        assert fetch(limited, "SELECT datname FROM pg_database") == [(database,), ("postgres",)]
        assert fetch(limited, "SELECT usename FROM pg_user") == [("rdsadmin",), (user,)]
        assert fetch(limited, "SELECT usename, datname FROM pg_stat_activity") == [(user, database)]
        assert fetch(limited, f"SELECT pg_get_userbyid({admin_oid}) LIKE 'unknown%'") == [(True,)]
        assert fetch(limited, "SELECT has_schema_privilege('public', 'CREATE')") == [(False,)]


def test_a_guessed_name_does_not_reveal_who_has_connected(endpoint, pg, mysql, database, user):
    pg.execute("CREATE TABLE t (id serial)")
    run_all(mysql, f"GRANT SELECT ON * TO {user}")
    endpoint.connect(database, user=user).close()

    def answer(run, name):
        try:
            return str(run(name)).replace(name, "NAME")
        except psycopg.Error as error:
            return error.sqlstate, str(error).replace(name, "NAME").rpartition("failed:")[2]

    checks = (
        "has_table_privilege('{}', 't', 'SELECT')", "has_table_privilege('{}', 't'::regclass, 'SELECT')",
        "has_column_privilege('{}', 't', 'id', 'SELECT')", "has_any_column_privilege('{}', 't', 'SELECT')",
        "has_sequence_privilege('{}', 't_id_seq', 'SELECT')", "has_schema_privilege('{}', 'public', 'USAGE')",
        "has_function_privilege('{}', 'now()', 'EXECUTE')", "has_type_privilege('{}', 'int', 'USAGE')",
        "has_language_privilege('{}', 'sql', 'USAGE')", "has_tablespace_privilege('{}', 'pg_default', 'CREATE')",
        "pg_has_role('{}', 'MEMBER')", "pg_has_role('{}', current_user, 'MEMBER')", "pg_has_role(10, '{}', 'MEMBER')",
    )  # fmt: skip
    others = (
        "has_database_privilege('{}', current_database(), 'CONNECT')", "has_server_privilege('{}', 's', 'USAGE')",
        "'{}'::regrole", "'{{{}}}'::regrole[]", "to_regrole('{}')", "'{0}=r/{0}'::aclitem", "aclitemin('=r/{}')",
        "('=r/' || '{}')::aclitem", "set_config('role', '{}', true)",
        "set_config('session_' || 'authorization', '{}', true)",
        "set_config('ROLE', '{}', true) FROM t RIGHT JOIN (SELECT 1) one ON true",
    )  # fmt: skip
    statements = (
        *(f"SELECT {call}" for call in (*checks, *others)),
        "SET ROLE {}", "SET role = '{}'", "SET LOCAL \"role\" TO {}", "SET SESSION AUTHORIZATION {}",
        "SET session_authorization = {}", "ALTER TABLE t OWNER TO {}", "ALTER SEQUENCE t_id_seq OWNER TO {}",
        "ALTER TABLE t ADD a int, OWNER TO {}", "CREATE SCHEMA AUTHORIZATION {}", "COMMENT ON ROLE {} IS 'x'",
        "UPDATE pg_settings SET setting = '{}' WHERE name = 'role'",
    )  # fmt: skip
    probes = {sql: lambda name, sql=sql: fetch(pg, sql.format(name)) for sql in statements}
    for option in ("role", "session_authorization"):
        probes[option] = lambda name, option=option: endpoint.connect(database, options=f"-c{option}={name}").close()
    answers = {label: (answer(run, user), answer(run, "x" * len(user))) for label, run in probes.items()}
    differences = {label: pair for label, pair in answers.items() if pair[0] != pair[1]}
    assert not differences, str(differences)
    for call in checks:
        assert answers[f"SELECT {call}"][0][0] == "42704"
        assert fetch(pg, f"SELECT {call.format('admin')} IS NOT NULL") == [(True,)]
    assert fetch(
        pg, "SELECT has_table_privilege('admin', 't', 'SELECT'), has_table_privilege('public', 't', 'SELECT')"
    ) == [(True, False)]
    assert fetch(pg, "SELECT role_name FROM information_schema.enabled_roles WHERE role_name = 'admin'")


def test_a_role_that_is_no_longer_mandatory_loses_its_effect(endpoint, pg, mysql, database, user):
    pg.execute("CREATE TABLE t (a int); CREATE TABLE own (a int)")
    run_all(mysql, f"CREATE ROLE r{user}; GRANT ALL ON t TO r{user}; GRANT SELECT ON own TO {user}")
    try:
        run_all(mysql, f"SET GLOBAL mandatory_roles = 'r{user}'; SET DEFAULT ROLE r{user} TO {user}")
        with endpoint.connect(database, user=user) as limited:
            statements = ("SELECT a FROM t", "INSERT INTO t VALUES (1)", "DELETE FROM t")
            assert all(is_allowed(limited, sql) for sql in statements)
            run_all(mysql, "SET GLOBAL mandatory_roles = ''")
            assert not any(is_allowed(limited, sql) for sql in statements)
            assert fetch(limited, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'") == [("own",)]
    finally:
        run_all(mysql, "SET GLOBAL mandatory_roles = ''")


def test_reading_a_sequence_does_not_block_updates(endpoint, pg, mysql, database):
    pg.execute("CREATE TABLE t (id serial)")
    with endpoint.connect(database, autocommit=False) as idle:
        idle.execute("SELECT last_value FROM pg_sequences")
        run_all(mysql, "ALTER TABLE t ADD a int")
        assert fetch(pg, "SELECT a FROM t") == []
        idle.close()


def test_unused_mirror_database_is_dropped_and_rebuilt(endpoint, database):
    def find_oid(name):
        with endpoint.connect(name) as connection:
            return fetch(connection, "SELECT oid FROM pg_database WHERE datname = current_database()")

    first = find_oid(database)
    assert find_oid(database) == first
    for _ in range(MAX_UNUSED_DATABASES + 2):
        find_oid(endpoint.create_database())
    assert find_oid(database) != first
