"""Test which lost commands a front may send again."""

from __future__ import annotations

import pytest

from aurora_mysql.core._native import SharedState, ends_lost_transaction, is_worth_reader, may_commit
from aurora_mysql.session.routing.commands import get_text


@pytest.mark.parametrize(
    ("sql", "in_autocommit", "without_autocommit", "in_transaction"),
    [
        ("/* app */ INSERT INTO t VALUES (1);", True, False, False),
        ("SELECT f()", True, False, False),
        ("UPDATE t SET a = 1; COMMIT", True, True, True),
        ("COMMIT", False, False, True),
        ("BEGIN", False, False, True),
        ("ROLLBACK", False, False, False),
        ("SET autocommit = 1", False, False, True),
        ("SET @a = f()", True, True, True),
        ("SET PERSIST max_connections = 5", True, True, True),
        ("SET @a = '" + "x" * 5000 + "', @b = f()", True, True, True),
        ("/*!40000 DROP TABLE t */ ", True, True, True),
        ("CALL p()", True, True, True),
        ("EXECUTE s", True, True, True),
        ("SHOW TABLES", False, False, False),
    ],
    ids=lambda value: str(value)[:30],
)
def test_commands_that_may_commit(sql, in_autocommit, without_autocommit, in_transaction):
    payload = b"\x03" + sql.encode()
    text = get_text(payload, lambda _: None)
    states = ((True, False), (False, False), (True, True))
    risks = [may_commit(payload, text, autocommit=autocommit, in_transaction=is_open) for autocommit, is_open in states]
    assert risks == [in_autocommit, without_autocommit, in_transaction]


@pytest.mark.parametrize(
    ("sql", "is_read"),
    [
        ("  /* a */ -- b\n # c\n sElEcT 1", True),
        ("(SELECT 1)", True),
        ("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ  ONLY", True),
        ("START TRANSACTION READ WRITE", False),
        ("/*!50000 DELETE */ SELECT", False),
        ("/* SELECT", False),
        ("selection", False),
        ("", False),
    ],
)
def test_commands_that_a_reader_is_offered(sql, is_read):
    assert SharedState().may_be_read(b"\x03" + sql.encode(), None, None) == is_read


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT a FROM t", True),
        ("select @@aurora_server_id, @@innodb_read_only", True),
        ("SELECT SLEEP (1)", True),
        ("WITH a AS (SELECT 1) TABLE a", True),
        ("SELECT 1", False),
        ("select @@version_comment limit 1", False),
        ("SELECT @@SESSION.sql_mode, VERSION(), DATABASE(), LAST_INSERT_ID()", False),
        ("SELECT a FROM t FOR UPDATE", False),
        ("SELECT * FROM INFORMATION_SCHEMA.TABLES", False),
    ],
)
def test_queries_that_open_a_session_on_a_reader(sql, expected):
    assert is_worth_reader(sql.encode()) == expected


def test_commands_that_accept_a_lost_transaction():
    assert all(map(ends_lost_transaction, (b"ROLLBACK", b"rollback work ;\0", b"XA COMMIT 'a'", b"xa  rollback 'a'")))
    assert not any(map(ends_lost_transaction, (b"ROLLBACK TO a", b"COMMIT", b"XA END 'a'", b"")))
