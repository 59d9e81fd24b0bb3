"""Test stored procedures and triggers through the executor, with scripts of statements and expected answers."""

from __future__ import annotations

import asyncio
import gc
import tracemalloc
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.stored_programs import Creation, Routine, Trigger
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.result import Ok, ResultSet
from aurora_mysql.sql.routines.program import routine_program, trigger_program
from tests.support.schema_session import SchemaSession, with_session
from tests.support.shared_engine import with_shared_session

#: (statement, answers): a list of rows for each result set, an int for affected rows, "errno" for an error.
Script = Sequence[tuple[str, Sequence[Any]]]

TABLE = "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, name VARCHAR(20) NOT NULL, n INT DEFAULT 0)"
LOG = "CREATE TABLE l (id INT PRIMARY KEY AUTO_INCREMENT, what VARCHAR(100))"
ALL = "SELECT what FROM l ORDER BY id"

SCRIPTS: dict[str, Script] = {
    "a function's result has the collation that its database had at CREATE": [
        ("CREATE DATABASE western COLLATE latin1_bin", [1]),
        ("CREATE FUNCTION western.f() RETURNS CHAR(2) RETURN 'é'", [0]),
        ("ALTER DATABASE western CHARSET ascii", [1]),
        ("SELECT western.f(), COLLATION(western.f())", [[("é", "latin1_bin")]]),
        ("DROP DATABASE western", [0]),
    ],
    "a handler catches the warning of a called procedure's last statement": [
        ("CREATE PROCEDURE w(n INT) IF n = 1 THEN SIGNAL SQLSTATE '01000'; ELSEIF n = 2 THEN DO CAST('x' AS SIGNED);"
         " ELSE SIGNAL SQLSTATE '01000'; SET n = 0; END IF", [0]),
        ("CREATE PROCEDURE p(n INT) BEGIN DECLARE seen INT DEFAULT 0;"
         " DECLARE CONTINUE HANDLER FOR SQLWARNING SET seen = seen + 1; CALL w(n); SELECT seen; END", [0]),
        *[(f"CALL p({n})", [[(int(n < 3),)], 0]) for n in (1, 2, 3) * 2],
    ],
    "a string condition of IF is true if its leading number is not zero": [
        ("CREATE FUNCTION f(s VARCHAR(9)) RETURNS INT BEGIN IF s THEN RETURN 1; END IF; RETURN 0; END", [0]),
        ("SELECT f('0'), f(''), f('no'), f('2 apples')", [[(0, 0, 0, 1)]]),
    ],
    "a string condition of CHECK is true if its leading number is not zero": [
        ("CREATE TABLE c (id INT PRIMARY KEY, s VARCHAR(9))", [0]),
        ("CREATE VIEW v AS SELECT id, s FROM c WHERE s WITH CHECK OPTION", [0]),
        ("INSERT INTO v VALUES (1, '0')", ["1369"]),
        ("INSERT INTO c VALUES (1, '0')", [1]),
        ("ALTER TABLE c ADD CHECK (s)", ["3819"]),
        ("CREATE TABLE d (id INT PRIMARY KEY, s VARCHAR(9), CHECK (s))", [0]),
        ("INSERT INTO d VALUES (1, '0')", ["3819"]),
        ("INSERT INTO d VALUES (1, '1'), (2, NULL)", [2]),
    ],
    "triggers of every kind": [
        (TABLE, [0]),
        (LOG, [0]),
        ("CREATE TRIGGER a BEFORE INSERT ON t FOR EACH ROW SET NEW.name = UPPER(IFNULL(NEW.name, 'none'))", [0]),
        ("CREATE TRIGGER b AFTER INSERT ON t FOR EACH ROW INSERT INTO l SET what = CONCAT('+', NEW.name, NEW.id)", [0]),
        (
            "CREATE TRIGGER c BEFORE UPDATE ON t FOR EACH ROW BEGIN IF NEW.n < 0 THEN SIGNAL SQLSTATE '45000' SET"
            " MESSAGE_TEXT = 'negative'; ELSEIF NEW.n <> OLD.n THEN SET NEW.name = CONCAT(NEW.name, '*'); END IF; END",
            [0],
        ),
        ("CREATE TRIGGER d AFTER UPDATE ON t FOR EACH ROW INSERT INTO l (what) VALUES (CONCAT('=', NEW.name))", [0]),
        ("CREATE TRIGGER e BEFORE DELETE ON t FOR EACH ROW INSERT INTO l (what) VALUES (CONCAT('-', OLD.name))", [0]),
        ("CREATE TRIGGER f AFTER DELETE ON t FOR EACH ROW FOLLOWS e SET @gone = OLD.id", ["3011"]),
        ("CREATE TRIGGER f AFTER DELETE ON t FOR EACH ROW SET @gone = OLD.id", [0]),
        ("INSERT INTO t (name) VALUES ('x'), (NULL)", [2]),
        ("SELECT LAST_INSERT_ID()", [[(1,)]]),
        ("UPDATE t SET n = 5 WHERE id = 1", [1]),
        ("UPDATE t SET n = -1", ["1644"]),
        ("UPDATE t SET n = n WHERE id = 2", [0]),
        ("REPLACE INTO t (id, name) VALUES (2, 'new')", [2]),
        ("INSERT INTO t (id, name) VALUES (2, 'q') ON DUPLICATE KEY UPDATE n = 1", [2]),
        ("DELETE FROM t WHERE id = 2", [1]),
        ("SELECT @gone", [[(2,)]]),
        (ALL, [[("+X1",), ("+NONE2",), ("=X*",), ("=NONE",), ("-NONE",), ("+NEW2",), ("=NEW*",), ("-NEW*",)]]),
        ("SELECT id, name, n FROM t", [[(1, "X*", 5)]]),
        ("DROP TRIGGER a", [0]),
        ("DROP TRIGGER a", ["1360"]),
        ("INSERT INTO t (id, name) VALUES (9, 'small')", [1]),
        ("DROP TABLE t", [0]),
        ("SELECT TRIGGER_NAME FROM information_schema.TRIGGERS", [[]]),
    ],
    "a trigger sets a column to NULL that must not be": [
        (TABLE, [0]),
        ("INSERT INTO t (name) VALUES ('a'), ('b')", [2]),
        ("CREATE TRIGGER a BEFORE UPDATE ON t FOR EACH ROW SET NEW.name = NULL", [0]),
        ("UPDATE t SET n = 1 WHERE id = 1", ["1048"]),
        ("UPDATE IGNORE t SET n = 1 WHERE id = 1", [1]),
        ("SET sql_mode = ''", [0]),
        ("UPDATE t SET n = 2 WHERE id = 2", [1]),
        ("SELECT name, n FROM t", [[("", 1), ("", 2)]]),
    ],
    "a trigger that fails takes its statement along": [
        (TABLE, [0]),
        (LOG, [0]),
        ("CREATE TRIGGER a AFTER INSERT ON t FOR EACH ROW INSERT INTO l (id, what) VALUES (NEW.n, NEW.name)", [0]),
        ("INSERT INTO t (name, n) VALUES ('a', 1), ('b', 1)", ["1062"]),
        ("SELECT COUNT(*) FROM t", [[(0,)]]),
        (ALL, [[]]),
        ("INSERT IGNORE INTO t (name, n) VALUES ('a', 1), ('b', 1), ('c', 2)", ["1062"]),
        (ALL, [[]]),
        ("CREATE TRIGGER z AFTER INSERT ON l FOR EACH ROW DELETE FROM t", [0]),
        ("INSERT INTO t (name, n) VALUES ('d', 7)", ["1442"]),
        ("CREATE TRIGGER y BEFORE INSERT ON t FOR EACH ROW SELECT 1", ["1415"]),
        ("CREATE TRIGGER x BEFORE DELETE ON t FOR EACH ROW COMMIT", ["1422"]),
        ("CREATE PROCEDURE rows_of() SELECT 1", [0]),
        ("CREATE PROCEDURE ends() COMMIT", [0]),
        ("CREATE TRIGGER y BEFORE INSERT ON t FOR EACH ROW CALL rows_of()", [0]),
        ("INSERT INTO t (name) VALUES ('e')", ["1415"]),
        ("CREATE TRIGGER x BEFORE DELETE ON t FOR EACH ROW CALL ends()", [0]),
        ("DROP TRIGGER a", [0]),
        ("DROP TRIGGER y", [0]),
        ("INSERT INTO t (name) VALUES ('g')", [1]),
        ("DELETE FROM t", ["1422"]),
        ("CREATE TRIGGER w BEFORE INSERT ON v FOR EACH ROW SET @a = 1", ["1146"]),
        ("CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW SET @a = 1", ["1359"]),
        ("CREATE TRIGGER v BEFORE UPDATE ON t FOR EACH ROW SET OLD.n = 1", ["1362"]),
        ("RENAME TABLE l TO m", [0]),
        ("SELECT EVENT_OBJECT_TABLE FROM information_schema.TRIGGERS WHERE TRIGGER_NAME = 'z'", [[("m",)]]),
    ],
    "parameters, loops and results": [
        (
            "CREATE PROCEDURE p (IN x INT, OUT y INT, INOUT z VARCHAR(20)) BEGIN DECLARE i INT DEFAULT 0;"
            " WHILE i < x DO SET i = i + 1; END WHILE; SET y = i * 2, z = CONCAT(z, '!'); SELECT i, x; SELECT z; END",
            [0],
        ),
        ("SET @z = 'a'", [0]),
        ("CALL p(3, @y, @z)", [[(3, 3)], [("a!",)], 0]),
        ("SELECT @y, @z", [[(6, "a!")]]),
        ("CALL p(3, @y)", ["1318"]),
        ("CALL p(3, 4, @z)", ["1414"]),
        ("CALL q()", ["1305"]),
        (
            "CREATE PROCEDURE q (k INT) l1: BEGIN CASE k WHEN 1 THEN SELECT 'one'; WHEN 2 THEN LEAVE l1; ELSE SELECT"
            " 'many'; END CASE; l2: LOOP SET k = k - 1; IF k > 5 THEN ITERATE l2; END IF; LEAVE l2; END LOOP;"
            " REPEAT SET k = k - 2; UNTIL k < 0 END REPEAT; SELECT k; CALL p(k, @y, @z); END",
            [0],
        ),
        ("CALL q(1)", [[("one",)], [(-2,)], [(0, -2)], [("a!!",)], 0]),
        ("CALL q(2)", [0]),
        ("CALL q(9)", [[("many",)], [(-1,)], [(0, -1)], [("a!!!",)], 0]),
        ("CREATE PROCEDURE r () CASE 1 WHEN 2 THEN SELECT 1; END CASE", [0]),
        ("CALL r()", ["1339"]),
        ("CREATE PROCEDURE P () SELECT 1", ["1304"]),
        ("CREATE PROCEDURE IF NOT EXISTS p () SELECT 1", [0]),
        ("DROP PROCEDURE p", [0]),
        ("DROP PROCEDURE IF EXISTS p", [0]),
        ("DROP PROCEDURE p", ["1305"]),
    ],
    "variables in statements": [
        (TABLE, [0]),
        (
            "CREATE PROCEDURE p (id INT, a VARCHAR(20)) BEGIN DECLARE n INT DEFAULT 7; DECLARE v INT;"
            " INSERT INTO t (id, name, n) VALUES (id, a, n + 1); UPDATE t SET n = n * 2, name = CONCAT(a, '-', n)"
            " WHERE t.id = id; SELECT t.n, name FROM t WHERE t.id = id; SELECT COUNT(*), MAX(t.n) INTO v, @m FROM t;"
            " SELECT v, @m AS m; DELETE FROM t WHERE t.id = id; SET @o = n, n = 8; SELECT n, @o AS o; END",
            [0],
        ),
        ("CALL p(3, 'it''s')", [[(14, "it's-7")], [(1, 14)], [(8, 7)], 0]),
    ],
    "names that are tables or aliases are no variables": [
        (TABLE, [0]),
        ("INSERT INTO t (name, n) VALUES ('a', 1), ('b', 2), ('c', 3)", [3]),
        ("CREATE PROCEDURE p (x INT, n INT) BEGIN SAVEPOINT x; SELECT t.name x FROM t WHERE t.n = x;"
         " SELECT x.name n FROM t x WHERE x.id = n; DELETE x FROM t AS x JOIN t AS y ON x.id = y.id WHERE x.n = n; END",
         [0]),
        ("CALL p(1, 2)", [[("a",)], [("b",)], 1]),
        ("CREATE PROCEDURE q (value INT, id INT) BEGIN SELECT SUBSTRING('abcdef' FROM id FOR value), value;"
         " SELECT * FROM JSON_TABLE('[5]', '$[*]' COLUMNS (id INT PATH '$')) AS value; INSERT INTO t (id, name, n)"
         " VALUES (id, 'q', value) ON DUPLICATE KEY UPDATE n = VALUES(n) + value + 10; END", [0]),
        ("CALL q(3, 1)", [[("abc", 3)], [(5,)], 2]),
        ("SELECT id, n FROM t", [[(1, 16), (3, 3)]]),
    ],
    "warnings are conditions with a state of their own": [
        ("CREATE TABLE w (a INT NOT NULL, b INT)", [0]),
        ("SET sql_mode = ''", [0]),
        ("CREATE PROCEDURE p (a INT, b VARCHAR(20)) BEGIN DECLARE x INT; DECLARE CONTINUE HANDLER FOR SQLSTATE '23000'"
         " SELECT 'null'; DECLARE CONTINUE HANDLER FOR SQLSTATE '22003' SELECT 'range'; DECLARE CONTINUE HANDLER FOR"
         " SQLWARNING SELECT 'warning'; INSERT INTO w VALUES (1, 1), (a, b); SET x = b; END", [0]),
        ("CALL p(NULL, 5)", [[("null",)], 0]),
        ("CALL p(1, 99999999999)", [[("range",)], [("range",)], 0]),
        ("CALL p(1, 'x')", [[("warning",)], [("warning",)], 0]),
    ],
    "the first error of a row is the one that handlers see": [
        ("CREATE TABLE e (a INT NOT NULL, b INT, c INT NOT NULL)", [0]),
        ("CREATE PROCEDURE p (a INT, c INT) BEGIN DECLARE EXIT HANDLER FOR 1048 SELECT 'null'; DECLARE EXIT HANDLER FOR"
         " 1366 SELECT 'text'; INSERT INTO e VALUES (a, 'x', c); END", [0]),
        ("CALL p(NULL, 1)", [[("null",)], 0]),
        ("CALL p(1, NULL)", [[("text",)], 0]),
    ],
    "ROW_COUNT() of what a query puts into variables": [
        (TABLE, [0]),
        ("CREATE PROCEDURE p () BEGIN DECLARE x, y INT; SELECT 5 INTO x; SELECT ROW_COUNT() INTO y; SELECT y;"
         " SELECT id INTO x FROM t; SELECT ROW_COUNT(); SELECT 1 INTO x; END", [0]),
        ("CALL p()", [[(1,)], [(0,)], 1]),
    ],
    "SET and DO with functions that write": [
        (LOG, [0]),
        ("CREATE FUNCTION f (x INT) RETURNS INT DETERMINISTIC BEGIN INSERT INTO l (what) VALUES (x); RETURN x; END",
         [0]),
        ("CREATE TEMPORARY TABLE mine (a INT)", [0]),
        ("SET @x = f(5), @y = (SELECT COUNT(*) FROM mine)", [0]),
        ("DO f(6)", [0]),
        ("BEGIN", [0]),
        ("SET @x = f(7)", [0]),
        ("ROLLBACK", [0]),
        ("SELECT @x, @y", [[(7, 0)]]),
        (ALL, [[("5",), ("6",)]]),
    ],
    "a function that writes is called for each row": [
        (TABLE, [0]),
        (LOG, [0]),
        ("INSERT INTO t (name) VALUES ('a'), ('b')", [2]),
        ("CREATE FUNCTION f (x INT) RETURNS INT DETERMINISTIC BEGIN INSERT INTO l (what) VALUES (x); RETURN x; END",
         [0]),
        ("UPDATE t SET n = f(3)", [2]),
        ("SELECT f(4) FROM t", [[(4,), (4,)]]),
        (ALL, [[("3",), ("3",), ("4",), ("4",)]]),
    ],
    "a condition that was handled is gone": [
        (TABLE, [0]),
        ("INSERT INTO t (name) VALUES ('a')", [1]),
        ("CREATE PROCEDURE p () BEGIN DECLARE n INT; DECLARE CONTINUE HANDLER FOR 1062 BEGIN END; INSERT INTO t"
         " (id, name) VALUES (1, 'b'); GET DIAGNOSTICS n = NUMBER; SELECT n; END", [0]),
        ("CALL p()", [[(0,)], 0]),
    ],
    "a warning that is passed on is still one": [
        (TABLE, [0]),
        ("INSERT INTO t (name) VALUES ('a')", [1]),
        ("CREATE PROCEDURE p () BEGIN DECLARE CONTINUE HANDLER FOR 1062 RESIGNAL; INSERT IGNORE INTO t (id, name)"
         " VALUES (1, 'b'); SELECT 'after'; END", [0]),
        ("CALL p()", [[("after",)], 0]),
    ],
    "a function that writes the table to which its value goes": [
        (TABLE, [0]),
        ("CREATE FUNCTION f (x INT) RETURNS INT DETERMINISTIC BEGIN DELETE FROM t; RETURN x; END", [0]),
        ("INSERT INTO t (name, n) VALUES ('a', f(1)), ('b', f(2))", ["1442"]),
        ("INSERT INTO t (name, n) VALUES ('a', 1)", [1]),
    ],
    "cursors and handlers": [
        (TABLE, [0]),
        ("INSERT INTO t (name) VALUES ('a'), ('b'), ('c')", [3]),
        (
            "CREATE PROCEDURE p () BEGIN DECLARE done, a, total INT DEFAULT 0; DECLARE s VARCHAR(20) DEFAULT '';"
            " DECLARE b VARCHAR(20); DECLARE c CURSOR FOR SELECT id, name FROM t ORDER BY id DESC;"
            " DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = 1; OPEN c; l: LOOP FETCH c INTO a, b; IF done THEN"
            " LEAVE l; END IF; SET total = total + a, s = CONCAT(s, b); END LOOP; CLOSE c; SELECT total, s; END",
            [0],
        ),
        ("CALL p()", [[(6, "cba")], 0]),
        (
            "CREATE PROCEDURE q () BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN GET DIAGNOSTICS CONDITION 1"
            " @e = MYSQL_ERRNO, @s = RETURNED_SQLSTATE; SELECT 'caught'; END; INSERT INTO t (id, name) VALUES (1, 'x');"
            " SELECT 'not here'; END",
            [0],
        ),
        ("CALL q()", [[("caught",)], 0]),
        ("SELECT @e, @s", [[(1062, "23000")]]),
        (
            "CREATE PROCEDURE r () BEGIN DECLARE dup CONDITION FOR SQLSTATE '23000'; DECLARE CONTINUE HANDLER FOR dup"
            " SET @seen = 'state'; DECLARE CONTINUE HANDLER FOR 1062 SET @seen = 'number'; BEGIN DECLARE EXIT HANDLER"
            " FOR 1146 RESIGNAL SET MESSAGE_TEXT = 'again'; INSERT INTO t (id, name) VALUES (1, 'x'); SELECT @seen;"
            " SELECT * FROM missing; END; SELECT 'never'; END",
            [0],
        ),
        ("CALL r()", [[("number",)], "1146"]),
        ("CREATE PROCEDURE s () SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'mine', MYSQL_ERRNO = 5000", [0]),
        ("CALL s()", ["5000"]),
        ("CREATE PROCEDURE u () BEGIN DECLARE v INT; SELECT id INTO v FROM t; END", [0]),
        ("CALL u()", ["1172"]),
    ],
    "transactions in a procedure": [
        (TABLE, [0]),
        (
            "CREATE PROCEDURE p (keep INT) BEGIN DECLARE CONTINUE HANDLER FOR 1062 SET @dup = keep; START TRANSACTION;"
            " INSERT INTO t (id, name) VALUES (10 + keep, 'a'); INSERT INTO t (id, name) VALUES (10 + keep, 'b');"
            " IF keep THEN COMMIT; ELSE ROLLBACK; END IF; END",
            [0],
        ),
        ("CALL p(1)", [0]),
        ("CALL p(0)", [0]),
        ("SELECT id, @dup FROM t", [[(11, 0)]]),
    ],
    "what a body is refused for": [
        ("CREATE PROCEDURE p () BEGIN DECLARE x, x INT; END", ["1331"]),
        ("CREATE PROCEDURE p () BEGIN LEAVE l; END", ["1308"]),
        ("CREATE PROCEDURE p () l: LOOP l: LOOP LEAVE l; END LOOP; END LOOP", ["1309"]),
        ("CREATE PROCEDURE p () RETURN 1", ["1313"]),
        ("CREATE PROCEDURE p () BEGIN OPEN c; END", ["1324"]),
        ("CREATE PROCEDURE p () BEGIN DECLARE c CURSOR FOR DELETE FROM t; END", ["1064"]),
        ("CREATE PROCEDURE p () BEGIN DECLARE c CURSOR FOR SELECT 1; DECLARE x INT; END", ["1337"]),
        ("CREATE PROCEDURE p () BEGIN DECLARE EXIT HANDLER FOR nothing SET @a = 1; END", ["1319"]),
        ("CREATE PROCEDURE p () LOCK TABLES t READ", ["1314"]),
        ("CREATE PROCEDURE p () BEGIN SELECT 1 END", ["1064"]),
        ("CREATE PROCEDURE p () BEGIN SELECT 1;", ["1064"]),
        ("CREATE FUNCTION f () RETURNS INT BEGIN END", ["1320"]),
        ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO RETURN 1", ["1313"]),
    ],
}  # fmt: skip


