"""Test that LOAD DATA and long INSERTs read numbers, dates and documents as MySQL does, however many rows they have."""

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="module")
def connection(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("loaded")) as server, server.connect(local_infile=True) as connection:
        query(connection, "SET GLOBAL local_infile = 1")
        yield connection


def load(connection, path, kind, fields):
    path.write_bytes("".join(f"{number}\t{field}\n" for number, field in enumerate(fields)).encode())
    query(connection, "DROP TABLE IF EXISTS t")
    query(connection, f"CREATE TABLE t (id INT PRIMARY KEY, v {kind})")
    query(connection, f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE t")


@pytest.mark.parametrize("other_rows", [0, 300])
@pytest.mark.parametrize(
    ("kind", "usual", "field", "stored", "errno"),
    [
        ("DECIMAL(8,2)", "1.5", "１２３４．５０", "0.00", 1366),
        ("INT", "1", "1٢3", "1", 1265),
        ("DOUBLE", "1.5", "\u30007", "0", 1265),
        ("DATE", "2024-01-01", "２０２４-01-02", "0000-00-00", 1265),
        ("DATE", "2024-01-01", "2024/01/02", "2024-01-02", 4095),
        ("DATE", "2024-01-01", "2024-01-02 ", "2024-01-02", 4096),
        ("DATE", "2024-01-01", "2024-01-02\r", "2024-01-02", 4095),
        ("DATETIME", "2024-01-01 00:00:00", "2024-01-02 10:11:12\r", "2024-01-02 10:11:12", 4096),
        ("DATETIME", "2024-01-01 00:00:00", "2024-01-02-10:11:12", "2024-01-02 10:11:12", 4095),
        ("DATETIME", "2024-01-01 00:00:00", "2024-01-02 10:11-12", "2024-01-02 10:11:12", 4095),
        ("CHAR(3)", "abc", "a  b", "a", 1265),
        ("FLOAT(60,2)", "1", "1e300", "340282346638528860000000000000000000000.00", 1264),
    ],
)
def test_unusual_field_is_stored_with_a_warning(connection, tmp_path, other_rows, kind, usual, field, stored, errno):
    fields = [field, *[usual] * other_rows]

    def check():
        assert [warning[1] for warning in query(connection, "SHOW WARNINGS")] == [errno]
        assert query(connection, "SELECT CONCAT(v) FROM t WHERE id = 0") == [(stored,)]

    load(connection, tmp_path / "rows", kind, fields)
    check()
    query(connection, "DELETE FROM t")
    rows = ", ".join(f"({number}, '{value}')" for number, value in enumerate(fields))
    query(connection, f"INSERT IGNORE INTO t VALUES {rows}")
    check()


@pytest.mark.parametrize("other_rows", [0, 300])
def test_long_json_key_is_refused(connection, tmp_path, other_rows):
    with pytest.raises(pymysql.MySQLError) as raised:
        load(connection, tmp_path / "rows", "JSON", [*["{}"] * other_rows, f'{{"{"k" * 65536}": 1}}'])
    assert raised.value.args[0] == 3151
    assert query(connection, "SELECT COUNT(*) FROM t") == [(0,)]
