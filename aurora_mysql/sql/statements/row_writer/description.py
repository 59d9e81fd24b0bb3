"""Describes a table to the row writer. `core/native/src/write/description.rs` defines the format."""

from __future__ import annotations

import json
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from weakref import WeakValueDictionary

from aurora_mysql.catalog.collations.keys import get_keys_version
from aurora_mysql.catalog.duckdb_schema import has_old_keys, key_collation, key_collations, quote
from aurora_mysql.catalog.model import HIDDEN_KEY, UNIQUE_MULTI_VALUED, ColumnType, ForeignKey, Index, Table
from aurora_mysql.catalog.type_names import BINARY_TYPES
from aurora_mysql.catalog.values.converters import INTEGER_RANGES, TEXT_BYTES
from aurora_mysql.catalog.values.multi_valued import describe_element_type, is_multi_valued
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.core import _native
from aurora_mysql.core.programs import writes
from aurora_mysql.engine.auto_increment import max_auto_increment
from aurora_mysql.engine.keys import Key, make_normalizer
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.row_search import RowSearch
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.tracked_catalog import track_lookups
from aurora_mysql.sql.functions.virtual_columns import find_computed_columns
from aurora_mysql.sql.lower.rows.assembler import Assembler
from aurora_mysql.sql.lower.rows.searches import describe_index, describe_parts
from aurora_mysql.sql.plan.indexes import describe_indexes
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.foreign_keys import list_children
from aurora_mysql.sql.statements.row_writer.table_writer import VIEW_ERRORS, TableWriter

_ACTIONS: dict[str, writes.ReferentialAction] = {"CASCADE": "Cascade", "SET NULL": "SetNull"}
_CHARACTER_TYPES = ("char", "varchar", "tinytext", "text", "mediumtext", "longtext")
#: The layouts that some plan still uses, by all that they depend on.
_LAYOUTS: WeakValueDictionary[Hashable, Layout] = WeakValueDictionary()


@dataclass(frozen=True, slots=True)
class Lookup:
    """A search for a row's values at `positions`."""

    search: RowSearch
    positions: Sequence[int]


class TableDescription:
    """A table as the sessions with some settings write it through one `TableWriter`."""

    def __init__(self, writer: TableWriter, ctx: SessionContext) -> None:
        table = writer.table
        self.layout = layout = _find_layout(writer, ctx)
        writer.related.update(layout.related)
        programs: list[_native.Program] = []
        initial: list[Value] = [None] * len(table.columns)
        generated, computed = dict(writer.generated), find_computed_columns(table, ctx.settings)
        columns: list[writes.Column] = []
        for at, column in enumerate(writer.columns):
            initial[at], default = writer.describe_default(column, ctx.settings, programs)
            described: writes.Column = {
                "storage": layout.storages[at],
                "is_nullable": column.nullable,
                "is_indexed": column.name.lower() in layout.indexed,
                "default": default,
                "generated": generated[at].describe(programs) if at in generated else None,
                "is_computed_on_read": at in computed,
                "has_update_time": column.on_update is not None,
            }
            columns.append(described)
        auto = None
        if writer.auto is not None and writer.auto_position is not None:
            auto = writer.auto_position, max_auto_increment(writer.auto)
        definition: writes.Definition = {
            "identity": layout.identity,
            "columns": columns,
            "has_hidden_key": table.key_columns == (HIDDEN_KEY,),
            "auto_increment": auto,
            "unique": layout.unique,
            "checks": [
                {
                    "condition": condition.describe(programs),
                    "accepts_null": errno not in VIEW_ERRORS,
                    "is_for_replaced_row": errno == ER.REPLACE_INACCESSIBLE_ROWS,
                }
                for _, errno, condition in writer.checks
            ],
            "parents": layout.parent_keys,
            "children": layout.child_keys,
            "triggers": writer.triggers.list_events(),
        }
        self._arguments = json.dumps(definition), layout.program, programs, tuple(initial)
        self.native = self.copy_native()

    def copy_native(self) -> _native.TableDescription:
        """Return a new native description. Each foreign key gets its own, so that they form no reference cycle."""
        return _native.TableDescription(*self._arguments)


