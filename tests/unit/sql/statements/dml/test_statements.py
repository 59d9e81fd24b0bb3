"""Test DML through the executor. Each script is a sequence of statements with their expected answers."""

from __future__ import annotations

import datetime as dt
import threading
from collections.abc import Sequence
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultSet
from aurora_mysql.sql.statements.select import planner
from tests.support.schema_session import SchemaSession, with_session
from tests.support.shared_engine import with_shared_session

#: (statement, answer). The answer is affected rows, (affected rows, insert id), a list of rows, or "errno".
Script = Sequence[tuple[str, Any]]

KEYED = (
    "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, a VARCHAR(10) DEFAULT 'x', n INT NOT NULL, UNIQUE KEY u (a))"
)

SCRIPTS: dict[str, Script] = {
    "rows written as ROW()": [
        ("CREATE TABLE t (id INT PRIMARY KEY, a INT DEFAULT 7)", 0),
        ("INSERT INTO t VALUES ROW(1, 1), ROW(2, DEFAULT)", 2),
        ("INSERT INTO t VALUES ROW(1, 1) ON DUPLICATE KEY UPDATE a = 5", 2),
        ("REPLACE INTO t (a, id) VALUES ROW(3, 3)", 1),
        ("INSERT INTO t VALUES ROW(4)", "1136"),
        ("SELECT * FROM t ORDER BY id", [(1, 5), (2, 7), (3, 3)]),
    ],
    "auto_increment and duplicates": [
        (KEYED, 0),
        ("INSERT INTO t (a, n) VALUES ('p', 1), ('q', -2)", (2, 1)),
        ("INSERT INTO t SET a = 'r', n = 1 + 1", (1, 3)),
        ("INSERT INTO t (a, n) VALUES ('P', 1)", "1062"),
        ("INSERT INTO t (a) VALUES ('s')", "1364"),
        ("INSERT INTO t (a, n) VALUES ('s', NULL)", "1048"),
        ("INSERT INTO t (a, n) VALUES ('much too long', 1)", "1406"),
        ("INSERT INTO t (a, n) VALUES ('s')", "1136"),
        ("INSERT IGNORE INTO t (a, n) VALUES ('P', 1), ('w', 9)", 1),
        ("REPLACE INTO t (a, n) VALUES ('w', 10)", 2),
        ("INSERT INTO t (a, n) VALUES ('w', 3) ON DUPLICATE KEY UPDATE n = n + VALUES(n)", 2),
        ("INSERT INTO t (a, n) VALUES ('w', 3) AS new ON DUPLICATE KEY UPDATE n = n + new.n", 2),
        ("SELECT a, n FROM t ORDER BY a", [("p", 1), ("q", -2), ("r", 2), ("w", 16)]),
    ],
    "a duplicate is named as the index has it": [
        (
            "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(9), b VARBINARY(9), n INT, UNIQUE u (a(3)),"
            " UNIQUE w (n, b(2)))",
            0,
        ),
        ("INSERT INTO t VALUES (1, 'abcd', 'xyz', 1)", 1),
        ("INSERT IGNORE INTO t VALUES (2, 'ABCe', 'x', 1), (3, 'abd', 'xyv', 1)", 0),
        (
            "SHOW WARNINGS",
            [
                ("Warning", 1062, "Duplicate entry 'ABC' for key 't.u'"),
                ("Warning", 1062, "Duplicate entry '1-xy' for key 't.w'"),
            ],
        ),
    ],
    "updates see earlier assignments and count changes": [
        (KEYED, 0),
        ("INSERT INTO t (id, a, n) VALUES (1, 'a', 1), (2, 'b', 2), (3, 'c', 3)", 3),
        ("UPDATE t SET n = n + 1 WHERE id = 1", 1),
        ("UPDATE t SET n = 2 WHERE id = 1", 0),
        ("UPDATE t SET n = n * 10, a = CONCAT(a, n) WHERE n > 1 ORDER BY id DESC LIMIT 2", 2),
        ("SELECT id, a, n FROM t ORDER BY id", [(1, "a", 2), (2, "b20", 20), (3, "c30", 30)]),
        ("UPDATE t SET id = 2 WHERE id = 1", "1062"),
        ("UPDATE t SET id = 7 WHERE id = 1", 1),
        ("UPDATE t SET n = NULL", "1048"),
        ("SELECT id FROM t ORDER BY id", [(2,), (3,), (7,)]),
        ("DELETE FROM t WHERE id = 7", 1),
        ("DELETE FROM t ORDER BY id LIMIT 1", 1),
        ("SELECT id FROM t", [(3,)]),
    ],
    "values that assign user variables are computed row by row, in order": [
        ("CREATE TABLE t (id INT PRIMARY KEY, a INT, s VARCHAR(20))", 0),
        ("INSERT INTO t VALUES (1, 10, 'x'), (2, 20, 'y'), (3, 30, 'z')", 3),
        ("SET @i = 0", 0),
        ("UPDATE t SET a = (@i := @i + 1) ORDER BY id DESC", 3),
        ("SELECT id, a FROM t ORDER BY id", [(1, 3), (2, 2), (3, 1)]),
        ("SELECT @i", [(3,)]),
        ("UPDATE t SET a = @i := @i + id * 10, s = CONCAT(s, @i) WHERE id > 1 ORDER BY id LIMIT 2", 2),
        ("SELECT id, a, s FROM t ORDER BY id", [(1, 3, "x"), (2, 23, "y23"), (3, 53, "z53")]),
        ("UPDATE t JOIN (SELECT 1 AS one) AS o ON t.id = o.one SET a = (@i := one + 5), s = NULL", 1),
        ("SELECT a, s, @i FROM t WHERE id = 1", [(6, None, 6)]),
    ],
    "foreign keys and checks": [
        ("CREATE TABLE p (id INT PRIMARY KEY)", 0),
        (
            "CREATE TABLE c (id INT PRIMARY KEY, p INT, CHECK (p > 0), FOREIGN KEY (p) REFERENCES p (id)"
            " ON DELETE CASCADE)",
            0,
        ),
        ("CREATE TABLE r (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id))", 0),
        ("INSERT INTO p VALUES (1), (2)", 2),
        ("INSERT INTO c VALUES (1, 1), (2, NULL)", 2),
        ("INSERT INTO c VALUES (3, 9)", "1452"),
        ("INSERT INTO c VALUES (3, -1)", "3819"),
        ("INSERT INTO r VALUES (1, 2)", 1),
        ("DELETE FROM p WHERE id = 2", "1451"),
        ("DELETE FROM p WHERE id = 1", 1),
        ("SELECT id FROM c", [(2,)]),
    ],
    "a failing statement leaves the transaction as it was": [
        (KEYED, 0),
        ("BEGIN", 0),
        ("INSERT INTO t (id, a, n) VALUES (1, 'a', 1)", 1),
        ("INSERT INTO t (id, a, n) VALUES (2, 'b', 1), (1, 'c', 1)", "1062"),
        ("SAVEPOINT s", 0),
        ("DELETE FROM t", 1),
        ("SELECT COUNT(*) FROM t", [(0,)]),
        ("ROLLBACK TO SAVEPOINT s", 0),
        ("SELECT id FROM t", [(1,)]),
        ("COMMIT", 0),
        ("SELECT id FROM t", [(1,)]),
    ],
    "joins, selects and tables without a key": [
        (KEYED, 0),
        ("CREATE TABLE h (a INT, b VARCHAR(5))", 0),
        ("INSERT INTO h VALUES (1, 'a'), (1, 'a'), (NULL, 'b')", 3),
        ("INSERT INTO t (a, n) SELECT DISTINCT b, 5 FROM h", 2),
        ("UPDATE t JOIN h ON h.b = t.a SET t.n = t.n + h.a WHERE h.a IS NOT NULL", 1),
        ("SELECT a, n FROM t ORDER BY a", [("a", 6), ("b", 5)]),
        ("DELETE h FROM h JOIN t ON t.a = h.b WHERE t.n = 6", 2),
        ("SELECT * FROM h", [(None, "b")]),
    ],
    "on duplicate key update: other columns, several keys, LAST_INSERT_ID": [
        (
            "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, a INT, b VARCHAR(9), c INT NOT NULL DEFAULT 5,"
            " UNIQUE ua (a), UNIQUE ub (b))",
            0,
        ),
        ("INSERT INTO t (a, b) VALUES (1, 'x'), (2, 'y'), (3, 'z')", (3, 1)),
        ("INSERT INTO t (a, b) VALUES (1, 'y') ON DUPLICATE KEY UPDATE c = 100", 2),
        ("INSERT INTO t (a, b) VALUES (9, 'Y') ON DUPLICATE KEY UPDATE a = VALUES(a), b = CONCAT(b, '!')", 2),
        ("INSERT INTO t (a, b) VALUES (3, 'n') ON DUPLICATE KEY UPDATE id = LAST_INSERT_ID(id), c = 7", (2, 3)),
        ("SELECT LAST_INSERT_ID()", [(3,)]),
        ("INSERT INTO t (a, b) VALUES (3, 'n') AS new (p, q) ON DUPLICATE KEY UPDATE c = p + 1, b = q", 2),
        ("INSERT INTO t (a, b) VALUES (3, 'n') ON DUPLICATE KEY UPDATE c = DEFAULT", 2),
        ("SELECT a, b, c FROM t ORDER BY id", [(1, "x", 100), (9, "y!", 5), (3, "n", 5)]),
        ("CREATE TABLE s (a INT, extra INT)", 0),
        ("INSERT INTO s VALUES (1, 11), (3, 33), (4, 44)", 3),
        ("INSERT INTO t (a) SELECT s.a FROM s ON DUPLICATE KEY UPDATE c = s.extra + t.a", 5),
        ("SELECT a, c FROM t ORDER BY a", [(1, 12), (3, 36), (4, 5), (9, 5)]),
        ("UPDATE t SET c = LAST_INSERT_ID(c + 1) WHERE a = 9", (1, 6)),
        ("SELECT LAST_INSERT_ID()", [(6,)]),
    ],
    "generated values as InnoDB reserves them": [
        (KEYED, 0),
        ("INSERT INTO t (a, n) VALUES ('p', 1)", (1, 1)),
        ("INSERT IGNORE INTO t (a, n) VALUES ('p', 1), ('q', 1), ('r', 1)", (2, 2)),
        ("INSERT INTO t (a, n) VALUES ('s', 1)", (1, 5)),
        ("INSERT INTO t (a, n) SELECT CONCAT(a, a), n FROM t", (4, 6)),
        ("INSERT INTO t (a, n) VALUES ('v', 1)", (1, 13)),
        ("SELECT a, id FROM t WHERE id < 6 ORDER BY id", [("p", 1), ("q", 2), ("r", 3), ("s", 5)]),
    ],
    "modifiers, WITH and targets with stars": [
        (KEYED, 0),
        ("INSERT INTO t (id, a, n) VALUES (1, 'a', 1), (2, 'b', 2), (3, 'c', 3), (4, 'd', 4)", 4),
        ("UPDATE LOW_PRIORITY IGNORE t SET a = 'same', n = 9 WHERE id > 2", 1),
        ("UPDATE IGNORE t SET n = NULL WHERE id = 1", 1),
        ("WITH x AS (SELECT 2 AS id) UPDATE t SET n = 20 WHERE id IN (SELECT id FROM x)", 1),
        ("SELECT id, n FROM t WHERE id < 3 ORDER BY id", [(1, 0), (2, 20)]),
        ("WITH x AS (SELECT 2 AS id) DELETE FROM t WHERE id IN (SELECT id FROM x)", 1),
        ("DELETE LOW_PRIORITY QUICK IGNORE FROM t WHERE id = 1", 1),
        ("DELETE t.* FROM t JOIN (SELECT 3 AS id) x USING (id)", 1),
        ("DELETE FROM t USING t JOIN (SELECT 4 AS id) x USING (id)", 1),
    ],
    "cascades: counted once, over levels, with other keys of the child": [
        ("CREATE TABLE tree (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE)", 0),
        ("INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 2), (4, NULL)", 4),
        ("INSERT INTO tree VALUES (6, 7), (7, NULL)", "1452"),
        ("DELETE FROM tree WHERE id < 4", 1),
        ("SELECT id FROM tree", [(4,)]),
        ("CREATE TABLE p (id INT PRIMARY KEY)", 0),
        (
            "CREATE TABLE c (id INT PRIMARY KEY, p INT, UNIQUE (p),"
            " FOREIGN KEY (p) REFERENCES p (id) ON UPDATE CASCADE ON DELETE SET NULL)",
            0,
        ),
        ("INSERT INTO p VALUES (1), (2)", 2),
        ("INSERT INTO c VALUES (1, 1), (2, 2)", 2),
        ("UPDATE p SET id = 5 WHERE id = 1", 1),
        ("SELECT id, p FROM c ORDER BY id", [(1, 5), (2, 2)]),
        ("SET foreign_key_checks = 0", 0),
        ("INSERT INTO c VALUES (3, 99)", 1),
        ("DELETE FROM p WHERE id = 5", 1),
        ("SET foreign_key_checks = 1", 0),
        ("UPDATE c SET id = 4 WHERE id = 3", "1452"),
        ("INSERT INTO p VALUES (6)", 1),
        ("UPDATE p SET id = 99 WHERE id = 2", "1761"),
    ],
    "bytes that are no text, and JSON in order": [
        ("CREATE TABLE b (id INT PRIMARY KEY AUTO_INCREMENT, d BLOB, j JSON)", 0),
        ("INSERT INTO b (d) VALUES (_binary '\udcff\\0\udcfe'), ('\udcff')", (2, 1)),
        ("SELECT id, HEX(d) FROM b WHERE d = _binary '\udcff' OR d > '\udcff' ORDER BY id", [(1, "FF00FE"), (2, "FF")]),
        ("UPDATE b SET d = _binary '\udcc3', j = '[1]' WHERE id = 1", 1),
        ("INSERT INTO b (j) VALUES ('10'), ('-2.5'), ('9'), ('\"9\"'), ('null'), ('{}'), ('true')", (7, 3)),
        (
            "SELECT j FROM b ORDER BY j, id",
            [(None,), ("null",), ("-2.5",), ("9",), ("10",), ('"9"',), ("{}",), ("[1]",), ("true",)],
        ),
        ("SELECT EXISTS((SELECT id, d FROM b) INTERSECT (SELECT id, d FROM b))", [(1,)]),
    ],
    "values of which Python is sure for some rows only": [
        ("CREATE TABLE x (id INT PRIMARY KEY AUTO_INCREMENT, d DATETIME, n INT, v VARCHAR(40), KEY (n))", 0),
        ("INSERT INTO x (d, n) VALUES ('2024-01-31', 1), ('2024-02-01 10:00:00', 1), ('9999-12-31', 2)", (3, 1)),
        ("UPDATE x SET d = d + INTERVAL 1 MONTH, v = d WHERE id = 1", 1),
        ("UPDATE x SET d = d + INTERVAL 2 DAY WHERE n = 1", 2),
        # The last row overflows the date range. The other rows must be changed only once.
        ("UPDATE x SET n = n + 1, d = d + INTERVAL 1 DAY", "1441"),
        ("UPDATE x SET n = n + 1, d = d + INTERVAL 1 DAY WHERE id = 3", "1441"),
        ("SELECT n, d FROM x WHERE id = 2", [(1, dt.datetime(2024, 2, 3, 10))]),
        ("UPDATE x SET v = CAST(v AS SIGNED) WHERE id = 1", "1292"),
        ("UPDATE IGNORE x SET n = n + 1, v = CAST(CONCAT(n, 'y') AS SIGNED) WHERE id = 2", 1),
        ("SHOW WARNINGS", [("Warning", 1292, "Truncated incorrect INTEGER value: '2y'")]),
        ("SELECT n, v FROM x WHERE id = 2", [(2, "2")]),
        ("INSERT INTO x (n, v) VALUES (5, CAST('7' AS SIGNED) + 1), (6, UNHEX('4')), (7, UNHEX('x'))", (3, 4)),
        ("INSERT INTO x (n, v) VALUES (8, JSON_OBJECT('a', 1)), (9, JSON_OBJECT('b', '2'))", (2, 7)),
        ("SELECT v FROM x WHERE n > 4 ORDER BY n", [("8",), ("\x04",), (None,), ('{"a": 1}',), ('{"b": "2"}',)]),
    ],
    "rows whose expressions differ in literals that are part of the plan": [
        ("CREATE TABLE x (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(30))", 0),
        ("CREATE TABLE y (a INT, b INT AS (a + 1), c DECIMAL(9, 2))", 0),
        ("INSERT INTO x (v) VALUES (ROUND(1.256, 1)), (ROUND(1.256, 2)), (ROUND(2.256, 1))", (3, 1)),
        ("INSERT INTO x (v) VALUES ('2024-01-01' + INTERVAL 1 DAY), ('2024-01-05' + INTERVAL 2 DAY)", (2, 4)),
        ("INSERT INTO x (v) VALUES (DATE_FORMAT('2024-01-02', '%W')), (DATE_FORMAT('2024-01-03', '%M'))", (2, 6)),
        ("INSERT INTO x (v) VALUES ((SELECT 7)), ((SELECT 8)), ((SELECT 9))", (3, 8)),
        ("INSERT INTO x (v) VALUES (CAST(1.236 AS DECIMAL(5, 1))), (CAST(1.236 AS DECIMAL(5, 2)))", (2, 11)),
        ("INSERT INTO x (v) VALUES (DATE '2024-01-01'), (DATE '2024-01-02')", (2, 13)),
        ("INSERT INTO x (v) VALUES (1 + 1)", (1, 15)),
        ("INSERT INTO x (v) VALUES ('1' + 1)", (1, 16)),
        ("INSERT INTO x (v) VALUES (1 / 3), (10.00 / 3), (-1 + 2.5)", (3, 17)),
        (
            "SELECT v FROM x",
            [
                (v,)
                for v in (
                    "1.3",
                    "1.26",
                    "2.3",
                    "2024-01-02",
                    "2024-01-07",
                    "Tuesday",
                    "January",
                    "7",
                    "8",
                    "9",
                    "1.2",
                    "1.24",
                    "2024-01-01",
                    "2024-01-02",
                    "2",
                    "2",
                    "0.333333333",
                    "3.333333333",
                    "1.5",
                )
            ],
        ),
        ("INSERT INTO y (a, b, c) VALUES (1, DEFAULT, ROUND(1.25, 1)), (2, DEFAULT, ROUND(1.256, 2))", 2),
        ("SELECT * FROM y", [(1, 2, Decimal("1.30")), (2, 3, Decimal("1.26"))]),
    ],
    "many rows at once": [
        (KEYED, 0),
        ("INSERT INTO t (a, n) VALUES " + ", ".join(f"('k{i}', {i})" for i in range(100)), (100, 1)),
        ("INSERT INTO t (a, n) VALUES " + ", ".join(f"('m{i % 90}', {i})" for i in range(100)), "1062"),
        ("INSERT INTO t (a, n) VALUES " + ", ".join(f"('K{i}', {i})" for i in range(90, 120)), "1062"),
        ("INSERT IGNORE INTO t (a, n) VALUES " + ", ".join(f"('K{i}', {i})" for i in range(90, 120)), 20),
        ("REPLACE INTO t (a, n) VALUES " + ", ".join(f"('k{i}', {-i})" for i in range(30)), 60),
        ("SELECT COUNT(*), SUM(n) FROM t", [(120, 6270)]),
        ("CREATE TABLE copy LIKE t", 0),
        ("INSERT INTO copy SELECT * FROM t", 120),
        ("INSERT INTO copy SELECT * FROM t", "1062"),
        ("SELECT COUNT(*), SUM(n) FROM copy", [(120, 6270)]),
    ],
}


