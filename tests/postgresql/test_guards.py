"""Test that PostgreSQL's constraints, grants and isolation also hold against other sessions and MySQL's clients."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pymysql
import pytest

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.write.rules import compute_digest
from tests.support.postgresql import WARM_EXECUTIONS
from tests.support.postgresql_scripts import run_statement

_user_numbers = itertools.count()


@pytest.fixture
def user(mysql):
    name = f"guarded{next(_user_numbers)}"
    mysql.query(f"CREATE USER {name} IDENTIFIED BY 'password'")
    return name


def find_errno(connection, sql):
    with pytest.raises(pymysql.Error) as raised:
        connection.query(sql)
    return raised.value.args[0]


@pytest.mark.parametrize(
    "rule",
    [
        "ADD CHECK (v ~ '^a')",
        "ADD CHECK (v <> 'b') NOT VALID",
        "ADD g text GENERATED ALWAYS AS (md5(v)) STORED",
        "ADD UNIQUE NULLS NOT DISTINCT (v)",
    ],
)
def test_mysql_cannot_bypass_a_rule(pg, mysql, rule):
    pg.execute("""CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1), (2);
        CREATE TABLE t (id int PRIMARY KEY, p int REFERENCES p ON UPDATE CASCADE ON DELETE CASCADE, v text);
        INSERT INTO t VALUES (1, 1, 'a'), (2, 2, 'aa')""")
    for _ in range(WARM_EXECUTIONS + 1):
        mysql.query("UPDATE t SET v = 'a' WHERE id = 1")
    pg.execute(f"ALTER TABLE t {rule}")
    for sql in (
        "UPDATE t SET v = 'b' WHERE id = 1",
        "INSERT INTO t (id) VALUES (3)",
        "INSERT IGNORE INTO t (id) SELECT 3",
        "REPLACE INTO t (id) VALUES (1)",
        "UPDATE t JOIN p ON p.id = t.p SET v = 'b'",
        "ALTER TABLE t RENAME COLUMN v TO w",
    ):
        assert find_errno(mysql, sql) == 1235, sql
    assert find_errno(mysql, "UPDATE p SET id = 5 WHERE id = 1") == 3819
    mysql.query("DELETE FROM p WHERE id = 2")
    assert pg.execute("SELECT id, p, v FROM t").fetchall() == [(1, 1, "a")]


def test_mysql_obeys_a_key_on_long_text(pg, mysql):
    pg.execute("CREATE TABLE t (v text UNIQUE); INSERT INTO t VALUES (repeat('a', 2000))")
    mysql.query("INSERT INTO t VALUES (repeat('a', 2001)), (repeat('A', 2000))")
    assert find_errno(mysql, "INSERT INTO t VALUES (repeat('a', 2000))") == 1062
    with pytest.raises(psycopg.errors.UniqueViolation, match=r"Key \(v\)=\(AAA"):
        pg.execute("INSERT INTO t VALUES (repeat('A', 2000))")


def test_the_stored_digest_of_a_key_never_changes():
    array = bytes.fromhex("00000001 00000000 00000017 00000001 00000001 00000004 00000005")
    numeric = bytes.fromhex("0002 0000 0000 0002 0001 1388")
    oids = [types.TEXT, types.INT4, types.JSONB, types.NUMERIC, 1007, types.INTERVAL]
    values = [b"a", None, b'\1{"k": [1.0, "x", null]}', numeric, array, bytes(15) + b"\1"]
    assert compute_digest(oids, values).hex() == "7d71a2529a24d6d6c93520a395a8d4fe3cd913a664738aa6861ff51981db0cc2"


def test_concurrent_insertions_of_one_key_leave_one_row(endpoint, database, pg):
    pg.execute("CREATE TABLE t (data jsonb, n int); CREATE UNIQUE INDEX ON t ((data->'k'))")

    def upsert(_):
        with endpoint.connect(database) as connection:
            for key in range(20):
                sql = "INSERT INTO t VALUES (%s, 1) ON CONFLICT ((data->'k')) DO UPDATE SET n = t.n + 1"
                connection.execute(sql, [f'{{"k": {key}}}'])

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(upsert, range(4)))
    assert pg.execute("SELECT count(*), min(n), max(n) FROM t").fetchall() == [(20, 4, 4)]


def test_grants_are_a_part_of_the_transaction(endpoint, database, pg, mysql, user):
    pg.execute(f"""CREATE TABLE t (a int, b int); GRANT SELECT (a), INSERT ON t TO {user};
        GRANT USAGE ON SCHEMA public TO {user}""")
    with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited:
        limited.execute("INSERT INTO t VALUES (1, 2)")
        with pg.transaction(force_rollback=True):
            pg.execute(f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {user}")
            assert run_statement(limited, "SELECT b FROM t") == "42501"
        for sql in ("SELECT b FROM t", "DELETE FROM t", "GRANT INSERT ON t TO admin", f"GRANT DELETE ON t TO {user}"):
            assert run_statement(limited, sql) == "42501", sql
        pg.execute(
            f"BEGIN; CREATE TABLE u (a int); GRANT ALL ON t, u TO {user}; REVOKE DELETE ON t FROM {user}; COMMIT"
        )
        assert limited.execute("SELECT b FROM t UNION ALL TABLE u").fetchall() == [(2,)]
        for sql in ("DELETE FROM t", "TRUNCATE u", "DROP TABLE u"):
            assert run_statement(limited, sql) == "42501", sql
    mysql.query(f"GRANT UPDATE ON {database}.* TO {user}")
    for sql, sqlstate in {
        f"REVOKE UPDATE ON t FROM {user}": "0A000",
        f"REVOKE USAGE ON SCHEMA public FROM {user}": "0A000",
        f"GRANT TRUNCATE ON t TO {user}": "0A000",
        "GRANT SELECT ON t TO nobody": "42704",
        f"GRANT SELECT ON missing TO {user}": "42P01",
    }.items():
        assert run_statement(pg, sql) == sqlstate, sql


def test_row_security_leaves_the_rows_to_accounts_with_alter(endpoint, database, pg, user):
    pg.execute(f"CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1); GRANT ALL ON t TO {user}")
    statements = ("SELECT a FROM t WHERE a = 1", "UPDATE t SET a = 1 WHERE a = 1", "DELETE FROM t WHERE a = 2")
    with (
        psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited,
        endpoint.connect_mysql(database, user=user, password="password") as limited_mysql,
    ):
        for sql in statements * (WARM_EXECUTIONS + 1):
            limited.execute(sql)
            limited_mysql.query(sql)
        pg.execute("ALTER TABLE t ENABLE ROW LEVEL SECURITY")
        for sql in (*statements, "INSERT INTO t VALUES (2)"):
            assert run_statement(limited, sql) == "42501", sql
            assert find_errno(limited_mysql, sql) == 1142, sql
        assert run_statement(limited, "ALTER TABLE t DISABLE ROW LEVEL SECURITY") == "42501"
    assert pg.execute("TABLE t").fetchall() == [(1,)]


def test_serializable_prevents_write_skew(endpoint, database, pg):
    pg.execute("CREATE TABLE duty (id int PRIMARY KEY, is_on bool); INSERT INTO duty VALUES (1, true), (2, true)")
    with endpoint.connect(database) as one, endpoint.connect(database) as two:
        for _ in range(WARM_EXECUTIONS + 1):
            pg.execute("UPDATE duty SET is_on = true")
            for number, connection in enumerate((one, two), 1):
                connection.execute("SET default_transaction_isolation = serializable")
                connection.execute("BEGIN")
                assert connection.execute("SELECT is_on FROM duty WHERE id = %s", [3 - number]).fetchone() == (True,)
                connection.execute("UPDATE duty SET is_on = false WHERE id = %s", [number])
            one.execute("COMMIT")
            assert run_statement(two, "COMMIT") == "40001"
            assert pg.execute("SELECT is_on FROM duty ORDER BY id").fetchall() == [(False,), (True,)]


def test_serializable_transactions_commit_beside_unrelated_ones(endpoint, database, pg):
    pg.execute("CREATE TABLE a (n int); CREATE TABLE b (n int)")
    with endpoint.connect(database) as one, endpoint.connect(database) as two:
        one.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO b SELECT count(*) FROM a")
        two.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO b VALUES (5); COMMIT")
        pg.execute("INSERT INTO a VALUES (1)")
        one.execute("COMMIT")
    assert pg.execute("TABLE b ORDER BY n").fetchall() == [(0,), (5,)]


def test_changes_need_the_privileges_for_what_they_read(endpoint, database, pg, mysql, user):
    pg.execute("CREATE TABLE t (v text UNIQUE, secret text); INSERT INTO t VALUES ('a', 'b')")
    mysql.query(f"GRANT CREATE, REFERENCES, SELECT ON {database}.* TO {user}")
    with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited:
        limited.execute("CREATE TABLE child (v text REFERENCES t (v))")
        mysql.query(f"GRANT ALTER ON {database}.t TO {user}")
        assert run_statement(limited, "ALTER TABLE t ALTER secret TYPE text USING 'overwritten'") == "42501"
    assert pg.execute("TABLE t").fetchall() == [("a", "b")]


def test_revoke_takes_the_grant_option_too(endpoint, database, pg, user):
    pg.execute(f"CREATE TABLE t (n int); GRANT SELECT ON t TO {user} WITH GRANT OPTION")
    pg.execute(f"REVOKE ALL ON t FROM {user}; GRANT SELECT ON t TO {user}")
    with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited:
        assert run_statement(limited, "GRANT SELECT ON t TO admin") == "42501"


def test_a_view_returns_with_its_table(pg, mysql):
    pg.execute("CREATE TABLE t (n int); INSERT INTO t VALUES (1); CREATE VIEW v AS SELECT n FROM t")
    mysql.query("RENAME TABLE t TO away")
    assert run_statement(pg, "TABLE v") == "42P01"
    mysql.query("RENAME TABLE away TO t")
    assert pg.execute("TABLE v").fetchall() == [(1,)]


def test_trigger_stores_no_row_that_lacks_hidden_columns(endpoint, database, pg, user):
    pg.execute(f"""CREATE TABLE t (a int, secret int); INSERT INTO t VALUES (1, 2); CREATE TABLE audit (data text);
        GRANT SELECT (a), UPDATE (a) ON t TO {user}; GRANT INSERT ON audit TO {user}""")
    define = "CREATE OR REPLACE FUNCTION f() RETURNS trigger {} LANGUAGE plpgsql AS $$ BEGIN {}; END $$".format
    pg.execute(define("", "RETURN NEW"))
    pg.execute("CREATE TRIGGER f AFTER UPDATE ON t REFERENCING NEW TABLE AS fresh FOR EACH ROW EXECUTE FUNCTION f()")
    whole = "INSERT INTO audit VALUES (to_jsonb(NEW)); RETURN NULL"
    with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited:
        for body in (
            whole,
            "INSERT INTO audit VALUES (ROW(OLD.*)); RETURN NEW",
            "INSERT INTO audit SELECT to_jsonb(n) FROM fresh n; RETURN NEW",
            "INSERT INTO audit VALUES (NEW.secret); RETURN NEW; EXCEPTION WHEN OTHERS THEN RETURN NEW",
        ):
            pg.execute(define("", body))
            assert run_statement(limited, "UPDATE t SET a = 1") == "0A000", body
        for options, body in (
            ("", "IF NEW IS DISTINCT FROM OLD THEN INSERT INTO audit VALUES (NEW.a); END IF; RETURN OLD"),
            ("", "INSERT INTO audit SELECT n.a FROM fresh n WHERE n.a > 0; RETURN coalesce(NEW, OLD)"),
            ("SECURITY DEFINER", whole),
        ):
            pg.execute(define(options, body))
            limited.execute("UPDATE t SET a = a + 1")
    assert sorted(pg.execute("TABLE audit")) == [("2",), ("3",), ('{"a": 4, "secret": 2}',)]
