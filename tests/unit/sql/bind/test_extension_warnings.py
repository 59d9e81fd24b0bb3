"""Test pairs of similar statements: one that MySQL refuses warns, and one that it accepts does not."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of

SETUP = (
    "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), west CHAR(9) CHARSET latin1, east CHAR(9) CHARSET cp1251)",
    "INSERT INTO t VALUES (1, 'pear', 'plum', 'fig')",
    "CREATE TEMPORARY TABLE scratch (id INT PRIMARY KEY, n INT)",
)
#: Each statement, the part that MySQL refuses, a part that it accepts, and a part of the warning.
CASES = (
    ("SELECT CONCAT({}, x'E9') FROM t", "s", "west", "Cannot convert"),
    ("SELECT CONCAT({}, x'E9') FROM t", "s", "'pear'", "Cannot convert"),
    ("SELECT LOCATE({}, s) FROM t", "x'E9'", "x'C3A9'", "Cannot convert"),
    ("SELECT TRIM({}) FROM t", "x'E9' FROM s", "s FROM x'E9'", "Cannot convert"),
    ("SELECT RPAD(s, {}) FROM t", "6, x'E9'", "x'E9', '.'", "Cannot convert"),
    ("SELECT REPLACE({}, _cp1251 x'E9', '') FROM t", "west", "s", "Cannot convert"),
    ("SELECT LENGTH(_utf8mb4 {})", "x'E9'", "x'C3A9'", "Invalid utf8mb4"),
    ("SELECT CONCAT(west, {}) FROM t", "east", "s", "Illegal mix"),
    ("SELECT IF(id, s COLLATE utf8mb4_bin, s {}) FROM t", "COLLATE utf8mb4_general_ci", "", "Illegal mix"),
    ("CREATE TABLE made SELECT s LIKE 'p' ESCAPE '{}' AS x FROM t", "!!", "!", "ESCAPE"),
    ("SELECT JSON_SEARCH('[]', 'all', 'p', '{}')", "!!", "!", "ESCAPE"),
    ("SELECT 1 FROM scratch a JOIN {} b USING (id)", "scratch", "t", "reopen"),
    ("SELECT 1 FROM (t JOIN t a USING (id){}) JOIN t c USING (id)", ", t b", "", "ambiguous"),
    ("CREATE TABLE made (d DATE DEFAULT {} '2024-03-04')", "DATE", "", "literal"),
    ("CREATE TABLE made (a INT DEFAULT {}, b INT DEFAULT (DEFAULT(a)))", "(1 + 1)", "2", "function default"),
    ("SELECT 1 FROM t a{} t b JOIN t c ON a.id = c.id", ",", " JOIN", "on clause"),
    ("SELECT 1 FROM t a, t b JOIN t c ON {}.id = c.id", "a", "b", "on clause"),
    ("SELECT JSON_VALUE('1', '$.a' RETURNING DECIMAL(4, 2) DEFAULT {} ON EMPTY)", "7.125", "7.12", "range"),
    ("SELECT JSON_VALUE('1', '$.a' RETURNING TIME DEFAULT TIME '08:00:00{}' ON EMPTY)", ".5", "", "range"),
    ("CREATE TABLE made (n DECIMAL(0, {}))", "2", "0", "precision"),
    ("SELECT MAX((SELECT MIN({}.id) FROM t i)) FROM t", "t", "i", "group function"),
    ("SELECT JSON_VALUE('1', '$' {} NULL ON ERROR)", "DEFAULT", "", "DEFAULT NULL"),
    ("SELECT JSON_VALUE('1', '$' ERROR ON {} ERROR ON ERROR)", "ERROR", "EMPTY", "misplaced"),
    ("SELECT JSON_VALUE('1', '$.a' RETURNING TIME(1) DEFAULT '08:00:00.{}' ON EMPTY)", "25", "20", "range"),
    ("CREATE OR REPLACE VIEW v AS SELECT id AS `{}` FROM t", "n ", "n m", "space"),
    ("CREATE TABLE made (n INT, KEY `{}` (n))", "", "k", "index name"),
    ("CREATE TABLE made (n INT COMMENT '{}')", "c" * 1025, "c" * 1024, "comment"),
    ("CREATE TABLE made (n INT DEFAULT 1 DEFAULT {})", "(1 + 1)", "2", "default"),
    ("CREATE TABLE made (n INT) AVG_ROW_LENGTH {}", "5000000000", "4000000000", "AVG_ROW_LENGTH"),
)


def test_only_the_refused_form_warns(tmp_path: Path) -> None:
    expected = [
        (sql.format(part), warning, count)
        for sql, refused, accepted, warning in CASES
        for part, count in ((refused, 1), (accepted, 0), (refused, 1))
    ]
    statements = [one for sql, _, _ in expected for one in (sql, "DROP TABLE IF EXISTS made")]
    found = outcomes_of(tmp_path, [*SETUP, *statements])[len(SETUP) :: 2]
    for (sql, warning, count), (_, result, warnings) in zip(expected, found, strict=True):
        assert isinstance(result, list) or len(result) == 3, (sql, result)
        assert [warning in text for text in warnings] == [True] * count, sql
