"""Test that the spelling of DuckDB's SQL doesn't decide whether the row executor computes a call by itself."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.calls import IMPLICIT_SQL, lowers_call
from aurora_mysql.sql.lower.rows import rules
from tests.support.query_session import QuerySession
from tests.support.schema_session import with_session


def parenthesize(write_sql):
    return lambda *arguments: f"({write_sql(*arguments)})"


def respell_parameters(monkeypatch):
    monkeypatch.setattr(Builder, "param", parenthesize(Builder.param))


def respell_spatial_calls(monkeypatch):
    monkeypatch.setitem(lowers_call, "st_x", parenthesize(lowers_call["st_x"]))


def respell_implicit_arguments(monkeypatch):
    for one in FUNCTIONS["maketime"].implicit:
        monkeypatch.setitem(IMPLICIT_SQL, one, parenthesize(IMPLICIT_SQL[one]))


@pytest.mark.parametrize(
    ("respell", "call"),
    [
        (respell_parameters, "CONNECTION_ID()"),
        (respell_parameters, "LAST_INSERT_ID()"),
        (respell_parameters, "@number"),
        (respell_spatial_calls, "ST_X(POINT(1, 2))"),
        (respell_implicit_arguments, "MAKETIME(1, 2, 3)"),
    ],
)
def test_respelled_sql_sends_no_call_to_duckdb(tmp_path, monkeypatch, respell, call):
    nodes_for_duckdb = []

    async def work(schema):
        respell(monkeypatch)
        make_call = rules.make_duckdb_call
        monkeypatch.setattr(rules, "make_duckdb_call", lambda e: nodes_for_duckdb.append(e) or make_call(e))
        session = QuerySession(schema)
        session.ctx.user_variables["number"] = 1
        session.plan(f"SELECT {call}")
        assert nodes_for_duckdb == []
        session.plan("SELECT CAST(1 AS BINARY(5000))")  # the control: the row executor has no rule for this call
        assert len(nodes_for_duckdb) == 1

    with_session(tmp_path, work)
