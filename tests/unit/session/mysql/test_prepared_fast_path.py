"""Test which prepared statements use the fast path."""

from __future__ import annotations

import struct
from types import SimpleNamespace
from typing import Any

import pytest

from aurora_mysql.session.mysql.replies import Replies
from aurora_mysql.session.mysql.statement_state import Statement
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.syntax.statement import split


@pytest.mark.parametrize("sql", ["BEGIN", "COMMIT", "SELECT k FROM t WHERE id = 7"])
def test_statements_without_parameters_use_the_fast_path(monkeypatch: pytest.MonkeyPatch, sql: str) -> None:
    """Clients never send parameter types for such statements."""
    table = SimpleNamespace(of_prepared=lambda ctx, prepared, kinds: "reply", executions={}, keep=lambda *_: None)
    monkeypatch.setattr(Replies, "_table", lambda self, *, binary: table)
    replies = Replies.__new__(Replies)
    handler: Any = SimpleNamespace(password_expired=False, ctx=SimpleNamespace(database="d"))
    replies._handler = handler
    parsed = split(sql)[0]
    statement = Statement(Prepared(StatementSource(sql, "d", ""), parsed, 0), sql, 0)
    replies.learn(statement, ())
    assert statement.fast_path is not None and statement.fast_path.reply == "reply"
    wanted = [value for _, value in parsed.literals.values()]
    params = statement.fast_path.params(b"\x17" + struct.pack("<IBI", 1, 0, 1))
    assert params is not None and list(statement.fast_path.merge(params)) == wanted
