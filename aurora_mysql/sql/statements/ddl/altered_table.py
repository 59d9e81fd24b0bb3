"""Describes the result of ALTER TABLE's clauses, and carries over the options of its columns and indexes."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterable
from dataclasses import dataclass, field

from aurora_mysql.catalog.declared_collations import has_declared_collation, with_declared_collations
from aurora_mysql.catalog.histograms import is_unique_column, read_histograms, with_histograms
from aurora_mysql.catalog.model import HIDDEN_KEY, Catalog, Column, ForeignKey, Table
from aurora_mysql.catalog.shown_attributes import has_disabled_keys, with_declared_btrees, with_disabled_keys
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.sql.parse.ddl.alter import AlterSpec
from aurora_mysql.sql.statements.ddl.foreign_keys import list_referencing_keys


@dataclass
class AlteredTable:
    """The new definition of `old` is `table`, which still has the old name and id.

    `origin` maps each new column's lower-case name to its old name, or None if it was added. `new_foreign_keys` and
    `new_checks` name the constraints to validate against the data. `target` is the new (database, name), if any, and
    `auto_increment` the requested counter.
    """

    old: Table
    table: Table
    origin: dict[str, str | None]
    #: The session's time zone, used to interpret new defaults.
    zone: dt.tzinfo
    target: tuple[str, str] | None = None
    auto_increment: int | None = None
    new_foreign_keys: list[str] = field(default_factory=list)
    new_checks: list[str] = field(default_factory=list)
    #: Lower-case old names of the columns whose default or expression the statement sets.
    redefined: set[str] = field(default_factory=set)
    #: The new names of the indexes that were declared with USING BTREE.
    btrees: set[str] = field(default_factory=set)
    #: The statement has ALGORITHM=COPY.
    requests_copy: bool = False

    def find_origin(self, name: str) -> Column | None:
        """Return the old column that a new column comes from, or None for an added column."""
        source = name if name == HIDDEN_KEY else self.origin.get(name.lower())
        return None if source is None else self.old.column(source)

    def pair_columns(self) -> list[tuple[Column | None, Column]]:
        """Return (origin, new column) for each column of the new definition."""
        return [(self.find_origin(column.name), column) for column in self.table.columns]

    def to_new_names(self, names: Iterable[str]) -> list[str]:
        """Return the names that these old columns have in the new definition, in any letter case."""
        new_names = {source.lower(): name for name, source in self.origin.items() if source is not None}
        return [new_names.get(name.lower(), name) for name in names]

    def find_renames(self) -> dict[str, str]:
        """Return the new names of the renamed columns, by lower-case old name."""
        return {old.name.lower(): new.name for old, new in self.pair_columns() if old and old.name != new.name}

    def list_kept_foreign_keys(self) -> list[ForeignKey]:
        """Return the foreign keys of `old` that the statement doesn't drop or define again."""
        kept = {fk.name for fk in self.table.foreign_keys}.difference(self.new_foreign_keys)
        return [fk for fk in self.old.foreign_keys if fk.name in kept]

    def list_kept_references(self, catalog: Catalog) -> list[ForeignKey]:
        """Return the foreign keys that refer to the table both before and after the statement."""
        kept = self.list_kept_foreign_keys()
        return [fk for child, fk in list_referencing_keys(self.old, catalog) if child is not self.old or fk in kept]


def keep_options(altered: AlteredTable, spec: AlterSpec) -> Table:
    """Return the new definition with the histograms, declared collations and index attributes that still apply."""
    new = with_histograms(altered.table, _keep_histograms(altered, spec))
    # MySQL changes the mark of DISABLE KEYS only if it writes a new definition, for which a new name is not enough.
    is_written = spec.options or spec.force_rebuild or any(action.kind != "rename table" for action in spec.actions)
    new = with_disabled_keys(new, spec.keys_switch == "DISABLE" if is_written else has_disabled_keys(altered.old))
    new = with_declared_btrees(new, altered.btrees)
    declared = {c.name.lower(): old and has_declared_collation(altered.old, old) for old, c in altered.pair_columns()}
    declared |= {column.name.lower(): column.declares_collation(new.collation) for column in spec.columns}
    return with_declared_collations(new, {name for name, is_declared in declared.items() if is_declared})


def _keep_histograms(altered: AlteredTable, spec: AlterSpec) -> dict[str, str]:
    """Return the histograms of the columns that the statement doesn't drop, rename, redefine or make unique."""
    changed = {action.name.lower() for action in spec.actions if action.kind == "change column"}
    if any(action.kind == "convert" for action in spec.actions):
        changed |= {c.name.lower() for c in altered.old.columns if c.type.name in CHARACTER_TYPES - {"enum", "set"}}
    kept = {c.name for c in altered.table.columns if altered.origin.get(c.name.lower()) == c.name}
    return {
        name: text
        for name, text in read_histograms(altered.old).items()
        if name in kept and name.lower() not in changed and not is_unique_column(altered.table, name)
    }
