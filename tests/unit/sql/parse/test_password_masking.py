"""Test the masking of passwords in logged statements."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.parse.tokens.lenient_tokens import SLICE_CHARS
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE USER 'a'@'h' IDENTIFIED BY {'it''s; PW'}, b IDENTIFIED BY {\"PW\\\"\"} ACCOUNT LOCK COMMENT 'c'",
        "alter/**/user a identified with caching_sha2_password as {0x24AB}",
        "ALTER USER USER() IDENTIFIED BY{'PW'}REPLACE {_utf8mb4'PW'} {'PW'}",
        "CREATE USER `a` IDENTIFIED BY {`PW`}",
        "SELECT `password`, created_at FROM user WHERE name = 'a'",
        "CREATE USER a IDENTIFIED BY PASSWORD {'*PW'}",
        "SET PASSWORD FOR 'a'@'h' = {'PW'}; SELECT 'b'",
        "/*!50700 CREATE USER a IDENTIFIED BY {'PW'} */",
        "/*!99999 don't */ GRANT ALL ON *.* TO a IDENTIFIED BY {'PW'}",
        "PREPARE s FROM {'CREATE USER a IDENTIFIED\\nBY ''PW'''}",
        "SET @s = CONCAT({'ALTER USER a IDENTIFIED BY '}, QUOTE({'PW'}))",
        "CHANGE MASTER TO MASTER_USER = 'u', MASTER_PASSWORD = {'PW'}",
        "CALL mysql.rds_set_external_source({'h'}, {3306}, {'u'}, {'PW'})",
        "UPDATE account SET password = {'PW'} WHERE id = 7",
        "UPDATE account SET password = SHA2(CONCAT(salt, {'PW'}), {256}), name = 'a' WHERE id = 7",
        "SELECT 1 FROM t WHERE (t.password <> MD5({'PW'}) OR password = BINARY {'PW'}) AND name = 'a'",
        "SELECT 1 FROM t WHERE password NOT IN ({'PW'}, {'PW'}) OR password LIKE {'PW%'} LIMIT 1",
        "SELECT 'a' FROM t WHERE name = 'a' AND SHA2({'PW'}, 256) = t.password AND {'PW'} = `password` AND b = 'b'",
        "UPDATE t SET password = CASE id WHEN {1} THEN {'PW'} END WHERE id = 1",
        "SELECT 'a', password FROM t WHERE password = other AND name = 'a' ORDER BY password LIMIT 1",
        "CREATE TABLE user (password VARCHAR(100) NOT NULL, name CHAR(1) DEFAULT 'a')",
        "SELECT 1 FROM mysql.user WHERE `authentication_string` = {'*PW'} AND user = 'a'",
        "INSERT INTO notes VALUES ('identified by a witness', 'forgot his password', 3)",
        "INSERT INTO notes VALUES ({'create user a'}, 'kept')",
    ],
)
def test_only_the_passwords_are_masked(statement: str) -> None:
    parts = statement.replace("}", "{").split("{")
    assert mask_statement("".join(parts)) == "<secret>".join(parts[::2])


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE USER a IDENTIFIED BY PW",
        "CREATE USER a IDENTIFIED BY `PW`",
        "CREATE USER a IDENTIFIED BY 'PW';PW', PW'",
        "CREATE USER a IDENTIFED BY 'PW'",
        "CREATE USER a IDENTIFIED 'PW'",
        "CREATE USER a WITH PASSWORD 'PW'",
        "CREATE USER 'a IDENTIFIED BY 'PW'",
        "CREATE USER `a IDENTIFIED BY 'PW'",
        "CREAT USER a IDENTIFIED BY ‘PW’",
        "SET PASSWORD 'PW'",
        "SET PASSWORD FOR a 'PW'",
        "SET PASSWORD FOR a = PW",
        "SET PASWORD = 'PW'",
        "GRANT ALL ON *.* TO a IDENTIFED BY 'PW'",
        "PREPARE s FROM 'CREATE USER a IDENTIFIED BY 'PW''",
        "SELECT 1 /* CREATE USER a IDENTIFIED BY 'PW'",
    ],
)
def test_a_syntax_error_reveals_no_password(statement: str) -> None:
    masked = mask_statement(statement, 1064)
    assert "PW" not in masked and masked.startswith(statement[:8])


def test_a_comment_is_masked_and_hides_nothing_else() -> None:
    for comment in ("/* don't IDENTIFIED BY 'PW' */", "-- password: PW\n", "# SET PASSWORD = 'PW\n"):
        masked = mask_statement(f"{comment}DELETE FROM t WHERE a = 'x'")
        assert masked.replace("\n", "") == "/* <secret> */DELETE FROM t WHERE a = 'x'"
    assert "PW" not in mask_statement("ALTER USER a /* was PW */ IDENTIFIED BY 'PW'")


def test_quoting_follows_the_sql_mode() -> None:
    text = "CREATE USER a IDENTIFIED BY 'PW\\', b IDENTIFIED BY 'PW'"
    assert mask_statement(text, 0, False) == "CREATE USER a IDENTIFIED BY <secret>, b IDENTIFIED BY <secret>"
    text = "CREATE USER \"a\\\" IDENTIFIED BY 'PW'"
    assert mask_statement(text, 0, True, True) == 'CREATE USER "a\\" IDENTIFIED BY <secret>'


def test_a_long_statement_stays_whole_at_every_slice_boundary() -> None:
    for shift in range(-40, 4):
        start = f"SELECT '{'x' * (SLICE_CHARS + shift)}''\\'';CREATE USER a IDENTIFIED BY "
        end = f"; SELECT '{'y' * 2 * SLICE_CHARS}'"
        assert mask_statement(f"{start}'{'PW' * SLICE_CHARS}'{end}") == f"{start}<secret>{end}"
