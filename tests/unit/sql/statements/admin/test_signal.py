"""Test SIGNAL, RESIGNAL and GET DIAGNOSTICS outside a stored program."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


def test_a_compound_statement_with_a_keyword_as_its_label_is_a_syntax_error(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as connection:
        for sql in ("get: begin end", "get: begin select 1; end", "get: loop leave get; end loop"):
            with pytest.raises(pymysql.MySQLError) as raised:
                query(connection, sql)
            assert raised.value.args[0] == 1064, sql
