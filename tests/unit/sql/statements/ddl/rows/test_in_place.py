"""Test that adding, dropping, moving or renaming columns in place gives the same result as copying the table."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.exhaustive import mark_seeds
from tests.support.outcomes import outcomes_of
from tests.support.schema_session import SchemaSession, with_session

CREATE = (
    "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, code VARCHAR(20) UNIQUE, v INT, s VARCHAR(10) DEFAULT 'x', "
    "KEY by_v (v), KEY by_s (s))",
    "CREATE TABLE k (v INT, s VARCHAR(10) NOT NULL)",
)
#: There are few column names, so that columns reuse the names of earlier columns.
ALTERS = (
    "ADD COLUMN {a} INT",
    "ADD COLUMN {a} VARCHAR(10) NOT NULL DEFAULT 'Straße' FIRST",
    "ADD COLUMN {a} VARCHAR(10) AFTER v",
    "ADD COLUMN {a} DECIMAL(6,2) NOT NULL DEFAULT -1.5, ADD COLUMN {b} DATETIME DEFAULT '2024-01-02 03:04:05'",
    "ADD COLUMN {a} ENUM('p', 'q') NOT NULL, DROP COLUMN {b}",
    "ADD COLUMN {a} TIME DEFAULT '30:00:00'",
    "ADD COLUMN {a} JSON, ADD KEY ({b})",
    "ADD COLUMN {a} INT UNIQUE",
    "ADD COLUMN {a} INT AS (v + 1)",
    "ADD COLUMN {a} VARCHAR(36) DEFAULT (CONCAT('a', 'B'))",
    "DROP COLUMN {a}",
    "DROP COLUMN {a}, DROP COLUMN {b}",
    "RENAME COLUMN {a} TO {b}",
    "RENAME COLUMN {a} TO {b}, RENAME COLUMN {b} TO {a}",
    "CHANGE {a} {b} VARCHAR(12)",
    "CHANGE {a} {b} INT, ADD COLUMN {a} INT NOT NULL DEFAULT 7",
    "MODIFY {a} INT FIRST",
    "MODIFY {a} VARCHAR(10) AFTER {b}",
    "ALTER COLUMN {a} SET DEFAULT 3",
    "ADD UNIQUE KEY ({a})",
    "COMMENT = 'c'",
    "FORCE",
)
WRITES = (
    "INSERT INTO t (code, v) VALUES ('c{n}', {n}), ('C{m}', {m})",
    "INSERT INTO t ({a}) VALUES ('{n}')",
    "INSERT INTO k ({a}) VALUES ('{n}')",
    "UPDATE t SET {a} = '{n}' WHERE id = {m}",
    "UPDATE t SET {a} = NULL WHERE {b} > 3",
    "UPDATE k SET {a} = 'ÄB{n}'",
    "DELETE FROM t WHERE id = {m}",
    "DELETE FROM k LIMIT 1",
    "REPLACE INTO t (id, code) VALUES ({m}, 'r{n}')",
    "INSERT INTO t (code) SELECT CONCAT(code, {n}) FROM t ORDER BY id LIMIT 2",
    "CREATE TABLE u LIKE t",
    "INSERT INTO u (id, code) SELECT id, code FROM t",
    "TRUNCATE TABLE k",
    "DROP TABLE u",
)
READS = (
    "SELECT * FROM t ORDER BY id",
    "SELECT * FROM k ORDER BY 1, 2",
    "SELECT COUNT(*), MIN({a}), MAX({b}) FROM t",
    "SELECT id FROM t WHERE {a} = 'STRASSE' OR {a} = '7' ORDER BY id",
    "SELECT id, {a} FROM t WHERE id = {m}",
    "SELECT {a} FROM t WHERE code = 'C{n}'",
    "SELECT id FROM t ORDER BY {a}, id",
    "SHOW CREATE TABLE t",
)


def random_statements(seed: int) -> Iterator[str]:
    rng = random.Random(seed)
    yield from CREATE
    yield "INSERT INTO t (code, v) VALUES ('a', 1), ('B', 2), ('ß', 3), (NULL, 4)"
    yield "INSERT INTO k VALUES (1, 'one'), (2, 'Two')"
    for _ in range(60):
        a, b = rng.sample(("v", "s", "w", "Code", "x"), 2)
        names = {"a": a, "b": b, "n": rng.randrange(9), "m": rng.randint(1, 9)}
        yield f"ALTER TABLE {rng.choice('ttk')} {rng.choice(ALTERS)}".format(**names)
        for text in (*rng.choices(WRITES, k=2), *rng.choices(READS, k=2)):
            yield text.format(**names)
    yield from (text.format(a="id", b="id", n=1, m=1) for text in READS)


@pytest.mark.parametrize("seed", mark_seeds(range(4), default=[0]))
def test_in_place_alter_matches_table_copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    statements = list(random_statements(seed))
    in_place = outcomes_of(tmp_path / "in place", statements)
    monkeypatch.setattr("aurora_mysql.sql.statements.ddl.alter.can_alter_in_place", lambda *_: False)
    copied = outcomes_of(tmp_path / "copied", statements)
    for number, (ours, theirs) in enumerate(zip(in_place, copied, strict=True)):
        assert ours == theirs, "\n".join(s for s in statements[: number + 1] if s[0] != "S")


def test_force_copies_the_table(tmp_path: Path) -> None:
    """The copy frees the space of dropped columns."""

    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, v INT, w INT)")
        await schema.rows("t", [(1, 2, 3), (4, 5, 6)])
        for alter, has_own_rows in (("DROP COLUMN v", False), ("FORCE", True), ("FORCE, ADD COLUMN x INT", True)):
            await schema.run(f"ALTER TABLE t {alter}")
            assert (schema.engine.catalog.tables["d", "t"].stored is None) == has_own_rows, alter
        assert await schema.read("t") == [(1, 3, None), (4, 6, None)]

    with_session(tmp_path, work)


def test_adding_many_columns_copies_the_table(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY)")
        await schema.rows("t", [(1,), (4,)])
        await schema.run(f"ALTER TABLE t {', '.join(f'ADD COLUMN c{n} INT DEFAULT {n}' for n in range(101))}")
        assert schema.engine.catalog.tables["d", "t"].stored is None
        assert await schema.read("t") == [(1, *range(101)), (4, *range(101))]

    with_session(tmp_path, work)
