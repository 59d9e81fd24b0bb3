"""Pages of skewed tables fit together, whichever plan or executor serves each."""

import pytest

from tests.support.exhaustive import mark_variants
from tests.support.skewed_queries import SkewedTables

ROWS, QUERIES, PAGE_SIZES = 2000, 16, (1, 7, 40, 300, 5000)
#: The row executor declines a NaN, so this parameter sends an execution of the same statement to DuckDB.
CONDITION, IN_ROWS, IN_DUCKDB = "%s::float8 > 0", "1", "NaN"
FORMS = [
    "SELECT id FROM item WHERE {} AND owner IN (1, 2) ORDER BY at DESC",
    "SELECT id FROM item WHERE {} AND tenant = 1 AND at > 20",
    "SELECT id FROM item WHERE {} AND tenant = 1 ORDER BY at DESC FOR SHARE",
    "SELECT DISTINCT owner, n FROM item WHERE {} AND at > 9 AND tenant = 1 ORDER BY n",
    "SELECT ref, count(*) FROM item WHERE {} GROUP BY ref ORDER BY 2",
    "SELECT id FROM (SELECT * FROM item WHERE at > 9) v WHERE {} AND tenant = 1 ORDER BY n",
    "WITH c AS (SELECT owner, count(*) k FROM item GROUP BY 1) SELECT owner FROM c WHERE {} ORDER BY k",
    "SELECT o.id, i.id FROM owner o LEFT JOIN item i ON i.owner = o.id AND i.at < 99 WHERE {} ORDER BY region",
    "SELECT id, rank() OVER (PARTITION BY n ORDER BY at) FROM item WHERE {} ORDER BY tenant",
    "SELECT id, n FROM item WHERE {} AND at > 20 UNION ALL SELECT id, owner FROM item WHERE tenant = 1 ORDER BY 2",
    """SELECT u.id FROM (SELECT id, owner FROM item WHERE tenant = 1 UNION ALL SELECT id, n FROM item) u
        JOIN owner o ON o.id = u.owner WHERE {} AND u.owner < 9 ORDER BY region""",
    "SELECT at, n FROM item WHERE {} UNION SELECT id, region FROM owner ORDER BY 2",
]


@pytest.mark.parametrize(
    ("seed", "query_count"), mark_variants([(0, 3), *((seed, QUERIES) for seed in range(6))], default=[(0, 3)])
)
def test_pages_lose_and_repeat_no_row(pg, mysql, seed, query_count):
    tables, queries, plan_changes = SkewedTables(seed, ROWS), list(FORMS), 0
    for sql in tables.list_statements():
        mysql.cursor().execute(sql.replace("at INT", "at INT NOT NULL"))  # so that its indexes have PostgreSQL's order
    mysql.cursor().execute("UPDATE item SET id = UPPER(id) WHERE n < 5")  # an index has text keys in MySQL's order
    for made in (tables.make_query() for _ in range(query_count)):
        made.items, made.where = "i.id, i.n", "{} AND " + made.where.replace("%", "%%")
        queries.append(made.write("item i JOIN owner o ON o.id = i.owner" * made.is_join, limit=""))
    for sql in (query.format(CONDITION) for query in queries):
        paged, rows, plans = f"{sql} LIMIT %s OFFSET %s", [], set()
        for size in PAGE_SIZES:
            page, same = (pg.execute(paged, [value, size, len(rows)]).fetchall() for value in (IN_ROWS, IN_DUCKDB))
            assert page == same, sql
            plans.add(tuple(pg.execute(f"EXPLAIN (COSTS OFF) {paged}", [IN_ROWS, size, len(rows)])))
            rows += page
        assert sorted(rows, key=str) == sorted(pg.execute(sql, [IN_ROWS]), key=str), sql
        assert "DuckDB" in str(pg.execute(f"EXPLAIN ANALYZE {paged}", [IN_DUCKDB, 1, 0]).fetchall())
        plan_changes += len(plans) > 1
    assert plan_changes


def test_limit_still_ends_an_endless_query(pg):
    pg.execute("CREATE TABLE t AS SELECT g AS id FROM generate_series(1, 4000) g")
    assert len(pg.execute("SELECT * FROM t a, t b, t c, t d LIMIT 3").fetchall()) == 3


def test_both_executors_break_ties_alike_for_every_type_of_key(pg):
    keys = {
        "uuid": "md5(g::text)::uuid",
        "numeric(9, 1)": "g * 1.5",
        "numeric(50, 2)": "g * 7",
        "timestamptz": "to_timestamp(g * 999)",
        "time": "make_time(g % 24, g, 0)",
        "bytea": "sha256(g::text::bytea)",
        "text": "chr(60 + g * 5)",
    }
    for kind, value in keys.items():
        pg.execute(f"DROP TABLE IF EXISTS t; CREATE TABLE t (k {kind} PRIMARY KEY, n int)")
        pg.execute(f"INSERT INTO t SELECT {value}, g FROM generate_series(1, 40) g")
        sql = f"SELECT n FROM t WHERE {CONDITION} ORDER BY n / 20 LIMIT 30"
        assert pg.execute(sql, [IN_ROWS]).fetchall() == pg.execute(sql, [IN_DUCKDB]).fetchall(), kind
