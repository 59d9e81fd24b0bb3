"""Test the queries that an index answers alone: their results equal DuckDB's, and they read few rows."""

from __future__ import annotations

import random
import re

import pytest

from aurora_mysql.engine.rowstore import store_file
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import in_duckdb, query, run_local_server

CREATE = """CREATE TABLE t (id INT NOT NULL, tenant INT NOT NULL, status VARCHAR(600), size ENUM('s', 'm', 'l'),
    at DATETIME(3), stamp TIMESTAMP NULL, price DECIMAL(8, 3), ratio DOUBLE, code VARBINARY(9), note INT,
    PRIMARY KEY ({key}), KEY (tenant), KEY by_status (tenant, status), KEY by_time (tenant, at), KEY (status),
    KEY (size), KEY (stamp), KEY (code, price, ratio))"""
ROWS = 1500
STATUSES = [*["'done'"] * 9, "'Done'", "'dóne'", "'NEW'", "'new'", "'zz'", "''", "NULL"]
#: The sort keys of these texts don't tell them apart.
LONG, CONTROLS = [f"'{'m' * 550}{end}'" for end in "ab"], ["'do\x01ne'", "'\x02new'"]

#: Each query returns at most this many rows from its cursors.
FEW_ROWS = {
    "SELECT DISTINCT status FROM t": 5,
    "SELECT DISTINCT status FROM t ORDER BY status DESC LIMIT 3": 3,
    "SELECT DISTINCT size FROM t": 4,
    "SELECT DISTINCT status FROM t WHERE tenant = {tenant}": 5,
    "SELECT size, id FROM t GROUP BY size": 4,
    "SELECT tenant FROM t WHERE tenant > 0 GROUP BY tenant": 4,
    "SELECT tenant, MIN(at), MAX(at) FROM t GROUP BY tenant": 20,
    "SELECT code, MAX(price) FROM t GROUP BY code ORDER BY 2, 1": 20,
    "SELECT COUNT(DISTINCT status) FROM t": 5,
    "SELECT tenant, COUNT(DISTINCT status) FROM t GROUP BY tenant": 20,
    "SELECT MIN(status), MAX(status), MIN(stamp), MAX(stamp), MAX(code) FROM t": 7,
    "SELECT MIN(size), MAX(size) FROM t": 4,
    "SELECT MIN(at), MAX(at) FROM t WHERE tenant = {tenant}": 2,
    "SELECT a.id FROM t a LEFT JOIN t b ON b.tenant = a.id WHERE a.id < 9 AND b.id IS NULL": 13,
}
COUNTED = [
    "SELECT COUNT(*), COUNT(1), COUNT(id), COUNT(NULL) FROM t WHERE tenant = {tenant}",
    "SELECT COUNT(*) FROM t WHERE tenant = {tenant} AND status = {status}",
    "SELECT COUNT(*) FROM t WHERE status IN ({status}, 'new')",
    "SELECT COUNT(*) FROM t WHERE tenant = {tenant} AND at > '2024-02-03' AND at IS NOT NULL",
    "SELECT * FROM t WHERE tenant = {tenant} ORDER BY at DESC LIMIT 5 OFFSET {offset}",
    "SELECT id FROM t WHERE status = {status} LIMIT 3 OFFSET {offset}",
    "SELECT id FROM t LIMIT 0 OFFSET {offset}",
]
COVERED = [
    "SELECT id, at FROM t WHERE tenant = {tenant}",
    "SELECT id FROM t WHERE status = {status}",
    "SELECT SUM(id) FROM t WHERE status IN ({status}, 'new')",
    "SELECT code, CONCAT(price), CONCAT(ratio) FROM t WHERE code IN ('a', 'a\\0') ORDER BY code DESC, price DESC",
    "SELECT status, COUNT(*), SUM(id) FROM t WHERE tenant = {tenant} GROUP BY status",
    "SELECT note FROM t a WHERE id < 40 AND NOT EXISTS (SELECT * FROM t b WHERE b.tenant = a.note)",
    "SELECT a.id FROM t a LEFT JOIN t b ON b.tenant = a.id WHERE a.id < 9 AND b.id IS NULL",
]
OTHERS = [
    "SELECT id, status FROM t WHERE status = {status}",
    "SELECT id FROM t WHERE status = {status} AND BINARY status <> 'done'",
    "SELECT status, SUM(LENGTH(status)) FROM t GROUP BY status",
    "SELECT DISTINCT status COLLATE utf8mb4_bin FROM t",
    "SELECT MAX(status COLLATE utf8mb4_bin) FROM t WHERE status IN ('done', '')",
    "SELECT DISTINCT status FROM t WHERE note = 3",
    "SELECT DISTINCT status FROM t WHERE tenant IN (0, 2)",
    "SELECT DISTINCT tenant, at FROM t",
    "SELECT DISTINCT at FROM t WHERE tenant = {tenant} ORDER BY at DESC LIMIT 4 OFFSET {offset}",
    "SELECT tenant, note, MAX(at) FROM t GROUP BY tenant",
    "SELECT status, MIN(id), MAX(id) FROM t GROUP BY status",
    "SELECT tenant, MAX(at) FROM t GROUP BY tenant WITH ROLLUP",
    "SELECT COUNT(*), note FROM t WHERE tenant = {tenant}",
    "SELECT COUNT(at) FROM t WHERE tenant = {tenant}",
    "SELECT COUNT(*) FROM t WHERE status > {status}",
    "SELECT id, (SELECT COUNT(*) FROM t b WHERE b.status = a.status) FROM t a WHERE id < 9",
    "SELECT id, status FROM t ORDER BY status DESC LIMIT 9 OFFSET {offset}",
    "SELECT id, note FROM t WHERE status = {status} OR code = 'a' OR tenant = 2",
]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("indexes")) as running:
        yield running


