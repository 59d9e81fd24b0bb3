"""Test which schema objects, other accounts and sessions an account can see."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.accounts import Script, ScriptRunner, open_script_runner

SETUP = [
    "CREATE DATABASE shop",
    "CREATE TABLE shop.item (id INT PRIMARY KEY, name VARCHAR(20), secret INT, KEY hidden (secret))",
    "CREATE VIEW shop.named AS SELECT id, name FROM shop.item",
    "CREATE PROCEDURE shop.total() SELECT 1",
    "CREATE FUNCTION shop.one() RETURNS INT DETERMINISTIC RETURN 1",
    "CREATE TRIGGER shop.before_item BEFORE INSERT ON shop.item FOR EACH ROW SET NEW.secret = 1",
    "CREATE EVENT shop.nightly ON SCHEDULE EVERY 1 DAY DO SELECT 1",
    "CREATE USER ann",
]
_IN = "WHERE TABLE_SCHEMA = 'shop' ORDER BY 1, 2"
TABLES = f"SELECT TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES {_IN}"
COLUMNS = f"SELECT TABLE_NAME, COLUMN_NAME, PRIVILEGES FROM information_schema.COLUMNS {_IN}"
PARTS = f"SELECT INDEX_NAME, COLUMN_NAME FROM information_schema.STATISTICS {_IN}"
KEYS = f"SELECT CONSTRAINT_NAME, COLUMN_NAME FROM information_schema.KEY_COLUMN_USAGE {_IN}"
VIEWS = f"SELECT TABLE_NAME, VIEW_DEFINITION FROM information_schema.VIEWS {_IN}"
ROUTINES = (
    "SELECT ROUTINE_NAME, ROUTINE_DEFINITION FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA <> 'mysql' "
    "ORDER BY 1"
)
TRIGGERS = "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS"
EVENTS = "SELECT EVENT_NAME FROM information_schema.EVENTS"
EVERYTHING = (TABLES, COLUMNS, PARTS, KEYS, VIEWS, ROUTINES, TRIGGERS, EVENTS)

#: Maps a grant to the schema metadata that this grant alone reveals.
VISIBLE_BY_GRANT = {
    "FILE ON *.*": {},
    "CREATE USER ON *.*": {},
    "PROCESS ON *.*": {},
    "SHOW DATABASES ON *.*": {},
    "LOCK TABLES ON shop.*": {},
    "EVENT ON *.*": {EVENTS: [("nightly",)]},
    "TRIGGER ON shop.item": {
        TABLES: [("item", "BASE TABLE")], PARTS: [("hidden", "secret"), ("PRIMARY", "id")],
        TRIGGERS: [("before_item",)],
    },
    "EXECUTE ON *.*": {ROUTINES: [("one", None), ("total", None)]},
    "EXECUTE ON PROCEDURE shop.total": {ROUTINES: [("total", None)]},
    "SHOW_ROUTINE ON *.*": {ROUTINES: [("one", "RETURN 1"), ("total", "SELECT 1")]},
    "DELETE ON shop.item": {TABLES: [("item", "BASE TABLE")], PARTS: [("hidden", "secret"), ("PRIMARY", "id")]},
    "SELECT (id), UPDATE (id) ON shop.item": {
        TABLES: [("item", "BASE TABLE")], COLUMNS: [("item", "id", "select,update")], PARTS: [("PRIMARY", "id")],
        KEYS: [("PRIMARY", "id")],
    },
    "SELECT ON shop.named": {
        TABLES: [("named", "VIEW")], COLUMNS: [("named", "id", "select"), ("named", "name", "select")],
        VIEWS: [("named", "")],
    },
}  # fmt: skip


@pytest.fixture(scope="module")
def player(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ScriptRunner]:
    with open_script_runner(tmp_path_factory.mktemp("accounts")) as found:
        yield found


def test_grant_reveals_only_its_objects(player: ScriptRunner) -> None:
    """Each account is named after its grant."""
    script: Script = [("ann", sql, []) for sql in EVERYTHING]
    for grant, shown in VISIBLE_BY_GRANT.items():
        script += [("admin", f"CREATE USER '{grant}'", None), ("admin", f"GRANT {grant} TO '{grant}'", None)]
        script += [(grant, sql, shown.get(sql, [])) for sql in EVERYTHING]
    player.play(SETUP, script)


#: Statements that name an object as `{}`, with the answer for an account without privileges.
PROBES = {
    "SHOW TABLES FROM {}": 1044, "SHOW TABLE STATUS FROM {}": 1044, "SHOW TRIGGERS FROM {}": 1044,
    "SHOW EVENTS FROM {}": 1044, "SHOW CREATE DATABASE {}": 1044, "USE {}": 1044,
    "SHOW COLUMNS FROM shop.{}": 1142, "SHOW INDEX FROM shop.{}": 1142, "DESCRIBE shop.{}": 1142,
    "SHOW CREATE TABLE shop.{}": 1142, "SHOW CREATE VIEW shop.{}": 1142, "SHOW CREATE PROCEDURE shop.{}": 1305,
    "SHOW CREATE EVENT shop.{}": 1044,
    "SHOW GRANTS FOR {}": 1044, "SHOW CREATE USER {}": 1044,
}  # fmt: skip
EXISTING_NAMES = ("shop", "item", "named", "total", "nightly", "before_item", "admin")

SCRIPTS: dict[str, Script] = {
    "errors don't tell what is there": [
        ("ann", sql.format(name), error) for sql, error in PROBES.items() for name in (*EXISTING_NAMES, "nothing")
    ],
    "SHOW shows what information_schema shows": [
        ("admin", "GRANT SELECT (id) ON shop.item TO ann", None),
        ("ann", "USE shop", None),
        ("ann", "SHOW TABLES", [("item",)]),
        ("ann", "SHOW COLUMNS FROM item", [("id", "int", "NO", "PRI", None, "")]),
        ("ann", "SHOW CREATE TABLE item", 1142),
        ("ann", "SHOW TRIGGERS", []),
        ("ann", "SELECT redundant_index_name FROM sys.schema_redundant_indexes", 1142),
        ("ann", "CREATE TEMPORARY TABLE own (a INT)", 1044),
        ("admin", "GRANT CREATE TEMPORARY TABLES ON shop.* TO ann", None),
        ("ann", "CREATE TEMPORARY TABLE own (a INT PRIMARY KEY)", None),
        ("ann", "SHOW COLUMNS FROM own", [("a", "int", "NO", "PRI", None, "")]),
    ],
    "a view's text takes SHOW VIEW and SELECT, or having made it": [
        ("admin", "GRANT SHOW VIEW ON shop.* TO ann", None),
        ("ann", "SHOW CREATE VIEW shop.named", 1142),
        ("admin", "REVOKE SHOW VIEW ON shop.* FROM ann", None),
        ("ann", "SHOW CREATE TABLE shop.named", 1142),
        ("ann", "SHOW CREATE VIEW shop.nothing", 1142),
        ("admin", "GRANT SHOW VIEW ON shop.* TO ann", None),
        ("ann", "SELECT LENGTH(VIEW_DEFINITION) FROM information_schema.VIEWS WHERE TABLE_SCHEMA = 'shop'", [(0,)]),
        ("admin", "GRANT SELECT ON shop.named TO ann", None),
        ("ann", "SELECT LENGTH(VIEW_DEFINITION) > 0 FROM information_schema.VIEWS WHERE TABLE_SCHEMA = 'shop'", [(1,)]),
    ],
    "a program's text takes having made it, SELECT on everything or SHOW_ROUTINE": [
        ("admin", "GRANT CREATE ROUTINE ON shop.* TO ann", None),
        ("ann", "CREATE PROCEDURE shop.own() SELECT 2", None),
        ("ann", ROUTINES, [("one", None), ("own", "SELECT 2"), ("total", None)]),
        ("admin", "GRANT SELECT ON shop.* TO ann", None),
        ("ann", ROUTINES, [("one", None), ("own", "SELECT 2"), ("total", None)]),
        ("admin", "GRANT SELECT ON *.* TO ann", None),
        ("ann", ROUTINES, [("one", "RETURN 1"), ("own", "SELECT 2"), ("total", "SELECT 1")]),
    ],
    "a view that is broken doesn't tell of what": [
        ("admin", "GRANT SELECT ON shop.named TO ann", None),
        ("admin", "DROP TABLE shop.item", None),
        ("ann", "SHOW COLUMNS FROM shop.named", 1356),
        ("ann", "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_NAME = 'named'", []),
        ("ann", "SHOW WARNINGS",
         [("Warning", 1356, "View 'shop.named' references invalid table(s) or column(s) or function(s) or "
                            "definer/invoker of view lack rights to use them")]),
    ],
    "a trigger is its table's": [
        ("ann", "DROP TRIGGER shop.before_item", 1142),
        ("admin", "GRANT TRIGGER ON shop.item TO ann", None),
        ("ann", "DROP TRIGGER shop.before_item", None),
    ],
    "others' grants are for who reads those of mysql": [
        ("admin", "CREATE USER bob", None),
        ("admin", "GRANT SELECT (id), INSERT ON shop.item TO bob", None),
        ("ann", "SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.USER_PRIVILEGES", [("'ann'@'%'", "USAGE")]),
        ("bob", "SELECT GRANTEE, COLUMN_NAME FROM information_schema.COLUMN_PRIVILEGES", [("'bob'@'%'", "id")]),
        *[
            ("ann", f"SELECT GRANTEE FROM information_schema.{level}_PRIVILEGES", [])
            for level in ("SCHEMA", "TABLE", "COLUMN")
        ],
        ("admin", "GRANT SELECT ON mysql.* TO ann", None),
        ("ann", "SELECT GRANTEE FROM information_schema.TABLE_PRIVILEGES", [("'bob'@'%'",)]),
        ("ann", "SHOW GRANTS FOR nobody", 1141),
    ],
    "what others do is for PROCESS, or SELECT on performance_schema": [
        *[
            ("ann", f"SELECT COUNT(*) FROM {name}", error)
            for name, error in {
                "information_schema.INNODB_TRX": 1227, "information_schema.INNODB_METRICS": 1227,
                "performance_schema.data_locks": 1142, "performance_schema.metadata_locks": 1142,
                "performance_schema.threads": 1142, "performance_schema.events_statements_history": 1142,
                "sys.innodb_lock_waits": 1142, "sys.processlist": 1142,
            }.items()
        ],
        ("ann", "SHOW ENGINE INNODB STATUS", 1227),
        ("ann", "SELECT USER FROM information_schema.PROCESSLIST", [("ann",)]),
        ("ann", "SELECT USER FROM performance_schema.processlist", [("ann",)]),
        ("ann", "SELECT COUNT(*) > 0 FROM performance_schema.session_variables", [(1,)]),
        ("admin", "GRANT SELECT ON performance_schema.* TO ann", None),
        ("admin", "GRANT SELECT ON sys.* TO ann", None),
        ("admin", "BEGIN", None),
        ("admin", "INSERT INTO shop.item (id) VALUES (1)", None),
        ("ann", "SELECT DISTINCT OBJECT_NAME FROM performance_schema.data_locks", [("item",)]),
        ("ann", "SELECT COUNT(*) FROM sys.innodb_lock_waits", 1227),
        ("admin", "GRANT PROCESS ON *.* TO ann", None),
        ("ann", "SELECT COUNT(*) FROM sys.innodb_lock_waits", [(0,)]),
        ("ann", "SELECT USER FROM information_schema.PROCESSLIST ORDER BY 1", [("admin",), ("ann",)]),
    ],
    "passwords of running statements": [
        ("admin", f"SELECT {column} FROM {table} WHERE {column} LIKE '%secret%' AND 'IDENTIFIED BY ''x''' > ''",
         [(f"SELECT {column} FROM {table} WHERE {column} LIKE '%secret%' AND <secret> > <secret>",)])
        for table, column in (
            ("information_schema.PROCESSLIST", "INFO"), ("performance_schema.threads", "PROCESSLIST_INFO"),
            ("sys.session", "current_statement"), ("information_schema.INNODB_TRX", "trx_query"),
        )
    ],
    "binary data in running statements": [
        ("admin", "SELECT RIGHT(INFO, 7) FROM information_schema.PROCESSLIST WHERE INFO > '' AND _binary'\udcff' > ''",
         [("?' > ''",)]),
    ],
    "what was revoked is not shown any more": [
        ("admin", "GRANT SELECT ON shop.item TO ann", None),
        ("ann", "PREPARE asked FROM 'SHOW COLUMNS FROM shop.item'", None),
        ("ann", "PREPARE wanted FROM 'SHOW CREATE TABLE shop.item'", None),
        ("ann", "EXECUTE asked",
         [("id", "int", "NO", "PRI", None, ""), ("name", "varchar(20)", "YES", "", None, ""),
          ("secret", "int", "YES", "MUL", None, "")]),
        ("admin", "REVOKE SELECT ON shop.item FROM ann", None),
        ("ann", "EXECUTE asked", 1142),
        ("ann", "EXECUTE wanted", 1142),
        ("ann", TABLES, []),
    ],
}  # fmt: skip


@pytest.mark.parametrize("name", list(SCRIPTS))
def test_visibility_follows_privileges(player: ScriptRunner, name: str) -> None:
    player.play(SETUP, SCRIPTS[name])
