"""Schema changes commit and roll back with their transaction, and nobody else sees them before."""

import datetime as dt
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.support.cluster import wait_for
from tests.support.postgresql import Endpoint, run_endpoint
from tests.support.postgresql_scripts import assert_same_results, run_statement
from tests.support.postgresql_tools import dump

SETUP = """
    CREATE TABLE p (id serial PRIMARY KEY, v varchar(9), n int); INSERT INTO p (v, n) VALUES ('a', 1), ('b', 2);
    CREATE TABLE c (p int REFERENCES p ON DELETE CASCADE, k int); INSERT INTO c VALUES (1, 1), (2, 2);
    CREATE TABLE big (id int PRIMARY KEY, v int); INSERT INTO big SELECT g, g FROM generate_series(1, 30000) g;
"""
CHANGES = {
    "drop": "DROP TABLE c; DROP TABLE p; CREATE TABLE p (other text); INSERT INTO p VALUES ('new'); TABLE p",
    "columns": """ALTER TABLE p DROP v; ALTER TABLE p ADD w int DEFAULT 7; INSERT INTO p (n) VALUES (3);
        ALTER TABLE p ALTER n TYPE text; UPDATE p SET w = 8 WHERE id = 1; SELECT * FROM p ORDER BY id""",
    "rows first": """INSERT INTO p (v) VALUES ('c'); UPDATE c SET p = 3 WHERE k = 2; DELETE FROM p WHERE id = 1;
        ALTER TABLE p RENAME TO q; ALTER TABLE q RENAME id TO key; INSERT INTO c VALUES (2, 5);
        DELETE FROM q WHERE key = 3;
        CREATE UNIQUE INDEX ON c (k); TABLE c""",
    "new tables": """CREATE TYPE e AS ENUM ('x'); CREATE SCHEMA s; CREATE TABLE s.n (id serial PRIMARY KEY, p int, e e);
        INSERT INTO s.n (p, e) VALUES (1, 'x'); INSERT INTO p (id) VALUES (9); INSERT INTO s.n (p) VALUES (9);
        ALTER TABLE s.n ADD FOREIGN KEY (p) REFERENCES p ON DELETE SET NULL; DELETE FROM p WHERE id = 1;
        CREATE VIEW v AS SELECT * FROM s.n; SELECT * FROM v ORDER BY id; SELECT to_regclass('s.n')""",
    "savepoints": """INSERT INTO p (id) VALUES (5); SAVEPOINT a; ALTER TABLE p DROP n; INSERT INTO p (id) VALUES (6);
        SAVEPOINT b; DROP TABLE c; ALTER TABLE p ADD UNIQUE (nothing); ROLLBACK TO b; TABLE c; ROLLBACK TO a;
        UPDATE p SET n = 1; SAVEPOINT a; ALTER TABLE p ADD UNIQUE (n); ROLLBACK TO a; ALTER TABLE c ADD x int;
        SELECT * FROM p ORDER BY id; SELECT setval('p_id_seq', 20)""",
    "truncate": "DELETE FROM c WHERE k = 1; TRUNCATE p, c RESTART IDENTITY; INSERT INTO p DEFAULT VALUES RETURNING id",
    "large": """ALTER TABLE big ADD w int DEFAULT 1; CREATE INDEX ON big (v); UPDATE big SET w = 2 WHERE id < 10;
        ALTER TABLE big ALTER v TYPE bigint; DELETE FROM big WHERE id > 20000; ALTER TABLE big ADD UNIQUE (v);
        SELECT count(*), sum(v), sum(w) FROM big""",
    "settings": """SET TIME ZONE 'Asia/Tokyo'; CREATE SCHEMA s; SET LOCAL search_path = s;
        CREATE TABLE t (z timestamptz);
        INSERT INTO t VALUES ('2020-01-01'); TABLE s.t; ALTER TABLE t ADD at timestamptz DEFAULT now(); DELETE FROM t;
        INSERT INTO t DEFAULT VALUES RETURNING at = now(); DELETE FROM t""",
    "upsert": """CREATE UNIQUE INDEX i ON p (n) WHERE n > 0;
        ALTER TABLE p ADD u timestamp DEFAULT timezone('utc', now());
        INSERT INTO p (n) VALUES (3) ON CONFLICT (n) WHERE n > 0 DO NOTHING RETURNING u = timezone('utc', now());
        ALTER TABLE p DROP u""",
    "snapshot": """SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; UPDATE p SET n = 5; ALTER TABLE p ADD w int;
        CREATE TABLE n (a int); INSERT INTO n VALUES (1); UPDATE p SET w = 1; SELECT sum(n + w + a) FROM p, n""",
    "clock": """ALTER TABLE p ADD at timestamptz DEFAULT now(), ADD u timestamp DEFAULT (now() AT TIME ZONE 'utc');
        INSERT INTO p (n) VALUES (3); SELECT at = now(), u = now() AT TIME ZONE 'utc', at = CURRENT_TIMESTAMP FROM p;
        ALTER TABLE p DROP at, DROP u""",
    "error": "ALTER TABLE p DROP v; DROP TABLE c; SELECT 1 / 0",
}
AFTERWARDS = "SHOW search_path; INSERT INTO big VALUES (0); DELETE FROM big WHERE id > 5; SELECT * FROM big ORDER BY id"


