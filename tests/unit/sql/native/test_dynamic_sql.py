"""A procedure's PREPARE, EXECUTE and DEALLOCATE run natively for all texts of a shape, with Python's results."""

from __future__ import annotations

import pytest

from tests.support.exhaustive import mark_seeds
from tests.support.local_server import in_duckdb
from tests.support.native_twins import Twins, fill_in
from tests.support.native_workload import Workload

_WARM_UP_RUNS = 4
_SCHEMA = (
    "CREATE TABLE t (id INT PRIMARY KEY, n INT, s VARCHAR(20))",
    "INSERT INTO t VALUES (1, 10, 'a'), (2, 20, 'b'), (3, 30, 'c'), (4, NULL, '4')",
    in_duckdb("SELECT STDDEV(n) FROM t"),  # the applier's statistics are part of a plan's key
    "CREATE PROCEDURE run() BEGIN PREPARE p FROM @q; EXECUTE p; SET @rows = ROW_COUNT(); DEALLOCATE PREPARE p; END",
    "CREATE PROCEDURE bind() BEGIN PREPARE p FROM @q; EXECUTE p USING @a; END",
    "CREATE PROCEDURE keep() PREPARE kept FROM @q",
    "CREATE PROCEDURE use_kept() EXECUTE kept",
    "CREATE PROCEDURE forget() DROP PREPARE kept",
)


@pytest.fixture
def twins(twins: Twins) -> Twins:
    twins.python.run("SET auto_increment_offset = 1, auto_increment_increment = 2")  # no step then uses a table
    twins.set_up(*_SCHEMA)
    return twins


def run(twins, sql, call="CALL run()"):
    twins.compare("SET @q = ?", [sql])
    is_native = twins.compare(call, is_ordered=False)
    twins.compare("SELECT @rows, @v")
    return is_native


def test_each_shape_runs_natively_whatever_its_literals(twins: Twins) -> None:
    templates = (
        "SELECT n FROM t WHERE id = {}",
        "select s from t where id = {} and s <> 'x{}' and not n <=> NULL",
        "SELECT n INTO @v FROM t WHERE id = {}",
        "SELECT @v := s FROM t WHERE id = {}",
        "UPDATE t SET n = n + {} WHERE id = 1",
        "INSERT INTO t VALUES (10{}, NULL, 'new {}')",
        "DELETE FROM t WHERE id = 10{}",
    )
    for number in range(1, _WARM_UP_RUNS + 3):
        twins.set_up("BEGIN")
        declined = [one for one in templates if not run(twins, one.format(number % 4 + 1, number))]
        twins.compare("SELECT * FROM t")
        twins.set_up("COMMIT")
    assert declined == []


def test_a_loop_over_the_queries_of_a_table(twins: Twins) -> None:
    twins.set_up(
        "CREATE TABLE queries (id INT PRIMARY KEY, text VARCHAR(200))",
        "INSERT INTO queries SELECT id, CONCAT('SELECT COUNT(*) INTO @v FROM t WHERE id > ', id) FROM t",
        """CREATE PROCEDURE total() BEGIN
            DECLARE at, sum INT DEFAULT 0;
            WHILE at < 4 DO
                SET at = at + 1;
                SELECT @q := text FROM queries WHERE id = at;
                PREPARE p FROM @q; EXECUTE p; DEALLOCATE PREPARE p;
                PREPARE c FROM 'SELECT id + @v INTO @v FROM t WHERE id = ?'; SET @a = at; EXECUTE c USING @a;
                SET sum = sum + @v;
            END WHILE;
            SELECT sum;
        END""",
    )
    assert [twins.compare("CALL total()") for _ in range(_WARM_UP_RUNS)][-1]
    assert twins.native.run("CALL total()")[-3] == b"\x0216"


def test_a_text_that_python_has_planned_first_runs_natively(twins: Twins) -> None:
    sql = "SELECT n FROM t WHERE id = @a"
    twins.set_up("SET @a = 2", "SET auto_increment_increment = 2")
    assert not run(twins, sql)
    twins.native.run("SET auto_increment_increment = 1")
    assert [run(twins, sql) for _ in range(_WARM_UP_RUNS)][-1]


def test_literals_that_a_plan_or_a_column_depends_on(twins: Twins) -> None:
    templates = (
        "SELECT {0}, '{0}{0}', n + {0} FROM t WHERE id = 1",
        "SELECT ROUND(n / 7, {0}) AS r, REPEAT('x', {0}) AS x FROM t WHERE id = 1",
        "SELECT id FROM t ORDER BY {0} LIMIT {0}",
        "SELECT 0{0}, \"{0}\", -{0}, 1.{0}, x'3{0}'",
    )
    for number in (1, 1, 1, 2, 2, 1, 3, 22, 1):
        for template in templates:
            run(twins, template.format(number))


