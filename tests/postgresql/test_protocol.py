"""Send the same messages to the endpoint and to real PostgreSQL, and compare the responses."""

import random
import socket
from contextlib import closing, suppress

import pytest

from aurora_mysql.postgresql.messages import (
    HEADER,
    SYNC,
    Reader,
    decode_notice,
    encode,
    encode_bind,
    encode_execute,
    encode_parse,
    encode_query,
    encode_startup,
)

SET_UP = "DELETE FROM t; INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL)"
ROWS = "SELECT * FROM t ORDER BY id"


class RawClient:
    def __init__(self, server, database):
        self.socket = socket.create_connection(("127.0.0.1", server.port), 20)
        self._file = self.socket.makefile("rb")
        self.exchange(encode_startup({"user": "raw", "database": database}))

    def close(self):
        self._file.close()
        self.socket.close()

    def exchange(self, request):
        """Return the messages up to ReadyForQuery, without the parts that depend on the server."""
        self.socket.sendall(encode_query(request) if isinstance(request, str) else request)
        received = []
        while header := self._file.read(HEADER.size):
            kind, size = HEADER.unpack(header)
            body = self._file.read(size - 4)
            if kind in (b"E", b"N"):
                body = [decode_notice(body).get(code) for code in "VCP"]
            elif kind == b"T":
                body = [field._replace(table_oid=0) for field in Reader(body).read_fields()]
            if kind == b"E" and received and received[-1][0] in (b"T", b"2"):
                received.pop()  # PostgreSQL reports some errors while it plans, and others while it runs
            received.append((kind, body))
            if kind == b"Z":
                break
        return received


@pytest.fixture(scope="module")
def targets(endpoint, reference):
    endpoint.cluster.query("CREATE USER raw")
    endpoint.cluster.query("GRANT ALL ON *.* TO raw")
    with reference.connect("postgres") as connection:
        connection.execute("CREATE USER raw SUPERUSER")
    targets = [(server, server.create_database()) for server in (endpoint, reference)]
    for server, database in targets:
        with server.connect(database) as connection:
            connection.execute("CREATE TABLE t (id int PRIMARY KEY, name varchar(9))")
    return targets


def run(sql, *values, portal="", max_rows=0, formats=()):
    return encode_parse(sql) + encode_bind(values, (), formats, portal) + encode_execute(portal, max_rows)


