"""Test which values BEFORE triggers can read and assign."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of


def test_trigger_can_fill_not_null_columns(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (id INT PRIMARY KEY, hash CHAR(32) NOT NULL, n INT NOT NULL)",
        "CREATE TRIGGER b BEFORE INSERT ON t FOR EACH ROW SET NEW.hash = MD5(NEW.id), NEW.n = IF(NEW.id = 9, NULL, 5)",
        "INSERT INTO t (id) VALUES (1)",
        "INSERT INTO t (id, n) VALUES (2, NULL), (3, 7)",
        "INSERT INTO t (id) SELECT id + 10 FROM t",
        "CREATE TABLE u (id INT PRIMARY KEY, given INT NOT NULL, owed INT NOT NULL)",
        "CREATE TRIGGER c BEFORE INSERT ON u FOR EACH ROW SET NEW.given = 1",
        "INSERT INTO u (id) VALUES (1)",
        "INSERT IGNORE INTO u (id) VALUES (2)",
        "SELECT id, LENGTH(hash), n FROM t ORDER BY id",
        "SELECT * FROM u",
    ]
    found = outcomes_of(tmp_path, statements)
    assert found[7][1][:2] == (1364, "Field 'owed' doesn't have a default value")
    assert found[8][2] == ["Field 'owed' doesn't have a default value"]
    assert found[9][1] == [(number, 32, 5) for number in (1, 2, 3, 11, 12, 13)]
    assert found[10][1] == [(2, 1, 0)]


def test_trigger_sees_generated_columns_of_new_row(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (a INT, twice INT AS (a * 2), thrice INT AS (a * 3) STORED NOT NULL, v INT, s INT)",
        "CREATE TRIGGER b BEFORE INSERT ON t FOR EACH ROW SET NEW.v = NEW.twice, NEW.s = NEW.thrice",
        "CREATE TRIGGER c BEFORE UPDATE ON t FOR EACH ROW SET NEW.v = NEW.twice, NEW.s = OLD.thrice",
        "INSERT INTO t (a) VALUES (4), (5)",
        "SELECT * FROM t ORDER BY a",
        "UPDATE t SET a = a + 10",
        "SELECT * FROM t ORDER BY a",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[4] == [(4, 8, 12, 8, 12), (5, 10, 15, 10, 15)]
    assert found[6] == [(14, 28, 42, 28, 12), (15, 30, 45, 30, 15)]
