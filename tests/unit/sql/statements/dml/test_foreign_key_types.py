"""Test foreign keys on columns whose values DuckDB stores in another form than rows have them."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import query, run_local_server

#: A column type, and three values.
CASES = [
    ("DECIMAL(50,2)", ("1.5", "-" + "9" * 48 + ".25", "0")),
    ("DECIMAL(65,30)", ("1e-30", "2", "3.25")),
    ("DECIMAL(65,0)", ("9" * 65, "100", "7")),
    ("DECIMAL(38,2)", ("1.5", "9" * 36 + ".25", "0")),
    ("TIME(3)", ("'-100:00:00.5'", "'01:02:03'", "'00:00:00'")),
    ("FLOAT", ("0.1", "1e30", "3")),
]


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as local, local.connect() as connection:
        yield connection


def find_error(client, sql):
    with pytest.raises(pymysql.MySQLError) as caught:
        query(client, sql)
    return caught.value.args[0]


@pytest.mark.parametrize("key", ["UNIQUE", "PRIMARY KEY"])
@pytest.mark.parametrize(("kind", "values"), CASES, ids=[case[0] for case in CASES])
def test_foreign_key_checks_and_cascades(client, key, kind, values):
    first, second, third = values
    query(client, "DROP TABLE IF EXISTS c, p")
    query(client, f"CREATE TABLE p (n INT, k {kind} {key})")
    query(client, f"CREATE TABLE c (id INT PRIMARY KEY, k {kind}, FOREIGN KEY (k) REFERENCES p (k) ON UPDATE CASCADE)")
    query(client, f"INSERT INTO p VALUES (1, {first}), (2, {second})")
    for number in range(3):  # the later executions have a compiled plan
        query(client, f"INSERT INTO c VALUES ({2 * number}, {first}), ({2 * number + 1}, {second})")
        assert find_error(client, f"INSERT INTO c VALUES (9, {third})") == 1452
        assert find_error(client, "DELETE FROM p WHERE n = 1") == 1451
    query(client, f"UPDATE p SET k = {third} WHERE n = 1")
    assert query(client, "SELECT n, COUNT(*) FROM c JOIN p USING (k) GROUP BY n ORDER BY n") == [(1, 3), (2, 3)]
    query(client, "DELETE FROM c WHERE id % 2 = 0")
    query(client, "DELETE FROM p WHERE n = 1")
