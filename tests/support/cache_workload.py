"""Statements, and the changes that may invalidate their plans, for the tests of the caches' dependencies."""

from __future__ import annotations

import struct
from typing import NamedTuple

from tests.support.native_twins import PacketClient

_FILL_WORDS = "INSERT INTO word VALUES (1, 'strasse', '2024-01-01'), (2, 'ae', '2023-12-31'), (3, 'z', '2025-01-01')"
SETUP = (
    "CREATE DATABASE e",
    "CREATE TABLE e.far (id INT PRIMARY KEY)",
    "CREATE TABLE owner (id INT PRIMARY KEY, name VARCHAR(20))",
    "CREATE TABLE job (id INT PRIMARY KEY, owner INT, FOREIGN KEY (owner) REFERENCES owner (id) ON DELETE CASCADE)",
    "CREATE TABLE item (id INT PRIMARY KEY, n INT DEFAULT 1)",
    "CREATE TABLE word (id INT PRIMARY KEY, w VARCHAR(20), day DATE)",
    "CREATE TABLE fired (id INT PRIMARY KEY, n INT)",
    "CREATE TABLE total (id INT PRIMARY KEY, n INT)",
    "INSERT INTO owner VALUES (1, 'a'), (2, 'b'), (3, 'c')",
    "INSERT INTO item VALUES (1, 1), (2, 2), (3, 3)",
    _FILL_WORDS,
    "INSERT INTO total VALUES (1, 0)",
    "CREATE VIEW lower_view AS SELECT id, n FROM item",
    "CREATE VIEW upper_view AS SELECT id, n FROM lower_view",
    "CREATE USER app, author",
    "CREATE ROLE reader",
    "GRANT SELECT ON d.* TO reader",
    "GRANT ALL ON d.* TO app, author",
    "GRANT ALL ON e.* TO app",
    "CREATE FUNCTION inner_f(x INT) RETURNS INT DETERMINISTIC RETURN x + 1",
    "CREATE FUNCTION outer_f(x INT) RETURNS INT DETERMINISTIC RETURN inner_f(x) * 2",
    "CREATE DEFINER = author PROCEDURE inner_p(x INT) UPDATE total SET n = n + x WHERE id = 1",
    "CREATE PROCEDURE outer_p(x INT) CALL inner_p(x)",
    "CREATE TRIGGER counts AFTER INSERT ON fired FOR EACH ROW CALL outer_p(NEW.n)",
)
_IN_DUCKDB = "SELECT /*+ SET_VAR(aurora_memory_plans=OFF) */"
_LONG_LIST = ", ".join("?" * 120)


class Change(NamedTuple):
    """Two scripts, of which the second reverts the first. An administrator runs them, unless they are `in_session`."""

    apply: str
    revert: str
    in_session: bool = False


class Topic(NamedTuple):
    """Statements with a question mark for each small number, and changes that concern them."""

    statements: tuple[str, ...]
    changes: tuple[Change, ...]


def _shadow(name: str, columns: str = "id INT PRIMARY KEY, n BIGINT DEFAULT 7") -> Change:
    create = f"CREATE TEMPORARY TABLE {name} ({columns}); INSERT INTO {name} (id) VALUES (1), (2)"
    return Change(create, f"DROP TEMPORARY TABLE {name}", in_session=True)


def _redefine(kind: str, name: str, first: str, second: str) -> Change:
    start = f"DROP {kind} {name}; CREATE DEFINER = author {kind} {name}(x INT)"
    return Change(f"{start} {first}", f"{start} {second}")


def _revoke(privilege: str, account: str) -> Change:
    return Change(f"REVOKE {privilege} ON d.* FROM {account}", f"GRANT {privilege} ON d.* TO {account}")


def _store(word: str, day: str) -> Change:
    # After a DELETE, the table would still count as having unusual values, and the next one would change no plan.
    return Change(f"REPLACE INTO word VALUES (4, '{word}', '{day}')", f"TRUNCATE word; {_FILL_WORDS}")