def write_rows(connection, rng, ids, statuses):
    def make_row(key):
        time = f"'2024-02-{rng.randint(1, 29)} 01:02:{rng.randrange(60)}.5'"
        choices = [
            [key], [(0, 1, 1, 1, 1, 2, 3)[key % 7]], statuses, ["NULL", 1, 2, 3], ["NULL", "'2024-02-00'", *[time] * 9],
            [time, *["NULL"] * 9], ["NULL", 0, 100, rng.randint(-2000, 2000) / 1000], ["NULL", 0, -1.5, 1e30],
            ["NULL", "''", "'a'", "'a\\0'"], range(8),
        ]  # fmt: skip
        return f"({', '.join(str(rng.choice(values)) for values in choices)})"

    query(connection, f"REPLACE INTO t VALUES {', '.join(map(make_row, ids))}")


def create_table(connection, rng, key="id"):
    query(connection, "DROP TABLE IF EXISTS t")
    query(connection, CREATE.format(key=key))
    write_rows(connection, rng, range(ROWS), STATUSES)


def check_result(connection, sql, checks_spelling=True):
    """DuckDB may show any spelling of a group's text. A locking read, which reads every row, shows the first."""

    def fold(rows):
        return re.sub(r"\\x0[12]", "", str(rows)).lower().replace("ó", "o")

    found = query(connection, sql)
    is_same = fold(found) == fold(query(connection, in_duckdb(sql)))
    assert is_same, sql
    if checks_spelling:
        assert found == query(connection, f"{sql} FOR SHARE"), sql


@pytest.mark.parametrize("mode", ["", "ONLY_FULL_GROUP_BY"])
def test_indexes_answer_without_reading_every_row(server, mode):
    values = {"tenant": 1, "status": "'DONE'", "offset": 700}
    with server.connect(sql_mode=mode) as connection:
        create_table(connection, random.Random(0))
        too_many = {}
        for text, most in FEW_ROWS.items():
            if not mode or "size, id" not in text:
                check_result(connection, sql := text.format(**values))
                ((tree,),) = query(connection, f"EXPLAIN ANALYZE {sql}")
                if int(re.search(r"rows read=(\d+)", tree)[1]) > most:
                    too_many[sql] = tree
        assert not too_many, "\n".join(too_many)
        for text in COVERED if mode else ():  # the other mode also sorts by the texts of an IN list
            assert "Using index" in str(query(connection, f"EXPLAIN {text.format(**values)}")[-1][-1]).split("; "), text
        assert "Using index for group-by" in query(connection, "EXPLAIN SELECT DISTINCT size FROM t")[0][-1]
        assert "Using index" not in str(query(connection, "EXPLAIN SELECT note FROM t WHERE tenant = 1"))