ADD_4, ADD_5, DUPLICATE = (f"INSERT INTO t VALUES ({number}, 'x')" for number in (4, 5, 1))
SCRIPTS = {
    "empty": ["", ";", " -- c", ";;/* ; /* ; */ */;", run("") + SYNC, "/* open"],
    "splitting": [
        "SELECT ';', $a$;$a$, E'\\';' AS \";\"; SELECT 2 -- ;\n;",
        "SELECT E'a'\n'\\';b'; SELECT 'é'; SELECT x",
    ],
    "implicit transaction": [f"{ADD_4}; {DUPLICATE}", f"{ADD_4}; COMMIT; {ADD_5}; SELECT 1 / 0"],
    "late syntax error": [f"{ADD_4}; COMMIT; SELEC"],
    "begin in a script": [f"{ADD_4}; BEGIN; {ADD_5}", "BEGIN", "ROLLBACK", "ROLLBACK"],
    "failed block": ["BEGIN", ADD_4, DUPLICATE, ROWS, run(ROWS) + SYNC, "", "SAVEPOINT a", "COMMIT"],
    "savepoints": [
        *("SAVEPOINT a", "BEGIN", "SAVEPOINT a", ADD_4, "SAVEPOINT A", ADD_5, 'SAVEPOINT "A"', DUPLICATE),
        *("ROLLBACK TO a", ROWS, 'RELEASE "A"', "ROLLBACK TO a; RELEASE a; ROLLBACK TO SAVEPOINT a", ADD_5, "END"),
    ],
    "chain": ["COMMIT AND CHAIN", "BEGIN READ ONLY", "COMMIT AND CHAIN", ADD_4, "ABORT", ADD_5],
    "modes": [
        *("BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY", "SHOW transaction_isolation", "DROP TABLE t", "END"),
        *("BEGIN", ROWS, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "ROLLBACK; SHOW transaction_isolation"),
        *("SET default_transaction_read_only = on", ADD_4, "BEGIN READ WRITE", ADD_5, "COMMIT"),
    ],
    "settings": [
        *("BEGIN", "SET TIME ZONE 'Asia/Tokyo'", "SAVEPOINT s", "SET LOCAL timezone = 'CET'", "SET nothing = 1"),
        *("ROLLBACK TO s", "SELECT '2020-01-01'::timestamptz FROM t", "ROLLBACK"),
        *("SELECT '2020-01-01'::timestamptz FROM t", ROWS, "SELECT set_config('search_path', '', false)", ROWS),
        "DISCARD ALL",
    ],
    "timeout": ["SET statement_timeout = 300", "SELECT pg_sleep(30)", "RESET ALL"],
    "sql prepare": [
        "PREPARE p (int, text) AS SELECT name || $2 FROM t WHERE id = $1",
        *("EXECUTE p (1.6, 'x,y')", "EXECUTE p (1)", "PREPARE p AS SELECT 1", "DEALLOCATE p", "EXECUTE p"),
        *(f"PREPARE w AS {ADD_4}", "EXECUTE w", "SELECT $1"),
    ],
    "literals": [
        *(f"SELECT name, 7, 'x' FROM t WHERE id = {value}" for value in ("1", "-1", "'2'", "2.0", "3000000000")),
        *("SELECT name::char(3) FROM t WHERE id = 1", "SELECT name FROM t WHERE id = 1 ORDER BY 2"),
    ],
    "digits outside literals": [f'SELECT name "{n}", {n}.5 /* {n} */ FROM t t{n} WHERE id = {n}' for n in (1, 2)],
    "pipeline": [run(ADD_4) + run(DUPLICATE) + run(ADD_5) + SYNC, run(ADD_5) + run(ROWS, formats=[1, 0]) + SYNC],
    "describe": [
        encode_parse("SELECT name FROM t WHERE id = $1") + encode(b"D", b"S\0") + encode(b"D", b"Px\0") + SYNC
    ],
    "bad bind": [run(ROWS, b"1") + SYNC, run("SELECT $1::text", b"\xff") + SYNC, run(f"{ROWS}; {ROWS}") + SYNC],
    "portals": [
        "BEGIN",
        run(ROWS, portal="a", max_rows=2) + run("SELECT generate_series(1, 900)", portal="b", max_rows=1) + SYNC,
        "DELETE FROM t",
        encode_execute("a", 1) + encode_execute("b") + encode_execute("a", 1) + SYNC,
        *("ROLLBACK", encode_execute("a") + SYNC),
    ],
    "portal of a released savepoint": [
        "BEGIN; SAVEPOINT a",
        run(ROWS, portal="p", max_rows=1) + SYNC,
        "RELEASE a; SAVEPOINT b; ROLLBACK TO b",
        encode_execute("p") + SYNC,
    ],
    "database in a block": ["BEGIN", "CREATE DATABASE never", "END"],
    "maintenance": ["VACUUM ANALYZE t (id)", "ANALYZE", "BEGIN; LOCK t IN ACCESS SHARE MODE", "VACUUM", "END"],
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_responses_equal_postgresqls(targets, name):
    with closing(RawClient(*targets[0])) as ours, closing(RawClient(*targets[1])) as theirs:
        for client in (ours, theirs):
            client.exchange(SET_UP)
        for request in (*SCRIPTS[name], ROWS):
            assert ours.exchange(request) == theirs.exchange(request), request


def test_damaged_messages_end_only_their_own_session(targets):
    generator = random.Random(1)
    for _ in range(60):
        request = bytearray(run("SELECT * FROM t WHERE id = $1", b"1", formats=[1]) + encode(b"C", b"S\0") + SYNC)
        request[generator.randrange(len(request))] = generator.choice((0, 1, 2, 0x7F, 0xFF))
        with closing(RawClient(*targets[0])) as client, suppress(TimeoutError):
            client.socket.settimeout(0.05)  # after a damaged length, the server rightly waits for more
            assert "XX000" not in str(client.exchange(bytes(request)))
    with closing(RawClient(*targets[0])) as client:
        assert client.exchange(b"Q\x7f\xff\xff\xff") == [(b"E", ["FATAL", "54000", None])]
