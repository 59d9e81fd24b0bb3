"""Test required privileges in multi-statement scenarios: shadowing temporary tables, partitions and error cases."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.accounts import Script, ScriptRunner, open_script_runner

SETUP = [
    "CREATE DATABASE shop",
    "CREATE DATABASE own",
    "CREATE TABLE shop.item (id INT PRIMARY KEY, name VARCHAR(20))",
    "INSERT INTO shop.item VALUES (1, 'tea')",
    "CREATE VIEW shop.listed AS SELECT id, name FROM shop.item",
    "CREATE SQL SECURITY INVOKER VIEW shop.asked AS SELECT id, name FROM shop.item",
    "CREATE USER ann",
    "GRANT CREATE TEMPORARY TABLES ON shop.* TO ann",
    "GRANT ALL ON own.* TO ann",
]
PARTITIONS = "PARTITION p1 VALUES IN (1), PARTITION p2 VALUES IN (2)"

SCRIPTS: dict[str, Script] = {
    "a target in a nested join or with a namesake needs its own privilege": [
        ("admin", "GRANT SELECT ON shop.item TO ann", None),
        ("ann", "CREATE TABLE own.item (id INT PRIMARY KEY)", None),
        ("ann", "INSERT INTO own.item VALUES (1)", None),
        ("ann", "DELETE s FROM own.item AS a JOIN (own.item AS b JOIN shop.item AS s)", 1142),
        ("ann", "DELETE s FROM own.item AS a, own.item AS b RIGHT JOIN shop.item AS s ON TRUE", 1142),
        ("ann", "UPDATE own.item AS a JOIN (own.item AS b JOIN shop.item AS s) SET s.name = 'x'", 1142),
        ("ann", "DELETE shop.item FROM shop.item, own.item", 1142),
        ("ann", "UPDATE shop.item, own.item SET shop.item.id = 2", 1142),
        ("admin", "SELECT * FROM shop.item", [(1, "tea")]),
    ],
    "a target needs its privilege whichever name leads to it": [
        ("admin", "GRANT SELECT ON shop.item TO ann", None),
        ("ann", "CREATE TABLE own.item (id INT PRIMARY KEY)", None),
        ("ann", "CREATE VIEW own.ids AS SELECT id FROM own.item", None),
        ("ann", "UPDATE own.ids RIGHT JOIN shop.item USING (id) SET id = 2", 1142),
        ("ann", "UPDATE shop.item, own.item SET `item#1`.id = 2", 1142),
        ("ann", "DELETE `item#1` FROM shop.item, own.item", 1046),
    ],
    "a write reads only the granted columns of a view": [
        ("admin", "GRANT UPDATE, SELECT (id) ON shop.listed TO ann", None),
        ("ann", "UPDATE shop.listed SET id = (SELECT id)", None),
        ("ann", "UPDATE shop.listed SET id = (SELECT LENGTH(name))", 1143),
    ],
    "a temporary table needs nothing": [
        ("ann", "CREATE TEMPORARY TABLE shop.item (id INT PRIMARY KEY, a INT)", None),
        ("ann", "INSERT INTO shop.item VALUES (7, 7), (8, 8)", None),
        ("ann", "UPDATE shop.item SET a = a + 1 WHERE id = 7", None),
        ("ann", "DELETE FROM shop.item WHERE id = 8", None),
        ("ann", "SELECT a FROM shop.item WHERE id = 7", [(8,)]),
        ("ann", "SELECT MAX(a) FROM shop.item", [(8,)]),
        ("ann", "ALTER TABLE shop.item ADD COLUMN b INT", None),
        ("ann", "CREATE INDEX by_a ON shop.item (a)", None),
        ("ann", "DROP INDEX by_a ON shop.item", None),
        ("ann", "CREATE TABLE own.copy LIKE shop.item", None),
        ("ann", "CREATE TABLE own.full AS SELECT * FROM shop.item", None),
        ("ann", "CHECK TABLE shop.item", [("shop.item", "check", "status", "OK")]),
        ("ann", "ANALYZE TABLE shop.item", [("shop.item", "analyze", "status", "OK")]),
        ("ann", "TRUNCATE TABLE shop.item", None),
        ("ann", "ALTER TABLE shop.item RENAME TO own.item", None),
        ("ann", "ALTER TABLE own.item RENAME TO shop.item", 1142),
        ("ann", "DROP TEMPORARY TABLE own.item", None),
        ("ann", "CREATE TEMPORARY TABLE shop.item (id INT)", None),
        ("ann", "DROP TABLE shop.item", None),
        ("ann", "DROP TABLE shop.item", 1142),
        ("ann", "SELECT * FROM shop.item", 1142),
        ("admin", "SELECT * FROM shop.item", [(1, "tea")]),
    ],
    "what a temporary table hides stays its owner's": [
        ("ann", "CREATE TEMPORARY TABLE shop.item (id INT PRIMARY KEY, name INT)", None),
        ("ann", "RENAME TABLE shop.item TO own.taken", 1142),
        ("ann", "CREATE TABLE own.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop.item (id))", 1142),
        ("ann", "CREATE TRIGGER shop.heard BEFORE INSERT ON shop.item FOR EACH ROW SET @a = 1", 1142),
        ("ann", "LOCK TABLES shop.item WRITE", 1044),
        ("ann", "CREATE TEMPORARY TABLE shop.listed (id INT)", None),
        ("ann", "DROP VIEW shop.listed", 1142),
        ("ann", "CREATE OR REPLACE VIEW shop.listed AS SELECT 1 AS id", 1142),
        ("ann", "ALTER VIEW shop.listed AS SELECT 1 AS id", 1142),
        ("admin", "SELECT * FROM shop.listed", [(1, "tea")]),
    ],
    "a temporary table's name is still free for nobody else": [
        ("ann", "CREATE TEMPORARY TABLE shop.free (id INT)", None),
        ("ann", "CREATE TABLE shop.free (id INT)", 1142),
        ("ann", "CREATE VIEW shop.free AS SELECT 1 AS id", 1142),
        ("ann", "CREATE TABLE own.t (id INT)", None),
        ("ann", "RENAME TABLE own.t TO shop.free", 1142),
        ("ann", "ALTER TABLE own.t RENAME TO shop.free", 1142),
        ("admin", "SHOW TABLES FROM shop", [("asked",), ("item",), ("listed",)]),
    ],
    "views read and write what they were made for, whatever hides that": [
        ("admin", "GRANT SELECT, INSERT, UPDATE ON shop.listed TO ann", None),
        ("admin", "GRANT SELECT, UPDATE, DELETE ON shop.asked TO ann", None),
        ("ann", "CREATE TEMPORARY TABLE shop.item (id INT PRIMARY KEY, name INT)", None),
        ("ann", "SELECT * FROM shop.listed", [(1, "tea")]),
        ("ann", "UPDATE shop.listed SET name = 'milk' WHERE name = 'tea'", None),
        ("ann", "INSERT INTO shop.listed VALUES (2, 'rum')", None),
        ("ann", "SELECT * FROM shop.asked", 1356),
        ("ann", "UPDATE shop.asked SET name = 'x'", 1356),
        ("ann", "DELETE FROM shop.asked", 1356),
        ("ann", "SELECT * FROM shop.item", []),
        ("admin", "SELECT * FROM shop.item ORDER BY id", [(1, "milk"), (2, "rum")]),
    ],
    "a foreign key needs all of its parent": [
        ("admin", "GRANT SELECT, REFERENCES (id) ON shop.item TO ann", None),
        ("ann", "CREATE TABLE own.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop.item (id))", 1142),
        ("admin", "GRANT REFERENCES ON shop.item TO ann", None),
        ("ann", "CREATE TABLE own.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop.item (id))", None),
        ("admin", "DROP TABLE own.child", None),
    ],
    "what a foreign key ties to a table is told to who has some right there": [
        ("admin", "CREATE TABLE own.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop.item (id))", None),
        ("ann", "INSERT INTO own.child VALUES (9)", 1216),
        ("ann", "INSERT IGNORE INTO own.child VALUES (9)", None),
        ("ann", "SHOW WARNINGS", [
            ("Warning", 1216, "Cannot add or update a child row: a foreign key constraint fails"),
        ]),
        ("ann", "INSERT INTO own.child VALUES (1)", None),
        ("admin", "CREATE USER bob", None),
        ("admin", "GRANT DELETE ON shop.item TO ann, bob", None),
        ("ann", "INSERT INTO own.child VALUES (9)", 1452),
        ("ann", "DELETE FROM shop.item", 1451),
        ("bob", "DELETE FROM shop.item", 1217),
        ("admin", "DROP TABLE own.child", None),
    ],
    "a table made of a query gets rows": [
        ("admin", "GRANT CREATE ON shop.* TO ann", None),
        ("ann", "CREATE TABLE shop.a (id INT)", None),
        ("ann", "CREATE TABLE shop.b AS SELECT 1 AS id", 1142),
        ("admin", "GRANT INSERT ON shop.* TO ann", None),
        ("ann", "CREATE TABLE shop.b AS SELECT 1 AS id", None),
    ],
    "who locks a view locks what he or its definer may lock": [
        ("admin", "GRANT SELECT, LOCK TABLES ON own.* TO ann", None),
        ("admin", "CREATE USER bob", None),
        ("admin", "CREATE DEFINER = bob VIEW own.seen AS SELECT id FROM shop.item", None),
        ("ann", "LOCK TABLES own.seen READ", 1356),
        ("admin", "LOCK TABLES own.seen READ", None),
        ("admin", "UNLOCK TABLES", None),
        ("admin", "GRANT SELECT, LOCK TABLES ON shop.* TO bob", None),
        ("ann", "LOCK TABLES own.seen READ", None),
        ("ann", "UNLOCK TABLES", None),
    ],
    "a trigger's definer needs TRIGGER, and rights for the columns that it reads and sets": [
        ("admin", "GRANT TRIGGER ON shop.item TO ann", None),
        ("ann", "CREATE TABLE own.seen (name VARCHAR(20))", None),
        ("ann", "CREATE TRIGGER shop.heard BEFORE INSERT ON shop.item FOR EACH ROW INSERT own.seen VALUES (NEW.name)",
         None),
        ("admin", "INSERT INTO shop.item VALUES (2, 'a')", 1143),
        ("admin", "GRANT SELECT (name) ON shop.item TO ann", None),
        ("admin", "INSERT INTO shop.item VALUES (2, 'b')", None),
        ("admin", "REVOKE TRIGGER ON shop.item FROM ann", None),
        ("admin", "INSERT INTO shop.item VALUES (3, 'c')", 1142),
        ("admin", "UPDATE shop.item SET name = 'd' WHERE id = 2", None),
        ("admin", "DROP TRIGGER shop.heard", None),
        ("admin", "GRANT TRIGGER ON shop.item TO ann", None),
        ("ann", "CREATE TRIGGER shop.changed BEFORE INSERT ON shop.item FOR EACH ROW SET NEW.name = 'x'", None),
        ("admin", "INSERT INTO shop.item VALUES (4, 'e')", 1143),
        ("admin", "GRANT UPDATE (name) ON shop.item TO ann", None),
        ("admin", "INSERT INTO shop.item VALUES (4, 'e')", None),
        ("ann", "SELECT * FROM own.seen", [("b",)]),
        ("admin", "SELECT name FROM shop.item ORDER BY id", [("tea",), ("d",), ("x",)]),
    ],
    "rows go with a partition": [
        ("admin", f"CREATE TABLE shop.p (a INT) PARTITION BY LIST (a) ({PARTITIONS})", None),
        ("admin", "GRANT ALTER ON shop.p TO ann", None),
        ("ann", "ALTER TABLE shop.p TRUNCATE PARTITION p1", 1142),
        ("ann", "ALTER TABLE shop.p DROP PARTITION p1", 1142),
        ("ann", "ALTER TABLE shop.p ADD PARTITION (PARTITION p3 VALUES IN (3))", None),
        ("admin", "GRANT DROP ON shop.p TO ann", None),
        ("ann", "ALTER TABLE shop.p TRUNCATE PARTITION p1", None),
        ("ann", "ALTER TABLE shop.p DROP PARTITION p1", None),
    ],
    "wrong syntax comes before what is missing, tables before columns": [
        ("ann", "SET PASSWORD FOR admin = PASSWORD('x')", 1064),
        ("ann", "CREATE VIEW shop.v AS SELECT FROM", 1064),
        ("admin", "GRANT INSERT (id) ON shop.item TO ann", None),
        ("ann", "INSERT INTO shop.item (id, name) VALUES (2, 'x')", 1143),
        ("ann", "INSERT INTO shop.item (id, name) SELECT id, name FROM shop.listed", 1142),
    ],
}  # fmt: skip


@pytest.fixture(scope="module")
def player(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ScriptRunner]:
    with open_script_runner(tmp_path_factory.mktemp("temporary")) as found:
        yield found


@pytest.mark.parametrize("name", SCRIPTS)
def test_statements_enforce_required_privileges(player: ScriptRunner, name: str) -> None:
    player.play(SETUP, SCRIPTS[name])
