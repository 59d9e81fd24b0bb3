"""Test which partition a row belongs to, and statements that name partitions."""

from __future__ import annotations

import pytest

from tests.support.statement_scripts import Script, run_script

TABLES: Script = [
    (
        "CREATE TABLE r (id INT, k INT) PARTITION BY RANGE (k) (PARTITION p0 VALUES LESS THAN (5), "
        "PARTITION p1 VALUES LESS THAN (10), PARTITION p2 VALUES LESS THAN (20))",
        0,
    ),
    ("INSERT INTO r VALUES (1, 1), (2, 6), (3, 12), (4, NULL)", 4),
]

SCRIPTS: dict[str, Script] = {
    "a row that an UPDATE takes out of the named partitions": [
        ("UPDATE r PARTITION (p0) SET k = 6 WHERE id = 1", "1748"),
        ("UPDATE r PARTITION (p0) SET k = 2 WHERE id = 1", 1),
        ("UPDATE r PARTITION (p0, p1) SET k = 7", 3),
        ("UPDATE r PARTITION (p0, p1) SET k = 70", "1526"),
        ("UPDATE IGNORE r PARTITION (p1) SET k = id - 1", 0),
        ("SELECT id, k FROM r ORDER BY id", [(1, 7), (2, 7), (3, 12), (4, 7)]),
    ],
    "IGNORE passes over rows of other partitions": [
        ("INSERT INTO r PARTITION (p0) VALUES (5, 2), (6, 6)", "1748"),
        ("INSERT IGNORE INTO r PARTITION (p0) VALUES (5, 2), (6, 6), (7, 99)", 1),
        ("SELECT id FROM r PARTITION (p0) ORDER BY id", [(1,), (4,), (5,)]),
    ],
    "NULL in partitions by HASH": [
        ("CREATE TABLE h (id INT, k INT) PARTITION BY HASH (k + 1) PARTITIONS 3", 0),
        ("INSERT INTO h VALUES (1, NULL), (2, 2), (3, -3)", 3),
        ("SELECT id FROM h PARTITION (p0)", [(2,)]),
        ("SELECT id FROM h PARTITION (p2) ORDER BY id", [(1,), (3,)]),
    ],
    "maxvalue in small letters": [
        (
            "create table m (a int, b int) partition by range columns (a, b) (partition p0 values less than "
            "(5, maxvalue), partition p1 values less than (maxvalue, maxvalue))",
            0,
        ),
        ("INSERT INTO m VALUES (5, 9), (6, 1), (NULL, 2)", 3),
        ("SELECT b FROM m PARTITION (p0) ORDER BY b", [(2,), (9,)]),
        ("create table n (a int) partition by range (a) (partition p values less than (maxvalue))", 0),
        ("INSERT INTO n VALUES (1)", 1),
    ],
    "the last range may only be extended": [
        ("ALTER TABLE r REORGANIZE PARTITION p2 INTO (PARTITION x VALUES LESS THAN (15))", "1520"),
        ("ALTER TABLE r REORGANIZE PARTITION p1 INTO (PARTITION x VALUES LESS THAN (11))", "1520"),
        ("ALTER TABLE r REORGANIZE PARTITION p2 INTO (PARTITION x VALUES LESS THAN (25))", 0),
    ],
}


@pytest.mark.parametrize("name", list(SCRIPTS))
def test_writes_to_partitioned_tables(name: str) -> None:
    run_script([*TABLES, *SCRIPTS[name]])