TOPICS = {
    "tables": Topic(
        (
            "SELECT * FROM item WHERE id = ?",
            f"SELECT * FROM item WHERE id IN ({_LONG_LIST})",
            "REPLACE INTO item (id) VALUES (?), (8), (9)",
            "SELECT * FROM e.far WHERE id = ?",
        ),
        (
            Change("ALTER TABLE item ADD m INT DEFAULT 5", "ALTER TABLE item DROP m"),
            Change("ALTER TABLE item ALTER n SET DEFAULT 4", "ALTER TABLE item ALTER n SET DEFAULT 1"),
            Change("DROP DATABASE e", "CREATE DATABASE e; CREATE VIEW e.far AS SELECT 1 id, 2 n"),
            Change("USE e", "USE d", in_session=True),
            _shadow("item"),
            _revoke("SELECT", "app"),
            _revoke("INSERT", "app"),
        ),
    ),
    "views": Topic(
        ("SELECT * FROM upper_view WHERE id = ?", "UPDATE upper_view SET n = n + 1 WHERE id = ?"),
        (
            Change(
                "ALTER VIEW lower_view AS SELECT id, n FROM total",
                "ALTER DEFINER = author VIEW lower_view AS SELECT id, n FROM item",
            ),
            Change("RENAME TABLE item TO moved", "RENAME TABLE moved TO item"),
            _shadow("item"),
            _shadow("upper_view"),
            _revoke("UPDATE", "author"),
        ),
    ),
    "foreign keys": Topic(
        (
            "DELETE FROM owner WHERE id = 1",
            "INSERT INTO owner (id) VALUES (1)",
            "INSERT INTO job (id, owner) VALUES (1, 1)",
            "SELECT * FROM job WHERE id = 1",
        ),
        (
            *(
                Change(
                    f"CREATE TABLE of_{name} (id INT, FOREIGN KEY (id) REFERENCES {name} (id)); "
                    f"INSERT INTO of_{name} VALUES (1)",
                    f"DROP TABLE of_{name}",
                )
                for name in ("owner", "job")
            ),
            Change("ALTER TABLE job ADD m INT FIRST", "ALTER TABLE job DROP m"),
            Change("ALTER TABLE owner ADD m INT FIRST", "ALTER TABLE owner DROP m"),
            _shadow("owner"),
        ),
    ),
    "functions": Topic(
        ("SELECT outer_f(n) FROM item WHERE id = ?", "UPDATE item SET n = outer_f(id) WHERE id = ?"),
        (
            _redefine("FUNCTION", "inner_f", "RETURNS INT NO SQL RETURN x + 10", "RETURNS INT NO SQL RETURN x + 1"),
            _redefine("FUNCTION", "outer_f", "RETURNS TEXT NO SQL RETURN x", "RETURNS INT NO SQL RETURN inner_f(x)"),
            _revoke("EXECUTE", "app"),
        ),
    ),
    "triggers and procedures": Topic(
        ("REPLACE INTO fired (id, n) VALUES (?, ?)", "CALL outer_p(?)", "SELECT n FROM total WHERE id = 1"),
        (
            Change("CREATE TRIGGER a BEFORE INSERT ON fired FOR EACH ROW SET NEW.n = 50", "DROP TRIGGER a"),
            Change("CREATE TRIGGER b BEFORE UPDATE ON total FOR EACH ROW SET NEW.n = -NEW.n", "DROP TRIGGER b"),
            Change("ALTER TABLE fired ADD m INT FIRST", "ALTER TABLE fired DROP m"),
            Change("RENAME TABLE total TO away", "RENAME TABLE away TO total"),
            _redefine("PROCEDURE", "inner_p", "UPDATE total SET n = n - x", "UPDATE total SET n = n + x"),
            _revoke("UPDATE", "author"),
            _shadow("total"),
        ),
    ),
    "values": Topic(
        (
            f"{_IN_DUCKDB} id FROM word WHERE w IN ('strasse', 'ae') ORDER BY day, id",
            "SELECT id FROM word WHERE w IN ('strasse', 'ae') ORDER BY day, id",
        ),
        (
            _store("STRASSE", "2024-02-02"),
            _store("Straße", "2024-02-02"),
            _store("æ", "2024-02-02"),
            _store("ae", "2024-00-15"),
        ),
    ),
    "variables": Topic(
        ("SELECT id / 3 FROM item WHERE id = ?", "SELECT @@max_connections, @@collation_database"),
        (
            Change("SET div_precision_increment = 2", "SET div_precision_increment = 4", in_session=True),
            Change("SET GLOBAL max_connections = 70", "SET PERSIST max_connections = 80"),
            Change("ALTER DATABASE d COLLATE utf8mb4_bin", "ALTER DATABASE d COLLATE utf8mb4_0900_ai_ci"),
            Change("REVOKE SELECT ON d.* FROM app; GRANT reader TO app", "GRANT SELECT ON d.* TO app"),
            Change("SET ROLE ALL", "SET ROLE NONE", in_session=True),
        ),
    ),
}


class PreparingClient(PacketClient):
    """Also returns the answers to COM_STMT_PREPARE."""

    def describe(self, sql: str) -> list[bytes]:
        """Prepare and close a statement. Return the server's packets without the statement's id."""
        reply = self.command(b"\x16" + sql.encode())
        if reply[0] != 0:
            return [reply]
        counts = struct.unpack_from("<HH", reply, 5)
        packets = [self.read() for count in counts if count for _ in range(count + 1)]
        self.send(b"\x19" + reply[1:5], 0)
        return [reply[5:], *packets]

    def run_script(self, script: str) -> None:
        """Run statements that must succeed."""
        for sql in script.split("; "):
            reply = self.run(sql)[-1]
            assert not reply.startswith(b"\xff"), (sql, reply)
