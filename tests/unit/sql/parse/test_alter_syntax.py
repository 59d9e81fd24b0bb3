"""Test the syntax errors of ALTER TABLE."""

from __future__ import annotations

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.ddl.alter import parse_alter_table
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor


def test_alter_index_requires_a_visibility() -> None:
    with pytest.raises(MySQLError) as caught:
        parse_alter_table(TokenCursor.from_sql("t ALTER INDEX i"))
    assert caught.value.errno == 1064
