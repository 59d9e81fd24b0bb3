"""Random transactions of two sessions give PostgreSQL's results. `scripts/stateful-postgresql` searches for longer."""

from contextlib import closing

import pytest

from tests.postgresql.concurrent.comparison import FAILURES, Verdict, describe
from tests.postgresql.concurrent.databases import ReferenceDatabase
from tests.postgresql.concurrent.script import format_script, parse_script
from tests.postgresql.concurrent.tester import Tester, check_serial_orders

WRITE_SKEW = """
    schema CREATE TABLE t (id int PRIMARY KEY, v int)
    data INSERT INTO t VALUES (1, 10), (2, 20)
    level REPEATABLE READ
    A BEGIN
    B BEGIN
    A UPDATE t SET v = (SELECT sum(v) FROM t) WHERE id = 1
    B UPDATE t SET v = (SELECT sum(v) FROM t) WHERE id = 2
    A COMMIT
    B {end}"""
WAITING_INSERT = """
    schema CREATE TABLE source (id int PRIMARY KEY, v int)
    schema CREATE TABLE t (id int PRIMARY KEY, v int)
    schema CREATE TABLE child (id int PRIMARY KEY, v int, t int REFERENCES t)
    schema CREATE TABLE vacated (id int PRIMARY KEY, v int)
    data INSERT INTO source VALUES (1, 1)
    data INSERT INTO vacated VALUES (1, 0)
    data INSERT INTO t VALUES (1, 1)
    A BEGIN
    A SELECT id FROM t FOR UPDATE
    A UPDATE source SET v = 10
    A DELETE FROM vacated
    B {insert}
    A COMMIT"""


def test_random_sessions_match_postgresql(endpoint, reference):
    with closing(Tester(endpoint, reference)) as tester:
        results = [result for seed in (1, 3) for result in tester.run_seed(seed, 8)]
    for script, outcome in results:
        assert outcome.verdict not in FAILURES, f"{format_script(script)}\n{describe(script, outcome)}"
    assert sum(outcome.verdict == Verdict.SAME for _, outcome in results) > 0.8 * len(results)
    assert tester.counts["waits"] >= 10 and tester.counts["in the core"] >= 50


@pytest.mark.parametrize(
    "insert",
    [
        "INSERT INTO t VALUES (1, (SELECT max(v) FROM source)) ON CONFLICT (id) DO UPDATE SET v = excluded.v",
        "INSERT INTO child SELECT id, v, 1 FROM source",
        "INSERT INTO vacated SELECT id, v FROM source",
    ],
)
def test_a_warm_insert_keeps_what_it_has_read_before_a_wait(endpoint, reference, insert):
    script = parse_script(WAITING_INSERT.format(insert=insert))
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.SAME, describe(script, outcome)
    assert tester.counts["waits"]


