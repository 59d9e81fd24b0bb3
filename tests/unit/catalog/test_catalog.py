"""Test that a catalog's cached lookups stay correct across changes."""

from __future__ import annotations

import random
from dataclasses import replace
from typing import Any

from aurora_mysql.catalog.model import Catalog, CatalogDelta, Column, ColumnType, ForeignKey, Table
from aurora_mysql.catalog.stored_programs import Trigger


def test_cached_lookups_stay_correct_after_changes() -> None:
    source = random.Random(5)
    catalog = Catalog()
    column = (Column("a", ColumnType("int")),)
    for number in range(1, 300):
        assert catalog.tables_by_id is not None and catalog.referencing is not None and catalog.triggers_of is not None
        name, other = (f"t{source.randrange(12)}" for _ in range(2))
        there = catalog.tables.get(("d", name))
        changes: dict[str, Any] = {}
        kind = source.randrange(5)
        if kind == 0:
            changes["tables"] = {("d", name): None}
        elif kind == 1 and there is not None and name != other:  # a rename, possibly over another table
            changes["tables"] = {("d", name): None, ("d", other): replace(there, name=other)}
        elif kind == 2:
            changes["triggers"] = {("d", name): Trigger("d", name, other, "BEFORE", "INSERT", "")}
        else:
            keys = (ForeignKey("fk", ("a",), "d", other, ("a",)),) if source.random() < 0.3 else ()
            changes["tables"] = {("d", name): Table(number, "d", name, column, foreign_keys=keys)}
        catalog = catalog.apply(CatalogDelta(**changes))
        anew = replace(catalog)
        assert catalog.tables_by_id == anew.tables_by_id
        assert catalog.referencing == anew.referencing
        assert catalog.triggers_of == anew.triggers_of
