"""Changing only the sign of a zero changes a row, as in MySQL, and the redo has the old sign."""

from __future__ import annotations

import pytest

from aurora_mysql.backup.redo_diff import RedoDiff
from aurora_mysql.binlog.row_reader import MISSING
from aurora_mysql.replication.replica.table_applier import TableApplier
from aurora_mysql.sql.context.plan import make_runtime_context
from tests.support.local_server import query, run_local_server
from tests.support.row_events import list_transactions
from tests.support.schema_session import with_session

NEGATE = "UPDATE t SET f = -f WHERE id = 1"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("zero")) as running:
        yield running


@pytest.fixture
def session(server):
    with server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, f DOUBLE, g FLOAT, a INT, k INT, KEY (k))")
        query(connection, "INSERT INTO t VALUES (1, 0, 0, 1, 1)")
        yield connection
        query(connection, "DROP TABLE t")


@pytest.fixture
def commits(server, monkeypatch):
    logged = []
    collector = server.services.engine.collector
    server.call(collector.collect)
    monkeypatch.setattr(collector, "listeners", [*collector.listeners, lambda batch: logged.extend(batch.commits)])
    return logged


def read_rows(session):
    """Return the rows as text, which shows the signs."""
    return [repr(row) for row in query(session, "SELECT * FROM t ORDER BY id")]


def list_events(server, commits):
    """Return the row events of the last commit."""
    engine = server.services.engine
    server.call(engine.collector.collect)
    (events,) = list_transactions([engine.catalog.tables["d", "t"]], commits[-1])
    return [(repr(tuple(old)), repr(tuple(new))) for old, new in events]


@pytest.mark.parametrize(
    ("sql", "affected"),
    [
        (NEGATE, 1),
        ("UPDATE t SET f = -f, a = a + 1 WHERE id = 1", 1),
        ("UPDATE t SET g = -g WHERE id = 1", 1),
        ("UPDATE t SET f = -f WHERE k = 1", 1),
        ("UPDATE t SET f = -f", 1),
        ("UPDATE t JOIN (SELECT 1 AS id) one USING (id) SET f = -f", 1),
        ("INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE f = -f", 2),
    ],
)
def test_sign_changes_on_every_path(server, session, commits, sql, affected):
    """The repeated statement is planned, and then runs from the caches."""
    for _ in range(8):
        (old,) = read_rows(session)
        assert session.cursor().execute(sql) == affected
        (new,) = read_rows(session)
        assert ("-0.0" in old) != ("-0.0" in new)
        assert list_events(server, commits) == [(old, new)]
    digests = "performance_schema.events_statements_summary_by_digest"
    ((native,),) = query(session, f"SELECT COUNT_NATIVE FROM {digests} WHERE DIGEST = STATEMENT_DIGEST('{sql}')")
    assert native or not ("f = -f" in sql and sql.endswith("id = 1"))


@pytest.mark.parametrize("zero", ["0", "-0", "-0.0", "0.0 * -1", "-CAST(a - 1 AS DECIMAL)", "f"])
@pytest.mark.parametrize("where", ["id = 1", "TRUE"])
def test_exact_zero_has_no_sign(session, zero, where):
    assert [session.cursor().execute(f"UPDATE t SET f = {zero} WHERE {where}") for _ in range(3)] == [0, 0, 0]


def test_replace_stores_the_other_zero(session):
    assert session.cursor().execute("REPLACE INTO t VALUES (1, -0e0, 0, 1, 1)") == 2
    assert read_rows(session) == ["(1, -0.0, 0.0, 1, 1)"]


def test_bulk_update_changes_only_rows_with_the_other_sign(server, session, commits):
    query(session, "INSERT INTO t VALUES " + ",".join(f"({n}, 0, 0, 1, 1)" for n in range(2, 20_001)))
    query(session, NEGATE)
    assert session.cursor().execute("UPDATE t SET f = -ABS(f)") == 19_999
    assert all("-0.0" in row for row in read_rows(session))
    assert list_events(server, commits)[0] == ("(2, 0.0, 0.0, 1, 1)", "(2, -0.0, 0.0, 1, 1)")


def test_changed_sign_sets_the_update_time(session):
    query(session, "ALTER TABLE t ADD changed DATETIME ON UPDATE CURRENT_TIMESTAMP")
    query(session, NEGATE)
    assert query(session, "SELECT changed IS NOT NULL FROM t") == [(1,)]


def test_backtrack_restores_the_sign(server, session, commits):
    query(session, NEGATE)
    diff = RedoDiff(server.services.engine.catalog)
    server.call(server.services.engine.collector.collect)
    diff.feed(commits[-1])
    (table,) = diff.tables.values()
    assert repr(next(table.list_undo_changes()).upserts) == "[(1, 0.0, 0.0, 1, 1)]"


def test_replica_tells_rows_without_a_key_apart_by_sign(tmp_path):
    async def work(session):
        await session.run("CREATE TABLE t (f DOUBLE, a INT)")
        await session.rows("t", [(0.0, 1, 1), (0.0, 1, 2), (0.0, 2, 3), (-0.0, 2, 4), (0.0, 3, 5)])
        applier = TableApplier(
            session.engine.catalog.tables["d", "t"], make_runtime_context(session.services, session.ctx), {}
        )
        changes = [((0.0, 1, MISSING), (-0.0, 1, MISSING))] * 2 + [((0.0, 2, MISSING), None)]
        changes.append(((-0.0, 3, MISSING), None))  # the replica's copy has lost its sign
        tx = session.engine.begin(session.ctx)
        await applier.prepare(tx, changes)
        for before, after in changes:
            await applier.apply(tx, before, after)
        await tx.commit()
        return await session.read("t")

    assert sorted(repr(row[:2]) for row in with_session(tmp_path, work)) == ["(-0.0, 1)", "(-0.0, 1)", "(-0.0, 2)"]