def _identify_rules(ctx: SessionContext) -> tuple[SessionSettings, bool, bool]:
    """Return all that a description takes from a session."""
    return ctx.settings, ctx.postponed_keys is None, ctx.private_catalog is None


def _find_layout(writer: TableWriter, ctx: SessionContext) -> Layout:
    table = writer.table
    catalog = track_lookups(writer.engine.catalog_of(ctx), writer.dependencies)
    children = () if table.temporary else list_children(catalog, ctx, table)
    parents = [catalog.table(key.ref_database, key.ref_table) for key in table.foreign_keys]
    definitions = tuple(map(id, chain((table,), parents, *children)))
    key = definitions, _identify_rules(ctx), frozenset(writer.logged_actions)
    if (layout := _LAYOUTS.get(key)) is None:
        layout = _LAYOUTS[key] = Layout(writer, parents, children, ctx)
    return layout


class Layout:
    """The keys and column types of a table, which its plans share. Requests refer to the lists' items by number."""

    def __init__(
        self,
        writer: TableWriter,
        parents: Sequence[Table | None],
        children: Sequence[tuple[Table, ForeignKey]],
        ctx: SessionContext,
    ) -> None:
        self._table = table = writer.table
        self._parents = parents  # No other object may get the id of a definition in the key of `_LAYOUTS`.
        self._code = Assembler(0, ctx.settings.tzinfo)
        self._postpones = ctx.postponed_keys is not None
        # A replica postpones keys too, but it waits for their parents as MySQL does.
        self._skips_uncommitted = self._postpones and ctx.private_catalog is not None
        self._logged_actions = writer.logged_actions
        self.children = children
        self.related: dict[int, Table] = {}
        self.normalizers: list[Callable[[Row], Key]] = []
        self.lookups: list[Lookup] = []
        self.storages = [describe_storage(column.type, ctx.settings) for column in writer.columns]
        self.indexed = {name.lower() for index in table.indexes for name in index.columns}
        self.identity = self._describe_identity(table)
        self.unique = list(map(self._describe_unique, writer.claimed))
        self.parent_keys = list(map(self._describe_parent, table.foreign_keys, parents, strict=False))
        self.child_keys = [self._describe_child(*child) for child in children]
        self.program = self._code.finish().native
        del self._code

    def _describe_identity(self, table: Table) -> writes.Identity:
        self.related[table.id] = table
        return {"id": table.id, "key": self._describe_key(table, table.key_columns)}

    def _describe_key(self, table: Table, names: Sequence[str], index: Index | None = None) -> writes.Key:
        positions, call = _find_positions(table, names), None
        has_prefixes = index is not None and any(part.length is not None for part in index.parts)
        if has_prefixes or not _has_native_keys(table, positions):
            call, normalize = len(self.normalizers), make_normalizer(table, names)
            cut: Callable[[Row], Sequence[Value]] = tuple if index is None else index.truncate_to_prefixes
            self.normalizers.append(lambda values: normalize(cut(values)))
        return {"parts": describe_parts(self._code, table, positions, is_sorted=False), "call": call}

    def _describe_lookup(self, lookup: Lookup, *, is_native: bool) -> writes.Lookup:
        self.lookups.append(lookup)
        table, names = lookup.search.table, lookup.search.columns
        indexes, positions, index = describe_indexes(table), _find_positions(table, names), None
        if is_native and _has_native_keys(table, positions):
            ordered = [
                number for columns, number in indexes.layout.in_order.items() if columns[: len(names)] == positions
            ]
            # A child's keys of version 3 tell apart strings that its parent's keys may not. Sort keys don't.
            versions = zip(key_collations(table, names), lookup.search.collations, strict=False)
            may_miss = any(get_keys_version(own) < get_keys_version(parent) for own, parent in versions)
            if positions in indexes.layout.by_values and not may_miss:
                index = describe_index(
                    self._code, table, indexes.layout.by_values[positions].number, positions, is_sorted=False
                )
            elif ordered:
                index = describe_index(self._code, table, ordered[0], positions, is_sorted=True)
        return {"index": index, "call": len(self.lookups) - 1}

    def _describe_unique(self, index: Index) -> writes.Unique:
        if index.kind == UNIQUE_MULTI_VALUED:
            return self._describe_unique_elements(index)
        table, is_primary = self._table, index is self._table.key_index
        key = self._describe_key(table, index.columns, None if is_primary else index)
        own = Lookup(RowSearch.of_unique(table, index), _find_positions(table, index.columns))
        lookup = self._describe_lookup(own, is_native=key["call"] is None and not is_primary)
        return {"name": None if is_primary else index.name, "key": key, "lookup": lookup, "is_multi_valued": False}

    def _describe_unique_elements(self, index: Index) -> writes.Unique:
        """Describe a multi-valued index, whose array is the first column of its key."""
        table, layout = self._table, describe_indexes(self._table).layout
        number, by_name = layout.inverted[index.name], {part.column.lower(): part for part in index.parts}
        positions = layout.inversions[number].positions
        index = replace(index, parts=tuple(by_name[table.columns[at].name.lower()] for at in positions))
        searched = 1 if any(part.length for part in index.parts) else len(layout.indexes[number])
        self.lookups.append(Lookup(RowSearch.of_unique(table, index), positions))
        stored = describe_index(self._code, table, number, positions[:searched], is_sorted=True)
        key = self._describe_key(table, index.columns, index)
        lookup: writes.Lookup = {"index": stored, "call": len(self.lookups) - 1}
        return {"name": index.name, "key": key, "lookup": lookup, "is_multi_valued": True}

    def _describe_parent(self, key: ForeignKey, parent: Table | None) -> writes.ForeignKey:
        names, own = list(key.ref_columns), list(key.columns)
        is_primary = parent is not None and sorted(map(str.lower, names)) == sorted(map(str.lower, parent.key_columns))
        if parent is not None and is_primary:
            by_name = dict(zip(map(str.lower, names), own, strict=True))
            names, own = list(parent.key_columns), [by_name[name.lower()] for name in parent.key_columns]
        if parent is None or not all(map(parent.column, names)):
            missing = self._describe_link(key, (self._table, own), (self._table, own), is_parent=True)
            return {**missing, "other": None}
        return self._describe_link(key, (parent, names), (self._table, own), is_parent=True, is_primary=is_primary)

    def _describe_child(self, child: Table, key: ForeignKey) -> writes.ForeignKey:
        if self._postpones and (child.id, key.name) in self._logged_actions:
            key = replace(key, on_delete="NO ACTION", on_update="NO ACTION")
        return self._describe_link(key, (self._table, key.ref_columns), (child, key.columns), is_parent=False)

    def _describe_link(
        self,
        key: ForeignKey,
        parent: tuple[Table, Sequence[str]],
        child: tuple[Table, Sequence[str]],
        *,
        is_parent: bool,
        is_primary: bool = False,
    ) -> writes.ForeignKey:
        """Describe a foreign key whose other table is the parent or the child."""
        own, other = (child, parent) if is_parent else (parent, child)
        positions = _find_positions(*own)
        other_positions = _find_positions(*other)
        is_alike = True
        has_other_types = False
        for own_at, other_at in zip(positions, other_positions, strict=True):
            one = own[0].columns[own_at].type
            two = other[0].columns[other_at].type
            # With foreign_key_checks off, DDL can leave a key whose columns don't match.
            if one.collation != two.collation or (one.collation and (has_old_keys(own[0]) or has_old_keys(other[0]))):
                is_alike = False
            has_other_types |= one != two
        search = RowSearch.of_key(parent[0]) if is_primary else RowSearch.of_link(*other, *parent)
        lookup = Lookup(search, positions)
        after_deletion, after_update = [
            self._postpones and (is_parent or one == "NO ACTION") for one in (key.on_delete, key.on_update)
        ]
        return {
            "name": key.name,
            "other": self._describe_identity(other[0]),
            "positions": positions,
            "other_positions": other_positions,
            "referenced": self._describe_key(*parent),
            "is_primary": is_primary,
            "lookup": self._describe_lookup(lookup, is_native=is_alike),
            "on_delete": _ACTIONS.get(key.on_delete, "Restrict"),
            "on_update": _ACTIONS.get(key.on_update, "Restrict"),
            "has_other_types": has_other_types,
            "is_postgresql": self._postpones,
            "skips_uncommitted": self._skips_uncommitted,
            "has_other_unique_keys": bool(parent[0].plain_unique_indexes),
            "postpones": (after_deletion, after_update),
        }


