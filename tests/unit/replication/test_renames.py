"""Test what a replica runs for a rename of which only one name is replicated."""

from __future__ import annotations

import pytest

from aurora_mysql.catalog.model import Catalog, View
from aurora_mysql.errors import MySQLError
from aurora_mysql.replication.replica.statement_scope import StatementScope
from aurora_mysql.sql.context.replica_control import Filters
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

FILTERS = Filters(wild_do_table=["m.%"], ignore_table=["m.old"])
CATALOG = Catalog(views={("m", "v"): View("m", "v", "SELECT 1"), ("o", "here"): View("o", "here", "SELECT 1")})


def translate(sql):
    scope = StatementScope(TokenCursor.from_sql(sql), "m", FILTERS, CATALOG)
    return [text.replace("`", "") for text in scope.select_sql()]


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("RENAME TABLE m.t TO o.t", ["DROP TABLE IF EXISTS m.t"]),
        ("ALTER TABLE t ADD a INT, RENAME TO o.t", ["DROP TABLE IF EXISTS m.t"]),
        ("RENAME TABLE v TO old", ["DROP VIEW IF EXISTS m.v"]),
        ("RENAME TABLE t TO u, u TO o.u", ["DROP TABLE IF EXISTS m.t"]),
        ("RENAME TABLE t TO old, new TO t", ["DROP TABLE IF EXISTS m.t", "RENAME TABLE m.new TO m.t"]),
        (
            "RENAME TABLE a TO o.x, b TO a, o.x TO b",
            ["RENAME TABLE m.a TO m.aurora_rename_0, m.b TO m.a, m.aurora_rename_0 TO m.b"],
        ),
        ("RENAME TABLE o.a TO o.b, a TO b", ["RENAME TABLE m.a TO m.b"]),
        ("RENAME TABLE o.here TO t", ["RENAME TABLE o.here TO m.t"]),
        ("RENAME TABLE o.a TO t, t TO o.b", []),
        ("RENAME TABLE a TO b", ["RENAME TABLE a TO b"]),
        ("ALTER TABLE t RENAME COLUMN a TO old", ["ALTER TABLE t RENAME COLUMN a TO old"]),
        ("ALTER EVENT e RENAME TO o.e", ["DROP EVENT IF EXISTS m.e"]),
        ("ALTER EVENT e DO ALTER TABLE t RENAME TO o.t", ["ALTER EVENT e DO ALTER TABLE t RENAME TO o.t"]),
    ],
)
def test_only_the_replicated_names_remain(sql, expected):
    assert translate(sql) == expected


@pytest.mark.parametrize(
    "sql", ["RENAME TABLE o.t TO m.t", "ALTER TABLE old RENAME t", "RENAME TABLE t TO o.t, o.new TO t"]
)
def test_a_table_whose_rows_are_missing_is_not_renamed_into_the_selection(sql):
    with pytest.raises(MySQLError, match="its rows were not replicated") as caught:
        translate(sql)
    assert caught.value.errno == 1146
