"""Row versions decide the conflicts at REPEATABLE READ, and the rechecks after a wait, as they do in PostgreSQL."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.support.cluster import wait_for
from tests.support.postgresql import WARM_EXECUTIONS, run_endpoint
from tests.support.postgresql_scenarios import parametrize_scenarios, run_scenario
from tests.support.postgresql_scripts import run_statement

SETUP = """
    CREATE TABLE t (id int PRIMARY KEY, v int, u int UNIQUE); INSERT INTO t VALUES (1, 10, 1), (2, 20, 2), (3, 30, 3);
    CREATE TABLE c (t int REFERENCES t, n int, u int REFERENCES t (u)); INSERT INTO c VALUES (3, 5), (3, 6)"""
RR = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t; SAVEPOINT s"
#: Each kind of access to the row 1, and an update of another row.
ATTEMPTS = "".join(
    f"\nB {sql}\nB ROLLBACK TO s"
    for sql in (
        "UPDATE t SET v = v + 1 WHERE id = 1",
        "DELETE FROM t WHERE v = 10",
        "SELECT * FROM t WHERE id = 1 FOR SHARE",
        "SELECT * FROM t WHERE id = 1 FOR UPDATE SKIP LOCKED",
        "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING",
        "INSERT INTO t VALUES (9, 0, 1) ON CONFLICT (u) DO UPDATE SET v = 0",
        "SELECT * FROM t WHERE id = 1 FOR KEY SHARE",
        "INSERT INTO c VALUES (1)",
        "INSERT INTO c (u) VALUES (1)",
        "UPDATE t SET v = v + 1 WHERE id = 2 RETURNING *",
    )
)
SCENARIOS = {
    "a trigger blocks new children only if it changes a key": """
        C CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.u := NEW.v / 10; RETURN NEW; END'
        C CREATE TRIGGER f BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f()
        A BEGIN; UPDATE t SET v = 11 WHERE id = 1
        B SET lock_timeout = '20s'; INSERT INTO c VALUES (1, 1)
        A UPDATE t SET v = 90 WHERE id = 2
        B INSERT INTO c VALUES (NULL, 1, 2)...
        A COMMIT
        B
        A BEGIN; INSERT INTO c VALUES (NULL, 1, 1)
        B UPDATE t SET v = 80 WHERE id = 1...
        A COMMIT
        B""",
    "a change of another unique key": f"B {RR}\nC UPDATE t SET u = 11 WHERE id = 1{ATTEMPTS}",
    "a change of a partial unique index": f"""
        C CREATE UNIQUE INDEX ON t (v) WHERE v > 0
        B {RR}
        C UPDATE t SET v = 11 WHERE id = 1{ATTEMPTS}""",
    "an update that changes nothing": f"B {RR}\nC UPDATE t SET v = v WHERE id = 1{ATTEMPTS}",
    "an update that changes nothing in a block": f"""
        B {RR}
        C BEGIN
        C UPDATE t SET v = v WHERE id = 1
        B UPDATE t SET v = v WHERE id = 1 ...
        C COMMIT
        B""",
    "an upsert that changes nothing": f"""
        B {RR}
        C INSERT INTO t VALUES (1, 10) ON CONFLICT (id) DO UPDATE SET v = excluded.v{ATTEMPTS}""",
    "a reversal in one commit": f"""
        B {RR}
        C BEGIN; UPDATE t SET v = 0 WHERE id = 1; UPDATE t SET v = 10 WHERE id = 1; COMMIT{ATTEMPTS}""",
    "a reversal in two commits": f"""
        B {RR}
        C UPDATE t SET v = 0 WHERE id = 1
        C UPDATE t SET v = 10 WHERE id = 1{ATTEMPTS}""",
    "a row that is inserted again": f"""
        B {RR}
        C DELETE FROM t WHERE id = 1
        C INSERT INTO t VALUES (1, 10, 1) ON CONFLICT DO NOTHING{ATTEMPTS}""",
    "a deleted row": f"B {RR}\nC DELETE FROM t WHERE id = 1{ATTEMPTS}",
    "locks, earlier updates and undone ones make no version": f"""
        A {RR}
        C UPDATE t SET v = v WHERE id = 1
        B {RR}
        C SELECT * FROM t WHERE id = 1 FOR UPDATE
        C BEGIN; UPDATE t SET v = v WHERE id = 1; ROLLBACK
        C BEGIN; SAVEPOINT s; UPDATE t SET v = v WHERE id = 1; ROLLBACK TO s; COMMIT{ATTEMPTS}""",
    "a parent that the snapshot lacks": f"""
        B {RR}
        C INSERT INTO t VALUES (4, 40, 4) ON CONFLICT DO NOTHING
        C UPDATE t SET u = 7 WHERE id = 2
        B INSERT INTO c VALUES (4)
        B ROLLBACK TO s; INSERT INTO c (u) VALUES (4)
        B ROLLBACK TO s; INSERT INTO c (u) VALUES (7)
        B ROLLBACK TO s; INSERT INTO c (u) VALUES (2)
        B ROLLBACK TO s; INSERT INTO t VALUES (5, 50, 5); INSERT INTO c VALUES (5, 0, 5), (1, 0, 1)""",
    "a child changes its key while its parent waits": """
        C CREATE TABLE d (id int PRIMARY KEY, u int UNIQUE, a int REFERENCES t ON DELETE RESTRICT, b int REFERENCES t)
        C INSERT INTO d VALUES (1, 1, 1, 2)
        A BEGIN; UPDATE d SET u = 2
        B BEGIN ISOLATION LEVEL REPEATABLE READ; SAVEPOINT s
        B DELETE FROM t WHERE id = 1 ...
        A COMMIT
        B
        B ROLLBACK TO s; DELETE FROM t WHERE id = 1
        A BEGIN; UPDATE d SET u = 3
        B ROLLBACK TO s; UPDATE t SET id = 9 WHERE id = 2 ...
        A COMMIT
        B""",
    "a reused key leaves other rows readable": f"""
        B {RR}
        C DELETE FROM t WHERE id = 1
        B INSERT INTO t VALUES (1, 11, 9), (4, 40, 4) RETURNING *
        B SELECT * FROM t WHERE id IN (2, 4) ORDER BY id
        B UPDATE t SET v = 12 WHERE u = 9 RETURNING *
        B SELECT count(*) FROM c
        B SAVEPOINT r; UPDATE t SET v = 0 WHERE id = 1
        B ROLLBACK TO r; INSERT INTO c VALUES (1)
        B ROLLBACK TO s; SELECT * FROM t ORDER BY id
        B WITH new AS (INSERT INTO t VALUES (1, 13, 9) RETURNING v) SELECT t.v, new.v FROM t, new ORDER BY id
        B COMMIT; SELECT * FROM t ORDER BY id""",
    "truncate empties the snapshot": f"""
        B {RR}
        C DELETE FROM t WHERE id < 3; DELETE FROM c WHERE n = 5
        B TRUNCATE t, c
        B SELECT id FROM t UNION ALL SELECT n FROM c
        B SELECT v FROM t WHERE id = 1
        B ROLLBACK TO s; SELECT count(*) FROM t
        B INSERT INTO t VALUES (2, 21); TRUNCATE t, c; INSERT INTO t VALUES (1, 11); INSERT INTO c VALUES (1, 1)
        B SELECT * FROM t, c
        B COMMIT
        C SELECT *, count(*) OVER () FROM t, c""",
    "a table lock precedes the snapshot": """
        A BEGIN; UPDATE t SET v = 40 WHERE id = 1
        B BEGIN ISOLATION LEVEL REPEATABLE READ; SAVEPOINT s; SET CONSTRAINTS ALL DEFERRED; SHOW TimeZone
        B LOCK TABLE t IN EXCLUSIVE MODE ...
        A COMMIT
        B
        A UPDATE c SET n = n + 1
        B SELECT max(v) FROM t
        A UPDATE c SET n = n
        B SELECT sum(n) FROM c
        B DELETE FROM c""",
    "a block of code takes the snapshot": """
        B BEGIN ISOLATION LEVEL REPEATABLE READ; DO 'BEGIN END'
        A UPDATE t SET v = 0
        B SELECT sum(v) FROM t""",
    "a join keeps its rows after a wait": """
        A BEGIN; UPDATE t SET v = v + 1; UPDATE c SET n = n * 100
        B UPDATE t SET v = v - n FROM c WHERE c.t = id AND n = 5 RETURNING v, n ...
        A COMMIT
        B""",
    "another joined row matches after a wait": """
        A BEGIN; UPDATE t SET v = 6 WHERE id = 3; DELETE FROM c
        B UPDATE t SET v = n * 2 FROM c WHERE c.t = id AND (v = 30 OR v = n) RETURNING v ...
        A COMMIT
        B""",
    "a subquery keeps its rows after a wait": """
        A BEGIN; UPDATE t SET v = 5 WHERE id = 3; UPDATE c SET n = 0
        B UPDATE t SET v = v + (SELECT sum(n) FROM c WHERE n <> v) WHERE v >= (SELECT min(n) FROM c WHERE t = id) ...
        A COMMIT
        B
        C SELECT v FROM t WHERE id = 3
        A BEGIN; UPDATE t SET v = 7 WHERE id = 3; UPDATE c SET n = 1
        B UPDATE t SET (v, u) = (SELECT v + max(n), 9 FROM c) WHERE id = 3 AND t IS DISTINCT FROM NULL RETURNING * ...
        A COMMIT
        B""",
    "a locking query keeps its joined rows after a wait": """
        A BEGIN; UPDATE t SET v = 6 WHERE id = 3; UPDATE c SET n = 0
        B SELECT v + n, (SELECT max(n) + v FROM c) FROM t JOIN c ON c.t = id AND n <= v ORDER BY n FOR UPDATE OF t ...
        A COMMIT
        B""",
    "an outer join loses its row after a wait": """
        A BEGIN; UPDATE t SET v = 5 WHERE id = 3
        B SELECT v, n, coalesce(n, -1) FROM t LEFT JOIN c ON n <= v WHERE id = 3 ORDER BY n FOR UPDATE OF t ...
        A COMMIT
        B""",
    "a deadlock rolls back its savepoint": """
        A BEGIN; UPDATE t SET v = 0 WHERE id = 1; INSERT INTO c (n) VALUES (1), (2), (3)
        B BEGIN; UPDATE t SET v = 1 WHERE id = 3; SAVEPOINT s; UPDATE t SET v = 1 WHERE id = 2
        A UPDATE t SET v = v + 1 WHERE id = 2 RETURNING v ...
        B UPDATE t SET v = 1 WHERE id = 1
        A
        A COMMIT
        B ROLLBACK TO s; COMMIT; SELECT * FROM t ORDER BY id""",
    "a handler catches a deadlock": """
        A BEGIN; UPDATE t SET v = 0 WHERE id = 1; INSERT INTO c (n) VALUES (1), (2), (3)
        B BEGIN; UPDATE t SET v = 1 WHERE id = 2
        A UPDATE t SET v = v + 1 WHERE id = 2 RETURNING v ...
        B DO $$ BEGIN DELETE FROM t WHERE id = 1; EXCEPTION WHEN deadlock_detected THEN DELETE FROM c; END $$
        B COMMIT
        A
        A COMMIT; SELECT * FROM t ORDER BY id""",
    "a statement waits for a table lock before it reads": """
        A BEGIN; LOCK t IN EXCLUSIVE MODE; INSERT INTO t VALUES (4, 40), (5, 50)
        B UPDATE t SET v = v + 1 WHERE id = 4 RETURNING v ...
        C SELECT v FROM t WHERE id = 5 FOR UPDATE SKIP LOCKED ...
        A COMMIT
        B
        C""",
    "queries wait for an access exclusive lock": """
        A BEGIN; LOCK t; UPDATE t SET v = v + 1
        B BEGIN; LOCK t IN ACCESS SHARE MODE NOWAIT
        B ROLLBACK
        B SELECT v FROM t WHERE id = 1 ...
        C SELECT sum(v) OVER () FROM t ...
        A ALTER TABLE c ADD w int; COMMIT
        B
        C
        A BEGIN; SAVEPOINT s; LOCK t IN ACCESS EXCLUSIVE MODE
        B SELECT v FROM t WHERE id = 1 ...
        A ROLLBACK TO s
        B
        A LOCK t; ALTER TABLE t ADD w int DEFAULT 5
        B SELECT * FROM t WHERE id = 1 ...
        A COMMIT
        B""",
    "access exclusive locks wait for queries in turn": """
        A BEGIN; SELECT v FROM t WHERE id = 1
        B BEGIN; LOCK t NOWAIT
        B ROLLBACK
        B BEGIN; LOCK t ...
        C BEGIN; LOCK t ...
        A SELECT v FROM t WHERE id = 2; UPDATE t SET v = 0 WHERE id = 1; COMMIT
        B
        B UPDATE t SET v = v + 1; COMMIT
        C
        C SELECT sum(v) FROM t""",
    "a stronger table lock goes ahead of those that wait": """
        A BEGIN; LOCK t IN EXCLUSIVE MODE
        B UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v ...
        A LOCK t; UPDATE t SET v = 0; COMMIT
        B
        A BEGIN; SELECT v FROM t WHERE id = 1
        B BEGIN; LOCK t ...
        A LOCK t; COMMIT
        B""",
    "share update exclusive conflicts with itself": """
        A BEGIN; LOCK t IN SHARE UPDATE EXCLUSIVE MODE
        C UPDATE t SET v = 0 WHERE id = 1
        C BEGIN; LOCK t IN SHARE UPDATE EXCLUSIVE MODE NOWAIT
        B BEGIN; LOCK t IN SHARE UPDATE EXCLUSIVE MODE ...
        A LOCK t; COMMIT
        B""",
    "rollback to a savepoint releases a table lock": """
        A BEGIN; SAVEPOINT s; LOCK t IN EXCLUSIVE MODE
        B UPDATE t SET v = 0 WHERE id = 1 ...
        A ROLLBACK TO s
        B""",
}
VARIANTS = (
    "a change of a partial unique index",
    "an update that changes nothing in a block",
    "an upsert that changes nothing",
    "a reversal in two commits",
    "another joined row matches after a wait",
    "a stronger table lock goes ahead of those that wait",
)


@parametrize_scenarios(SCENARIOS, further=VARIANTS)
def test_scenario_matches_postgresql(endpoint, reference, name, is_warm):
    # The session that looks for a deadlock first is PostgreSQL's victim.
    theirs = run_scenario(reference, f"{SETUP}; SET deadlock_timeout = '1min'", SCENARIOS[name], is_warm)
    assert run_scenario(endpoint, SETUP, SCENARIOS[name], is_warm) == theirs


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
def test_a_statement_fails_if_a_reused_key_hides_a_row_from_it(endpoint, database, pg, level):
    pg.execute(f"{SETUP}; CREATE FUNCTION total() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT sum(v) FROM t'")
    pg.execute("CREATE VIEW w AS TABLE t")
    writes = (
        "INSERT INTO t VALUES (1, 11, 9)",
        "UPDATE t SET id = 1 WHERE id = 2",
        "INSERT INTO t VALUES (1, 11, 9); DELETE FROM t WHERE u = 9",
    )
    reads = (
        "SELECT v FROM t WHERE id = 1",
        "SELECT id FROM t WHERE u = 1",
        "SELECT sum(v) OVER () FROM w",
        "SELECT total()",
        "INSERT INTO c (n) SELECT v FROM t",
        "WITH gone AS (DELETE FROM c RETURNING n) SELECT * FROM gone, t",
        "MERGE INTO t USING c ON id = n - 4 WHEN MATCHED THEN DO NOTHING",
        "DECLARE rows CURSOR FOR TABLE t; FETCH ALL rows",
    )
    with endpoint.connect(database) as other:
        for write in (*writes[:1] * (WARM_EXECUTIONS + 1), *writes[1:]):
            for read in reads if write != writes[0] else reads[:1]:
                pg.execute(f"BEGIN ISOLATION LEVEL {level}")
                assert pg.execute(reads[0]).fetchall() == [(10,)]
                other.execute("DELETE FROM t WHERE id = 1")
                pg.execute(write)
                assert run_statement(pg, read) == "40001", (write, read)
                pg.execute("ROLLBACK")
                other.execute("INSERT INTO t VALUES (1, 10, 1)")


def test_lock_errors_have_the_messages_of_postgresql(endpoint, database, pg):
    pg.execute(SETUP)
    pg.execute("BEGIN; DELETE FROM c; UPDATE t SET v = 0 WHERE id = 1")
    with endpoint.connect(database) as other, ThreadPoolExecutor() as pool:
        with pytest.raises(psycopg.errors.LockNotAvailable, match=r"^canceling statement due to lock timeout$"):
            other.execute("SET lock_timeout = 1; UPDATE t SET v = 1 WHERE id = 1")
        other.execute("SET lock_timeout = 0; BEGIN; UPDATE t SET v = 1 WHERE id = 2")
        waiting = pool.submit(pg.execute, "UPDATE t SET v = 0 WHERE id = 2")
        with pytest.raises(psycopg.errors.DeadlockDetected, match=r"^deadlock detected$"):
            other.execute("UPDATE t SET v = 1 WHERE id = 1")
        assert waiting.result(20).rowcount == 1


def test_the_binary_log_lacks_updates_that_change_nothing(programs, tmp_path):
    with run_endpoint(tmp_path) as endpoint:
        database, cluster = endpoint.create_database(), endpoint.cluster
        cluster.query("SET PERSIST log_bin = ON")
        with endpoint.connect(database) as pg:
            pg.execute(SETUP)
            for _ in range(WARM_EXECUTIONS + 1):
                assert pg.execute("UPDATE t SET v = v WHERE id = 1").rowcount == 1
            pg.execute("BEGIN; UPDATE t SET v = v; UPDATE t SET u = u; DELETE FROM c; COMMIT")
        wait_for(lambda: "Delete_rows" in str(cluster.query("SHOW BINLOG EVENTS")), 30, "the binary log")
        assert "Update_rows" not in str(cluster.query("SHOW BINLOG EVENTS"))