async def answers(executor: Executor, session: SchemaSession, sql: str) -> list[Any]:
    found: list[Any] = []
    try:
        async for result in executor.execute(session.ctx, sql):
            if isinstance(result, ResultSet):
                batches = [result.rows] if isinstance(result.rows, Sequence) else [b async for b in result.rows]
                found.append([tuple(row) for batch in batches for row in batch])
            else:
                assert isinstance(result, Ok)
                found.append(result.affected_rows)
    except MySQLError as error:
        found.append(str(error.errno))
    return found


@pytest.mark.parametrize("name", list(SCRIPTS))
def test_stored_program_script_gives_expected_answers(name: str) -> None:
    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql, expected in SCRIPTS[name]:
            assert await answers(executor, session, sql) == list(expected), sql

    with_shared_session(work)


def test_create_and_prepare_warn_about_forms_that_mysql_refuses() -> None:
    handler = "DECLARE EXIT HANDLER FOR 1062"
    expected = {
        "CREATE PROCEDURE valid(n INT) SELECT @@autocommit LIMIT n": [],
        "CREATE PROCEDURE no_variable() SELECT 1 LIMIT n": [1327],
        "CREATE PROCEDURE no_setting() SELECT @@no_such_setting": [1193],
        f"CREATE PROCEDURE twice() BEGIN {handler} DO 1; {handler} DO 2; END": [1413],
        f"CREATE PROCEDURE jumps() work: BEGIN {handler} LEAVE work; END": [1308],
        "PREPARE s FROM 'CREATE TABLE valid (id INT PRIMARY KEY)'": [],
        "PREPARE s FROM 'CREATE PROCEDURE no_body()'": [1064],
        "PREPARE s FROM 'SHOW WARNINGS'": [1295],
    }

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql, numbers in expected.items():
            assert await answers(executor, session, sql) == [0], sql
            (warnings,) = await answers(executor, session, "SHOW WARNINGS")
            assert [row[1] for row in warnings] == numbers, sql

    with_shared_session(work)


