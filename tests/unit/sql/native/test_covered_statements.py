"""The documented statements run natively, with the same packets in the same order as from Python."""

from __future__ import annotations

import datetime as dt
import random
import struct
from decimal import Decimal
from itertools import product

import pymysql
import pytest

from tests.support.local_server import in_duckdb, query
from tests.support.native_twins import Literal, Twins
from tests.support.native_workload import COLLATIONS

_SCHEMA = (
    "CREATE TABLE p (id INT AUTO_INCREMENT PRIMARY KEY, k INT NOT NULL DEFAULT 0, c CHAR(9), u VARCHAR(9) UNIQUE,"
    " n DECIMAL(6,2) DEFAULT 1.5, w DATETIME DEFAULT '2020-01-01', KEY (k), KEY (w))",
    "CREATE TABLE c (a INT, b INT, p INT, PRIMARY KEY (a, b), FOREIGN KEY (p) REFERENCES p (id))",
    "CREATE TABLE s (e ENUM('z','a'), name VARCHAR(9), k INT, PRIMARY KEY (e, name), KEY (k))",
    "INSERT INTO p (k, c, u) VALUES " + ", ".join(f"({n % 4}, '{'bAa-B'[n % 5]}', 'u{n}')" for n in range(1, 31)),
    "INSERT INTO c VALUES " + ", ".join(f"({n % 3}, {n}, {1 + n * 5 % 7})" for n in range(20)),
    "INSERT INTO s VALUES ('a', '_', 1), ('z', 'B', 1), ('z', 'a', 2), ('z', '1', 1), ('z', '_', 1)",
)
_QUERIES = """
SELECT * FROM p WHERE id = 3
SELECT c FROM p WHERE id BETWEEN 2 AND 12
SELECT SUM(k), SUM(n) FROM p WHERE id BETWEEN 2 AND 12
SELECT c FROM p WHERE id BETWEEN 2 AND 12 ORDER BY c
SELECT DISTINCT c FROM p WHERE id BETWEEN 2 AND 12 ORDER BY c
SELECT id FROM p WHERE id IN (9, 2, 9, 4)
SELECT id FROM p WHERE u = 'U4'
SELECT id FROM p WHERE k = 1 ORDER BY id DESC LIMIT 2
SELECT id FROM p WHERE k BETWEEN 1 AND 2 ORDER BY k, id
SELECT id FROM p WHERE w >= '2020-01-01' ORDER BY w DESC, id DESC LIMIT 3, 4
SELECT id FROM p WHERE c LIKE 'a%' LIMIT 9
SELECT MAX(id) FROM p
SELECT c, COUNT(*), MIN(u) FROM p GROUP BY c HAVING COUNT(*) > 1
SELECT b FROM c WHERE a = 1 AND b > 4 ORDER BY b DESC LIMIT 2
SELECT * FROM s WHERE e = 'z'
SELECT * FROM s WHERE k = 1
SELECT * FROM s
SELECT p.id, b FROM p JOIN c ON c.p = p.id WHERE p.k = 1
SELECT p.id, b FROM p LEFT JOIN c ON c.p = p.id AND a = 1 WHERE k = 2
SELECT COUNT(DISTINCT k) FROM c, p WHERE a = 1 AND b >= 2 AND b < 15 AND id = p
SELECT b FROM (SELECT id FROM p WHERE id = 2) x JOIN c ON c.p = x.id
SELECT id FROM p WHERE id IN (SELECT p FROM c WHERE a = 2)
SELECT id, (SELECT MAX(b) FROM c WHERE p = id) m FROM p WHERE EXISTS (SELECT * FROM c WHERE p = id)
SELECT k FROM p WHERE id = 3 FOR UPDATE
SELECT k FROM p WHERE u = 'u4' LIMIT 21 FOR SHARE
""".strip().splitlines()
#: After a write, Python leaves these to DuckDB or to a full scan, which order ties differently.
_INDEX_SCANS = """
SELECT id FROM p WHERE k BETWEEN 1 AND 2
SELECT id FROM p WHERE k > 1
SELECT id FROM p WHERE k IN (3, 1)
SELECT id FROM p WHERE k > 1 ORDER BY k DESC
SELECT id FROM p ORDER BY k DESC LIMIT 5, 5
SELECT id FROM p WHERE c = 'a' ORDER BY k DESC LIMIT 5
SELECT b FROM c ORDER BY a DESC LIMIT 5
SELECT b FROM c WHERE a BETWEEN 1 AND 2 ORDER BY a DESC LIMIT 5
SELECT name FROM s WHERE k = 1 LIMIT 2
""".strip().splitlines()
_WRITES = """
UPDATE p SET k = k + 1, n = n * 2 - 0.25 WHERE id = 5
UPDATE p SET c = 'new  ', u = 'other' WHERE id = 6 AND k = 2
UPDATE p SET w = '2021-02-03 04:05:06.7' WHERE id IN (8, 7)
UPDATE c SET p = 9 WHERE a = 1 AND b = 4
DELETE FROM p WHERE id = 10
INSERT INTO p (id, k, u) VALUES (10, 1, 'u10')
INSERT INTO p (id, k) VALUES (0, 1), (NULL, 2)
INSERT INTO p (u, k) VALUES ('U2', 3) AS new ON DUPLICATE KEY UPDATE k = p.k + new.k
INSERT INTO c VALUES (1, 100, 2)
DELETE FROM s WHERE e = 'z' AND name = 'b'
INSERT INTO s VALUES ('z', 'É', 1)
""".strip().splitlines()
#: A statement is planned, found in the text cache, and compiled.
_WARM_UP_RUNS = 3


