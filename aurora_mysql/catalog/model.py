"""Defines the immutable catalog, and its databases, tables and views.

DDL creates a new :class:`Catalog` with `version + 1`. Each :class:`CatalogDelta` is logged in the redo, so all
instances have the same catalog at the same LSN. Dataclass fields are stored by name and must not be renamed. DuckDB
knows tables only by id: table 12 is ``t12``, whatever its MySQL name.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS, MYSQL_80, EngineVersion
from aurora_mysql.catalog.partitions import Partitioning
from aurora_mysql.catalog.postgresql import PostgresqlColumn, PostgresqlObject, PostgresqlTable, PostgresqlTrigger
from aurora_mysql.catalog.postgresql_keywords import normalize_identity
from aurora_mysql.catalog.stored_programs import Event, Routine, Trigger

#: The value of a system variable. Each variable has the type of its default.
VariableValue = bool | int | float | str | None

#: Name of the hidden auto-numbered key column of a table that has no usable primary or unique key.
HIDDEN_KEY = "__rowid"

#: Prefix of the hidden generated columns that hold the values of functional key parts.
FUNCTIONAL_PREFIX = "!hidden!"

#: The database of the server's own tables. CREATE DATABASE refuses the name, and no privilege covers it.
INTERNAL_DATABASE = "#internal "
#: The table that keeps the binary log's numbers from being reused. Its AUTO_INCREMENT counter is the next GTID.
BINLOG_STATE_KEY = (INTERNAL_DATABASE, "binlog_state")
#: The names of the internal tables into which ALTER TABLE copies rows start with this.
REBUILD_PREFIX = "rebuild_"

#: The kinds of an index over the elements of a JSON array. Neither sets `Index.unique`, which is about whole values.
MULTI_VALUED, UNIQUE_MULTI_VALUED = "MULTI_VALUED", "UNIQUE_MULTI_VALUED"

#: The parts of a catalog that a delta changes by key.
DELTA_KINDS = (
    "databases", "tables", "views", "users", "grants", "globals", "routines", "triggers", "events", "objects", "drafts",
)  # fmt: skip

#: Prefix of hidden DuckDB columns that hold the collation key of a case-insensitive indexed column.
COLLATION_KEY_PREFIX = "__k_"


@dataclass(frozen=True, slots=True)
class ColumnType:
    """A MySQL column type as declared.

    Attributes:
        name: lower-case base name: tinyint smallint mediumint int bigint decimal float double bit bool(never:
            bool is tinyint(1)) char varchar binary varbinary tinytext text mediumtext longtext tinyblob blob
            mediumblob longblob enum set json date datetime timestamp time year, or one of `GEOMETRY_TYPES`.
        length: display width, characters, bytes, or decimal precision; None where not declared.
        scale: decimals, or fractional-second digits for temporal types.
        unsigned: for numeric types.
        values: members of ENUM and SET.
        charset, collation: for character types; None for others.
        srid: for a geometry column, the only SRID that it accepts.
    """

    name: str
    length: int | None = None
    scale: int | None = None
    unsigned: bool = False
    zerofill: bool = False
    values: tuple[str, ...] = ()
    charset: str | None = None
    collation: str | None = None
    srid: int | None = None


@dataclass(frozen=True, slots=True)
class Column:
    """A column. `default` is MySQL source text or None; `default_is_expr` marks expressions and CURRENT_TIMESTAMP."""

    name: str
    type: ColumnType
    nullable: bool = True
    default: str | None = None
    default_is_expr: bool = False
    auto_increment: bool = False
    on_update: str | None = None
    comment: str = ""
    generated: str | None = None
    generated_stored: bool = False
    invisible: bool = False
    postgresql: PostgresqlColumn | None = None

    @property
    def default_dropped(self) -> bool:
        """True if DROP DEFAULT has left this nullable column without a default, not even NULL.

        The flag reuses `generated_stored`, which ordinary columns don't need, because instances of an earlier version
        read the log during an upgrade and fail on unknown fields.
        """
        return self.generated_stored and self.generated is None and self.default is None

    def with_default_dropped(self, dropped: bool) -> Column:
        """Return this column, which is not a generated one, with :attr:`default_dropped` set."""
        return dataclasses.replace(self, generated_stored=dropped and self.nullable)


@dataclass(frozen=True, slots=True)
class IndexPart:
    """One key part. `length` is the prefix in characters, or None for the whole column."""

    column: str
    length: int | None = None
    descending: bool = False


@dataclass(frozen=True, slots=True)
class Index:
    """An index definition. The primary key is named PRIMARY, is `unique`, and comes first in `Table.indexes`.

    A `generated` index was created for a foreign key, and is dropped when another index can serve that key.
    """

    name: str
    parts: tuple[IndexPart, ...]
    unique: bool = False
    kind: str = "BTREE"
    comment: str = ""
    visible: bool = True
    generated: bool = False
    #: The parser of a FULLTEXT index: "ngram", or '' for the one that splits text into words.
    parser: str = ""
    #: What follows the table's name in PostgreSQL's CREATE INDEX, if this definition can't express it.
    postgresql: str = ""

    @property
    def columns(self) -> tuple[str, ...]:
        return tuple([part.column for part in self.parts])

    @property
    def declared_unique(self) -> bool:
        """True if the definition says UNIQUE or PRIMARY KEY."""
        return self.unique or self.kind == UNIQUE_MULTI_VALUED

    @property
    def shown_kind(self) -> str:
        """The index type that information_schema reports."""
        return "BTREE" if self.kind in (MULTI_VALUED, UNIQUE_MULTI_VALUED) else self.kind

    def truncate_to_prefixes(self, values: Sequence[Any]) -> Sequence[Any]:
        """Truncate the values of the index's columns to their prefix lengths."""
        if all(part.length is None for part in self.parts):
            return values
        return [
            value[: part.length] if part.length is not None and isinstance(value, str | bytes) else value
            for value, part in zip(values, self.parts, strict=True)
        ]


