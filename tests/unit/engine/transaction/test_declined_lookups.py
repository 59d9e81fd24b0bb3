"""Test the constraints of large writes: the same results outside the row store, and cascades in batches."""


import pymysql
import pytest

from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.transaction import duckdb_calls, write_input
from aurora_mysql.sql.statements.row_writer import requests
from tests.support.exhaustive import mark_variants
from tests.support.local_server import query, run_local_server

CASCADE = "ON DELETE CASCADE ON UPDATE CASCADE"
SCHEMA = [
    "CREATE TABLE {p} (id INT AUTO_INCREMENT PRIMARY KEY, code VARCHAR(20) UNIQUE, note TEXT, UNIQUE (note(4)))",
    "CREATE TABLE {c} (p INT, n INT, PRIMARY KEY (p, n), FOREIGN KEY (p) REFERENCES {p} (id) " + CASCADE + ")",
    "CREATE TABLE {g} (p INT, n INT, code VARCHAR(20), FOREIGN KEY (p, n) REFERENCES {c} (p, n) " + CASCADE + ","
    " FOREIGN KEY (code) REFERENCES {p} (code) ON DELETE SET NULL ON UPDATE CASCADE)",
    "CREATE TABLE {t} (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES {t} (id) ON DELETE CASCADE)",
]
WRITES = [
    "INSERT INTO {p} (code, note) SELECT CONCAT('é', n), CONCAT(n, 'xxxx') FROM n ORDER BY n",
    "INSERT IGNORE INTO {c} SELECT a.n + 5, b.n FROM n a, n b WHERE b.n < 3",
    "INSERT INTO {g} SELECT p, n, CONCAT('E', 201 - p) FROM {c}",
    "UPDATE IGNORE {g} SET p = p + 7",
    "UPDATE IGNORE {p} SET note = CONCAT(id * 2, 'XXXy')",
    "UPDATE {p} SET id = id + 1000",
    "UPDATE IGNORE {p} SET code = CONCAT('ß', id % 190)",
    "REPLACE INTO {p} (id) SELECT n + 1000 FROM n WHERE n % 3 = 0",
    "DELETE FROM {p} WHERE id % 4",
    "INSERT INTO {t} VALUES " + ", ".join(f"({n}, {n // 20} + 0)" for n in range(500)),
    "DELETE FROM {t} WHERE id = 0",
]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as session:
        query(session, "CREATE TABLE n (n INT PRIMARY KEY)")
        query(session, "INSERT INTO n VALUES " + ", ".join(f"({n})" for n in range(1, 201)))
        yield server


@pytest.fixture
def session(server, monkeypatch):
    """Keep the tables whose names start with `out` outside the row store."""

    def exclude(method):
        async def call(store, stored, *arguments, **options):
            return not stored.keys.table.name.startswith("out") and await method(store, stored, *arguments, **options)

        return call

    for name in ("require", "load"):
        monkeypatch.setattr(RowStore, name, exclude(getattr(RowStore, name)))
    create = RowStore._create_copy
    monkeypatch.setattr(RowStore, "_create_copy", lambda *it: it[1].name.startswith("out") or create(*it))
    request = TableLoader.request
    monkeypatch.setattr(TableLoader, "request", lambda *it: it[1].keys.table.name.startswith("out") or request(*it))
    monkeypatch.setattr(requests, "MANY_ROWS", 10)
    with server.connect() as session:
        yield session
        query(session, "DROP TABLE " + ", ".join(name for (name,) in query(session, "SHOW TABLES") if name != "n"))


@pytest.fixture
def calls(monkeypatch):
    """Count the calls of DuckDB."""
    counted, create = [], duckdb_calls.InterruptibleCall
    monkeypatch.setattr(duckdb_calls, "InterruptibleCall", lambda *it: counted.append(1) or create(*it))
    return counted


