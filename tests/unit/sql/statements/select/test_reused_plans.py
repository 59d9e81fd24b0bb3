"""Test statements of applications whose plans serve other literals, and calls that precede their statement."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.insert_rows import try_read_token_rows
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.query_session import bypass_row_store
from tests.support.statement_scripts import run_script

TABLE = (
    ("CREATE TABLE p (id INT PRIMARY KEY, title VARCHAR(20), body TEXT)", 0),
    ("INSERT INTO p VALUES (1, 'one', 'two three'), (2, 'two', 'one'), (3, 'three', 'one')", 3),
)
SEARCH = (
    "SELECT SQL_CALC_FOUND_ROWS id FROM p WHERE title LIKE '%{0}%' OR body LIKE '%{0}%'"
    " ORDER BY title LIKE '%{0}%' DESC, id LIMIT 0, {1}"
)


@pytest.mark.parametrize("is_loaded", [True, False])
def test_a_search_is_planned_once_for_all_words(monkeypatch, is_loaded):
    texts, build_plan = [], planning._build_plan
    monkeypatch.setattr(planning, "_build_plan", lambda *parts: texts.append(parts[1].text) or build_plan(*parts))
    if not is_loaded:
        bypass_row_store(monkeypatch)
    script = list(TABLE)
    for word, limit, ids, total in [
        ("one", 2, [1, 2], 3),
        ("two", 1, [2], 2),
        ("three", 5, [3, 1], 2),
        ("x", 1, [], 0),
    ] * 2:
        script += (SEARCH.format(word, limit), [(id_,) for id_ in ids]), ("SELECT FOUND_ROWS()", [(total,)])
    run_script(script)
    assert sum("LIKE" in text for text in texts) <= 2, "the applier's statistics may cause one more plan"


def test_named_locks_are_taken_once_in_any_statement():
    script = [
        ("SELECT IF(GET_LOCK('a', 1), UNIX_TIMESTAMP(SYSDATE(6)) > 0, NULL)", [(1,)]),
        ("SELECT id FROM p WHERE id = 2 AND GET_LOCK(CONCAT('b', 1), 0)", [(2,)]),
        ("UPDATE p SET title = '' WHERE id = 1 AND GET_LOCK('c', 0.5)", 1),
        ("DELETE FROM p WHERE id = 3 AND NOT IS_FREE_LOCK('b1')", 1),
        ("SELECT RELEASE_ALL_LOCKS()", [(3,)]),
    ]
    run_script([*TABLE, *script, ("UPDATE p SET title = 'x' WHERE IS_FREE_LOCK('a')", 2)])


@pytest.mark.parametrize("table", ["cache", "value", "d.value"])
def test_rows_share_a_plan_although_a_name_is_value(table):
    first, second = (
        f"REPLACE INTO {table} (id, value) VALUES {rows}" for rows in ("(1, x'ff')", "(2, x'fe'), (3, '')")
    )
    assert parameterize(split(first)[0]).has_cells
    assert len({parameterize(try_read_token_rows(split(sql)[0])).key for sql in (second, second + ", (4, NULL)")}) == 1
    script = [(f"CREATE TABLE {table} (id INT PRIMARY KEY, value BLOB)", 0), (first, 1), (second, 2)]
    run_script([*script, (f"SELECT * FROM {table}", [(1, b"\xff"), (2, b"\xfe"), (3, b"")])])
