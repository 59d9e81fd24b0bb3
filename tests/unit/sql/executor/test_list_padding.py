"""Test that IN lists of different lengths share plans, with the results that their own plans give."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from aurora_mysql.sql.executor import list_padding
from aurora_mysql.sql.parse.tokens.statement import split
from tests.support.local_server import LocalServer, query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("padding")) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), d DATE, KEY (s))")
        query(connection, "INSERT INTO t VALUES " + ", ".join(f"({n}, '{n}x', '2020-01-01')" for n in range(40)))
        yield server


def fill(template: str, length: int) -> str:
    values = range(length)
    return template.format(numbers=", ".join(map(str, values)), strings=", ".join(f"'{n}X'" for n in values))


def test_growing_list_is_planned_a_few_times(server: LocalServer) -> None:
    built = server.services.planning_counters.foreground
    with server.connect() as connection:
        query(connection, "CREATE TEMPORARY TABLE keeps_python (id INT)")
        before = built.plans
        for length in range(1, 33):
            rows = query(connection, fill("SELECT id FROM t WHERE id IN ({numbers}) LIMIT 30", length))
            assert rows == [(n,) for n in range(min(length, 30))]
        assert built.plans - before == 4


def test_first_and_frequent_lengths_get_their_own_plans() -> None:
    padding = list_padding.ListPadding()
    first, second = (split(fill("SELECT a FROM t WHERE a IN ({numbers})", length))[0] for length in (3, 5))
    assert padding.try_pad(first) is None
    assert all(padding.try_pad(second) for _ in range(list_padding.MAX_PADDED_USES))
    assert padding.try_pad(first) is None
    assert padding.try_pad(second) is None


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
    ],
)
def test_padding_changes_no_row_column_or_warning(
    server: LocalServer, template: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def observe(length: int) -> Any:
        with server.connect() as connection, connection.cursor() as cursor:
            cursor.execute(fill(template, length))
            return cursor.fetchall(), cursor.description, connection.show_warnings()

    lengths = (2, 3, 5, 8, 6)
    padded = list(map(observe, lengths))
    monkeypatch.setattr(list_padding, "MAX_PADDED_USES", 0)
    server.services.run_inner.planning.memory.clear()
    assert padded == list(map(observe, lengths))
