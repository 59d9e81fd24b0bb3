"""Test that the event loop runs long statements of any length with one plan, and plans the whole text if it must."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterator
from decimal import Decimal

import pymysql
import pytest

from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.planning import long_statements
from aurora_mysql.sql.planning import statement_plans as planning
from aurora_mysql.sql.run.row_runner import RowRun
from tests.support.local_server import query
from tests.support.native_twins import Literal, Twins, run_twins


@pytest.fixture(scope="module")
def twins(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Twins]:
    with run_twins(tmp_path_factory.mktemp("folded")) as pair:
        rows = (f"({n}, {-n}, 's{n}', {n / 4}, '2024-01-{n % 9 + 11}', 0xff{n:04x})" for n in range(6000))
        pair.set_up(
            "CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(20), d DECIMAL(6,2), at DATE, b VARBINARY(8),"
            " KEY (k, s), KEY (s), KEY (b), KEY (d))",
            f"INSERT INTO t VALUES {','.join(rows)}",
            "SELECT * FROM t WHERE id = 1",
        )
        yield pair


@pytest.fixture
def connection(twins: Twins) -> Iterator[pymysql.Connection]:
    with twins.server.connect() as connection:
        query(connection, "CREATE TABLE w (id INT PRIMARY KEY, k INT, v DECIMAL(9,2))")
        query(connection, "INSERT INTO w VALUES " + ",".join(f"({n}, {n}, 0)" for n in range(3200)))
        query(connection, "SELECT * FROM w WHERE id = 1")
        yield connection
        query(connection, "DROP TABLE w")


def join(form: str, count: int, separator: str = ",") -> str:
    return separator.join(form.format(n) for n in range(count))


@pytest.mark.parametrize("is_binary", [False, True])
def test_new_lengths_need_no_plan(
    twins: Twins, connection: pymysql.Connection, monkeypatch: pytest.MonkeyPatch, is_binary: bool
) -> None:
    build, sizes = planning._build_plan, []
    monkeypatch.setattr(planning, "_build_plan", lambda *args: sizes.append(len(args[1].tokens)) or build(*args))
    for count in (1100, 1130, 1170):
        values = [(None, -count - n, Decimal(count) + Decimal("0.25"))[n % 3] for n in range(count)]
        sql = f"UPDATE d.w SET v = CASE {join('WHEN (id = ?) THEN ?', count, ' ')} END WHERE id IN ({join('?', count)})"
        params = [*(one for pair in enumerate(values) for one in pair), *range(count)]
        planned = len(sizes)
        twins.native.run(sql, params, is_binary=is_binary)
        assert count == 1100 or len(sizes) == planned
        assert [v for (v,) in query(connection, "SELECT v FROM w ORDER BY id")] == values + [0] * (3200 - count)
    assert max(sizes) < 100


@pytest.mark.parametrize("key", ["id", "k"])
def test_all_units_count_in_either_executor(connection: pymysql.Connection, key: str) -> None:
    """Without an index, the table is too large for the row executor."""
    branches, items = join("WHEN {0} THEN {0}", 1200, " "), join("{}", 1200)
    query(connection, f"UPDATE w SET v = v + CASE id {branches} END WHERE {key} IN ({items})")
    assert query(connection, "SELECT SUM(v) FROM w") == [(sum(range(1200)),)]
    query(connection, "BEGIN")
    query(connection, f"DELETE FROM w WHERE {key} IN ({items})")
    assert query(connection, "SELECT MIN(id), COUNT(*) FROM w") == [(1200, 2000)]


def test_units_may_differ_in_a_literal_that_the_plan_depends_on(connection: pymysql.Connection) -> None:
    branches = " ".join(f"WHEN {n} THEN ROUND(1.26, {n % 3})" for n in range(180))
    query(connection, f"UPDATE w SET v = CASE id {branches} END WHERE id < 3")
    assert query(connection, "SELECT SUM(v) FROM w") == [(Decimal("3.56"),)]


def make_bytes(number: int) -> bytes:
    return b"\xff" + number.to_bytes(2)


#: A statement, the form of its units, and the values of a unit.
Case = tuple[str, str, Callable[[int], list[Literal]]]
FOLDED: list[Case] = [
    ("SELECT *, k + 1, 'x' FROM t WHERE id IN ({})", "?", lambda n: [n]),
    ("SELECT id FROM t WHERE k IN ({}) ORDER BY id FOR UPDATE", "?", lambda n: [-n if n % 7 else None]),
    ("SELECT COUNT(*) FROM t WHERE s IN ({})", "?", lambda n: [f"Ś{n}"]),
    ("SELECT COUNT(*) FROM t WHERE b IN ({})", "?", lambda n: [make_bytes(n)]),
    ("SELECT COUNT(*) FROM t WHERE d IN ({})", "?", lambda n: [Decimal(25 * n).scaleb(-2)]),
    ("SELECT COUNT(*) FROM t WHERE (k, s) IN ({})", "(?, ?)", lambda n: [-n, f"S{n}"]),
    ("SELECT COUNT(*) FROM t WHERE k - 1 NOT IN ({})", "?", lambda n: [-n]),
    ("UPDATE /*+ SET_VAR(foreign_key_checks=0) */ t SET at = NULL WHERE b IN ({})", "?", lambda n: [make_bytes(n)]),
    ("DELETE FROM t WHERE (id, at) IN ({})", "(?, ?)", lambda n: [n, dt.date(2024, 1, 12)]),
    (
        "INSERT INTO t (id, b, at) VALUES {} ON DUPLICATE KEY UPDATE b = VALUES(b)",
        "(?, ?, ?)",
        lambda n: [5 - n, make_bytes(n), dt.date(2024, 1, 12) if n % 2 else None],
    ),
    ("SELECT id FROM t WHERE id < 9 AND s NOT IN ({})", "?", lambda n: [f"é'{n}"]),
    ("REPLACE t (id, s) VALUES {}", "(?, ?)", lambda n: [-n, dt.timedelta(hours=n - 30, microseconds=n % 2)]),
]
UNUSUAL: list[Case] = [
    ("SELECT id FROM t WHERE id IN ({})", "?", lambda n: ["7x" if n == 9 else str(n)]),
    ("SELECT id FROM t WHERE id < 9 AND (k NOT IN ({})) IS NULL", "?", lambda n: [-2 * n or None]),
    ("SELECT /*+ INDEX(t absent) */ COUNT(*) FROM t WHERE id + 1 IN ({})", "?", lambda n: [n]),
    ("SELECT s REGEXP '1$' FROM t WHERE id IN ({})", "?", lambda n: [n]),
    ("SELECT absent FROM t WHERE id IN ({})", "?", lambda n: [n]),
    ("SELECT table_name FROM information_schema.tables WHERE table_name IN ({})", "?", lambda n: ["xt"[n == 9]]),
]


def run_case(twins: Twins, case: Case, count: int, *, is_binary: bool) -> list[list[bytes]]:
    """Return the response, the warnings and a summary of the table, from a session that the core doesn't serve."""
    (template, form, make), run = case, twins.python.run
    sql, values = template.format(join(form, count, "," + " " * 9)), [one for n in range(count) for one in make(n)]
    run("BEGIN")
    found = [run(sql, values, is_binary=is_binary), run("SHOW WARNINGS")]
    found.append(run("SELECT * FROM t WHERE id BETWEEN -50 AND 50"))
    run("ROLLBACK")
    return found


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize("case", FOLDED, ids=lambda case: case[0])
def test_python_reads_no_unit(twins: Twins, monkeypatch: pytest.MonkeyPatch, case: Case, is_binary: bool) -> None:
    monkeypatch.delattr(planning.Planning, "split_in_thread")
    assert run_case(twins, case, 4500, is_binary=is_binary)[0][-1][0] != 0xFF
    monkeypatch.delattr(planning, "plan_parameterized")
    assert run_case(twins, case, 5000, is_binary=is_binary)[0][-1][0] != 0xFF


