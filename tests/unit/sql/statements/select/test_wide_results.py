"""Test that the spool sorts wide rows in DuckDB's place, with the result that the row executor gives."""

import pytest

from aurora_mysql.core._native import RowSpool
from aurora_mysql.engine.transaction import queries
from aurora_mysql.errors import spill_error
from aurora_mysql.sql.statements.select import select_plan
from tests.support.local_server import in_duckdb, query, run_local_server

ROWS = 400
COLUMNS = "id INT, name VARCHAR(20), amount DECIMAL(50, 2), ratio DOUBLE, took TIME(6), day DATE, body LONGTEXT"
#: One branch counts days in its INTERVAL, and the other only microseconds.
MIXED_TIME = "IF(id % 2, took, TIMEDIFF(TIMESTAMP'2020-01-03 00:00' + INTERVAL id MINUTE, TIMESTAMP'2020-01-01 00:00'))"
ORDERS = (
    "id DESC",
    "name, id DESC",
    "name DESC",
    "name COLLATE utf8mb4_bin",
    "amount DESC, 1",
    "ratio",
    "took DESC",
    "day, CRC32(body)",
    MIXED_TIME,
)


@pytest.fixture(scope="module")
def session(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as session:
        query(session, "SET sql_mode = ''")
        query(session, f"CREATE TABLE t ({COLUMNS}, PRIMARY KEY (id))")
        names = ("NULL", "'a'", "'A'", "'b '", "'é'", "''", "'Z'")
        days = ("NULL", "'0000-00-00'", "'2020-02-29'")
        values = (
            f"({n}, {names[n % 7]}, {n * 37 % 101 - 50}e30, {n * 53 % 89 - 44}e-1, '{n * 29 % 120 - 20}:00:00', "
            f"{days[n % 3]}, REPEAT('{n:05}', 10000))"
            for n in reversed(range(ROWS))
        )
        query(session, f"INSERT INTO t VALUES {', '.join(values)}")
        query(session, "FLUSH ENGINE LOGS")
        yield session


@pytest.fixture
def spooled_sql(monkeypatch):
    """Record the SQL of the queries whose rows go to a spool."""
    seen = []
    query_for_write = select_plan.query_for_write

    def record(tx, sql, *more, **options):
        seen.append(sql)
        return query_for_write(tx, sql, *more, **options)

    monkeypatch.setattr(select_plan, "query_for_write", record)
    return seen


def list_ids(session, order):
    """Return the order that a query without strings gets from the row executor."""
    return [row[0] for row in query(session, f"SELECT id FROM t ORDER BY {order}")]


@pytest.mark.parametrize("order", ORDERS)
@pytest.mark.parametrize("items", ["id, body", "id, body, amount"])
def test_a_client_gets_wide_rows_in_order(session, spooled_sql, items, order):
    rows = query(session, in_duckdb(f"SELECT {items} FROM t ORDER BY {order}"))
    assert query(session, "SELECT FOUND_ROWS()") == [(ROWS,)]
    assert len(spooled_sql) == 1 and "ORDER BY" not in spooled_sql[0]
    assert [row[:2] for row in rows] == [(n, f"{n:05}" * 10000) for n in list_ids(session, order)]


def test_wide_rows_have_the_same_values_in_both_executors(session, spooled_sql):
    sql = "WITH few AS (SELECT * FROM t WHERE id % 50 < 3) SELECT *, id > 5 FROM few"
    assert query(session, in_duckdb(sql)) == query(session, sql)
    sql = "SELECT id, name, ratio, took, day, body, id > 5, id / 3 FROM t WHERE id < 30"
    assert query(session, in_duckdb(sql)) == query(session, sql) and spooled_sql


@pytest.mark.parametrize("is_encoded", [False, True])
@pytest.mark.parametrize("failing_step", ["add_arrays", "read"])
def test_duckdb_sorts_a_result_for_which_the_disk_has_no_room(session, monkeypatch, failing_step, is_encoded):
    failures = []

    def fail(*arguments):
        failures.append(failing_step)
        raise spill_error(True, "No space left on device")

    monkeypatch.setattr(RowSpool, failing_step, fail)
    monkeypatch.setattr(select_plan, "ENCODING_THRESHOLD_ROWS", 0 if is_encoded else 10 * ROWS)
    rows = query(session, in_duckdb("SELECT id, body FROM t ORDER BY id DESC"))
    assert failures == [failing_step]
    assert [row[:2] for row in rows] == [(n, f"{n:05}" * 10000) for n in reversed(range(ROWS))]


def test_a_copy_numbers_its_rows_in_the_order_of_its_query(session, spooled_sql):
    query(session, "CREATE TABLE copy (number INT AUTO_INCREMENT PRIMARY KEY, id INT, body LONGTEXT)")
    query(session, "INSERT INTO copy (id, body) " + in_duckdb("SELECT id, body FROM t ORDER BY name DESC, ratio"))
    assert len(spooled_sql) == 1 and "ORDER BY" not in spooled_sql[0]
    copied = query(session, "SELECT id, body = REPEAT(LPAD(id, 5, '0'), 10000) FROM copy ORDER BY number")
    assert copied == [(n, 1) for n in list_ids(session, "name DESC, ratio")]


def test_an_unsorted_result_is_fetched_in_batches_of_bounded_size(session, monkeypatch):
    sizes = []
    read_arrow_batch = queries.read_arrow_batch

    def read_and_measure(reader):
        batch = read_arrow_batch(reader)
        sizes.append(0 if batch is None else batch.nbytes)
        return batch

    monkeypatch.setattr(queries, "read_arrow_batch", read_and_measure)
    monkeypatch.setattr(select_plan, "ENCODING_THRESHOLD_ROWS", 0)
    assert len(query(session, in_duckdb("SELECT body FROM t LIMIT 390"))) == 390
    assert sum(sizes) > 16 << 20 and max(sizes) < 8 << 20


def test_a_combined_sort_key_orders_times_by_their_durations(session):
    sql = f"SELECT GROUP_CONCAT(DISTINCT id ORDER BY {MIXED_TIME}, id) FROM t WHERE id < 60"
    expected = [n for n in list_ids(session, f"{MIXED_TIME}, id") if n < 60]
    assert query(session, in_duckdb(sql)) == [(",".join(map(str, expected)),)]


def test_a_table_of_more_than_the_memory_limit_can_be_read_in_order(tmp_path):
    with run_local_server(tmp_path, memory_mib=64) as server, server.connect() as session:
        query(session, "CREATE TABLE n (n INT)")
        query(session, f"INSERT INTO n VALUES {', '.join(f'({n})' for n in range(300))}")
        query(session, "CREATE TABLE t (id INT PRIMARY KEY, text VARCHAR(1000))")
        query(session, "INSERT INTO t SELECT 300 * a.n + b.n, REPEAT(MD5(300 * a.n + b.n), 30) FROM n a, n b")
        query(session, "FLUSH ENGINE LOGS")
        for _ in range(2):
            rows = query(session, in_duckdb("SELECT id, text FROM t ORDER BY id DESC"))
            assert [(n, len(text)) for n, text in rows] == [(n, 960) for n in reversed(range(90_000))]
