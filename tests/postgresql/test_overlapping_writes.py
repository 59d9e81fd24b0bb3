"""Test which rows a write and its triggers see when another transaction commits meanwhile."""

from contextlib import closing

import pytest

from tests.postgresql.concurrent.comparison import Verdict, describe
from tests.postgresql.concurrent.databases import ReferenceDatabase
from tests.postgresql.concurrent.known import has_reused_key, watch_keys
from tests.postgresql.concurrent.script import parse_script
from tests.postgresql.concurrent.tester import Tester

STATEMENT_TRIGGERS = """
    schema CREATE TABLE t (id int PRIMARY KEY, v int)
    schema CREATE TABLE s (id int PRIMARY KEY, v int)
    schema CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN NULL; END $$
    schema CREATE TRIGGER a BEFORE UPDATE OF v ON t EXECUTE FUNCTION f()
    schema CREATE TRIGGER b BEFORE INSERT OR UPDATE OR DELETE ON t EXECUTE FUNCTION f()
    data INSERT INTO t VALUES (1, 1)
    data INSERT INTO s VALUES (1, 1)
    A BEGIN
    A UPDATE s SET v = 10
    A {lock}
    B {write}
    A COMMIT"""
LOCKING = "(SELECT id FROM s FOR UPDATE)"
WRITES = [
    f"DELETE FROM t WHERE id = {LOCKING}",
    f"UPDATE t SET v = 2 WHERE id = {LOCKING}",
    f"UPDATE t SET id = 2 WHERE id = {LOCKING}",
    f"INSERT INTO t VALUES ({LOCKING}, 5) ON CONFLICT (id) DO UPDATE SET v = 3",
    f"MERGE INTO t USING {LOCKING} q ON q.id = t.id WHEN MATCHED THEN UPDATE SET v = 4",
    f"WITH q AS {LOCKING} UPDATE t SET v = 2 FROM q WHERE q.id = t.id",
    f"WITH w AS (DELETE FROM t WHERE id = {LOCKING} RETURNING id) SELECT * FROM w",
]
REUSED_KEY = """
    schema CREATE TABLE t (id int PRIMARY KEY, v int)
    data INSERT INTO t VALUES (1, 10), (2, 20)
    level REPEATABLE READ
    A BEGIN
    A SELECT * FROM t
    B DELETE FROM t
    A INSERT INTO t VALUES ({key}, 11)
    A SELECT * FROM t
    A COMMIT
    A SELECT * FROM t"""


def test_statement_triggers_fire_before_a_locking_subquery_and_after_the_table_lock(endpoint, reference):
    body = "RAISE NOTICE '% %: %', TG_NAME, TG_OP, (SELECT v FROM s)"
    cases = [*((write, "SELECT 1") for write in WRITES), (WRITES[0], "LOCK TABLE t IN EXCLUSIVE MODE")]
    with closing(Tester(endpoint, reference)) as tester:
        for write, lock in cases:
            script = parse_script(STATEMENT_TRIGGERS.format(body=body, lock=lock, write=write))
            outcome = tester.run(script)
            assert outcome.verdict == Verdict.SAME, describe(script, outcome)
    assert tester.counts["waits"] == len(cases) and not tester.counts["errors"]


def test_the_tester_excuses_40001_after_a_reused_key(endpoint, reference):
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.run(parse_script(REUSED_KEY.format(key=1)))
    assert (outcome.verdict, outcome.ours.at, outcome.ours.status) == (Verdict.REUSED_KEY, 4, "40001")


@pytest.mark.parametrize(("key", "excused"), [(1, [3, 4, 5]), (3, [])])
def test_the_tester_excuses_only_the_transaction_that_has_reused_a_key(reference, key, excused):
    script = watch_keys(parse_script(REUSED_KEY.format(key=key)))
    with closing(ReferenceDatabase(reference, script.schema)) as database:
        events = database.run(script)
    failures = [event._replace(status="40001") for event in events[:-1]]
    assert [event.at for event in failures if has_reused_key(script, events, event)] == excused
    assert not any(has_reused_key(script, events, event) for event in events)