async def answer(executor: Executor, session: SchemaSession, sql: str) -> Any:
    try:
        (result,) = [r async for r in executor.execute(session.ctx, sql)]
    except MySQLError as error:
        return error
    if isinstance(result, ResultSet):
        assert isinstance(result.rows, list)
        return [tuple(row) for row in result.rows]
    return result


@pytest.mark.parametrize("name", list(SCRIPTS))
def test_dml_script_gives_expected_answers(name: str) -> None:
    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql, expected in SCRIPTS[name]:
            found = await answer(executor, session, sql)
            if isinstance(expected, str):
                assert isinstance(found, MySQLError) and found.errno == int(expected), (sql, found)
            elif isinstance(expected, list):
                assert found == expected, sql
            elif isinstance(expected, tuple):
                assert isinstance(found, Ok) and (found.affected_rows, found.insert_id) == expected, (sql, found)
            else:
                assert isinstance(found, Ok) and found.affected_rows == expected, (sql, found)

    with_shared_session(work)


def test_long_statement_is_parsed_off_the_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # The rows are not uniform, so the parser has to read all of them.
    rows = ", ".join(f"({i}, 'x')" if i % 2 else f"({i}, CONCAT('x', {i}))" for i in range(2000))
    threads: list[int] = []
    parse = planner.parse_fingerprint

    def seen(shape: Any, text: str) -> Any:
        if len(text) > 10_000:
            threads.append(threading.get_ident())
        return parse(shape, text)

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        await answer(executor, session, "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(10))")
        monkeypatch.setattr(planner, "parse_fingerprint", seen)
        result = await answer(executor, session, f"INSERT INTO t VALUES {rows}")
        assert isinstance(result, Ok) and result.affected_rows == 2000
        assert await answer(executor, session, "SELECT COUNT(*), MAX(a) FROM t") == [(2000, "x998")]
        assert threads and threading.get_ident() not in threads
        wrong = await answer(executor, session, f"INSERT INTO t VALUES {rows}, (1")
        assert isinstance(wrong, MySQLError) and wrong.errno == 1064

    with_session(tmp_path, work)


def test_shared_plan_uses_current_session_settings(tmp_path: Path) -> None:
    """When the row executor falls back to DuckDB, the statement is replanned for the session that runs it."""

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        await answer(executor, session, "CREATE TABLE t (id INT PRIMARY KEY, n INT, m INT)")
        await answer(executor, session, "INSERT INTO t VALUES (1, 4, 2), (2, 4, 0)")
        first, second = session.ctx, SessionContext(2, session.ctx.user, database="d")
        assert (await answer(executor, session, "UPDATE t SET n = n / m WHERE id = 1")).affected_rows == 1
        await answer(executor, session, "SET sql_mode = ''")
        session.ctx = second
        refused = await answer(executor, session, "UPDATE t SET n = n / m WHERE id = 2")
        assert isinstance(refused, MySQLError) and refused.errno == 1365
        session.ctx = first
        assert (await answer(executor, session, "UPDATE t SET n = n / m WHERE id = 2")).affected_rows == 1

    with_session(tmp_path, work)