def runs_natively(twins: Twins, sql: str, *values: Literal, is_binary: bool = False) -> bool:
    return any(twins.compare(sql, values, is_binary=is_binary) for _ in range(_WARM_UP_RUNS + 1))


@pytest.mark.parametrize("is_binary", [False, True])
def test_queries_and_writes(twins: Twins, is_binary: bool) -> None:
    twins.set_up(*_SCHEMA)
    assert [sql for sql in _QUERIES + _INDEX_SCANS if not runs_natively(twins, sql, is_binary=is_binary)] == []
    for ending in ["ROLLBACK"] * _WARM_UP_RUNS + ["COMMIT"]:
        twins.compare("BEGIN")
        declined = [sql for sql in _WRITES + _QUERIES if not twins.compare(sql, is_binary=is_binary)]
        twins.compare(ending)
    assert declined == []
    for table in "pcs":
        twins.compare(f"CHECKSUM TABLE {table}")


def test_continued_scan_repeats_no_row_after_own_write(twins: Twins) -> None:
    rows = ", ".join(f"({number}, 1, {-number})" for number in range(1, 9))
    twins.set_up("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY (a, b))", f"INSERT INTO t VALUES {rows}")
    statements = ("INSERT INTO t VALUES (9, 2, 0)", "SELECT id FROM t WHERE id + 0 IN (1, 8) ORDER BY a LIMIT 2")
    for sql in ("BEGIN", *statements, "ROLLBACK") * (_WARM_UP_RUNS + 2):
        twins.compare(sql, is_ordered=False)


def test_each_opcode_agrees_with_its_function(twins: Twins) -> None:
    texts, counts = ("", "Ab c", "é😀z", None), (-9, -2, 0, 1, 3, 2**40, None)
    twins.set_up("CREATE TABLE f (id INT PRIMARY KEY, s TEXT, i BIGINT, n DECIMAL(5,2), x DOUBLE)")
    for number, (text, count) in enumerate(product(texts, counts)):
        twins.compare("INSERT INTO f VALUES (?, ?, ?, ?, ?)", [number, text, count, *[Decimal("1.25") - number] * 2])
    calls = (
        "ABS(i), ABS(n), ABS(x), COALESCE(i, n), COALESCE(i, x), CONCAT(s, s), CONCAT_WS(s, s, s), LEFT(s, i)",
        "RIGHT(s, i), SUBSTRING(s, i), SUBSTRING(s, i, id), LENGTH(s), CHAR_LENGTH(s), REVERSE(s), TRIM(s), HEX(s)",
        "SUBSTRING_INDEX(s, ' ', i), REPLACE(s, 'b', s), SIGN(n), ROUND(n, 1), FLOOR(x), CEIL(n), NULLIF(i, 1)",
    )
    for listed in calls:
        sql = f"SELECT {listed} FROM f WHERE id = ?"
        assert sum(twins.compare(sql, [number]) for number in range(len(texts) * len(counts))) > 10, sql
    everything = f"SELECT {', '.join(calls)}, LOWER(s), UPPER(s), LOCATE('B', s) FROM f"
    with twins.server.connect() as connection:
        assert query(connection, everything) == query(connection, in_duckdb(everything))