def dump_without_positions(connection):
    return sorted(line for line in dump(connection).splitlines() if "setval" not in line)


def count_drafts(endpoint):
    ((_, count),) = endpoint.cluster.query("SHOW GLOBAL STATUS LIKE 'Aurora_uncommitted_tables'")
    return int(count)


#: These changes are committed or rolled back by default. The other combinations need ``--exhaustive``.
COMMITTED = ("rows first", "new tables", "savepoints", "upsert")
ROLLED_BACK = ("drop", "truncate", "settings")


@pytest.mark.parametrize(
    ("name", "end"),
    [
        pytest.param(name, end, marks=() if name in default else pytest.mark.exhaustive)
        for name in CHANGES
        for end, default in (("COMMIT", COMMITTED), ("ROLLBACK", ROLLED_BACK))
    ],
)
def test_transaction_matches_postgresql(endpoint, pg, oracle, name, end):
    setup = SETUP if name == "large" else SETUP.replace("30000", "9")
    assert_same_results(pg, oracle, f"{setup} BEGIN; {CHANGES[name]}; {end}; {AFTERWARDS}")
    assert dump_without_positions(pg) == dump_without_positions(oracle)
    assert count_drafts(endpoint) == 0


def test_statements_of_one_query_are_one_transaction(pg):
    assert run_statement(pg, "CREATE TABLE t (a int NOT NULL); INSERT INTO t VALUES (NULL)") == "23502"
    assert run_statement(pg, "TABLE t") == "42P01"


def test_other_sessions_wait_or_see_nothing(endpoint, database, pg, mysql):
    pg.execute("CREATE TABLE t (a int); INSERT INTO t VALUES (1)")
    with endpoint.connect(database) as other:
        pg.execute("BEGIN; ALTER TABLE t RENAME TO old; CREATE TABLE t (b text); INSERT INTO t VALUES ('new')")
        pg.execute("CREATE TABLE clash (a int)")
        assert run_statement(other, "TABLE old") == "42P01"
        assert mysql.cursor().execute("SHOW TABLES") == 1
        other.execute("SET lock_timeout = 1")
        assert run_statement(other, "TABLE t") == "55P03"
        pg.execute("DROP TABLE clash; COMMIT")
        assert other.execute("SELECT * FROM t, old").fetchall() == [("new", 1)]
        pg.execute("BEGIN; CREATE TABLE clash (a int); DELETE FROM old")
        other.execute("CREATE TABLE clash (b int)")
        assert run_statement(pg, "COMMIT") == "42P07"
        assert pg.execute("SELECT * FROM old LEFT JOIN clash ON a = b").fetchall() == [(1, None)]


def test_schema_change_keeps_the_snapshot(endpoint, database, pg):
    pg.execute("CREATE TABLE t (v int); INSERT INTO t VALUES (10), (20)")
    pg.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT sum(v) FROM t")
    with endpoint.connect(database) as other:
        other.execute("UPDATE t SET v = v + 1")
    pg.execute("CREATE TABLE u (a int)")
    assert pg.execute("SELECT sum(v) FROM t").fetchone() == (30,)
    pg.execute("COMMIT")


