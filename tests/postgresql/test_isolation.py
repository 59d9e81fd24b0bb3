"""Concurrent transactions wait, fail and see rows as they do in PostgreSQL."""

from tests.support.postgresql_scenarios import parametrize_scenarios, run_scenario

SETUP = """
    CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 10), (2, 20), (3, 30);
    CREATE TABLE c (t int REFERENCES t, n int); INSERT INTO c VALUES (3, 0)"""
RR = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t"
SCENARIOS = {
    "locking read sees the new version": """
        A BEGIN; UPDATE t SET v = 11 WHERE id = 1
        B SELECT * FROM t WHERE id = 1 FOR UPDATE ...
        A COMMIT
        B""",
    "locking read moves on from a row that no longer matches": """
        A BEGIN; UPDATE t SET v = 0 WHERE id = 1; DELETE FROM t WHERE id = 2
        B SELECT id, v + 1 FROM t WHERE v > 5 ORDER BY id LIMIT 1 FOR UPDATE ...
        A COMMIT
        B""",
    "a subquery keeps its result after a wait": """
        A BEGIN; UPDATE t SET v = 50 WHERE id = 1
        B UPDATE t SET v = v + 1 WHERE id = (SELECT id FROM t ORDER BY v LIMIT 1) RETURNING * ...
        A COMMIT
        B""",
    "a joined row keeps its values after a wait": """
        A BEGIN; UPDATE t SET v = v + 1; UPDATE c SET n = 7; INSERT INTO c VALUES (1, 1)
        B UPDATE t SET v = n FROM c WHERE c.t = id AND v > 5 RETURNING id, v ...
        A COMMIT
        B""",
    "a condition is evaluated again after a wait": """
        A BEGIN; UPDATE t SET v = 35 - v
        B DELETE FROM t WHERE v < 22 AND id IN (SELECT id FROM t) RETURNING * ...
        A COMMIT
        B""",
    "a write ignores the rows that appear during its wait": """
        A BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (4, 40)
        B DELETE FROM t WHERE v > 0 AND id <> 3 RETURNING id ...
        A COMMIT
        B""",
    "a write ignores a new row with the key that it waited for": """
        A BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 40)
        B UPDATE t SET v = v + 1 WHERE id = 1 ...
        A COMMIT
        B""",
    "a write follows its row to another key": """
        A BEGIN; UPDATE t SET id = 7 WHERE id = 1; UPDATE t SET id = 1 WHERE id = 2
        B UPDATE t SET v = v + 1 WHERE v = 10 RETURNING * ...
        A COMMIT
        B""",
    "an upsert waits for the insert of its key": """
        A BEGIN; INSERT INTO t VALUES (4, 40)
        B INSERT INTO t VALUES (4, 0) ON CONFLICT (id) DO UPDATE SET v = t.v + 1 RETURNING v ...
        A COMMIT
        B""",
    "skip locked and nowait": """
        A BEGIN; SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED
        B BEGIN; SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED
        C SELECT id FROM t ORDER BY id FOR SHARE SKIP LOCKED
        C SELECT id FROM t WHERE id = 2 FOR KEY SHARE NOWAIT
        C UPDATE t SET v = 0 WHERE id = 3""",
    "lock strengths": """
        A BEGIN; SELECT id FROM t WHERE id = 1 FOR KEY SHARE
        A SELECT id FROM t WHERE id = 2 FOR SHARE
        B SELECT id FROM t ORDER BY id FOR NO KEY UPDATE SKIP LOCKED
        B SELECT id FROM t ORDER BY id FOR SHARE NOWAIT
        B UPDATE t SET v = 0 WHERE id = 1
        B UPDATE t SET id = 9 WHERE id = 1 ...
        A ROLLBACK
        B""",
    "locks of a join": """
        A BEGIN; SELECT v, n FROM t JOIN c ON c.t = id FOR UPDATE OF c
        B UPDATE t SET v = 0 WHERE id = 3
        B SELECT v, n FROM t JOIN c ON c.t = id FOR UPDATE ...
        A UPDATE c SET n = 1; COMMIT
        B""",
    "children don't block an update of their parent": """
        A BEGIN; INSERT INTO c VALUES (1)
        B BEGIN; INSERT INTO c VALUES (1)
        A UPDATE t SET v = v + 1 WHERE id = 1
        B UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v ...
        A COMMIT
        B
        C DELETE FROM t WHERE id = 1 ...
        B COMMIT
        C""",
    "rollback to a savepoint releases row locks": """
        A BEGIN; UPDATE t SET v = 0 WHERE id = 2; SAVEPOINT s; UPDATE t SET v = 1
        A INSERT INTO t VALUES (1)
        A ROLLBACK TO s
        B UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v
        B UPDATE t SET v = v + 1 WHERE id = 2 RETURNING v ...
        A COMMIT
        B""",
    "repeatable read refuses a lost update": f"""
        A {RR}
        B {RR}
        C {RR}
        A UPDATE t SET v = v + 1 WHERE id = 1; DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (4, 40)
        B UPDATE t SET v = v + 1 WHERE v < 15 ...
        A COMMIT
        B
        C UPDATE t SET v = v + 1 WHERE v > 25 RETURNING *
        C SAVEPOINT s; SELECT * FROM t WHERE id = 2 FOR SHARE
        C ROLLBACK TO s; INSERT INTO t VALUES (4, 0) ON CONFLICT DO NOTHING
        C ROLLBACK TO s; INSERT INTO t VALUES (4, 0)
        C ROLLBACK TO s; DELETE FROM t WHERE id = 1
        C ROLLBACK TO s
        C SELECT * FROM t ORDER BY id""",
    "repeatable read allows write skew and a rolled-back rival": f"""
        A {RR}
        B {RR}
        C BEGIN; UPDATE t SET v = 0 WHERE id = 2
        A UPDATE t SET v = (SELECT sum(v) FROM t) WHERE id = 1; COMMIT
        B UPDATE t SET v = (SELECT sum(v) FROM t) WHERE id = 2 ...
        C ROLLBACK
        B
        B COMMIT
        C SELECT * FROM t ORDER BY id""",
    "advisory locks": """
        A SELECT pg_advisory_lock(1), pg_advisory_lock(1), pg_advisory_lock_shared(1, 2), pg_advisory_unlock(1)
        B SELECT pg_try_advisory_lock(1), pg_try_advisory_lock_shared(1, 2), pg_try_advisory_lock(1, 2)
        B BEGIN
        B SELECT pg_advisory_xact_lock(1) ...
        A SELECT pg_advisory_unlock(1), pg_advisory_unlock(1)
        B
        B SAVEPOINT s; SELECT pg_advisory_xact_lock(2); ROLLBACK TO s
        A SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2)
        B COMMIT
        A SELECT pg_try_advisory_xact_lock(1), pg_advisory_unlock_all()
        C BEGIN
        C SET LOCAL statement_timeout = 50; SELECT pg_advisory_lock(1, 2)
        C ROLLBACK
        C SELECT pg_try_advisory_lock(2)""",
    "table locks": """
        A BEGIN; LOCK t IN SHARE MODE
        B BEGIN; LOCK TABLE t IN EXCLUSIVE MODE NOWAIT
        C UPDATE t SET v = 0 WHERE id = 1 ...
        A COMMIT
        C""",
    "nextval waits for a change of its sequence": """
        A CREATE SEQUENCE s; SELECT nextval('s')
        A BEGIN; ALTER SEQUENCE s INCREMENT 10; SELECT nextval('s')
        B SELECT nextval('s') ...
        A COMMIT
        B""",
    "readers wait for a swap of tables": """
        A BEGIN; ALTER TABLE c RENAME TO old; CREATE TABLE c AS SELECT 5 AS t
        B SELECT t FROM c ...
        A COMMIT
        B""",
}
#: test_row_versions.py has similar scenarios.
VARIANTS = ("a subquery keeps its result after a wait", "a joined row keeps its values after a wait")


@parametrize_scenarios(SCENARIOS, further=VARIANTS)
def test_scenario_matches_postgresql(endpoint, reference, name, is_warm):
    ours, theirs = (run_scenario(server, SETUP, SCENARIOS[name], is_warm) for server in (endpoint, reference))
    assert ours == theirs
