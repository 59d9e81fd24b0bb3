"""Temporary objects work as in PostgreSQL, belong to one session, and leave nothing behind."""

import psycopg
import pytest

from tests.postgresql.test_schema_transactions import count_drafts
from tests.support.cluster import wait_for
from tests.support.postgresql import run_endpoint
from tests.support.postgresql_scripts import assert_same_results, run_statement
from tests.support.postgresql_tools import dump

SCRIPTS = {
    "names": """
        CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1); TABLE t; TABLE t; TABLE t;
        CREATE TEMP TABLE t (id serial PRIMARY KEY, v text UNIQUE); TABLE t; INSERT INTO t (v) VALUES ('x'), ('y');
        INSERT INTO t (v) VALUES ('x'); SELECT * FROM pg_temp.t, public.t p ORDER BY id; CREATE TEMP TABLE t (a int);
        CREATE TABLE u AS TABLE t; CREATE TYPE e AS ENUM ('a'); SELECT count(*), 'a'::public.e FROM public.u;
        SELECT current_schema, current_schema(), current_schemas(false), 'pg_temp.t'::regclass; SHOW search_path;
        SELECT column_name FROM information_schema.columns WHERE table_name = 't' ORDER BY 1;
        CREATE TEMP TABLE public.x (a int); CREATE TABLE x (a int) ON COMMIT DROP; CREATE TABLE pg_temp.x (a e);
        CREATE TEMP TABLE c (a int REFERENCES public.t); CREATE TABLE c (a int REFERENCES t);
        ALTER TABLE x SET SCHEMA public; DROP TABLE t, u; TABLE t; DISCARD TEMP; TABLE x""",
    "changes": """
        CREATE LOCAL TEMPORARY TABLE IF NOT EXISTS p (id serial PRIMARY KEY, n serial, v int CHECK (v > 0));
        CREATE TEMP TABLE c (p int REFERENCES p ON DELETE CASCADE); CREATE TEMP VIEW w AS SELECT sum(v) FROM p;
        INSERT INTO p (v) SELECT generate_series(1, 5000); INSERT INTO c VALUES (1), (2); INSERT INTO c VALUES (0);
        ALTER TABLE p ADD s text DEFAULT 's'; ALTER TABLE p ALTER n TYPE bigint; CREATE UNIQUE INDEX ON p (v);
        DELETE FROM p WHERE id = 1; TABLE c; TABLE w; ALTER TABLE p RENAME TO q; SELECT * FROM q WHERE v = 7;
        CREATE TEMP SEQUENCE s; SELECT setval('s', 5); SELECT nextval('s'); SET TIME ZONE 'Asia/Tokyo';
        TRUNCATE q, c RESTART IDENTITY; INSERT INTO q (v) VALUES (1) RETURNING id, '2020-01-01 00:00Z'::timestamptz;
        SELECT '2020-01-01 00:00Z'::timestamptz; DROP TABLE q CASCADE; TABLE w""",
    "transactions": """
        BEGIN; CREATE TEMP TABLE t AS SELECT 1 AS a; ROLLBACK; TABLE t; CREATE TEMP TABLE t AS SELECT 2 AS a;
        BEGIN; UPDATE t SET a = 3; ALTER TABLE t ADD b int; SAVEPOINT s; DROP TABLE t; ROLLBACK TO s; TABLE t; ROLLBACK;
        TABLE t; BEGIN; CREATE TEMP TABLE d ON COMMIT DROP AS TABLE t; CREATE TABLE kept AS TABLE d; DROP TABLE t;
        CREATE TEMP TABLE e (a int) ON COMMIT PRESERVE ROWS; INSERT INTO e TABLE d; COMMIT; TABLE d; TABLE e; TABLE t;
        CREATE TEMP TABLE d (a int) ON COMMIT DROP; TABLE d; TABLE kept; DISCARD ALL; TABLE e""",
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_script_matches_postgresql(endpoint, pg, oracle, name):
    assert_same_results(pg, oracle, SCRIPTS[name])
    assert sorted(dump(pg).splitlines()) == sorted(dump(oracle).splitlines())
    pg.close()
    wait_for(lambda: count_drafts(endpoint) == 0, 30, "the temporary tables to be dropped")


def test_other_sessions_see_nothing(endpoint, database, pg, mysql):
    pg.execute("CREATE TEMP TABLE t AS SELECT 'mine' AS a")
    with endpoint.connect(database) as other:
        assert run_statement(other, "TABLE pg_temporary.t") == "42P01"
        other.execute("CREATE TEMP TABLE t AS SELECT 5 AS b")
        assert [one.execute("TABLE t").fetchall() for one in (pg, other)] == [[("mine",)], [(5,)]]
    assert mysql.cursor().execute("SHOW TABLES") == 0
    assert run_statement(pg, "CREATE VIEW v AS TABLE t") == "0A000"
    assert run_statement(pg, 'CREATE TABLE "pg_temporary.x" (a int)') == "0A000"
    mysql.cursor().execute("CREATE TABLE `pg_temporary.x` (a INT)")
    assert run_statement(pg, "CREATE TEMP TABLE x (a int)") == "42P07"
    pg.close()
    wait_for(lambda: count_drafts(endpoint) == 0, 30, "the temporary tables to be dropped")


def test_the_binary_log_and_the_next_writer_have_no_temporary_tables(programs, tmp_path):
    with run_endpoint(tmp_path, readers=1) as endpoint:
        database, cluster = endpoint.create_database(), endpoint.cluster
        cluster.query("SET PERSIST log_bin = ON")
        with endpoint.connect(database) as pg:
            pg.execute("CREATE TEMP TABLE t AS SELECT 1 AS a; ALTER TABLE t ADD b int; CREATE TABLE gone (a int)")
            pg.execute("INSERT INTO t VALUES (2); CREATE TEMP TABLE u (a int); DROP TABLE gone, u")
            pg.execute("UPDATE t SET b = 1")
            pg.execute("CREATE TABLE kept AS TABLE t")
            wait_for(lambda: "Write_rows" in str(cluster.query("SHOW BINLOG EVENTS")), 30, "the binary log")
            events = str(cluster.query("SHOW BINLOG EVENTS"))
            assert f"({database}.kept)" in events and "pg_temporary" not in events
            assert cluster.cli("failover").returncode == 0
            with pytest.raises(psycopg.OperationalError):
                pg.execute("TABLE t")
        wait_for(lambda: count_drafts(endpoint) == 0, 30, "the temporary tables to be dropped")
        cluster.assert_clean_logs()
