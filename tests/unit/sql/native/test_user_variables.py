"""Queries that assign or read user variables run natively, with the results of the row-by-row and uncached plans."""

from __future__ import annotations

import random
from contextlib import closing

import pytest

from aurora_mysql.session.mysql.protocol.constants import STATUS_IN_TRANS
from aurora_mysql.sql.statements.dispatch import statements
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import in_duckdb
from tests.support.native_twins import PacketClient, Twins

_WARM_UP_RUNS = 4
_COLUMNS = {
    "i": ("INT", "-7"),
    "u": ("BIGINT UNSIGNED", "18446744073709551615"),
    "d": ("DECIMAL(10,3)", "1.5"),
    "w": ("DECIMAL(60,10)", "1.25"),
    "f": ("FLOAT", "0.1"),
    "x": ("DOUBLE", "1e300"),
    "z": ("INT(5) ZEROFILL", "12"),
    "s": ("VARCHAR(20)", "'Straße'"),
    "c": ("CHAR(5) COLLATE utf8mb4_bin", "'a'"),
    "l": ("VARCHAR(5) CHARSET latin1", "'é'"),
    "b": ("VARBINARY(5)", "x'00ff'"),
    "e": ("ENUM('p', 'q')", "'q'"),
    "o": ("BIT(9)", "b'100000001'"),
    "y": ("YEAR", "2024"),
    "a": ("DATE", "'2024-02-29'"),
    "m": ("DATETIME(3)", "'2024-02-29 01:02:03.4'"),
    "p": ("TIMESTAMP NULL", "'2024-02-29 01:02:03'"),
    "h": ("TIME(1)", "'-25:00:01'"),
    "j": ("JSON", "JSON_OBJECT('a', JSON_ARRAY(1, 2.50))"),
}
_EXPRESSIONS = (
    *_COLUMNS, "i + 1", "i > 0", "d * 2", "i / 3", "IF(i < 0, d, 1.5)", "CONCAT(s, 'x')", "NULL", "'text'",
    "0x41", "1.50",
    "j->'$.a'", "j->>'$.a'", "a + INTERVAL 1 DAY", "s COLLATE utf8mb4_bin", "COALESCE(w, d)", "ROUND(x / 1e299, 2)",
    "(SELECT MAX(d) FROM t)", "(SELECT AVG(i) FROM t)", "COUNT(*)", "SUM(d)", "AVG(d)", "MAX(m)",
)  # fmt: skip
_SCHEMA = (
    f"CREATE TABLE t (id INT PRIMARY KEY, {', '.join(f'{name} {kind}' for name, (kind, _) in _COLUMNS.items())})",
    f"INSERT INTO t VALUES (1, {', '.join(value for _, value in _COLUMNS.values())})",
    "INSERT INTO t (id, i, s) VALUES (2, 20, 'two'), (3, 30, 'STRASSE'), (4, NULL, '20')",
    in_duckdb("SELECT STDDEV(i) FROM t"),  # the applier's statistics are part of a plan's key
)
_SHOW = "SELECT @v, HEX(@v), COLLATION(@v), @v + 0, @w"
_VALUES = (
    "1", "20", "-7", "18446744073709551615", "1.5", "20.000", "2e1", "NULL", "'two'", "'Straße'", "'20'", "x'74776f'",
    "'two' COLLATE utf8mb4_bin", "_latin1 'two'", "REPEAT('x', 70000)", "DATE '2024-02-29'", "1" + "0" * 50,
)  # fmt: skip


def test_assignments_equal_those_of_the_row_by_row_plan(twins: Twins, monkeypatch) -> None:
    twins.set_up(*_SCHEMA)
    queries = [f"SELECT @v := {one} AS n FROM t WHERE id = {id}" for one in _EXPRESSIONS for id in (1, 2)]

    def list_results(client):
        return [(sql, client.run(sql), client.run(_SHOW)) for sql in queries for _ in range(2)]

    actual = list_results(twins.native)
    assert twins.count_native_statements() > len(queries) // 2
    monkeypatch.setattr(statements, "try_plan_assigning_query", lambda *_: None)
    for one, expected in zip(actual, list_results(twins.python), strict=True):
        assert one == expected


