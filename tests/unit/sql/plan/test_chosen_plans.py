"""Test that the chosen plans read few rows of skewed tables, and return the rows in DuckDB's order."""

from __future__ import annotations

import re

import pytest

from aurora_mysql.sql.run import trace
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.skewed_queries import SkewedTables

ROWS, QUERIES, SPARE_ROWS = 2900, 200, 100


@pytest.fixture(scope="module")
def connection(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("plans")) as server, server.connect() as opened:
        yield opened


@pytest.fixture(autouse=True)
def count_in_row_executor(monkeypatch):
    """Keep EXPLAIN ANALYZE from leaving a long plan to DuckDB, which wouldn't count its rows."""
    observe = trace.Trace.observe

    def observe_without_limit(self, execution):
        observe(self, execution)
        execution.set_work_limit(None)

    monkeypatch.setattr(trace.Trace, "observe", observe_without_limit)


def count_rows_read(connection, sql):
    ((tree,),) = query(connection, f"EXPLAIN ANALYZE {sql}")
    found = re.search(r"rows read=(\d+)", tree)
    assert found, sql
    return int(found[1])


@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_chosen_plan_reads_about_as_few_rows_as_the_best_hinted_one(connection, seed):
    tables, worse = SkewedTables(seed, ROWS), []
    for sql in tables.list_statements():
        query(connection, sql)
    for _ in range(QUERIES):
        made = tables.make_query()
        sql = made.write()
        assert query(connection, sql) == query(connection, in_duckdb(sql)), sql
        if (chosen := count_rows_read(connection, sql)) > SPARE_ROWS:
            best, hinted = min((count_rows_read(connection, one), one) for one in tables.list_hinted(made))
            if chosen > 3 * best + SPARE_ROWS:
                worse.append(f"{chosen} rows against {best}: {hinted}")
    assert len(worse) <= QUERIES // 100, "\n".join(worse)


@pytest.mark.parametrize(
    "condition",
    [
        "state <> 'done'",
        "kind <> 'plain'",
        "ended_at IS NOT NULL",
        "EXISTS (SELECT * FROM job other WHERE other.parent = job.id AND other.state = 'new')",
    ],
)
def test_condition_that_excludes_the_common_value_reads_few_rows(connection, condition):
    query(connection, "DROP TABLE IF EXISTS job")
    query(
        connection,
        "CREATE TABLE job (id INT PRIMARY KEY, parent INT, state VARCHAR(9), kind ENUM('z', 'plain', 'a'), "
        "ended_at DATE, KEY (state), KEY (kind), KEY (ended_at), KEY (parent))",
    )
    rows = [f"({at}, {at}, 'done', 'plain', NULL)" for at in range(10, 1000)]
    rows += ["(1, 50, 'new', 'z', '2026-01-02')", "(2, 9, 'failed', 'a', '2026-01-01')", "(3, 9, NULL, NULL, NULL)"]
    rows += ["(4, 9, 'DÖNE', 'z', NULL)", "(5, 9, 'done ', 'a', NULL)", "(6, 9, '', 'a', NULL)"]
    query(connection, f"INSERT INTO job VALUES {', '.join(rows)}")
    sql = f"SELECT * FROM job WHERE {condition}"
    scanned = sql.replace("job", "job USE INDEX ()", 1)
    assert query(connection, sql) == query(connection, scanned) == query(connection, in_duckdb(sql)) != []
    assert count_rows_read(connection, sql) < 10
    # This text has the sort key of 'done', but is not equal to it.
    for change in ("BEGIN", "UPDATE job SET state = 'done\x01' WHERE id = 500", "COMMIT"):
        query(connection, change)
        assert query(connection, sql) == query(connection, scanned)


def test_order_of_ties_does_not_depend_on_the_padding_of_a_list(connection):
    query(connection, "CREATE TABLE coded (id INT PRIMARY KEY, code INT UNIQUE, score INT, KEY (score))")
    query(connection, "INSERT INTO coded VALUES (1, 2, 0), (2, 1, 0)")
    for padding in ("", ", 2" * 30):
        sql = f"SELECT id FROM coded WHERE code IN (1, 2{padding}) ORDER BY score LIMIT 2"
        assert query(connection, sql) == [(2,), (1,)]
