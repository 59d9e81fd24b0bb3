"""Test the key ranges in which a table is read for its load."""

import duckdb
import pytest

from aurora_mysql.engine.rowstore.load_order import plan_ranges
from tests.support.engine_world import ITEMS


@pytest.mark.parametrize(
    ("order", "range_bytes", "is_sorted"),
    [("i", 100_000, False), ("hash(i)", 100_000, True), ("-i", 1 << 30, True), ("hash(i)", 1000, False)],
)
def test_ranges_cover_every_row_once(order: str, range_bytes: int, is_sorted: bool) -> None:
    with duckdb.connect() as con:
        name = f"vol.main.{ITEMS.physical_name}"
        con.execute("ATTACH ':memory:' AS vol")
        values = "i AS id, if(i % 2 = 0, 'text', NULL) AS code, 0 AS v"
        con.execute(f"CREATE TABLE {name} AS SELECT {values} FROM range(-10000, 10000) t(i) ORDER BY {order}")
        ranges = plan_ranges(con, ITEMS, 20_000, range_bytes)
        keys = [key for clauses in ranges for (key,) in con.execute(f"SELECT id FROM {name} {clauses}").fetchall()]
    assert (ranges != [""]) == is_sorted
    assert (keys if is_sorted else sorted(keys)) == list(range(-10_000, 10_000))