def describe_table(writer: TableWriter, ctx: SessionContext) -> TableDescription:
    key = _identify_rules(ctx)
    description: TableDescription | None = writer.descriptions.get(key)
    if description is None:
        description = writer.descriptions[key] = TableDescription(writer, ctx)
    return description


def _find_positions(table: Table, names: Sequence[str]) -> tuple[int, ...]:
    return tuple(map(table.position.__getitem__, map(str.lower, names)))


def _has_native_keys(table: Table, positions: Sequence[int]) -> bool:
    """Return whether the core can compute the equality keys of columns: not of wide decimals or of version 2."""
    for column in map(table.columns.__getitem__, positions):
        if is_wide(column.type) or get_keys_version(key_collation(table, column)) == 2:
            return False
    return True


async def find_by_element(tx: Transaction, table: Table, position: int, values: Row) -> Sequence[Row]:
    """Find the rows with an element in DuckDB, as all searches do until the row store has the table."""
    if (stored := tx.engine.row_store.table(table.id)) is not None:
        await tx.engine.row_store.load(stored, tx.ctx)
    names, array = ", ".join(quote(column.name) for column in table.columns), quote(table.columns[position].name)
    sql = f"SELECT {names} FROM {table.physical_name} WHERE json_contains({array}, CAST($1 AS VARCHAR))"
    return (await run_query(tx, sql, values[:1], tables=[table], latest=True)).rows