@pytest.mark.parametrize("write", ["DELETE FROM t", "UPDATE t SET u = u + 10", "UPDATE t SET p = 1"])
def test_a_warm_write_keeps_its_matches_while_it_waits_for_another_table(endpoint, reference, write):
    script = parse_script(f"""
        schema CREATE TABLE parent (id int PRIMARY KEY)
        schema CREATE TABLE t (id int PRIMARY KEY, p int REFERENCES parent, u int UNIQUE, v int)
        schema CREATE TABLE child (id int PRIMARY KEY, u int REFERENCES t (u) ON DELETE CASCADE ON UPDATE CASCADE)
        data INSERT INTO parent VALUES (1)
        data INSERT INTO t VALUES (1, NULL, 1, 0), (2, NULL, 2, 1)
        data INSERT INTO child VALUES (1, 2)
        A BEGIN
        A SELECT id FROM parent FOR UPDATE
        A SELECT id FROM child FOR UPDATE
        B {write} WHERE id > 0 AND v = 1
        A UPDATE t SET v = 1 WHERE id = 1
        A COMMIT""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.SAME, describe(script, outcome)
    assert tester.counts["waits"]


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE t SET v = noted(5)",
        "UPDATE t SET v = nextval('s') + 1 WHERE id > 0 RETURNING v",
        "DELETE FROM t WHERE noted(id) > 0",
        "SELECT noted(id) FROM t FOR UPDATE",
        "SELECT noted(id) FROM t FOR KEY SHARE",
        "SELECT id FROM t WHERE id = 1 AND nextval('s') = 1 FOR UPDATE",
        "MERGE INTO t USING (VALUES (1), (2)) AS s (id) ON t.id = s.id WHEN MATCHED THEN UPDATE SET v = noted(5)",
    ],
)
@pytest.mark.parametrize("first", ["UPDATE t SET v = v WHERE id = 1", "SELECT 1 FROM t WHERE id = 1 FOR UPDATE"])
def test_a_new_version_with_the_same_values_is_evaluated_again(endpoint, reference, first, statement):
    script = parse_script(f"""
        schema CREATE TABLE t (id int PRIMARY KEY, v int)
        schema CREATE SEQUENCE s
        schema CREATE FUNCTION noted(x int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RAISE NOTICE ''%'', x; RETURN x; END'
        data INSERT INTO t VALUES (1, 1), (2, 2)
        A BEGIN
        A {first}
        B {statement}
        A COMMIT""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.SAME, describe(script, outcome)


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
@pytest.mark.parametrize("order", ["ABAB", "ABBA", "BAAB"])
def test_a_deferred_key_locks_the_children_when_it_is_checked(endpoint, reference, level, order):
    left = {"A": ["DELETE FROM parent", "COMMIT"], "B": ["DELETE FROM child", "COMMIT"]}
    steps = "\n".join(f"{session} {left[session].pop(0)}" for session in order)
    script = parse_script(f"""
        schema CREATE TABLE parent (id int PRIMARY KEY)
        schema CREATE TABLE child (id int PRIMARY KEY, p int REFERENCES parent DEFERRABLE INITIALLY DEFERRED)
        data INSERT INTO parent VALUES (1)
        data INSERT INTO child VALUES (1, 1)
        level {level}
        A BEGIN
        B BEGIN
        {steps}""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.SAME, describe(script, outcome)


@pytest.mark.parametrize(("option", "status"), [("NOWAIT", "55P03"), ("SKIP LOCKED", "SELECT 0")])
def test_only_postgresql_waits_for_a_row_that_was_updated_and_deleted(endpoint, reference, option, status):
    script = parse_script(f"""
        schema CREATE TABLE t (id int PRIMARY KEY, v int)
        data INSERT INTO t VALUES (1, 1)
        A BEGIN
        A UPDATE t SET v = 2
        A DELETE FROM t
        B SELECT id FROM t FOR KEY SHARE {option}
        A COMMIT""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.KNOWN_LOCK, describe(script, outcome)
    assert outcome.ours.status == status


@pytest.mark.parametrize(("clause", "status"), [("", "23505"), ("ON CONFLICT (u) DO NOTHING", "INSERT 0 0")])
def test_only_postgresql_waits_for_an_update_of_the_other_columns_of_a_duplicate(endpoint, reference, clause, status):
    script = parse_script(f"""
        schema CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE, v int)
        data INSERT INTO t VALUES (1, 1, 1)
        A BEGIN
        A UPDATE t SET v = 2
        B INSERT INTO t VALUES (2, 1, 1) {clause}
        A COMMIT""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.KNOWN_LOCK, describe(script, outcome)
    assert outcome.ours.status == status


@pytest.mark.parametrize(("assignment", "verdict"), [("v = 2", Verdict.REPEATED_CHECK), ("p = 2", Verdict.SAME)])
def test_only_postgresql_locks_the_parent_for_a_second_update(endpoint, reference, assignment, verdict):
    script = parse_script(f"""
        schema CREATE TABLE t (id int PRIMARY KEY, p int REFERENCES t, v int)
        data INSERT INTO t VALUES (1, NULL, 0), (2, NULL, 0), (3, 1, 0)
        A BEGIN
        A SELECT id FROM t WHERE id < 3 FOR UPDATE
        B BEGIN
        B UPDATE t SET v = 1 WHERE id = 3
        B UPDATE t SET {assignment} WHERE id = 3""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == verdict, describe(script, outcome)


def test_an_upsert_inserts_if_its_locked_duplicate_is_deleted(endpoint, reference):
    script = parse_script("""
        schema CREATE TABLE t (id int PRIMARY KEY, v int)
        data INSERT INTO t VALUES (1, 1)
        level REPEATABLE READ
        A BEGIN
        A SELECT id FROM t FOR UPDATE
        B INSERT INTO t VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET v = 3
        A DELETE FROM t
        A COMMIT""")
    with closing(Tester(endpoint, reference)) as tester:
        outcome = tester.replay(script)
    assert outcome.verdict == Verdict.LATER_START, describe(script, outcome)


@pytest.mark.parametrize(("end", "verdict"), [("COMMIT", Verdict.NOT_SERIALIZABLE), ("ROLLBACK", Verdict.SERIALIZABLE)])
def test_the_search_for_a_serial_order_finds_write_skew(reference, end, verdict):
    script = parse_script(WRITE_SKEW.format(end=end))
    with closing(ReferenceDatabase(reference, script.schema)) as database:
        assert check_serial_orders(database, script, database.run(script)) == verdict
