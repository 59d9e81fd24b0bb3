"""Test digest texts. Those in `MYSQL_TEXTS` are what MySQL 8.0.33's STATEMENT_DIGEST_TEXT() returns."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.parse.tokens.digest import compute_digest

MYSQL_TEXTS = {
    "select distinct a from t where a<>1 and b = -2 and e*-1 limit 1,2": (
        "SELECT DISTINCTROW `a` FROM `t` WHERE `a` != ? AND `b` = - ? AND `e` * ? LIMIT ?, ..."
    ),
    "select count(*), count (a), t.status, status, d.t.* from t": (
        "SELECT COUNT ( * ) , `count` ( `a` ) , `t` . `status` , STATUS , `d` . `t` . * FROM `t`"
    ),
    "select a is not null, a in (1), a in (null,'x'), a in ((1,2),(3,4)), f(1,2,now())": (
        "SELECT `a` IS NOT NULL , `a` IN (...) , `a` IN (...) , `a` IN ( (...) /* , ... */ ) , `f` ( ?, ... , NOW ( ) )"
    ),
    "insert into t values (1),(2)": "INSERT INTO `t` VALUES (?) /* , ... */",
    "insert into t (a,b) values (1,'a'),(-3,x'00') on duplicate key update a=null": (
        "INSERT INTO `t` ( `a` , `b` ) VALUES (...) /* , ... */ ON DUPLICATE KEY UPDATE `a` = ?"
    ),
    "select @a, @@session.sql_mode, _utf8mb4'x'": "SELECT @? , @@SESSION . `sql_mode` , (_charset) ?",
    "select /*+ MAX_EXECUTION_TIME(100) */ /* c */ 1 /*!80000 +1 */ /*!99999 +2 */ -- x": (
        "SELECT /*+ MAX_EXECUTION_TIME (?) */ ? + ?"
    ),
    "create user 'a'@'b' identified by 'x'": "CREATE SYSTEM_USER ? @? IDENTIFIED BY ?",
}


@pytest.mark.parametrize("sql", MYSQL_TEXTS)
def test_text_is_mysqls(sql: str) -> None:
    assert compute_digest(sql).text == MYSQL_TEXTS[sql]


def test_long_texts_are_bounded() -> None:
    wide = compute_digest("select " + ",".join(f"col{number}" for number in range(500))).text
    assert wide.endswith("`col92` , `col93`")  # where MySQL ends
    for padding in range(12):  # the scan ends at each position within a row or value
        start = " " * padding + "INSERT INTO t VALUES (1, 'a')"
        assert compute_digest(start + ", (22, 'b,)')" * 10_000) == compute_digest(start + ", (2, 'b')")
        start = " " * padding + "DELETE FROM t WHERE a IN (1"
        assert compute_digest(start + ", -22.5" * 10_000 + ")") == compute_digest(start + ")")


def test_sql_mode_decides_what_a_value_is() -> None:
    assert compute_digest('SELECT "a"').text == "SELECT ?"
    assert compute_digest('SELECT "a"', ansi_quotes=True).text == "SELECT `a`"
    assert compute_digest(r"SELECT 'a\' + 'secret'", backslash_escapes=False).text == "SELECT ? + ?"


def test_text_may_start_with_null() -> None:
    assert compute_digest("NULL").text == "?"
