"""Test INSERT, UPDATE and DELETE through single-table views: the affected rows, and which views are updatable."""

from __future__ import annotations

import pytest

from tests.support.statement_scripts import Script, run_script

TABLES: Script = [
    ("CREATE TABLE t (id INT PRIMARY KEY, b INT)", 0),
    ("CREATE TABLE u (id INT PRIMARY KEY, b INT)", 0),
    ("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)", 3),
    ("INSERT INTO u VALUES (1, 10), (3, 30), (9, 90)", 3),
]

SCRIPTS: dict[str, Script] = {
    "subqueries see the view's table, not their own": [
        ("CREATE VIEW v AS SELECT id, b FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.id = t.id)", 0),
        ("UPDATE v SET b = 7", 2),
        ("SELECT b FROM t", [(7,), (2,), (7,)]),
        ("CREATE VIEW w AS SELECT id AS k, b AS id FROM t WHERE id IN (SELECT id FROM u)", 0),
        ("UPDATE w SET id = id + 1 WHERE EXISTS (SELECT 1 FROM u WHERE u.id = k + 2)", 1),
        ("UPDATE w SET id = 0 WHERE EXISTS (SELECT 1 FROM t WHERE t.id = k + 2)", 1),
        ("SELECT b FROM t", [(0,), (2,), (7,)]),
        ("DELETE FROM w", 2),
        ("SELECT id FROM t", [(2,)]),
    ],
    "subqueries in the select list and with aggregates": [
        ("CREATE VIEW v AS SELECT id, b, (SELECT MAX(b) FROM u WHERE u.id = t.id) AS m FROM t", 0),
        ("UPDATE v SET b = 5 WHERE m = 10", 1),
        ("CREATE VIEW w AS SELECT id, b FROM t WHERE b < (SELECT AVG(id) FROM u)", 0),
        ("UPDATE w SET b = 0", 2),
        ("SELECT b FROM t", [(5,), (0,), (0,)]),
    ],
    "check option with a subquery": [
        ("CREATE VIEW v AS SELECT * FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.id = t.id) WITH CHECK OPTION", 0),
        ("INSERT INTO v VALUES (9, 1)", 1),
        ("INSERT INTO v VALUES (8, 1)", "1369"),
        ("UPDATE v SET id = 4 WHERE id = 3", "1369"),
    ],
    "tables of another database": [
        ("CREATE VIEW v AS SELECT id, b FROM t WHERE id IN (SELECT id FROM u)", 0),
        ("CREATE DATABASE other", 1),
        ("USE other", 0),
        ("CREATE TABLE u (id INT PRIMARY KEY)", 0),
        ("UPDATE d.v SET b = 5", 2),
    ],
    "a condition with a negative time": [
        ("CREATE TABLE c (id INT PRIMARY KEY, d TIME)", 0),
        ("INSERT INTO c VALUES (1, '10:00:00'), (2, '-01:30:00')", 2),
        ("CREATE VIEW v AS SELECT id, d FROM c WHERE d <> '-1:30'", 0),
        ("SELECT id FROM v", [(1,)]),
        ("DELETE FROM v", 1),
    ],
    "values for columns with other names": [
        ("CREATE VIEW v AS SELECT id AS k, b AS id FROM t", 0),
        ("INSERT INTO v (k, id) VALUES (1, 5) ON DUPLICATE KEY UPDATE id = VALUES(id) + k", 2),
        ("INSERT INTO v (k, id) VALUES (2, 5) AS n ON DUPLICATE KEY UPDATE id = n.id + n.k + v.id", 2),
        ("INSERT INTO v VALUES (3, 5) AS n ON DUPLICATE KEY UPDATE id = n.id", 2),
        ("SELECT b FROM t", [(6,), (9,), (5,)]),
    ],
    "what can't be written": [
        ("CREATE ALGORITHM = TEMPTABLE VIEW v AS SELECT id, b FROM t", 0),
        ("UPDATE v SET b = 9", "1288"),
        ("INSERT INTO v VALUES (4, 4)", "1471"),
        ("DELETE FROM v", "1288"),
        ("CREATE VIEW same AS SELECT id, b FROM t WHERE b < (SELECT MAX(b) FROM t)", 0),
        ("UPDATE same SET b = 9", "1288"),
        ("CREATE VIEW j AS SELECT t.id, u.b FROM t LEFT JOIN u ON u.id = t.id", 0),
        ("UPDATE j SET id = 9", "1288"),
        ("DELETE FROM j", "1288"),
        (
            "CREATE VIEW c AS SELECT t.id, u.b FROM t LEFT JOIN u ON u.id = t.id WHERE t.id < 9 WITH CHECK OPTION",
            "1368",
        ),
        ("CREATE VIEW c AS SELECT MAX(id) AS m FROM t WITH CHECK OPTION", "1368"),
        ("SELECT * FROM t", [(1, 1), (2, 2), (3, 3)]),
        ("CREATE VIEW sorted AS SELECT id, b FROM t ORDER BY b", 0),
        ("UPDATE sorted SET b = 9 WHERE id = 1", 1),
        ("INSERT INTO sorted VALUES (4, 4)", 1),
    ],
    "a view that has lost a column or reads itself": [
        ("CREATE VIEW v AS SELECT id, b FROM t", 0),
        ("CREATE VIEW w AS SELECT id, b FROM v", 0),
        ("CREATE OR REPLACE VIEW v AS SELECT id, b FROM w", "1146"),
        ("ALTER VIEW v AS SELECT id FROM u WHERE id IN (SELECT id FROM w)", "1146"),
        ("CREATE VIEW x AS SELECT id FROM w", 0),
        ("RENAME TABLE w TO y, x TO w", 0),
        ("SELECT * FROM w", "1462"),
        ("RENAME TABLE w TO x, y TO w", 0),
        ("CREATE OR REPLACE VIEW v AS SELECT id FROM t", 0),
        ("UPDATE w SET id = 8 WHERE id = 1", "1356"),
        ("INSERT INTO w (id) VALUES (8)", "1356"),
        ("DELETE FROM w WHERE id = 1", "1356"),
    ],
}


@pytest.mark.parametrize("name", list(SCRIPTS))
def test_writes_through_single_table_views(name: str) -> None:
    run_script([*TABLES, *SCRIPTS[name]])