@dataclass(frozen=True, slots=True)
class ForeignKey:
    name: str
    columns: tuple[str, ...]
    ref_database: str
    ref_table: str
    ref_columns: tuple[str, ...]
    on_delete: str = "NO ACTION"
    on_update: str = "NO ACTION"
    #: When PostgreSQL's clients have a deferrable key checked by default: IMMEDIATE or DEFERRED. Otherwise ''.
    deferral: str = ""
    #: False for PostgreSQL's NOT VALID: the rows that the table had when it got the key were not checked.
    is_validated: bool = True


@dataclass(frozen=True, slots=True)
class Check:
    name: str
    expression: str
    enforced: bool = True


@dataclass(frozen=True, slots=True)
class StoredIn:
    """The DuckDB table ``t<table_id>`` and its column names, for a table altered in place and read through a view."""

    table_id: int
    columns: tuple[str, ...]


@dataclass(frozen=True)
class Table:
    """A base table. `id` is never reused, and changes when the table's columns are altered or it is truncated.

    `key_columns` identifies a row: the primary key, else the first UNIQUE key over NOT NULL columns without prefixes,
    else the invisible last column :data:`HIDDEN_KEY`.
    """

    id: int
    database: str
    name: str
    columns: tuple[Column, ...]
    indexes: tuple[Index, ...] = ()
    foreign_keys: tuple[ForeignKey, ...] = ()
    checks: tuple[Check, ...] = ()
    engine: str = "InnoDB"
    charset: str = "utf8mb4"
    collation: str = "utf8mb4_0900_ai_ci"
    comment: str = ""
    auto_increment: int = 1
    create_time_us: int = 0
    options: Mapping[str, str] = field(default_factory=dict)
    partitioning: Partitioning | None = None
    #: True for a session's temporary table, which is never in the catalog.
    temporary: bool = False
    #: None if the DuckDB table with this id holds the rows under the same column names.
    stored: StoredIn | None = None
    #: The indexes that only PostgreSQL's catalogs show. They have no parts.
    postgresql_indexes: tuple[Index, ...] = ()
    postgresql_triggers: tuple[PostgresqlTrigger, ...] = ()
    postgresql: PostgresqlTable = field(default=PostgresqlTable())

    def __getstate__(self) -> dict[str, object]:
        """Leave out the cached attributes, some of which can't be pickled."""
        return {one.name: getattr(self, one.name) for one in dataclasses.fields(self)}

    def with_new_storage(self, table_id: int) -> Table:
        """Return this definition with a new id and its own, still empty, DuckDB table."""
        return dataclasses.replace(self, id=table_id, stored=None)

    @property
    def is_rebuild(self) -> bool:
        """True for the incomplete copy of a table that is being altered, which no statement reads."""
        return self.database == INTERNAL_DATABASE and self.name.startswith(REBUILD_PREFIX)

    @cached_property
    def physical_name(self) -> str:
        """The name of the DuckDB table or view that queries read."""
        return f"t{self.id}"

    @cached_property
    def storage_name(self) -> str:
        """The name of the DuckDB table that stores the rows."""
        return self.physical_name if self.stored is None else f"t{self.stored.table_id}"

    @cached_property
    def stored_columns(self) -> tuple[str, ...]:
        """The column names in the :attr:`storage_name` table."""
        return tuple(c.name for c in self.columns) if self.stored is None else self.stored.columns

    @cached_property
    def position(self) -> dict[str, int]:
        """Lower-case column name -> index in `columns`."""
        return {c.name.lower(): i for i, c in enumerate(self.columns)}

    def column(self, name: str) -> Column | None:
        i = self.position.get(name.lower())
        return None if i is None else self.columns[i]

    @cached_property
    def primary(self) -> Index | None:
        return next((i for i in self.indexes if i.name == "PRIMARY"), None)

    @cached_property
    def key_index(self) -> Index | None:
        """The index whose columns identify a row, or None when the hidden key does."""
        if self.primary is not None:
            return self.primary
        for index in self.indexes:
            if index.unique and all(
                p.length is None and (c := self.column(p.column)) is not None and not c.nullable for p in index.parts
            ):
                return index
        return None

    @cached_property
    def plain_unique_indexes(self) -> tuple[Index, ...]:
        """The unique indexes besides `key_index` that only list columns, unlike a partial or expression index."""
        return tuple(one for one in self.unique_indexes if one is not self.key_index and not one.postgresql)

    @cached_property
    def unique_indexes(self) -> tuple[Index, ...]:
        """The indexes that a written row must be unique in, `key_index` first.

        Rows are identified by the whole values of a primary key, so a further index enforces its prefix lengths. That
        index's name ends with a space, which no other can.
        """
        key, others = self.key_index, [one for one in self.indexes if one.unique and one is not self.key_index]
        if key is None:
            return tuple(others)
        has_prefix = any(part.length is not None for part in key.parts)
        return key, *([replace(key, name=f"{key.name} ")] if has_prefix else []), *others

    @cached_property
    def key_columns(self) -> tuple[str, ...]:
        return self.key_index.columns if self.key_index is not None else (HIDDEN_KEY,)

    @cached_property
    def key_positions(self) -> tuple[int, ...]:
        return tuple(self.position[c.lower()] for c in self.key_columns)

    @property
    def checks_by_name(self) -> list[Check]:
        """The CHECK constraints in the order in which MySQL lists and evaluates them."""
        return sorted(self.checks, key=lambda check: check.name.lower())

    @cached_property
    def user_columns(self) -> tuple[Column, ...]:
        """The columns that the definition names, invisible ones included."""
        return tuple(c for c in self.columns if c.name != HIDDEN_KEY and not c.name.startswith(FUNCTIONAL_PREFIX))

    @cached_property
    def visible_columns(self) -> tuple[Column, ...]:
        """Columns that ``SELECT *`` and column-less INSERT see."""
        return tuple(c for c in self.columns if not c.invisible)

    @cached_property
    def auto_increment_column(self) -> Column | None:
        return next((c for c in self.columns if c.auto_increment), None)

    @cached_property
    def has_postgresql_rules(self) -> bool:
        """True if only the PostgreSQL endpoint can check or compute the table's rows."""
        declared = (column.postgresql for column in self.columns)
        return bool(self.postgresql.checks or self.postgresql.query) or any(
            one and (one.generated or one.key) for one in declared
        )

    @cached_property
    def has_sequence(self) -> bool:
        """True if the AUTO_INCREMENT column was created as PostgreSQL's serial or identity column."""
        return any(c.auto_increment and c.postgresql is not None and c.postgresql.has_sequence for c in self.columns)