def test_placeholders_take_values_of_each_kind(twins: Twins) -> None:
    values = ("1", "2", "-1", "'b'", "'4'", "'c'", "NULL", "2.0", "2e0", "x'61'", "REPEAT('a', 70000)")
    texts = ("SELECT id FROM t WHERE id = ?", "SELECT id FROM t WHERE s = ?", "SELECT ?", "SELECT id FROM t LIMIT ?")
    for sql in (*texts, "SELECT 1", "SELECT ?, ?"):
        for value in values * 2:
            twins.set_up(f"SET @a = {value}")
            run(twins, sql, "CALL bind()")
        twins.set_up("SET @a = 'c'" if "s = ?" in sql else "SET @a = 3")
        assert run(twins, sql, "CALL bind()") == (sql in texts)


def test_errors_and_other_statements_are_left_to_python(twins: Twins) -> None:
    others = (
        "SELECT nothing FROM t WHERE id = 1", "SELECT n FROM u WHERE id = 1", "SELECT", "SELECT 1; SELECT 2", "",
        "INSERT INTO t VALUES (1, 0, '')", "SELECT n INTO @v FROM t WHERE id > 1", None, 7, "SELECT at FROM t",
        "SELECT n INTO @v FROM t WHERE id = 9", "CREATE TABLE IF NOT EXISTS w (id INT)", "SET @v = 5",
    )  # fmt: skip
    for sql in others * 3:
        run(twins, "SELECT n FROM t WHERE id = 1")
        run(twins, sql)
        twins.compare("EXECUTE p")
    twins.set_up("CREATE TABLE u LIKE t", "RENAME TABLE t TO gone")
    for sql in ("SELECT n FROM t WHERE id = 1", "SELECT n FROM u WHERE id = 1") * 3:
        run(twins, sql)


def test_a_session_and_its_procedures_share_their_statements(twins: Twins) -> None:
    twins.set_up("CREATE DATABASE other", "CREATE TABLE other.t SELECT id, -n AS n FROM t")
    for number in (1, 2, 3, 1, 2, 3):
        is_native = [run(twins, f"SELECT n FROM t WHERE id = {number}", "CALL keep()")]
        twins.compare("EXECUTE kept")
        twins.set_up(f"PREPARE kept FROM 'SELECT s FROM t WHERE id = {number}'")
        is_native += [twins.compare("CALL use_kept()"), twins.compare("CALL forget()")]
        for sql in ("EXECUTE kept", "CALL use_kept()", "CALL forget()"):
            assert not twins.compare(sql)
        twins.set_up("USE other", f"PREPARE kept FROM 'SELECT n FROM t WHERE id = {number}'", "USE d")
        twins.compare("CALL use_kept()")
        assert twins.native.run("CALL use_kept()")[-3] == f"\x03-{number}0".encode()
    assert all(is_native)


def test_a_reset_forgets_a_statement_of_the_core(twins: Twins) -> None:
    twins.set_up("CREATE PROCEDURE constant() PREPARE kept FROM 'SELECT 1'")
    for _ in range(_WARM_UP_RUNS):
        is_native = twins.compare("CALL constant()")
        assert twins.native.command(b"\x1f")[0] == 0
        assert twins.native.run("EXECUTE kept")[0][1:3] == (1243).to_bytes(2, "little")
    assert is_native


def test_a_function_still_may_not_reach_dynamic_sql(twins: Twins) -> None:
    twins.set_up("CREATE FUNCTION f() RETURNS INT DETERMINISTIC BEGIN CALL keep(); RETURN 1; END")
    for _ in range(_WARM_UP_RUNS):
        run(twins, "SELECT 1", "CALL keep()")
        assert twins.native.run("SELECT f()")[-1][0] == 0xFF


@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_random_statements_under_changing_modes(twins: Twins, seed: int) -> None:
    workload, native_count = Workload(seed), 0
    modes, random = ("", "ANSI_QUOTES", "NO_BACKSLASH_ESCAPES", "STRICT_TRANS_TABLES"), workload.random
    twins.set_up(*(one.replace("AUTO_INCREMENT", "") for one in workload.create_tables()))
    templates = [workload.make_insert(table) for table in workload.keys for _ in range(2)]
    templates += [workload.make_write() if random.random() < 0.3 else workload.make_query() for _ in range(25)]
    for number, template in enumerate(templates):
        twins.set_up(f"SET sql_mode = '{random.choice(modes)}'")
        twins.set_up(
            f"CREATE PROCEDURE run{number}() BEGIN PREPARE p FROM @q; EXECUTE p; END", "SET sql_mode = DEFAULT"
        )
        for _ in range(10):
            native_count += run(twins, fill_in(*workload.bind(template)), f"CALL run{number}()")
    for table in workload.keys:
        twins.compare(f"SELECT * FROM {table}", is_ordered=False)
    assert native_count >= 20
