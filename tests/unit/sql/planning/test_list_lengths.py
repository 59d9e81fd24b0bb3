"""Test that IN lists of different lengths share plans, with the results that their own plans give."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.planning import long_statements
from aurora_mysql.sql.planning.statement_plans import Planning
from tests.support.local_server import LocalServer, in_duckdb, query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("lengths")) as server, server.connect() as connection:
        texts = (
            "p VARCHAR(9) COLLATE utf8mb4_unicode_520_ci, b VARCHAR(9) COLLATE utf8mb4_bin, l CHAR(9) CHARSET latin1"
        )
        others = "e ENUM('1x', '2x'), u BIGINT UNSIGNED"
        query(connection, f"CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), d DATE, {texts}, {others}, KEY (s))")
        rows = (
            f"({n}, '{n}x', '2020-01-01', '{n}x ', '{n}{'xX'[n % 2]}', '{n}x', {n % 2 + 1}, {n})" for n in range(40)
        )
        query(connection, f"INSERT INTO t VALUES {', '.join(rows)}")
        query(connection, "UPDATE t SET p = NULL, u = 18446744073709551615 WHERE id = 39")
        query(connection, in_duckdb("SELECT id FROM t WHERE s = 'a' OR p = 'a'"))
        yield server


def fill(template: str, length: int) -> str:
    values = range(length)
    return template.format(numbers=", ".join(map(str, values)), strings=", ".join(f"'{n}X'" for n in values))


@pytest.mark.parametrize(
    "condition",
    [
        "id IN ({numbers})",
        "s IN ({strings})",
        "p IN ({strings})",
        "id IN ({numbers}) AND u NOT IN (-1, 77) AND CASE u WHEN 98 THEN 0 WHEN 99 THEN 0 ELSE 1 END",
    ],
)
@pytest.mark.parametrize("uses_duckdb", [False, True])
def test_growing_list_is_planned_a_few_times(server: LocalServer, condition: str, uses_duckdb: bool) -> None:
    built = server.services.planning_counters.foreground
    template = f"SELECT id FROM t WHERE {condition} ORDER BY id LIMIT 30"
    with server.connect() as connection:
        query(connection, "CREATE TEMPORARY TABLE keeps_python (id INT)")
        before = built.plans
        for length in range(1, 33):
            sql = fill(template, length)
            assert query(connection, in_duckdb(sql) if uses_duckdb else sql) == [(n,) for n in range(min(length, 30))]
        assert built.plans - before == 2  # the first length and the sample


def test_duckdb_reads_a_long_list_from_its_sample(server: LocalServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(Planning, "split_in_thread")  # only the whole statement needs it
    with server.connect() as connection:
        for condition in ("id IN ({numbers})", "s IN ({strings})", "p IN ({strings})"):
            sql = fill(f"SELECT COUNT(*) FROM t WHERE id < 30 AND {condition}", 5000)
            assert query(connection, in_duckdb(sql)) == [(30,)]


def test_prepared_list_keeps_its_sql_mode(server: LocalServer) -> None:
    with server.connect() as connection:
        for length in range(2, 6):
            query(connection, "SET sql_mode = 'NO_BACKSLASH_ESCAPES'")
            items = ", ".join(f"'{n}\\x'" for n in range(length))
            query(connection, f'PREPARE q FROM "SELECT id FROM t WHERE s IN ({items})"')
            query(connection, "SET sql_mode = ''")
            assert query(connection, "EXECUTE q") == []


def test_first_and_frequent_lengths_get_their_own_plans() -> None:
    lengths = long_statements.ListLengths()
    first, second = (split(fill("SELECT a FROM t WHERE a IN ({numbers})", length))[0] for length in (3, 5))
    assert not lengths.should_fold(first)
    assert all(lengths.should_fold(second) for _ in range(long_statements.MAX_FOLDED_USES))
    assert not lengths.should_fold(first)
    assert not lengths.should_fold(second)


@pytest.mark.parametrize("uses_duckdb", [False, True])
@pytest.mark.parametrize(
    "template",
    [
        "SELECT id + 1, 'a' FROM t WHERE s IN ({strings}) AND id > 0 AND id IN ({numbers}) ORDER BY 1 LIMIT 1, 3",
        "SELECT id IN ({numbers}), (SELECT COUNT(*) FROM t WHERE id IN ({numbers})) FROM t WHERE s NOT IN ({strings})",
        "SELECT s, RANK() OVER (ORDER BY s) FROM t WHERE id IN ({numbers}) UNION SELECT 'a longer text', 5 ORDER BY 1",
        "SELECT s FROM t WHERE s IN ({strings}) AND id > 0 AND id IN ({numbers}) ORDER BY 1 LIMIT 1, 3",
        "SELECT x.*, RANK() OVER (ORDER BY id) FROM (SELECT id, 'abc' c FROM t) x WHERE id NOT IN ({numbers}) LIMIT 4",
        "SELECT COUNT(*) FROM t a JOIN t b ON a.s = b.s WHERE a.s IN ({strings}) AND b.s LIKE '%x'",
        "SELECT id IN ({numbers}) FROM t WHERE id > 1 GROUP BY id IN ({numbers}) ORDER BY 1",
        "SELECT id FROM t WHERE id IN ({strings})",
        "SELECT id FROM t WHERE s IN ({numbers})",
        "SELECT id FROM t WHERE d IN ({strings})",
        "SELECT id FROM t WHERE p NOT IN ({strings})",
        "SELECT id FROM t WHERE b IN ({strings})",
        "SELECT id FROM t WHERE l IN ({strings}, 'é', '\u4e2d')",
        "SELECT id FROM t WHERE e IN ({strings})",
        "SELECT id FROM t WHERE u IN ({numbers}, 18446744073709551615)",
        "SELECT id FROM t WHERE id NOT IN ({numbers}, NULL) OR id IN ({numbers}, -1) AND s <> x'3178'",
        "SELECT id FROM t WHERE id IN ({numbers}) AND s + 0 > 1 AND 1 / (id - 9) < 0",
        "SELECT id FROM t WHERE id IN ({numbers}) AND s + 0 >= 0",
        "SELECT id FROM t WHERE id IN ({numbers}) AND IF(id = 30, 9223372036854775807, 1) + id > 0",
        "SELECT id FROM t a WHERE EXISTS (SELECT * FROM t b WHERE b.id = a.u + 1 AND a.id IN ({numbers}))",
    ],
)
def test_folding_changes_no_row_column_or_warning(
    server: LocalServer, template: str, uses_duckdb: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def observe(length: int) -> Any:
        with server.connect() as connection, connection.cursor() as cursor:
            cursor.execute("CREATE TEMPORARY TABLE keeps_python (id INT)")
            sql = fill(template, length)
            cursor.execute(in_duckdb(sql) if uses_duckdb else sql)
            # The whole statement converts the subject of IN again for each item, and so repeats its warning.
            return cursor.fetchall(), cursor.description, list(dict.fromkeys(connection.show_warnings()))

    lengths = (2, 3, 5, 8, 6)
    folded = list(map(observe, lengths))
    monkeypatch.setattr(long_statements, "MAX_FOLDED_USES", 0)
    server.services.run_inner.planning.memory.clear()
    assert folded == list(map(observe, lengths))
