"""Test that collation keys written by an older version are rebuilt when the DuckDB file is opened."""

from __future__ import annotations

from pathlib import Path

import msgpack

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.redo.catalog_codec import encode_catalog
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from tests.support.engine_world import ITEMS


def _file(path: Path) -> ColumnStore:
    return ColumnStore(path, threads=1, memory_limit_bytes=256 << 20, bootstrap=bootstrap)


def test_old_keys_are_rebuilt_once(tmp_path: Path) -> None:
    duck = _file(tmp_path / "old.duckdb")
    for statement in create_table_statements(ITEMS):
        duck.root.execute(statement)
    catalog = Catalog().apply(CatalogDelta(tables={("d", "items"): ITEMS}))
    duck.put_meta({"catalog": encode_catalog(catalog), "date_facts": msgpack.packb([77])})
    rows = [(1, "Æ", "æ"), (2, "é", "e"), (3, "Tea", "tea"), (4, None, None)]
    for id_, text, key in rows:
        duck.root.execute(f"INSERT INTO {ITEMS.physical_name} VALUES ($1, $2, 0, $3)", [id_, text, key])

    opened = Applier(duck)
    keys = duck.root.execute(f"SELECT __k_code FROM {ITEMS.physical_name} ORDER BY id").fetchall()
    assert keys == [("ae",), ("e",), ("tea",), (None,)]
    assert opened.irregular_values.get(ITEMS.id) == Irregular.STRINGS

    # The file records the upgrade, so it runs only once.
    duck.root.execute(f"UPDATE {ITEMS.physical_name} SET __k_code = 'x' WHERE id = 1")
    assert Applier(duck).irregular_values.get(ITEMS.id) == Irregular.STRINGS
    assert duck.root.execute(f"SELECT __k_code FROM {ITEMS.physical_name} WHERE id = 1").fetchall() == [("x",)]
    duck.close()
