"""Test the rules of account management: GRANT OPTION at every level, SYSTEM_USER, ADMIN OPTION, SUPER, definers."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.accounts import Script, ScriptRunner, open_script_runner

SETUP = [
    "CREATE DATABASE shop",
    "CREATE TABLE shop.item (id INT PRIMARY KEY, name VARCHAR(20))",
    "CREATE TABLE shop.sale (id INT PRIMARY KEY)",
    "CREATE PROCEDURE shop.total() SELECT 1",
    "CREATE USER ann",
    "CREATE USER bob",
]
_USAGE = ("GRANT USAGE ON *.* TO `bob`@`%`",)

SCRIPTS: dict[str, Script] = {
    "backticks in names are escaped": [
        ("admin", "CREATE TABLE shop.`t``1` (`c``1` INT)", None),
        ("admin", "CREATE ROLE `r``1`", None),
        ("admin", "GRANT SELECT (`c``1`) ON shop.`t``1` TO `r``1`", None),
        ("admin", "GRANT `r``1` TO bob", None),
        ("admin", "SHOW GRANTS FOR `r``1`",
         [("GRANT USAGE ON *.* TO `r``1`@`%`",), ("GRANT SELECT (`c``1`) ON `shop`.`t``1` TO `r``1`@`%`",)]),
        ("admin", "SHOW GRANTS FOR bob", [_USAGE, ("GRANT `r``1`@`%` TO `bob`@`%`",)]),
    ],
    "a column's GRANT OPTION is for this column": [
        ("admin", "GRANT SELECT (id) ON shop.item TO ann WITH GRANT OPTION", None),
        ("ann", "GRANT SELECT ON shop.item TO bob", 1142),
        ("ann", "GRANT SELECT (name) ON shop.item TO bob", 1143),
        ("ann", "GRANT INSERT (id) ON shop.item TO bob", 1142),
        ("ann", "GRANT ALL ON shop.item TO bob", 1142),
        ("ann", "GRANT SELECT ON shop.* TO bob", 1044),
        ("ann", "GRANT SELECT ON *.* TO bob", 1045),
        ("ann", "GRANT SELECT (id) ON shop.item TO bob", None),
        ("admin", "SHOW GRANTS FOR bob", [_USAGE, ("GRANT SELECT (`id`) ON `shop`.`item` TO `bob`@`%`",)]),
        ("bob", "GRANT SELECT (id) ON shop.item TO ann", 1142),
        ("ann", "REVOKE SELECT (name) ON shop.item FROM bob", 1143),
        ("ann", "REVOKE SELECT (id) ON shop.item FROM bob", None),
        ("admin", "SHOW GRANTS FOR bob", [_USAGE]),
    ],
    "GRANT OPTION of a level is for what is held there": [
        ("admin", "GRANT INSERT ON shop.item TO ann WITH GRANT OPTION", None),
        ("admin", "GRANT SELECT ON shop.* TO ann", None),
        ("ann", "GRANT SELECT, INSERT ON shop.item TO bob", None),
        ("ann", "GRANT UPDATE ON shop.item TO bob", 1142),
        ("ann", "GRANT SELECT ON shop.sale TO bob", 1142),
        ("ann", "GRANT SELECT ON shop.* TO bob", 1044),
        ("ann", "GRANT SELECT ON shop.nothing TO bob", 1142),
        ("ann", "GRANT EXECUTE ON PROCEDURE shop.total TO bob", 1370),
        ("ann", "GRANT EXECUTE ON PROCEDURE shop.nothing TO bob", 1370),
        ("ann", "REVOKE ALL PRIVILEGES, GRANT OPTION FROM bob", 1227),
        ("admin", "GRANT SELECT ON `shop_`.* TO ann WITH GRANT OPTION", None),
        ("ann", "GRANT SELECT ON `shop1`.* TO bob", None),
        ("ann", "GRANT SELECT ON `shop%`.* TO bob", 1044),
        ("admin", "GRANT SELECT ON *.* TO ann WITH GRANT OPTION", None),
        ("ann", "GRANT SELECT ON `shop%`.* TO bob", None),
        ("ann", "GRANT SELECT ON information_schema.* TO bob", 1044),
        ("ann", "GRANT SELECT ON performance_schema.threads TO bob", None),
        ("ann", "GRANT SELECT ON mysql.user TO bob", None),
        ("ann", "GRANT SELECT ON mysql.nothing TO bob", 1146),
    ],
    "through a role": [
        ("admin", "CREATE ROLE seller", None),
        ("admin", "GRANT SELECT ON shop.item TO seller WITH GRANT OPTION", None),
        ("admin", "GRANT seller TO ann", None),
        ("ann", "GRANT SELECT ON shop.item TO bob", 1142),
        ("ann", "SET ROLE seller", None),
        ("ann", "GRANT SELECT ON shop.item TO bob", None),
        ("ann", "GRANT seller TO bob", 1227),
        ("admin", "GRANT seller TO ann WITH ADMIN OPTION", None),
        ("ann", "GRANT seller TO bob", None),
        ("admin", "GRANT CREATE USER ON *.* TO bob", None),
        ("bob", "CREATE USER eve DEFAULT ROLE seller", 1227),
        ("bob", "CREATE USER eve", None),
        ("bob", "GRANT seller TO eve", 1227),
        ("admin", "GRANT SYSTEM_VARIABLES_ADMIN ON *.* TO bob", None),
        ("bob", "SET GLOBAL mandatory_roles = 'seller'", 1227),
    ],
    "dynamic privileges have a GRANT OPTION each": [
        ("admin", "GRANT AUDIT_ADMIN, CLONE_ADMIN ON *.* TO ann WITH GRANT OPTION", None),
        ("admin", "GRANT SHOW_ROUTINE, SELECT ON *.* TO ann", None),
        ("ann", "SHOW GRANTS",
         [("GRANT SELECT ON *.* TO `ann`@`%`",), ("GRANT SHOW_ROUTINE ON *.* TO `ann`@`%`",),
          ("GRANT AUDIT_ADMIN,CLONE_ADMIN ON *.* TO `ann`@`%` WITH GRANT OPTION",)]),
        ("ann", "GRANT AUDIT_ADMIN ON *.* TO bob", None),
        ("ann", "GRANT SHOW_ROUTINE ON *.* TO bob", 1227),
        ("ann", "GRANT SELECT ON *.* TO bob", 1045),
        ("ann", "GRANT AUDIT_ADMIN ON shop.* TO bob", 3619),
        ("admin", "SELECT USER, PRIV, WITH_GRANT_OPTION FROM mysql.global_grants WHERE USER <> 'admin' ORDER BY 1, 2",
         [("ann", "AUDIT_ADMIN", "Y"), ("ann", "CLONE_ADMIN", "Y"), ("ann", "SHOW_ROUTINE", "N"),
          ("bob", "AUDIT_ADMIN", "N")]),
        ("admin", "REVOKE GRANT OPTION ON *.* FROM ann", None),
        ("ann", "GRANT AUDIT_ADMIN ON *.* TO bob", 1227),
        ("admin", "REVOKE AUDIT_ADMIN, CLONE_ADMIN, SHOW_ROUTINE ON *.* FROM ann", None),
        ("ann", "SHOW GRANTS", [("GRANT SELECT ON *.* TO `ann`@`%`",)]),
        ("admin", "GRANT NO_SUCH_ADMIN ON *.* TO ann", 1149),
    ],
    "SYSTEM_USER protects the objects of its definers": [
        ("admin", "GRANT ALL ON shop.* TO ann", None),
        ("admin", "GRANT SET_USER_ID ON *.* TO ann", None),
        ("admin", "CREATE FUNCTION shop.one() RETURNS INT RETURN 1", None),
        ("admin", "CREATE EVENT shop.daily ON SCHEDULE EVERY 1 DAY DO DO 1", None),
        ("admin", "CREATE VIEW shop.v AS SELECT 1", None),
        *[
            ("ann", sql, 1227)
            for sql in (
                "ALTER PROCEDURE shop.total COMMENT 'x'", "DROP PROCEDURE IF EXISTS shop.total",
                "ALTER FUNCTION shop.one COMMENT 'x'", "DROP FUNCTION shop.one",
                "ALTER DEFINER = ann EVENT shop.daily DISABLE", "DROP EVENT shop.daily",
                "ALTER VIEW shop.v AS SELECT 2", "DROP VIEW shop.v",
                "CREATE DEFINER = admin PROCEDURE shop.p() SELECT 1", "CREATE DEFINER = admin VIEW shop.w AS SELECT 1",
                "CREATE DEFINER = admin TRIGGER shop.t BEFORE INSERT ON item FOR EACH ROW DO 1",
                "CREATE DEFINER = admin EVENT shop.e ON SCHEDULE EVERY 1 DAY DO DO 1",
            )
        ],
        ("ann", "CREATE DEFINER = bob PROCEDURE shop.p() SELECT 1", None),
        ("ann", "DROP PROCEDURE shop.p", None),
        ("admin", "GRANT SYSTEM_USER ON *.* TO ann", None),
        ("ann", "DROP PROCEDURE shop.total", None),
    ],
    "SYSTEM_USER protects accounts": [
        ("admin", "GRANT CREATE USER, CREATE ROLE, DROP ROLE, SUPER ON *.* TO ann WITH GRANT OPTION", None),
        *[
            ("ann", sql, 1227)
            for sql in (
                "ALTER USER admin IDENTIFIED BY 'x'", "ALTER USER bob, admin ACCOUNT LOCK",
                "SET PASSWORD FOR admin = 'x'", "DROP USER admin", "DROP ROLE admin", "RENAME USER admin TO nobody",
                "GRANT SUPER ON *.* TO admin", "REVOKE SUPER ON *.* FROM admin", "GRANT bob TO admin",
                "REVOKE ALL PRIVILEGES, GRANT OPTION FROM admin", "GRANT admin TO ann",
                "SET DEFAULT ROLE NONE TO admin", "CREATE USER eve DEFAULT ROLE admin",
            )
        ],
        ("ann", "ALTER USER bob IDENTIFIED BY 'x'", None),
        ("admin", "GRANT SYSTEM_USER ON *.* TO bob", None),
        ("ann", "ALTER USER bob IDENTIFIED BY 'x'", 1227),
        ("admin", "GRANT SYSTEM_USER ON *.* TO ann", None),
        ("ann", "ALTER USER bob IDENTIFIED BY 'x'", None),
        ("ann", "DROP USER bob", None),
    ],
    "nobody gives himself SYSTEM_USER": [
        ("admin", "GRANT ALL ON *.* TO ann WITH GRANT OPTION", None),
        ("admin", "REVOKE SYSTEM_USER ON *.* FROM ann", None),
        ("ann", "GRANT SYSTEM_USER ON *.* TO ann", 1227),
        ("ann", "GRANT ALL ON *.* TO bob", 1227),
        ("ann", "GRANT AUDIT_ADMIN ON *.* TO bob", None),
        ("ann", "SET PASSWORD FOR admin = 'x'", 1227),
        ("ann", "SET GLOBAL mandatory_roles = 'admin'", 3880),
        ("ann", "SET PERSIST mandatory_roles = 'admin'", 3880),
        ("ann", "SET GLOBAL mandatory_roles = 'bob'", None),
        ("admin", "GRANT SYSTEM_USER ON *.* TO bob", 3897),
        ("admin", "SET GLOBAL mandatory_roles = ''", None),
    ],
    "a role with SYSTEM_USER protects sessions, not accounts": [
        ("admin", "CREATE ROLE chief", None),
        ("admin", "GRANT SYSTEM_USER ON *.* TO chief", None),
        ("admin", "GRANT chief TO bob", None),
        ("admin", "GRANT CREATE USER, CONNECTION_ADMIN ON *.* TO ann", None),
        ("bob", "SET ROLE chief", None),
        ("ann", "KILL QUERY {bob}", 1095),
        ("bob", "SET ROLE NONE", None),
        ("ann", "KILL QUERY {bob}", None),
        ("ann", "KILL QUERY {admin}", 1095),
        ("ann", "ALTER USER bob IDENTIFIED BY 'x'", None),
        ("ann", "DROP ROLE chief", 1227),
    ],
    "DROP ROLE alone drops what nobody can log in to": [
        ("admin", "CREATE ROLE seller", None),
        ("admin", "GRANT DROP ROLE ON *.* TO ann", None),
        ("ann", "DROP ROLE bob", 1227),
        ("ann", "DROP ROLE seller", None),
    ],
    "who is a definer is not made, dropped or renamed by everybody": [
        ("admin", "GRANT CREATE USER ON *.* TO ann", None),
        ("admin", "GRANT CREATE ROUTINE ON shop.* TO bob", None),
        ("bob", "CREATE PROCEDURE shop.mine() SELECT 1", None),
        ("ann", "DROP USER bob", 4006),
        ("ann", "RENAME USER bob TO eve", 4006),
        ("admin", "DROP USER bob", None),
        ("admin", "SHOW WARNINGS",
         [("Warning", 4005, "User 'bob'@'%' is referenced as a definer account in a stored routine.")]),
        ("ann", "CREATE USER bob", 4006),
        ("ann", "RENAME USER ann TO bob", 4006),
        ("admin", "GRANT SET_USER_ID ON *.* TO ann", None),
        ("ann", "CREATE USER bob", None),
    ],
    "SUPER": [
        ("ann", "SET GLOBAL long_query_time = 9", 1227),
        ("ann", "SET SESSION sql_log_bin = 0", 1227),
        ("ann", "KILL QUERY 999999", 1094),
        ("ann", "KILL QUERY {bob}", 1095),
        ("admin", "GRANT SUPER ON *.* TO ann", None),
        ("ann", "SET GLOBAL long_query_time = 9", None),
        ("ann", "SET SESSION sql_log_bin = 0", None),
        ("ann", "KILL QUERY {bob}", None),
    ],
    "restricted session variables": [
        *[
            ("ann", f"SET {name} = {value}", 1227)
            for name, value in (
                ("sql_log_bin", 0), ("@@sql_log_bin", 0), ("SESSION sql_log_off", 1),
                ("@@local.binlog_format", "'ROW'"), ("SQL_REQUIRE_PRIMARY_KEY", 0),
            )
        ],
        ("ann", "SET sql_mode = '', time_zone = '+00:00'", None),
        ("admin", "GRANT SESSION_VARIABLES_ADMIN ON *.* TO ann", None),
        ("ann", "SET sql_log_bin = 0", None),
        ("ann", "SET GLOBAL binlog_format = 'ROW'", 1227),
    ],
    "FLUSH": [
        ("ann", "FLUSH STATUS", 1227),
        ("admin", "GRANT FLUSH_STATUS ON *.* TO ann", None),
        ("ann", "FLUSH STATUS", None),
        ("ann", "FLUSH TABLES", 1227),
        ("ann", "FLUSH PRIVILEGES", 1227),
        ("admin", "GRANT RELOAD ON *.* TO ann", None),
        ("ann", "FLUSH TABLES", None),
    ],
    "an anonymous user has no password to set": [
        ("admin", "CREATE USER ''", None),
        ("", "SET PASSWORD = 'x'", 1131),
        ("", "ALTER USER USER() IDENTIFIED BY 'x'", 1131),
        ("admin", "SET PASSWORD FOR '' = 'x'", None),
    ],
}  # fmt: skip


@pytest.fixture(scope="module")
def player(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ScriptRunner]:
    with open_script_runner(tmp_path_factory.mktemp("accounts")) as found:
        yield found


@pytest.mark.parametrize("name", list(SCRIPTS))
def test_account_management_enforces_grant_rules(player: ScriptRunner, name: str) -> None:
    player.play(SETUP, SCRIPTS[name])