def test_collation_keys_and_order(twins: Twins) -> None:
    rng, ascii_chars = random.Random(1), list(map(chr, range(32, 127)))
    for collation in COLLATIONS:
        is_ascii = "_as_" in collation or collation.startswith("latin1")
        chars = ascii_chars if is_ascii else ascii_chars + list("àÉñöØßæŒłđİıσςΩёЖйЯ") * 3
        texts = chars + ["".join(rng.choices(chars, k=2)) + rng.choice(["", " "]) for _ in range(100)]
        twins.set_up(
            f"CREATE TABLE {collation} (id INT AUTO_INCREMENT PRIMARY KEY, s VARCHAR(9), KEY (s)) COLLATE {collation}"
        )
        twins.compare(f"INSERT INTO {collation} (s) VALUES {', '.join(['(?)'] * len(texts))}", texts)
        assert runs_natively(twins, f"SELECT id FROM {collation} ORDER BY s, id"), collation
        lookups = [
            twins.compare(f"SELECT id FROM {collation} WHERE s = ?", [text], is_binary=True) for text in texts[-40:]
        ]
        assert all(lookups[_WARM_UP_RUNS:]), collation


def test_floats_and_documents_are_sent_alike(twins: Twins) -> None:
    rng = random.Random(2)
    numbers = [0.0, 2.0**-25, 1e15, 1e14, 1e-15, 1e-16, 123456789012345680.0, 1234565.0]
    numbers += [rng.uniform(-9, 9) * 10.0 ** rng.randint(-20, 20) for _ in range(100)]
    numbers += [struct.unpack("f", struct.pack("f", number))[0] for number in numbers]
    rows = ", ".join(f"({number:.17e}, {number:.17e}, '[1, \"é\"]')" for number in numbers)
    twins.set_up("CREATE TABLE f (x DOUBLE, y FLOAT, j JSON)", f"INSERT INTO f VALUES {rows}")
    assert runs_natively(twins, "SELECT * FROM f") and runs_natively(twins, "SELECT * FROM f", is_binary=True)


def test_current_timestamp(twins: Twins) -> None:
    twins.set_up(
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, k INT, a DATETIME, b DATETIME DEFAULT CURRENT_TIMESTAMP,"
        " c TIMESTAMP(6) DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6))"
    )
    start = dt.datetime.now(dt.UTC).replace(tzinfo=None)
    assert runs_natively(twins, "INSERT INTO t (k, a) VALUES (1, NOW())")
    with twins.server.connect() as connection:
        ((last, a, b, created),) = query(connection, "SELECT id, a, b, c FROM t ORDER BY id DESC LIMIT 1")
        assert a == b == created.replace(microsecond=0) and created >= start
        for value, is_changed in (1, False), (2, True):
            assert runs_natively(twins, "UPDATE t SET k = ? WHERE id = ?", value, last)
            assert (query(connection, f"SELECT c FROM t WHERE id = {last}")[0][0] > created) == is_changed


def test_unusual_statements_are_left_to_python(twins: Twins) -> None:
    twins.set_up(*_SCHEMA, "SET sql_mode = ''", "UPDATE p SET w = '2019-00-15' WHERE id = 9")
    for sql in (
        "SELECT w + INTERVAL 1 DAY FROM p WHERE id = 9",
        "SELECT COUNT(*) FROM p a, p b, p c",
        "SELECT k DIV (k - k) FROM p WHERE id = 1",
        "SELECT (SELECT id FROM p) FROM c",
        "UPDATE p SET c = 'much too long' WHERE id = 1",
        "INSERT INTO c VALUES (7, 7, 999)",
        "INSERT INTO p (u) VALUES ('same'), ('SAME')",
        "DELETE FROM p WHERE id = 1",
    ):
        assert not runs_natively(twins, sql), sql


