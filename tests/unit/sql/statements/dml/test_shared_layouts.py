"""Test that the plans of a table share the description of its keys only while its foreign keys stay the same."""

from __future__ import annotations

import pymysql
import pytest

from aurora_mysql.sql.statements.row_writer.description import Layout
from tests.support.local_server import query, run_local_server


def test_a_layout_is_shared_until_a_child_is_added(tmp_path, monkeypatch):
    described, describe = [], Layout.__init__

    def record(layout, writer, *arguments):
        described.append(writer.table.name)
        describe(layout, writer, *arguments)

    monkeypatch.setattr(Layout, "__init__", record)
    with run_local_server(tmp_path) as local, local.connect() as client:
        query(client, "CREATE TABLE d.parent (id INT PRIMARY KEY, n INT)")
        query(client, "INSERT INTO d.parent VALUES (1, 1), (2, 2)")
        query(client, "UPDATE d.parent SET n = n + 1")
        query(client, "DELETE FROM d.parent WHERE id = 2")
        assert described.count("parent") == 1
        query(client, "CREATE TABLE d.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES d.parent (id))")
        query(client, "INSERT INTO d.child VALUES (1)")
        with pytest.raises(pymysql.IntegrityError, match="1451"):
            query(client, "DELETE FROM d.parent WHERE n > 0")
