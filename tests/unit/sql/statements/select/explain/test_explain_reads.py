"""Test EXPLAIN of queries: the plan of the executor that would run them, in MySQL's format."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.select.explain.tree import plan_tree
from tests.support.outcomes import outcomes_of
from tests.support.query_session import bypass_row_store
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import answer

#: query -> (table, type, possible_keys, key, ref, rows) of each line
LINES: dict[str, list[tuple[Any, ...]]] = {
    "SELECT * FROM c WHERE email = 'a@x'": [("c", "const", "email", "email", "const", 1)],
    "SELECT * FROM o WHERE cid = 2": [("o", "ref", "cid", "cid", "const", 2)],
    "SELECT * FROM o WHERE 2 = cid AND total > 5": [("o", "ref", "cid", "cid", "const", 2)],
    "SELECT * FROM o WHERE id BETWEEN 2 AND 4": [("o", "range", "PRIMARY", "PRIMARY", None, 3)],
    "SELECT * FROM o WHERE cid IN (1, 2)": [("o", "range", "cid", "cid", None, 4)],
    "SELECT * FROM o WHERE id NOT IN (1, 2)": [("o", "ALL", None, None, None, 6)],
    "SELECT * FROM o WHERE total = 3": [("o", "ALL", None, None, None, 6)],
    "SELECT * FROM c JOIN o ON o.cid = c.id": [
        ("c", "ALL", None, None, None, 3),
        ("o", "ref", "cid", "cid", "d.c.id", 2),
    ],
}

_GROUPS = "SELECT email, COUNT(*) n FROM c JOIN o ON o.cid = c.id GROUP BY email HAVING n > 1 ORDER BY 2, 1 LIMIT 2"
TREES = {
    "SELECT * FROM o WHERE cid = 2": ["-> Index lookup on o using cid (cid = 2)"],
    "SELECT * FROM o WHERE id > 2": ["-> Index range scan on o using PRIMARY (id > 2)"],
    _GROUPS: [
        "-> Limit: 2 row(s)",
        "    -> Sort: count(1), c.email",
        "        -> Filter: (count(1) > 1)",
        "            -> Group aggregate: count(1) by c.email",
        "                -> Nested loop inner join",
        "                    -> Index scan on c using email",
        "                    -> Covering index lookup on o using cid (cid = c.id)",
    ],
    "SELECT COUNT(*), MAX(total) FROM o": ["-> Aggregate: count(1), max(o.total)", "    -> Table scan on o"],
    "SELECT 1": ["-> Rows fetched before execution"],
}
DUCKDB_TREES = {
    "SELECT * FROM o WHERE cid = 2": ["-> Sort: id ASC", "    -> Filter: (cid = 2)", "        -> Table scan on o"],
    "SELECT COUNT(*), MAX(total) FROM o": ["-> Aggregate: count(*), max(total)", "    -> Table scan on o"],
}


def test_explain_reports_access_paths(tmp_path: Path) -> None:
    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql in (
            "CREATE TABLE c (id INT PRIMARY KEY, email VARCHAR(50) UNIQUE, name TEXT)",
            "CREATE TABLE o (id INT PRIMARY KEY, cid INT, total DECIMAL(8,2), KEY (cid))",
            "INSERT INTO c VALUES (1, 'a@x', 'A'), (2, 'b@x', 'B'), (3, 'c@x', 'C')",
            "INSERT INTO o VALUES (1, 1, 5), (2, 2, 5), (3, 3, 5), (4, 1, 5), (5, 2, 5), (6, 3, 5)",
        ):
            await answer(executor, session, sql)
        await answer(executor, session, "FLUSH ENGINE LOGS")
        for sql, lines in LINES.items():
            found = await answer(executor, session, f"EXPLAIN {sql}")
            assert [(r[2], r[4], r[5], r[6], r[8], r[9]) for r in found] == lines, sql
        ((document,),) = await answer(executor, session, "EXPLAIN FORMAT=JSON SELECT * FROM o WHERE cid = 2")
        assert json.loads(document)["query_block"]["table"]["access_type"] == "ref"
        for setting, trees in (("ON", TREES), ("OFF", DUCKDB_TREES)):
            await answer(executor, session, f"SET aurora_memory_plans = {setting}")
            for sql, expected in trees.items():
                ((tree,),) = await answer(executor, session, f"EXPLAIN FORMAT=TREE {sql}")
                assert re.sub(r"  \(rows=\d+\)", "", tree).splitlines() == expected, sql
                ((measured,),) = await answer(executor, session, f"EXPLAIN ANALYZE {sql}")
                assert measured.count("->") == len(expected)
            ((tree,),) = await answer(executor, session, "EXPLAIN ANALYZE SELECT * FROM o WHERE total > 3")
            assert re.search(r"\(actual time=[\d.]+ rows=6 loops=1\)", tree)
        (line,) = await answer(executor, session, "EXPLAIN SELECT * FROM o WHERE cid = 2")
        assert (line[4], line[11]) == ("ALL", "Using where; Using DuckDB (session_state)")
        ((document,),) = await answer(executor, session, "EXPLAIN FORMAT=JSON SELECT * FROM o WHERE cid = 2")
        assert '"Table": "o"' in document

    with_session(tmp_path, work)


@pytest.mark.parametrize(
    ("expression", "columns", "text"),
    [
        ("(__internal_decompress_string(#1) > 3)", ["a", "b"], "(b > 3)"),
        ("(lower(strip_accents(name)) = 'x')", [], "(name = 'x')"),
        ("(lower(name) = 'x')", [], "(lower(name) = 'x')"),
        ("(#7 > count_star())", ["a"], "(#7 > count(*))"),
        ("__internal_decompress_string(", [], "__internal_decompress_string("),
    ],
)
def test_expressions_are_printed_in_client_syntax(expression: str, columns: list[str], text: str) -> None:
    below = {"name": "SEQ_SCAN", "extra_info": {"Table": "vol.main.t1", "Projections": columns}}
    plan = [{"name": "FILTER", "extra_info": {"Expression": expression}, "children": [below]}]
    assert plan_tree(json.dumps(plan), {"t1": "c"}) == [f"-> Filter: {text}", "    -> Table scan on c"]


def test_unloaded_table_shows_the_index_that_it_will_use(tmp_path, monkeypatch):
    bypass_row_store(monkeypatch)
    statements = ["CREATE TABLE p (a INT, b INT, PRIMARY KEY (a, b))", "EXPLAIN SELECT * FROM p WHERE a = 0 AND b >= 5"]
    _, (_, (step,), _) = outcomes_of(tmp_path, statements)
    assert (step[4], step[6], step[7]) == ("range", "PRIMARY", "8") and "DuckDB (not_in_row_store)" in step[-1]