@dataclass(frozen=True, slots=True)
class View:
    database: str
    name: str
    definition: str
    columns: tuple[str, ...] = ()
    definer: str = "admin@%"
    security: str = "DEFINER"
    algorithm: str = "UNDEFINED"
    check_option: str = "NONE"
    charset: str = "utf8mb4"
    collation: str = "utf8mb4_0900_ai_ci"


@dataclass(frozen=True, slots=True)
class Database:
    name: str
    charset: str = "utf8mb4"
    collation: str = "utf8mb4_0900_ai_ci"


_KeysByName = dict[str | None, set[tuple[str, str]]]


def _index_names(earlier: _KeysByName, tables: Mapping[tuple[str, str], Table | None]) -> _KeysByName:
    """Return a copy of `earlier` with the keys of `tables`, but without those that map to None."""
    changed: _KeysByName = {}
    for key, table in tables.items():
        if (name := key[1].lower() if key[1].isascii() else None) not in changed:
            changed[name] = set(earlier.get(name, ()))
        if table is None:
            changed[name].discard(key)
        else:
            changed[name].add(key)
    by_name = earlier | changed
    for name in [name for name, keys in changed.items() if not keys]:
        del by_name[name]
    return by_name


@dataclass(frozen=True)
class Catalog:
    """All definitions at one version.

    Tables, views, triggers and events are keyed by (database, name), users by (user, host), grants by (user, host,
    database, table), and routines by (database, kind, lower-case name).
    """

    version: int = 0
    next_table_id: int = 1
    databases: Mapping[str, Database] = field(default_factory=dict)
    tables: Mapping[tuple[str, str], Table] = field(default_factory=dict)
    views: Mapping[tuple[str, str], View] = field(default_factory=dict)
    users: Mapping[tuple[str, str], User] = field(default_factory=dict)
    grants: Mapping[tuple[str, str, str, str], Grant] = field(default_factory=dict)
    globals: Mapping[str, VariableValue] = field(default_factory=dict)
    routines: Mapping[tuple[str, str, str], Routine] = field(default_factory=dict)
    triggers: Mapping[tuple[str, str], Trigger] = field(default_factory=dict)
    events: Mapping[tuple[str, str], Event] = field(default_factory=dict)
    objects: Mapping[tuple[str, str, str], PostgresqlObject] = field(default_factory=dict)
    #: The tables that open transactions have created or altered, by id (see `engine/schema_draft.py`).
    drafts: Mapping[int, Table] = field(default_factory=dict)
    #: The stored form of `engine_version`.
    major_version: str = MYSQL_80.major
    #: Only a cluster's first commit sets this.
    lower_case_table_names: bool = False
    #: Which region of a global database writes (`LoggedTerm` in network/region_map.py).
    primary_term: tuple[int | str, ...] = ()
    #: The LSN at which a region has last taken over without all commits of the previous one, or 0.
    failover_lsn: int = 0

    @cached_property
    def engine_version(self) -> EngineVersion:
        return ENGINE_VERSIONS[self.major_version]

    @cached_property
    def accounts_token(self) -> object:
        """An object that catalogs share only if they have the same users and grants."""
        return object()

    def find_object(self, database: str, kind: str, identity: str) -> PostgresqlObject | None:
        """Return an object, even if another version of PostgreSQL has quoted its identity differently."""
        found = self.objects.get((database, kind, identity))
        return found or self._normalized_objects.get((database, kind, normalize_identity(identity)))

    @cached_property
    def _normalized_objects(self) -> dict[tuple[str, str, str], PostgresqlObject]:
        return {(one.database, one.kind, normalize_identity(one.identity)): one for one in self.objects.values()}

    def routine(self, database: str, kind: str, name: str) -> Routine | None:
        return self.routines.get((database, kind, name.lower()))

    @cached_property
    def triggers_of(self) -> dict[tuple[str, str], list[Trigger]]:
        """(database, table) -> its triggers, in the order in which they fire."""
        by_table: dict[tuple[str, str], list[Trigger]] = {}
        for trigger in sorted(self.triggers.values(), key=lambda t: (t.timing != "BEFORE", t.event, t.position)):
            by_table.setdefault((trigger.database, trigger.table), []).append(trigger)
        return by_table

    def table(self, database: str, name: str) -> Table | None:
        return self.tables.get((database, name))

    @cached_property
    def tables_by_id(self) -> dict[int, Table]:
        return {**self.drafts, **{t.id: t for t in self.tables.values()}}

    @cached_property
    def table_keys_by_name(self) -> _KeysByName:
        """The keys of the tables by lower-case name. Those whose names are not ASCII are under None."""
        return _index_names({}, self.tables)

    def list_replaced(self, delta: CatalogDelta) -> list[Table]:
        """Return the tables and drafts that `delta` drops or defines anew."""
        tables = [self.tables[key] for key in delta.tables if key in self.tables]
        return tables + [self.drafts[key] for key in delta.drafts if key in self.drafts]

    @cached_property
    def referencing(self) -> dict[tuple[str, str], list[tuple[Table, ForeignKey]]]:
        """Parent (database, table) -> foreign keys of children that point at it."""
        by_parent: dict[tuple[str, str], list[tuple[Table, ForeignKey]]] = {}
        for table in self.tables.values():
            for fk in table.foreign_keys:
                by_parent.setdefault((fk.ref_database, fk.ref_table), []).append((table, fk))
        return by_parent

    def apply(self, delta: CatalogDelta, *, is_private: bool = False) -> Catalog:
        """Return the changed catalog. One that only a single session sees keeps the version."""
        fields: dict[str, Any] = {"version": self.version + (not is_private)}
        for name in DELTA_KINDS:
            changes = getattr(delta, name)
            if changes:
                fields[name] = {**getattr(self, name), **changes}
                for key in [key for key, value in changes.items() if value is None]:
                    del fields[name][key]
        if delta.next_table_id is not None:
            fields["next_table_id"] = max(self.next_table_id, delta.next_table_id)
        if delta.major_version is not None:
            fields["major_version"] = delta.major_version
        if delta.lower_case_table_names:
            fields["lower_case_table_names"] = True
        if delta.primary_term:
            fields.update(primary_term=delta.primary_term, failover_lsn=delta.failover_lsn or self.failover_lsn)
        after = dataclasses.replace(self, **fields)
        after._inherit_caches(self, delta)
        return after

    def _inherit_caches(self, before: Catalog, delta: CatalogDelta) -> None:
        """Carry over the cached properties of `before` that are still valid, so that DDL need not recompute them."""
        old_cache, new_cache = vars(before), vars(self)
        if not (delta.users or delta.grants):
            new_cache["accounts_token"] = before.accounts_token
        if not delta.triggers and "triggers_of" in old_cache:
            new_cache["triggers_of"] = old_cache["triggers_of"]
        removed, new = before.list_replaced(delta), delta.defined_tables
        if "tables_by_id" in old_cache:
            by_id = old_cache["tables_by_id"]
            if removed or new:
                by_id = by_id.copy()
                for table in removed:
                    by_id.pop(table.id, None)
                by_id.update({table.id: table for table in new})
            new_cache["tables_by_id"] = by_id
        if "table_keys_by_name" in old_cache:
            new_cache["table_keys_by_name"] = _index_names(before.table_keys_by_name, delta.tables)
        if "referencing" in old_cache and not any(table.foreign_keys for table in (*removed, *new)):
            new_cache["referencing"] = old_cache["referencing"]

    def inverse(self, delta: CatalogDelta) -> CatalogDelta:
        """Return the delta that undoes `delta`. It restores only the fields in `DELTA_KINDS`."""
        kinds: dict[str, Any] = {}
        for name in DELTA_KINDS:
            kinds[name] = {key: getattr(self, name).get(key) for key in getattr(delta, name)}
        return CatalogDelta(**kinds)

    def difference(self, other: Catalog) -> CatalogDelta:
        """Return the delta that gives this catalog the values that `other` has for the fields in `DELTA_KINDS`."""
        kinds: dict[str, Any] = {}
        for name in DELTA_KINDS:
            current, target = getattr(self, name), getattr(other, name)
            kinds[name] = {key: target.get(key) for key in {**current, **target} if current.get(key) != target.get(key)}
        return CatalogDelta(**kinds)