def test_endless_loop_blocks_no_session_and_can_be_killed(tmp_path: Path) -> None:
    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        body = "BEGIN DECLARE n INT DEFAULT 0; WHILE n < 1000 DO SET n = n % 10 + 1; END WHILE; RETURN n; END"
        await answers(executor, session, f"CREATE FUNCTION spin() RETURNS INT {body}")
        running = asyncio.ensure_future(answers(executor, session, "SELECT spin()"))
        for _ in range(20):  # other tasks run while the loop continues
            await asyncio.sleep(0.005)
        assert not running.done()
        session.ctx.interrupt(whole_connection=False)
        assert await asyncio.wait_for(running, 10) == ["1317"]

    with_session(tmp_path, work)


def test_compound_definition_is_one_statement() -> None:
    body = "BEGIN IF a THEN SELECT CASE WHEN 1 THEN 2 END; END IF; WHILE 0 DO SELECT 1; END WHILE; END"
    found = split(
        f"CREATE PROCEDURE p (a INT) {body}; CREATE TRIGGER t AFTER DELETE ON x FOR EACH ROW {body}; SELECT 1"
    )
    assert [s.type for s in found] == ["CREATE", "CREATE", "SELECT"]
    assert found[0].text.endswith(body)
    (dumped,) = split("/*!50003 CREATE*/ /*!50017 DEFINER=`a`@`b`*/ /*!50003 TRIGGER t AFTER DELETE ON x FOR EACH ROW"
                      " BEGIN SELECT 1; END */")  # fmt: skip
    assert "*/" not in dumped.text and "/*!" not in dumped.text


def test_programs_are_parsed_once() -> None:
    routine = Routine("d", "p", "PROCEDURE", "a INT, INOUT b DECIMAL(5,2)", "SET b = a", creation=Creation("x@y"))
    assert routine_program(routine) is routine_program(routine)
    assert [(p.name, p.mode) for p in routine_program(routine).parameters] == [("a", "IN"), ("b", "INOUT")]
    trigger = Trigger("d", "t", "x", "BEFORE", "INSERT", "SET NEW.a = 1")
    assert trigger_program(trigger) is trigger_program(trigger)


def test_client_set_expressions_are_not_cached(tmp_path: Path) -> None:
    """Stored programs have few distinct expressions, but clients can send any number."""

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        held: list[int] = []
        for number in range(41):
            text = f"SET @a = CONCAT('{number:050000}', 'x')"
            assert await answers(executor, session, text) == [0]
            if not number % 20:
                gc.collect()
                held.append(tracemalloc.get_traced_memory()[0])
        assert held[2] - held[1] < 10 * 50_000, "of 20 texts"

    tracemalloc.start()
    try:
        with_session(tmp_path, work)
    finally:
        tracemalloc.stop()