def test_absent_key_needs_no_python(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    assert runs_natively(twins, "DELETE FROM p WHERE id = 99")
    twins.compare("BEGIN")
    assert twins.compare("DELETE FROM p WHERE id = 99")


def test_writes_lock_their_rows_and_parents(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    statements = ("ROLLBACK", "BEGIN", "INSERT INTO c VALUES (5, 5, 2)", "UPDATE p SET k = 9 WHERE u = 'u3'")
    assert all([twins.compare(sql) for sql in statements * (_WARM_UP_RUNS + 2)][-2:])
    with twins.server.connect() as other:
        assert query(other, "SELECT id FROM p WHERE id = 2 FOR SHARE NOWAIT")
        for locked in ("p WHERE id = 2 FOR UPDATE", "p WHERE id = 3 FOR SHARE", "c WHERE a = 5 AND b = 5 FOR SHARE"):
            with pytest.raises(pymysql.OperationalError, match="3572"):
                query(other, f"SELECT * FROM {locked} NOWAIT")


def test_savepoints_with_new_names_need_no_python(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    for number in range(_WARM_UP_RUNS + 2):
        steps = ["BEGIN", f"SAVEPOINT a{number}", "UPDATE p SET k = k + 1 WHERE id = 1", f"SAVEPOINT B{number}"]
        steps += [f"SAVEPOINT `c_{number}`", f"RELEASE SAVEPOINT b{number}"]
        ran_natively = [twins.compare(sql) for sql in steps]
        for sql in (
            f"RELEASE SAVEPOINT c_{number}",
            f"ROLLBACK TO A{number}",
            "SELECT k FROM p WHERE id = 1",
            "COMMIT",
        ):
            twins.compare(sql)
    assert all(ran_natively)


def test_long_string_needs_no_python(twins: Twins) -> None:
    twins.set_up("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, body TEXT)")
    assert runs_natively(twins, "INSERT INTO t (body) VALUES (?)", "it's " * 2000)
    assert runs_natively(twins, "UPDATE t SET body = ? WHERE id = ?", "é" * 9000, 1)
    twins.compare("SELECT * FROM t")


def test_cascades_and_generated_columns_need_no_python(twins: Twins) -> None:
    twins.set_up(
        "CREATE TABLE a (id INT PRIMARY KEY, n INT, twice INT AS (n * 2), CHECK (n >= 0))",
        "CREATE TABLE b (id INT PRIMARY KEY, a INT,"
        " FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE ON UPDATE CASCADE)",
    )
    steps = ("REPLACE INTO a (id, n) VALUES (1, 5)", "INSERT INTO b VALUES (1, 1)", "UPDATE a SET id = 2 WHERE n = 5")
    steps += ("SELECT * FROM a JOIN b ON a = a.id", "DELETE FROM a WHERE id > 1", "SELECT * FROM b")
    assert all([twins.compare(sql) for sql in steps * (_WARM_UP_RUNS + 2)][-len(steps) :])


def test_core_calls_pure_python_functions(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    assert runs_natively(twins, "SELECT MD5(u), CRC32(c), SOUNDEX(NULL) FROM p WHERE id = ?", 2)
    assert runs_natively(twins, "UPDATE p SET k = CRC32(?) % 100 WHERE id = 2", "text")
    assert not runs_natively(twins, "SELECT COT(k - k) FROM p WHERE id = 2"), "Python reports the error"


def test_hexadecimal_cells_need_no_python(twins: Twins) -> None:
    twins.set_up("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a INT, b VARBINARY(4), s VARCHAR(4), n INT)")
    literals = ("x'4142'", "x'41'", "0x43", "x'4a4B'", "0x141", "x''", "x'ff'", "x'4142434445'")
    for columns in ("b", "s", "n"):
        natives = [twins.compare(f"INSERT INTO t (a, {columns}) VALUES (NULL, {literal})") for literal in literals]
        assert all(natives[2:5]) or columns != "b"
    twins.compare("SELECT a, b, s, n FROM t")
    with twins.server.connect() as connection:
        assert query(connection, "SELECT HEX(b) FROM t WHERE id BETWEEN 3 AND 6") == [
            ("43",),
            ("4A4B",),
            ("0141",),
            ("",),
        ]
        assert query(connection, "SELECT n FROM t WHERE n > 0 LIMIT 3") == [(0x4142,), (0x41,), (0x43,)]


@pytest.mark.parametrize("is_binary", [False, True])
def test_an_assignment_runs_in_the_core_with_literals_of_every_size(twins, is_binary):
    table = f"balance{is_binary:d}"
    twins.set_up(f"CREATE TABLE {table} (id INT PRIMARY KEY, n INT, d DECIMAL(12, 2))")
    twins.set_up(f"INSERT INTO {table} VALUES (1, 0, 0)")
    sql = f"UPDATE {table} SET n = n + ?, d = d + ? WHERE id = 1"
    amounts = [(1, Decimal("0.5")), (10, Decimal("12.34")), (300, Decimal("5678.9"))]
    rounds = [[twins.compare(sql, values, is_binary=is_binary) for values in amounts] for _ in range(4)]
    assert rounds[-1] == [True] * len(amounts)
    twins.compare(f"SELECT * FROM {table}")