def test_into_gives_the_same_variables_as_in_python(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    for expression in _EXPRESSIONS:
        for number in (1, 2, 1):
            twins.compare(f"SELECT {expression} INTO @v FROM t WHERE id = ?", [number])
            twins.compare(_SHOW)


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize("autocommit", [0, 1])
def test_which_queries_run_natively(twins: Twins, is_binary, autocommit) -> None:
    twins.set_up(*_SCHEMA, "SET @r = 20", f"SET autocommit = {autocommit}")
    native = (
        *["SELECT @v := ?", "SELECT ? INTO @v"] * autocommit,  # the other session's temporary table counts as in use
        "SELECT @v := i FROM t WHERE id = ?",
        "SELECT id, @V := i AS n, @w := s FROM t WHERE id >= ? ORDER BY id DESC LIMIT 2",
        "SELECT @v := COUNT(*) FROM t WHERE id > ?",
        "SELECT @v := i FROM t WHERE id = ? FOR UPDATE",
        "SELECT @v := i FROM t WHERE id = 9 + ?",
        "SELECT i, s INTO @v, @w FROM t WHERE id = ?",
        "SELECT i FROM t WHERE id = ? FOR UPDATE INTO @v",
        "SELECT id, @r FROM t WHERE i = @r AND id > ?",
        "SELECT @r + i INTO @w FROM t WHERE id = ? AND @r > 0",
        "SELECT @v := @r + i FROM t WHERE id = ?",
    )
    others = (
        "SELECT @v := @v + ? FROM t",
        "SELECT @v := i, @v FROM t WHERE id > ?",
        "SELECT @v := i FROM t WHERE id > ? ORDER BY 1",
        "SELECT 1 + (@v := i) FROM t WHERE id > ?",
        "SELECT i INTO @v FROM t WHERE id >= ?",
        "SELECT i INTO @v FROM t WHERE id = 9 + ?",
    )
    for sql in (*native, *others):
        for number in range(_WARM_UP_RUNS):
            twins.set_up("COMMIT")
            is_native = twins.compare(sql, [1 + number % 3], is_binary=is_binary)
            twins.compare("SELECT ROW_COUNT(), FOUND_ROWS()")
            twins.compare(_SHOW)
        assert is_native == (sql in native), sql


@pytest.mark.parametrize("sql", ["SELECT @v := 1", "SELECT 1 INTO @v"])
def test_a_query_without_tables_leaves_no_transaction_open(twins: Twins, sql) -> None:
    twins.set_up("SET autocommit = 0")
    assert [twins.native.run(sql)[-1][3] & STATUS_IN_TRANS for _ in range(_WARM_UP_RUNS)] == [0] * _WARM_UP_RUNS


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize("start", ["SELECT COUNT(*) INTO @v", "SELECT @v := MAX(i)"])
def test_lists_of_any_length_share_a_plan(twins: Twins, start, is_binary) -> None:
    twins.set_up(*_SCHEMA)
    for count in range(2, 3 + 2 * _WARM_UP_RUNS):
        sql = f"{start} FROM t WHERE id IN ({', '.join('?' * count)})"
        is_native = twins.compare(sql, range(2, 2 + count), is_binary=is_binary)
        twins.compare(_SHOW)
    assert is_native == ("INTO" in start)  # := is deprecated syntax, for which lists are not folded


def test_a_long_result_assigns_its_last_row(twins: Twins) -> None:
    digits = "(" + " UNION ALL ".join(f"SELECT {n} n" for n in range(10)) + ")"
    tables = ", ".join(f"{digits} {name}" for name in "abcde")
    number = " + ".join(f"{10**at} * {name}.n" for at, name in enumerate("abcde"))
    twins.set_up(f"CREATE TABLE big (id INT PRIMARY KEY) SELECT {number} AS id FROM {tables} WHERE e.n < 3")
    assert len(twins.native.run("SELECT @v := id FROM big ORDER BY id")) > 30_000
    assert twins.native.run("SELECT @v")[-2] == b"\x0529999"


def test_an_assignment_is_undone_with_a_statement_that_the_core_gives_up(twins: Twins) -> None:
    twins.set_up(*_SCHEMA, "SET @v = 1")
    for limit in (2, 2, 2, 2, 9, 0):
        twins.compare("SELECT @v + id INTO @v FROM t WHERE id BETWEEN 2 AND ?", [limit])
        twins.compare(_SHOW)
    assert twins.native.run("SELECT @v")[-2] == b"\x0211"


def test_sessions_with_other_types_share_a_text(twins: Twins) -> None:
    twins.set_up(*_SCHEMA, "SET @v = 20")
    sql = "SELECT id FROM t WHERE s = @v ORDER BY id"
    with closing(PacketClient(twins.server.port)) as other:
        other.run("SET @v = 'two'")
        for _ in range(_WARM_UP_RUNS):
            before = twins.count_native_statements()
            assert twins.native.run("SELECT @v")[-2] == b"\x0220"
            assert other.run("SELECT @v")[-2] == b"\x03two"
            assert other.run(sql)[-2] == b"\x012"
        assert twins.count_native_statements() == before + 3


@pytest.mark.parametrize("mode", ["", "STRICT_TRANS_TABLES"])
def test_writes_equal_those_whose_plans_know_no_types(twins: Twins, mode) -> None:
    twins.set_up(*_SCHEMA, f"SET sql_mode = '{mode}'")
    texts = (
        "REPLACE INTO t (id, s, d) VALUES (5, @v, @v)",
        "UPDATE t SET i = @v, b = LEFT(@v, 5) WHERE id = 2",
        "INSERT INTO t (id, a) VALUES (3, NULL), (4, NULL) ON DUPLICATE KEY UPDATE s = CONCAT(id, LEFT(@v, 9))",
        "DELETE FROM t WHERE id > 4 AND s = @v",
    )
    for value in _VALUES:
        twins.set_up(f"SET @v = {value}")
        for sql in texts * 3:
            assert twins.native.run(sql) == twins.python.run(sql.replace("@v", "@`v`")), (value, sql)
        twins.compare("SELECT * FROM t")
    twins.set_up("SET @v = 7")
    for sql in ("REPLACE INTO t (id) VALUES (@v)", "UPDATE t SET i = @v WHERE id = @v", "DELETE FROM t WHERE id = @v"):
        assert [twins.compare(sql) for _ in range(_WARM_UP_RUNS)][-1], sql


def test_a_write_sees_the_type_that_its_new_trigger_gives_a_variable(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    for number in range(2 * _WARM_UP_RUNS):
        if number == _WARM_UP_RUNS:
            twins.set_up("CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW SET @v = 'text'")
        twins.set_up("SET @v = 1", "REPLACE INTO t (id, s) VALUES (5, @v), (6, @v)")
        assert twins.native.run("SELECT s FROM t WHERE id = 6")[-2] == (b"\x011" if number < 4 else b"\x04text")


@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_cached_reads_equal_uncached_ones_for_changing_types(twins: Twins, seed: int) -> None:
    choose, native_count = random.Random(seed).choice, 0
    twins.set_up(*_SCHEMA)
    texts = (
        "SELECT @v, @w",
        "SELECT id FROM t WHERE s = @v ORDER BY id",
        "SELECT id FROM t WHERE i = @v OR i = @w ORDER BY id",
        "SELECT i FROM t WHERE id = @v",
        "SELECT CONCAT(@v, 'x'), COALESCE(@v, @w), COERCIBILITY(@w)",
        "SELECT @v INTO @w",
        "SELECT @w := @v",
    )
    for step in range(400):
        if step % 10 == 1:
            twins.set_up(f"SET @{choose('vvw')} = {choose(_VALUES)}")
        sql, is_binary = choose(texts), choose([False, True])
        before = twins.count_native_statements()
        actual = twins.native.run(sql, is_binary=is_binary)
        native_count += twins.count_native_statements() > before
        # Only the plan cache knows a text with a version comment.
        assert actual == twins.python.run(f"{sql} /*!00000 */", is_binary=is_binary), (step, sql)
    assert native_count >= 20