def test_counts_and_offsets_pass_rows_that_are_too_large_for_the_row_store(server):
    expected = {
        "SELECT COUNT(*) FROM large WHERE tenant = 1 AND status = 'A'": [(2,)],
        "SELECT COUNT(*) FROM large WHERE tenant = 1 AND status >= 'a'": [(2,)],
        "SELECT id FROM large WHERE tenant = 1 AND status = 'a'": [(1,), (2,)],
        "SELECT * FROM large WHERE tenant = 1 ORDER BY status LIMIT 1 OFFSET 1": [(2, 1, "a", "")],
    }
    with server.connect(sql_mode="") as connection:
        columns = "id INT PRIMARY KEY, tenant INT, status CHAR(1), body LONGTEXT, KEY (tenant, status)"
        query(connection, f"CREATE TABLE large ({columns})")
        query(connection, "INSERT INTO large VALUES (1, 1, 'a', REPEAT('x', 1100000)), (2, 1, 'a', '')")
        for sql, rows in expected.items():
            assert query(connection, sql) == rows
            assert "rows read=2" in query(connection, f"EXPLAIN ANALYZE {sql}")[0][0], sql


def test_of_equal_strings_the_first_is_the_extreme(server):
    with server.connect() as connection:
        query(connection, "CREATE TABLE spelled (id INT PRIMARY KEY, name VARCHAR(9), KEY (name))")
        query(connection, "INSERT INTO spelled VALUES (1, 'B'), (2, 'a'), (3, 'b'), (4, 'A'), (5, NULL)")
        sql = "SELECT MIN(name), MAX(name) FROM spelled"
        assert query(connection, sql) == query(connection, in_duckdb(sql)) == [("a", "B")]


@pytest.mark.parametrize("seed", mark_seeds(range(18), default=(6, 4, 2)))
def test_results_match_duckdb_at_old_snapshots_and_with_own_writes(server, seed, monkeypatch):
    rng, statuses = random.Random(seed), STATUSES + ([], LONG, CONTROLS)[seed % 3]
    monkeypatch.setattr(store_file, "_FLUSH_INTERVAL_S", 0)
    with server.connect(sql_mode="") as writer, server.connect(sql_mode="ONLY_FULL_GROUP_BY" * (seed % 2)) as reader:
        create_table(writer, rng, ("id", "id, tenant", "id DESC")[seed // 3 % 3])
        texts = [*FEW_ROWS, *COUNTED, *COVERED, *OTHERS]
        texts = [one for one in texts if not (seed % 2 and re.search(r"size, id|[t)], note", one))]
        for turn in range(5):
            if turn == 3:
                query(writer, "ALTER TABLE t DROP KEY by_status")
                query(writer, "ALTER TABLE t ADD COLUMN more INT INVISIBLE, ADD KEY by_status (tenant, status)")
            query(reader, "START TRANSACTION WITH CONSISTENT SNAPSHOT")
            for connection in ([], [reader], [writer], [writer, reader], [])[turn]:
                write_rows(connection, rng, rng.sample(range(ROWS + 50), 150), statuses)
                query(connection, f"DELETE FROM t WHERE id % 31 = {rng.randrange(31)}")
            for text in texts:
                status = rng.choice([*statuses[-2:], "'done'", "'New'"])
                sql = text.format(tenant=rng.randrange(3), status=status, offset=rng.choice([1, 90, 300, 700]))
                # A locking read sees no old snapshot, and cut sort keys leave some queries to DuckDB.
                check_result(reader, sql, checks_spelling=turn not in (2, 3) and LONG[0] not in statuses)
            query(reader, "COMMIT")
