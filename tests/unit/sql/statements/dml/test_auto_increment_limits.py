"""Test AUTO_INCREMENT at the maximum of its type, and rows that consume no value."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of


def test_auto_increment_at_type_maximum(tmp_path: Path) -> None:
    highest = 2**64 - 1
    statements = [
        "CREATE TABLE t (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, v INT)",
        f"INSERT INTO t VALUES ({highest}, 1)",
        "INSERT INTO t (v) VALUES (2)",
        "CREATE TABLE u (id INT PRIMARY KEY)",
        "SELECT id + 0, v FROM t WHERE v + 0 > 0",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[2][0] == 1467
    assert found[4] == [(highest, 1)]


def test_rejected_rows_consume_no_value(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE p (id INT PRIMARY KEY)",
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT CHECK (v < 7), p INT REFERENCES p (id), "
        "FOREIGN KEY (p) REFERENCES p (id))",
        "INSERT INTO t (v) VALUES (7)",
        "INSERT IGNORE INTO t (v, p) VALUES (1, 1), (2, NULL)",
        "INSERT IGNORE INTO t (id, v) VALUES ('x', 3)",
        "SELECT id, v FROM t",
    ]
    assert outcomes_of(tmp_path, statements)[-1][1] == [(1, 2), (3, 3)]


def test_explicit_value_advances_counter_for_next_row(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
        "INSERT INTO t VALUES (NULL, 1), (9, 2), (NULL, 3), (0, 4)",
        "INSERT INTO t VALUES (NULL, 5), (13, 6), (NULL, 7), (5, 8), (NULL, 9)",
        "INSERT INTO t SELECT CASE WHEN v = 2 THEN 50 END, v + 100 FROM t WHERE v < 4 ORDER BY v",
        "CREATE TABLE u (k INT PRIMARY KEY, id INT AUTO_INCREMENT, KEY (id))",
        "REPLACE INTO u VALUES (1, NULL), (2, 7), (3, NULL)",
        "SELECT id FROM t ORDER BY v",
        "SELECT id FROM u ORDER BY k",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert [number for (number,) in found[6]] == [1, 9, 10, 11, 12, 13, 14, 5, 15, 17, 50, 51]
    assert found[7] == [(1,), (7,), (8,)]


def test_counter_can_be_lowered_to_existing_rows(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY)",
        "INSERT INTO t VALUES (), (), ()",
        "DELETE FROM t WHERE id > 1",
        "ALTER TABLE t AUTO_INCREMENT = 1",
        "INSERT INTO t VALUES (), ()",
        "SELECT id FROM t ORDER BY id",
        "ALTER TABLE t AUTO_INCREMENT = 20",
        "INSERT INTO t VALUES ()",
        "ALTER TABLE t ADD COLUMN v INT",
        "INSERT INTO t (v) VALUES (1)",
        "SELECT id FROM t ORDER BY id",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[5] == [(1,), (2,), (3,)]
    assert found[10] == [(1,), (2,), (3,), (20,), (21,)]


def test_no_insert_id_without_a_written_row(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
        "INSERT INTO t VALUES (5, 1)",
        "INSERT IGNORE INTO t VALUES (5, 2)",
        "INSERT IGNORE INTO t SELECT id, 3 FROM t",
        "INSERT INTO t VALUES (5, 1) ON DUPLICATE KEY UPDATE v = 1",
        "INSERT INTO t VALUES (5, 1) ON DUPLICATE KEY UPDATE v = 2",
    ]
    assert [outcome[1] for _, outcome, _ in outcomes_of(tmp_path, statements)[1:]] == [5, 0, 0, 0, 5]


def test_insert_select_with_a_trigger_reports_only_generated_ids(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY)",
        "INSERT INTO t SELECT 5",
        "CREATE TRIGGER g AFTER DELETE ON t FOR EACH ROW SET @x = 1",
        "INSERT INTO t SELECT 6",
        "INSERT INTO t SELECT NULL",
    ]
    assert [outcome[1] for _, outcome, _ in outcomes_of(tmp_path, statements)[1:]] == [5, 0, 0, 7]
