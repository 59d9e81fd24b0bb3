"""Test which statements the classifier allows on a reader."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Catalog, View
from aurora_mysql.catalog.stored_programs import Routine
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.classifier import Access, Classifier


def make_function(name, body):
    return ("d", "FUNCTION", name), Routine("d", name, "FUNCTION", "", body, "int")


CATALOG = Catalog(
    views={("d", "my view"): View("d", "my view", "select outer_write() AS n"), ("d", "v"): View("d", "v", "select 1")},
    routines=dict(
        [
            make_function("pure", "RETURN replace('update', 'a', 'b') + pure()"),
            make_function("writes", "BEGIN INSERT INTO t VALUES (1); RETURN 1; END"),
            make_function("outer_write", "RETURN `WRITES`()"),
        ]
    ),
)
CASES = {
    Access.READ: [
        "SELECT * FROM v WHERE note = 'for update' /* delete */",
        "(SELECT `update`, share, REPLACE(a, 'b', 'c'), INSERT('a', 1, 1, 'b') FROM t) UNION TABLE u",
        "SELECT pure(), @@aurora_server_id, @@global.innodb_read_only, @@sql_mode, @a := 1",
        "SELECT 1; SELECT 2",
        "EXECUTE reads",
    ],
    Access.INSTANCE_READ: [
        "SELECT * FROM `information_schema`.processlist",
        "SELECT @@GLOBAL.sql_mode",
        "SELECT @@max_connections",
        "SELECT @@read_only",
        "SHOW CREATE TABLE t",
        "SET @a = (SELECT 1)",
        "SET ROLE r",
    ],
    Access.WRITE: [
        "SELECT * FROM t FOR UPDATE",
        "SELECT * FROM t /*!80000 FOR SHARE */",
        "SELECT 1 /* ' */ FOR UPDATE /* ' */",
        "WITH c AS (SELECT 1) DELETE FROM t",
        "SELECT 1 INTO OUTFILE 'f'",
        "SELECT Get_Lock('a', 1)",
        "SELECT * FROM `my view`",
        "SET @a = d.writes()",
        "SET @@persist.max_connections = 5",
        "SET PASSWORD = 'x'",
        "SELECT 1; DELETE FROM t",
        "SET autocommit = 0; SELECT 1",
        "START TRANSACTION READ WRITE",
        "ROLLBACK TO s",
        "EXECUTE unknown",
        "CALL p()",
        "SELECT 'unterminated",
        "SELECT " + "1, " * 5000 + "writes()",
    ],
    Access.LOCAL: ["SET NAMES utf8mb4", "SET GLOBAL max_connections = 5", "KILL 5"],
    Access.BEGIN: ["BEGIN", "START TRANSACTION WITH CONSISTENT SNAPSHOT"],
    Access.BEGIN_READ_ONLY: ["start transaction read only"],
    Access.END: ["COMMIT", "ROLLBACK AND CHAIN"],
}


def classify(classifier, catalog, sql):
    ctx = SessionContext(1, User("u"), database="d")
    ctx.prepared_sql["reads"] = ctx.make_source("SELECT ?")
    return asyncio.run(classifier.classify(catalog, ctx, ctx.make_source(sql)))


@pytest.mark.parametrize("access", list(CASES), ids=lambda access: access.name)
def test_statements_are_classified(access):
    classifier = Classifier()
    assert classify(classifier, CATALOG, "SELECT 1 /* 'x' */") is Access.READ  # it resembles a locking read above
    assert [sql[:60] for sql in CASES[access] if classify(classifier, CATALOG, sql) is not access] == []


def test_a_changed_function_is_noticed():
    classifier = Classifier()
    assert classify(classifier, CATALOG, "SELECT pure()") is Access.READ
    changed = replace(CATALOG, routines=dict([make_function("pure", "BEGIN DELETE FROM t; RETURN 1; END")]))
    assert classify(classifier, changed, "SELECT pure()") is Access.WRITE