def test_an_index_that_is_created_concurrently_blocks_nobody(endpoint, database, pg):
    pg.execute("CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1)")
    waiting = "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'CREATE UNIQUE%' AND state REGEXP 'lock'"
    with ThreadPoolExecutor() as pool, endpoint.connect(database) as builder, endpoint.connect(database) as other:
        with pg.transaction():
            pg.execute("TABLE t")
            created = pool.submit(builder.execute, "CREATE UNIQUE INDEX CONCURRENTLY ON t (v)")
            wait_for(lambda: endpoint.cluster.query(waiting), 30, "the index to wait for the transaction")
            other.execute("SET lock_timeout = '1s'")
            for key in range(2, 20):
                other.execute("INSERT INTO t VALUES (%s, %s)", [key, key])
        created.result(30)
    assert run_statement(pg, "INSERT INTO t VALUES (0, 19)") == "23505"


def test_disconnect_leaves_nothing(endpoint, database, pg):
    pg.execute("CREATE TABLE t (a int); INSERT INTO t VALUES (1)")
    other = endpoint.connect(database)
    other.execute("BEGIN; ALTER TABLE t ADD b int; CREATE TABLE u (a int); DROP TABLE t")
    assert count_drafts(endpoint) == 2
    other.close()
    assert pg.execute("TABLE t").fetchall() == [(1,)]
    assert count_drafts(endpoint) == 0


def test_failover_keeps_committed_changes_and_drops_the_others(programs, tmp_path):
    with run_endpoint(tmp_path, readers=1) as endpoint:
        database, cluster = endpoint.create_database(), endpoint.cluster
        with endpoint.connect(database) as first:
            first.execute(f"{SETUP} CREATE SEQUENCE s; CREATE TYPE e AS ENUM ('a'); {CHANGES['large']}")
            (used, type_oid), before = (
                first.execute("SELECT nextval('s'), 'e'::regtype::oid").fetchone(),
                dump_without_positions(first),
            )
            first.execute(f"BEGIN; {CHANGES['columns']}; ALTER TABLE big ADD x int; DROP TABLE c")
            with Endpoint(cluster, "postgresql reader").connect(database) as reader:
                wait_for(
                    lambda: run_statement(reader, "SELECT max(w) FROM big") == ("SELECT 1", [[b"2"]]), 30, "the reader"
                )
                assert reader.execute("SELECT * FROM p JOIN c ON id = k WHERE k = 1").fetchall() == [(1, "a", 1, 1, 1)]
            assert cluster.cli("failover").returncode == 0
            with pytest.raises(psycopg.OperationalError):
                first.execute("COMMIT")
        with endpoint.connect(database) as second:
            assert dump_without_positions(second) == before
            assert second.execute(f"SELECT nextval('s') > {used}, 'e'::regtype::oid").fetchone() == (True, type_oid)
        wait_for(lambda: count_drafts(endpoint) == 0, 30, "the drafts to be dropped")
        cluster.assert_clean_logs()


@pytest.mark.exhaustive  # by default, the test above ends such a transaction by a failover
@pytest.mark.parametrize("row_count", [9, 30000])
def test_backtrack_into_a_transaction_finds_the_state_before_it(programs, tmp_path, row_count):
    with run_endpoint(tmp_path) as endpoint:
        database, cluster = endpoint.create_database(), endpoint.cluster
        with endpoint.connect(database) as pg:
            pg.execute(f"{SETUP.replace('30000', str(row_count))} CREATE SEQUENCE s")
            before = dump_without_positions(pg)
            pg.execute(f"BEGIN; {CHANGES['columns']}; {CHANGES['large']}; DROP SEQUENCE s")
            during = dt.datetime.now(dt.UTC).isoformat()
            pg.execute(f"{CHANGES['new tables']}; COMMIT")
        result = cluster.cli("backtrack", "--to", during)
        assert result.returncode == 0, result.stderr
        with endpoint.connect(database) as pg:
            assert dump_without_positions(pg) == before
        assert count_drafts(endpoint) == 0
        cluster.assert_clean_logs()