@pytest.mark.parametrize(("case", "is_binary"), [(case, at % 2 == 1) for at, case in enumerate(FOLDED + UNUSUAL)])
def test_the_whole_statement_gives_the_same_packets(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, case: Case, is_binary: bool
) -> None:
    folded = run_case(twins, case, 410, is_binary=is_binary)
    monkeypatch.setattr(long_statements, "_try_fold", lambda *_: None)
    assert folded == run_case(twins, case, 410, is_binary=is_binary)


@pytest.mark.parametrize("is_binary", [False, True])
def test_hinted_settings_are_part_of_a_native_plan(twins: Twins, is_binary: bool) -> None:
    sql = "SELECT /*+ SET_VAR(div_precision_increment=1) SET_VAR(optimizer_switch='mrr=off') */ id / 3 FROM t WHERE id"
    for conditions in (["= ?"] * 3, ["IN (?, 7)", "IN (?, 7, 7)", "IN (?, 7, 7, 7)"]):
        assert [twins.compare(f"{sql} {one}", [7], is_binary=is_binary) for one in conditions][-1]
        assert twins.native.run(f"{sql} {conditions[0]}", [7], is_binary=is_binary)[-2].endswith(b"2.3")
    assert twins.native.run("SELECT 7 / 3")[-2].endswith(b"2.3333")


