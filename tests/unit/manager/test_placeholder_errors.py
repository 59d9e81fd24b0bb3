"""A syntax error of a prepared statement quotes only text that the client has sent."""

from __future__ import annotations

import pymysql
import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.manager.services.data_api.placeholders import bind_parameters, restore_placeholders
from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="module")
def connection(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("placeholders")) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY)")
        yield connection


@pytest.mark.parametrize(
    ("sql", "prepared_near", "near", "line"),
    [
        ("SHOW TABLES LIKE :p", "?", ":p", 1),
        ("show  columns\nfrom t like :pattern", "?", ":pattern", 2),
        ("SHOW TABLES FROM :p LIKE  'a?'", "? LIKE  'a?'", ":p LIKE  'a?'", 1),
        ("DESCRIBE :p", "?", ":p", 1),
        ("SELECT :pattern, :p FROM t x y, :p", "y, ?", "y, :p", 1),
    ],
)
def test_a_misplaced_placeholder_is_quoted_as_written(connection, sql, prepared_near, near, line):
    text, _ = bind_parameters(sql, [])
    with pytest.raises(pymysql.ProgrammingError) as caught:
        query(connection, f"PREPARE s FROM {connection.escape(text)}")
    code, message = caught.value.args
    assert code == 1064 and message.endswith(f"near '{prepared_near}' at line {line}")
    assert restore_placeholders(MySQLError(code, "42000", message), sql).message.endswith(
        f"near '{near}' at line {line}"
    )