@dataclass(frozen=True)
class CatalogDelta:
    """The changes of one DDL statement: new definitions by key, or None for dropped ones."""

    databases: Mapping[str, Database | None] = field(default_factory=dict)
    tables: Mapping[tuple[str, str], Table | None] = field(default_factory=dict)
    views: Mapping[tuple[str, str], View | None] = field(default_factory=dict)
    users: Mapping[tuple[str, str], User | None] = field(default_factory=dict)
    grants: Mapping[tuple[str, str, str, str], Grant | None] = field(default_factory=dict)
    globals: Mapping[str, VariableValue] = field(default_factory=dict)
    next_table_id: int | None = None
    routines: Mapping[tuple[str, str, str], Routine | None] = field(default_factory=dict)
    triggers: Mapping[tuple[str, str], Trigger | None] = field(default_factory=dict)
    events: Mapping[tuple[str, str], Event | None] = field(default_factory=dict)
    objects: Mapping[tuple[str, str, str], PostgresqlObject | None] = field(default_factory=dict)
    drafts: Mapping[int, Table | None] = field(default_factory=dict)
    major_version: str | None = None
    lower_case_table_names: bool = False
    primary_term: tuple[int | str, ...] = ()
    failover_lsn: int = 0

    @classmethod
    def for_new_cluster(cls, engine_version: EngineVersion, *, lower_case_table_names: bool) -> CatalogDelta:
        """Return the delta that stores a new cluster's choices. It omits the defaults, so that 0.5 can read those."""
        major_version = None if engine_version == MYSQL_80 else engine_version.major
        return cls(major_version=major_version, lower_case_table_names=lower_case_table_names)

    @property
    def defined_tables(self) -> list[Table]:
        """The new definitions of tables and drafts."""
        return [table for table in (*self.tables.values(), *self.drafts.values()) if table is not None]