def test_cached_texts_apply_their_hints(connection: pymysql.Connection, monkeypatch: pytest.MonkeyPatch) -> None:
    sql = "SELECT /*+ SET_VAR(timestamp=86400) SET_VAR(absent=1) */ UNIX_TIMESTAMP() FROM w WHERE id = 1"
    for _ in range(3):
        assert query(connection, sql) == [(86400,)]
        assert [one[1] for one in connection.show_warnings()] == [3128]
    with monkeypatch.context() as patch:
        patch.delattr(planning.Planning, "plan_any")
        assert query(connection, sql) == [(86400,)]
    assert query(connection, "SELECT UNIX_TIMESTAMP() > 86400") == [(1,)]


def test_duckdb_finishes_the_stream_of_a_sample(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    advance, interrupted = RowRun.advance, []

    async def give_up_after_a_batch(run: RowRun) -> None:
        if run.attempt.has_packets:
            interrupted.append(run)
            raise RestartInDuckDB
        await advance(run)

    monkeypatch.setattr(RowRun, "advance", give_up_after_a_batch)
    with twins.server.connect() as connection:
        rows = query(connection, f"SELECT id, REPEAT(s, 100) FROM t WHERE id IN ({join('{}', 5000)}) ORDER BY id")
    assert interrupted and rows == [(n, f"s{n}" * 100) for n in range(5000)]


def test_each_unit_calls_its_function_with_effects(connection: pymysql.Connection) -> None:
    body = "BEGIN UPDATE t SET at = at WHERE id = -1; RETURN x; END"
    query(connection, f"CREATE FUNCTION f(x INT) RETURNS INT DETERMINISTIC {body}")
    items, branches = join("f({})", 210), join("WHEN {0} THEN f({0})", 110, " ")
    assert query(connection, f"SELECT id FROM w WHERE id = 3 AND k IN ({items})") == [(3,)]
    assert query(connection, f"SELECT COUNT(*) FROM w WHERE id < 4 AND k = CASE id {branches} END") == [(4,)]
    query(connection, f"DELETE FROM w WHERE id < 4 AND k NOT IN ({items})")
    assert query(connection, "SELECT COUNT(*) FROM w WHERE id < 4") == [(4,)]


def test_a_table_of_variables_shows_hints_in_any_spelling(connection: pymysql.Connection) -> None:
    sql = "SELECT /*+ SET_VAR(sort_buffer_size=1M) */ variable_value FROM performance_schema.Session_Variables"
    assert query(connection, f"{sql} WHERE variable_name = 'sort_buffer_size'") == [("1048576",)]
