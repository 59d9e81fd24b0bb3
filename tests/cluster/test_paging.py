"""Test that paging through skewed tables loses and repeats no row, whichever plan and instance serve each page."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.support.exhaustive import mark_seeds
from tests.support.local_server import in_duckdb, query
from tests.support.skewed_queries import SkewedTables

pytestmark = pytest.mark.cluster

ROWS, QUERIES = 6000, 40


@pytest.mark.parametrize("seed", mark_seeds(range(8), default=[0]))
def test_pages_have_every_row_once(cluster, seed):
    tables, changed = SkewedTables(seed, ROWS), 0
    cluster.wait_all_available()
    cluster.query(f"CREATE DATABASE paging{seed}")
    cluster.wait_caught_up()
    with ExitStack() as stack:
        connections = [
            stack.enter_context(cluster.connect(endpoint, database=f"paging{seed}", autocommit=True))
            for endpoint in ("cluster", "reader", "reader")
        ]
        for sql in tables.list_statements():
            query(connections[0], sql)
        cluster.wait_caught_up()
        for _ in range(QUERIES):
            made, found, plans, size, page = tables.make_query(), [], set(), 0, []
            made.items = "i.id"
            while len(page) == size:
                size, connection = tables.rng.randint(1, 3 + 3 * len(found)), tables.rng.choice(connections)
                sql = made.write(limit=f"LIMIT {size} OFFSET {len(found)}")
                plans.add(tuple((line[2], line[6]) for line in query(connection, f"EXPLAIN {sql}")))
                page = query(connection, in_duckdb(sql) if tables.rng.random() < 0.2 else sql)
                found += page
            assert sorted(found) == sorted(query(connections[0], in_duckdb(made.write(limit="")))), made
            changed += len(plans) > 1
    assert changed >= 3