def describe_storage(declared: ColumnType, settings: SessionSettings) -> writes.Storage:
    """Return the `Storage` with which the core converts the usual values of a column."""
    name, scale = declared.name, declared.scale or 0
    length = TEXT_BYTES.get(name, 1 if declared.length is None else declared.length)
    storage: writes.Storage = "Other"
    if (name, declared.unsigned) in INTEGER_RANGES:
        least, greatest = INTEGER_RANGES[name, declared.unsigned]
        storage = {"Int": {"min": least, "max": greatest}}
    elif name == "decimal":
        storage = {"Decimal": {"precision": declared.length or 10, "scale": scale, "is_unsigned": declared.unsigned}}
    elif name in ("double", "float") and declared.scale is None and not declared.unsigned:
        storage = "Double" if name == "double" else "Float"
    elif name in _CHARACTER_TYPES and (max_byte := MAX_BYTES.get(declared.charset or "")):
        counts_chars, trims = name not in TEXT_BYTES, name == "char"
        storage = {"Text": {"max_length": length, "counts_chars": counts_chars, "max_byte": max_byte, "trims": trims}}
    elif name in BINARY_TYPES:
        storage = {"Bytes": {"min_length": length if name == "binary" else 0, "max_length": length}}
    elif name == "year":
        storage = {"Int": {"min": 1901, "max": 2155}}
    elif name in ("enum", "set"):
        # A member may have bytes that are not UTF-8.
        members = [one for one in declared.values if one.encode(errors="replace").decode() == one]
        storage = {"Enum": members} if name == "enum" else {"Set": members}
    elif name == "time":
        storage = {"Time": scale}
    elif name == "bit":
        storage = {"Bit": length}
    elif is_multi_valued(declared):
        storage = {"Elements": describe_element_type(declared)}
    elif name in ("point", "geometry"):
        storage = {"Point": declared.srid}
    elif name in ("date", "json"):
        storage = "Date" if name == "date" else "Json"
    elif name in ("datetime", "timestamp"):
        rounds = not settings.date_rules.truncates_fractions
        storage = {"DateTime": {"digits": scale, "rounds": rounds, "is_timestamp": name == "timestamp"}}
    return storage
