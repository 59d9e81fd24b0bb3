"""Cursors, notifications and idle timeouts."""

import datetime as dt
import select
import uuid

import psycopg
import pytest

from tests.support.postgresql_scripts import assert_same_results


def test_cursors_match_postgresql(pg, oracle):
    script = """
        CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 9000);
        DECLARE c CURSOR FOR TABLE t; BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT * FROM t ORDER BY id; FETCH c;
        FETCH 2 FROM c; DELETE FROM t WHERE id > 5; MOVE FORWARD 8990 IN c; FETCH ALL FROM c; FETCH NEXT FROM c;
        DECLARE "H" BINARY CURSOR WITH HOLD FOR SELECT id FROM t ORDER BY 1; DECLARE m CURSOR FOR SELECT 1; FETCH m;
        COMMIT; FETCH c; FETCH 2 "H"; BEGIN; DECLARE g CURSOR WITH HOLD FOR TABLE t; FETCH "H"; ROLLBACK; FETCH g;
        FETCH "H"; DECLARE "H" CURSOR WITH HOLD FOR SELECT 1; CLOSE "H"; FETCH "H\""""
    assert_same_results(pg, oracle, script)


@pytest.mark.parametrize("binary", [False, True])
def test_named_cursor_of_a_driver(pg, binary):
    row = 1, uuid.uuid4(), dt.timedelta(days=1), dt.datetime(2500, 1, 1, tzinfo=dt.UTC)
    pg.execute("CREATE TABLE t (id int, u uuid, i interval, z timestamptz)")
    pg.execute("INSERT INTO t VALUES (%s, %s, %s, %s)", row)
    with pg.transaction(), pg.cursor("named", binary=binary) as cursor:
        assert list(cursor.execute("SELECT * FROM t WHERE id < %s", [5])) == [row]


def test_notifications_arrive_after_the_commit(endpoint, database, pg):
    with endpoint.connect(database) as listener, endpoint.connect(endpoint.create_database()) as elsewhere:
        for connection in (listener, elsewhere):
            connection.execute('LISTEN a; LISTEN "B"; LISTEN c; UNLISTEN c')
        pg.execute("BEGIN; NOTIFY a, 'lost'; ROLLBACK; NOTIFY c")
        pg.execute("""BEGIN; NOTIFY a, E'one\\''; NOTIFY a, 'one'''; SAVEPOINT s; NOTIFY a, 'undone'; ROLLBACK TO s;
            SELECT pg_notify('B', 'two'); COMMIT""")
        received = [(one.channel, one.payload) for one in listener.notifies(timeout=20, stop_after=2)]
        assert received == [("a", "one'"), ("B", "two")]
        elsewhere.execute("NOTIFY a, 'own'")
        assert [one.payload for one in elsewhere.notifies(timeout=20, stop_after=1)] == ["own"]


def test_listener_that_falls_far_behind_is_ended(endpoint, database, pg):
    with endpoint.connect(database) as listener:
        listener.execute("LISTEN a")
        listener.execute("BEGIN")
        for _ in range(2):
            pg.execute("SELECT pg_notify('a', g || repeat('x', 7900)) FROM generate_series(1, 1100) g")
        with pytest.raises(psycopg.OperationalError):
            listener.execute("COMMIT")


@pytest.mark.parametrize(
    ("setting", "sql", "sqlstate"),
    [("idle_in_transaction_session_timeout", "BEGIN", b"25P03"), ("idle_session_timeout", "SELECT", b"57P05")],
)
def test_idle_timeout(endpoint, database, setting, sql, sqlstate):
    connection = endpoint.connect(database, options=f"-c {setting}=1min")
    assert connection.execute(f"SHOW {setting}").fetchone() == ("1min",)
    connection.execute(f"SET {setting} = 200; {sql}")
    assert select.select([connection.pgconn.socket], [], [], 20)[0]
    with pytest.raises(psycopg.Error) as raised:
        connection.execute("SELECT")
    assert raised.value.sqlstate == sqlstate.decode()
    connection.close()
