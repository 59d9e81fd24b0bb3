"""Test that logged schema changes keep their meaning, and that the rows which they stored stay usable."""

import json
from functools import partial

import pytest

from aurora_mysql.catalog.column_conversion import mysql_convert
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.sql.statements.ddl.rows import conversion
from tests.support.outcomes import outcomes_of

TEXT = ColumnType("text", charset="utf8mb4", collation="utf8mb4_0900_ai_ci")
LONG_KEY = f'{{"{"k" * 65536}": 1}}'


@pytest.mark.parametrize(
    ("text", "new", "stored"),
    [
        ("１２３４．５０", ColumnType("decimal", 8, 2), "1234.00"),
        ("\u3000٣", ColumnType("int"), "3"),
        ("２０２４／01／02", ColumnType("date"), "2024-01-02"),
        ("a  b", ColumnType("char", 3, charset="utf8mb4"), "a  "),
        ("a  ", ColumnType("char", 3, charset="utf8mb4"), "a"),
        ("1e300", ColumnType("float", 60, 2), "inf"),
        ("1.239", ColumnType("float", 7, 2), "1.2400000095367432"),
        ("0.125", ColumnType("double", 8, 2), "0.13"),
        ("2030.5", ColumnType("year"), "2030"),
        (".5", ColumnType("time", scale=1), "0"),
        pytest.param(LONG_KEY, ColumnType("json"), LONG_KEY, id="long key"),
    ],
)
def test_logged_call_gives_the_value_of_the_release_that_logged_it(text, new, stored):
    types = [[t.name, t.length, t.scale, t.unsigned, t.zerofill, t.values, t.charset, t.collation] for t in (TEXT, new)]
    assert mysql_convert(text, json.dumps([*types, "v", "UTC", "2024-01-01"])) == stored


def test_rows_with_infinity_or_trailing_spaces_can_be_read_and_corrected(tmp_path, monkeypatch):
    monkeypatch.setattr(conversion, "make_column_converter", partial(conversion.make_column_converter, is_logged=True))
    statements = [
        "SET sql_mode = ''",
        "CREATE TABLE t (c VARCHAR(9) PRIMARY KEY, f VARCHAR(9), n INT)",
        "INSERT INTO t VALUES ('a  b', '1e300', 0), ('b  c', '1', 0)",
        "ALTER TABLE t MODIFY c CHAR(3), MODIFY f FLOAT(60,2)",
        "UPDATE t SET n = 1",
        "SELECT LENGTH(c), f > 1e39, n FROM t ORDER BY c",
        "DELETE FROM t WHERE c LIKE 'b%'",
        "UPDATE t SET c = RTRIM(c), f = 0 WHERE c LIKE '% '",
        "SELECT c, f FROM t",
    ]
    outcomes = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert outcomes[5] == [(3, 1, 1), (3, 0, 1)]
    assert outcomes[8] == [("a", 0.0)]