@pytest.mark.parametrize("outside", mark_variants(["pcgt", "g"], default=["g"]))
def test_writes_in_duckdb_agree_with_the_row_store(session, calls, outside):
    stored = {name: name for name in "pcgt"}
    tested = {name: ("out_" if name in outside else "in_") + name for name in stored}
    for sql in SCHEMA + WRITES:
        if sql == WRITES[4] and outside == "pcgt":
            query(session, "BEGIN")
        query(session, sql.format(**stored))
        query(session, sql.format(**tested))
        for name in stored if sql in WRITES else ():
            one, other = (sorted(query(session, f"SELECT * FROM {it}"), key=repr) for it in (name, tested[name]))
            assert one == other, sql[:80]
    assert query(session, "SELECT (SELECT COUNT(*) > 20 FROM g), (SELECT COUNT(*) FROM t)") == [(1, 0)]
    assert len(calls) > 100


def test_a_delete_sees_the_children_of_its_own_transaction(session):
    query(session, "CREATE TABLE p (id INT PRIMARY KEY) SELECT n id FROM n")
    query(session, "CREATE TABLE out_c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id))")
    for sql in ("INSERT INTO out_c VALUES (1, 5), (2, 6)", "BEGIN", "UPDATE out_c SET p = 7 WHERE id = 2"):
        query(session, sql)
    query(session, "DELETE IGNORE n, p FROM n RIGHT JOIN p ON n.n = -p.id")
    assert query(session, "SELECT id FROM p ORDER BY id") == [(5,), (7,)]


@pytest.mark.parametrize(("child", "count"), [("c", 30_000), ("out_c", 3000)])
def test_a_cascade_reads_many_children_in_batches(session, calls, monkeypatch, child, count):
    sizes, read = [], requests.RowWriter._on_read_children

    async def measure(*arguments):
        sizes.append(len(rows := await read(*arguments)))
        return rows

    query(session, "CREATE TABLE p (id INT PRIMARY KEY) SELECT n id FROM n WHERE n < 3")
    query(session, f"CREATE TABLE {child} (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id) {CASCADE})")
    query(session, f"INSERT INTO {child} SELECT a.n * 200 + b.n, 1 FROM n a, n b LIMIT {count}")
    monkeypatch.setattr(requests.RowWriter, "_on_read_children", measure)
    monkeypatch.setattr(write_input, "BATCH_ROWS", 1000)
    monkeypatch.setattr(write_input, "SPOOL_BYTES", 50_000)
    for sql in ("BEGIN", f"INSERT INTO {child} VALUES (0, 2)", "UPDATE p SET id = 3 WHERE id = 1"):
        query(session, sql)
    assert query(session, f"SELECT COUNT(*) FROM {child} WHERE p = 3") == [(count,)]
    query(session, "DELETE FROM p WHERE id = 3")
    assert query(session, f"SELECT * FROM {child}") == [(0, 2)]
    assert sizes == ([1001] * (count // 1000) + [0]) * 2
    assert child == "out_c" or len(calls) < 50


@pytest.mark.parametrize(
    ("kind", "first", "same", "other"),
    [
        ("TEXT", "Éßx", "eßy", "essx"),
        ("VARCHAR(9) COLLATE utf8mb4_bin", "a b", "a", "A"),
        ("VARCHAR(9) COLLATE utf8mb4_0900_bin", "éab", "éac", "ébb"),
        ("BLOB", "éa", "éb", "èa"),
    ],
)
def test_the_row_store_checks_unique_prefixes(session, calls, kind, first, same, other):
    def insert(number, text):
        query(session, f"INSERT INTO u VALUES ({number}, '{text}', '2020-01-02', 1.5)")

    query(session, f"CREATE TABLE u (id INT PRIMARY KEY, s {kind}, day DATE, d DECIMAL(5, 2))")
    insert(1, first)
    query(session, "ALTER TABLE u ADD UNIQUE (day, s(2), d)")
    query(session, "INSERT INTO u (id) SELECT n + 10 FROM n")  # This waits for the load.
    calls.clear()
    insert(2, other)
    for text in (same, other):
        with pytest.raises(pymysql.IntegrityError, match="1062"):
            insert(3, text)
    assert not calls
