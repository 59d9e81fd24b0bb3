"""Test that keys of version 2 follow Unicode 14.0 on every interpreter, and that other keys are repaired once."""

from __future__ import annotations

import asyncio
import sys
import unicodedata
from pathlib import Path
from types import SimpleNamespace

import duckdb
import pytest

from aurora_mysql.catalog.collations import folded_keys, unicode14
from aurora_mysql.catalog.collations.keys import collation_key, to_version_2
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from tests.support.collation_digest import COLLATIONS, digest_keys
from tests.support.schema_session import SchemaSession, with_session

#: Made by Python 3.11. Keys are stored, so a change here needs a migration.
DIGESTS = {
    "utf8mb4_0900_ai_ci": "0d2428336df9a867",
    "utf8mb4_0900_as_ci": "06fc30e6bb2eb95e",
    "utf8mb4_0900_as_cs": "1db996329bdb940c",
    "utf8mb4_unicode_520_ci": "da34d26405aef9df",
    "utf8mb4_unicode_ci": "24e8e6fdcda9558d",
    "utf8mb4_general_ci": "670d967498393bdb",
    "latin1_swedish_ci": "988610d6f981cc4c",
}
#: Unicode 16's keys for characters that 14 lacks: an uppercase letter, a modifier letter and a combining mark.
NEWER_KEYS = {"\ua7cb": "\u0264", "\U0001e030": "\u0430", "\u0897": ""}


@pytest.mark.parametrize("name", COLLATIONS)
def test_the_keys_of_all_characters_are_unchanged(name: str) -> None:
    assert digest_keys(name) == DIGESTS[name]


def test_the_table_agrees_with_the_interpreter() -> None:
    ours = {code for code in range(sys.maxunicode + 1) if unicode14.is_assigned(chr(code))}
    assert len(ours) == 284_278
    assert all(unicodedata.category(chr(code)) != "Cn" for code in ours)


@pytest.mark.parametrize("character", NEWER_KEYS)
@pytest.mark.parametrize("name", ["utf8mb4_0900_ai_ci", "utf8mb4_0900_as_ci", "utf8mb4_0900_as_cs"])
def test_a_newer_interpreter_changes_no_key(monkeypatch: pytest.MonkeyPatch, name: str, character: str) -> None:
    def normalize(form: str, text: str) -> str:
        return unicodedata.normalize(form, text.replace(character, "z"))

    newer = SimpleNamespace(**{**vars(unicodedata), "normalize": normalize, "is_normalized": lambda *_: False})
    for module in (folded_keys, unicode14):
        monkeypatch.setattr(module, "unicodedata", newer)
    monkeypatch.delitem(folded_keys.get_fold_table(name), ord(character), raising=False)
    text = "é" * 300 + character  # too long for the cache of keys
    assert collation_key(text, to_version_2(name))[-1] == character


def reopen(directory: Path) -> None:
    async def main() -> None:
        engine = await Engine.open(directory, instance_id="one", options=EngineOptions(), bootstrap=bootstrap)
        await engine.close()

    asyncio.run(main())


def test_keys_of_a_newer_interpreter_are_rebuilt_once_and_no_row_is_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The table gets keys of version 2.
    monkeypatch.setattr("aurora_mysql.sql.statements.ddl.create.with_current_keys", lambda table: table)
    texts = [f"a{character}" for character in NEWER_KEYS]

    async def create(session: SchemaSession) -> str:
        await session.run("CREATE TABLE t (s VARCHAR(20) PRIMARY KEY, u VARCHAR(20) UNIQUE)")
        await session.rows("t", [(text, text) for text in (*texts, "É")])
        await session.engine.checkpoint()
        return session.engine.catalog.tables["d", "t"].storage_name

    table, file = with_session(tmp_path, create), tmp_path / "materialisation.duckdb"
    with duckdb.connect(file) as duck:
        for character, key in NEWER_KEYS.items():
            duck.execute(f"UPDATE {table} SET __k_s = $1, __k_u = $1 WHERE __k_s = $2", [f"a{key}", f"a{character}"])
        # The same row again, as a second interpreter accepted it.
        duck.execute(f"INSERT INTO {table} VALUES ($1, NULL, $1, NULL)", [texts[0]])
        duck.execute("DELETE FROM aurora_meta WHERE k = 'keys_unicode'")

    reopen(tmp_path)
    with duckdb.connect(file) as duck:
        keys = duck.execute(f"SELECT __k_s, __k_u FROM {table}").fetchall()
        assert sorted(keys, key=repr) == sorted(
            [*zip(texts, texts, strict=True), ("e", "e"), (texts[0], None)], key=repr
        )
        duck.execute(f"UPDATE {table} SET __k_u = 'marked'")

    reopen(tmp_path)
    with duckdb.connect(file) as duck:
        assert duck.execute(f"SELECT DISTINCT __k_u FROM {table}").fetchall() == [("marked",)]
