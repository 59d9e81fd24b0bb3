"""Test that compiled statements survive the changes of the catalog that don't concern them, and no others."""

import pymysql
import pytest

from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import count_native, use_core_at_once

READ = "SELECT * FROM items WHERE id = 1"


@pytest.fixture
def server(tmp_path, monkeypatch):
    use_core_at_once(monkeypatch, "worker")
    with run_local_server(tmp_path) as running, running.connect() as session:
        for name in ("items", "others"):
            query(session, f"CREATE TABLE {name} (id INT AUTO_INCREMENT PRIMARY KEY, n INT)")
            query(session, f"INSERT INTO {name} VALUES (1, 5), (100, 0)")
        query(session, in_duckdb("SELECT STDDEV(n) FROM items"))  # the applier's statistics are part of a plan's key
        yield running


def is_native(server, session, sql):
    before = count_native(server)
    query(session, sql)
    return count_native(server) > before


def warm_up(server, session, sql=READ):
    assert any(is_native(server, session, sql) for _ in range(5))


def test_unrelated_changes_keep_a_statement_compiled(server):
    with server.connect() as session, server.connect() as other:
        warm_up(server, session)
        for change in (
            "ALTER TABLE others ADD m INT",
            "CREATE USER ann",
            "GRANT SELECT ON *.* TO ann",
            "CREATE VIEW shown AS SELECT n FROM others",
            "CREATE TRIGGER fires BEFORE DELETE ON others FOR EACH ROW SET @a = 1",
        ):
            query(other, change)
            assert is_native(server, session, READ), change
        query(other, "ALTER TABLE items ADD m INT DEFAULT 7")
        assert query(session, READ) == [(1, 5, 7)]


@pytest.mark.parametrize(
    "change", ["REVOKE SELECT ON items FROM reading", "REVOKE reading FROM ann", "DROP ROLE reading"]
)
def test_a_lost_privilege_ends_a_compiled_statement(server, change):
    with server.connect() as admin:
        query(admin, "CREATE ROLE reading")
        query(admin, "CREATE USER ann IDENTIFIED BY 'password' DEFAULT ROLE reading")
        query(admin, "GRANT SELECT ON items TO reading")
        query(admin, "GRANT SELECT ON others TO ann")
        with server.connect(user="ann", password="password") as session:
            warm_up(server, session)
            query(admin, change)
            with pytest.raises(pymysql.OperationalError, match="1142"):
                query(session, READ)


def test_a_new_foreign_key_or_trigger_applies_to_a_compiled_write(server):
    with server.connect() as session:
        warm_up(server, session, "UPDATE items SET n = n + 1 WHERE id = 1")
        query(session, "CREATE TRIGGER fires BEFORE UPDATE ON items FOR EACH ROW SET NEW.n = -1")
        query(session, "UPDATE items SET n = n + 1 WHERE id = 1")
        assert query(session, READ) == [(1, -1)]
        query(session, "INSERT INTO others VALUES (2, 0), (3, 0), (4, 0), (5, 0)")
        assert any(is_native(server, session, f"DELETE FROM others WHERE id = {key}") for key in range(2, 6))
        query(session, "ALTER TABLE items ADD FOREIGN KEY (id) REFERENCES others (id)")
        with pytest.raises(pymysql.IntegrityError, match="1451"):
            query(session, "DELETE FROM others WHERE id = 1")


def test_inserts_below_the_counter_are_native_after_a_schema_change(server):
    with server.connect() as session:
        query(session, "ALTER TABLE items ADD m INT")
        assert any(is_native(server, session, f"INSERT INTO items (id, n) VALUES ({key}, 0)") for key in range(2, 9))
        query(session, "INSERT INTO items (n) VALUES (0)")
        assert session.insert_id() == 101
