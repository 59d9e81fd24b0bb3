"""Test that a table stays writable if its definition has a regular expression that only earlier releases accepted."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


def test_patterns_that_icu_refuses_keep_their_meaning(tmp_path: Path) -> None:
    with run_local_server(tmp_path) as server, server.connect() as connection:
        run = partial(query, connection)
        run(
            "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(20), CHECK (s REGEXP '^{a'), CHECK (REGEXP_LIKE(s, '')),"
            " CHECK (s NOT REGEXP 'b{,2}z'), digits VARCHAR(20) AS (REGEXP_SUBSTR(s, '(?P<n>[0-9]+)')) STORED,"
            " price VARCHAR(20) AS (REGEXP_REPLACE(s, 'a', '$')), at INT DEFAULT (REGEXP_INSTR(s, '}')))"
        )
        run("INSERT INTO t (id, s) VALUES (1, '{A12}'), (2, '{a3')")
        run("UPDATE t SET s = '{a45' WHERE id = 2")
        run("ALTER TABLE t MODIFY s VARCHAR(19)")
        assert run("SELECT digits, price, at FROM t ORDER BY id") == [("12", "{$12}", 5), ("45", "{$45", 0)]
        for value in ("a", "{az"):
            with pytest.raises(pymysql.MySQLError, match="3819"):
                run(f"INSERT INTO t (id, s) VALUES (3, '{value}')")
        with pytest.raises(pymysql.MySQLError, match="3688"):
            run("SELECT s REGEXP '{a' FROM t")
