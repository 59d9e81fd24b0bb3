"""Test that the text of SHOW CREATE TABLE creates a table with the same defaults."""

import pytest

from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="module")
def connection(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("restored")) as server, server.connect() as connection:
        yield connection


@pytest.mark.parametrize(
    ("column", "stored"),
    [
        ("BLOB DEFAULT (x'')", ""),
        ("BLOB DEFAULT (_binary x'')", ""),
        ("BLOB DEFAULT (_utf8mb4 x'41')", "41"),
        ("BLOB DEFAULT (_binary b'1000001')", "41"),
        ("BLOB DEFAULT (CAST('a' AS BINARY(2)))", "6100"),
        ("BLOB DEFAULT (CAST('abc' AS CHAR(4) CHARACTER SET binary))", "61626300"),
        ("INT DEFAULT ('%' LIKE '!%' ESCAPE '!')", "1"),
        ("INT DEFAULT ('a' NOT LIKE 'b' ESCAPE '')", "1"),
        ("VARBINARY(4) DEFAULT b'1'", "01"),
        ("VARCHAR(4) DEFAULT b''", ""),
        ("BINARY(3) DEFAULT 0b0000000001000001", "004100"),
    ],
)
def test_printed_default_gives_the_same_value(connection, column, stored):
    definition = f"CREATE TABLE t (v {column})"
    for _ in range(2):
        query(connection, "DROP TABLE IF EXISTS t")
        query(connection, definition)
        query(connection, "INSERT INTO t () VALUES ()")
        assert query(connection, "SELECT HEX(v) FROM t") == [(stored,)], definition
        ((_, definition),) = query(connection, "SHOW CREATE TABLE t")


def test_view_with_an_introduced_hexadecimal_literal_is_restored(connection):
    query(connection, "CREATE VIEW v AS SELECT _binary x'41' AS a")
    definition = query(connection, "SHOW CREATE VIEW v")[0][1]
    query(connection, "DROP VIEW v")
    query(connection, definition)
    assert query(connection, "SELECT a FROM v") == [(b"A",)]
