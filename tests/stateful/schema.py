"""Read the current schema from a server.

The generator keeps no model of its own. It reads the schema after every DDL statement, so it stays correct when a
statement fails or does something unforeseen.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

Query = Callable[[str], list[list[Any]]]


@dataclass(frozen=True)
class Column:
    name: str
    #: The type as information_schema prints it, such as `tinyint unsigned`.
    type: str
    collation: str | None = None
    nullable: bool = True
    auto_increment: bool = False
    generated: bool = False

    @property
    def full_type(self) -> str:
        return self.type + (f" COLLATE {self.collation}" if self.collation else "")

    @property
    def max_integer(self) -> int:
        bits = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32}.get(self.type.split()[0], 64)
        return (1 << (bits - ("unsigned" not in self.type))) - 1


@dataclass
class Index:
    name: str
    unique: bool
    #: Column names with their prefix lengths.
    parts: list[tuple[str, int | None]] = field(default_factory=list)

    @property
    def columns(self) -> list[str]:
        return [name for name, _ in self.parts]


@dataclass
class ForeignKey:
    name: str
    parent: str
    columns: list[str] = field(default_factory=list)
    parent_columns: list[str] = field(default_factory=list)


@dataclass
class Table:
    """A base table or a view."""

    name: str
    is_view: bool = False
    columns: dict[str, Column] = field(default_factory=dict)
    indexes: dict[str, Index] = field(default_factory=dict)
    foreign_keys: dict[str, ForeignKey] = field(default_factory=dict)
    checks: list[str] = field(default_factory=list)
    triggers: list[str] = field(default_factory=list)
    partitions: list[str] = field(default_factory=list)

    @property
    def primary_key(self) -> list[str]:
        return self.indexes["PRIMARY"].columns if "PRIMARY" in self.indexes else []

    @property
    def writable(self) -> list[Column]:
        return [column for column in self.columns.values() if not column.generated]

    @property
    def has_auto_increment(self) -> bool:
        return any(column.auto_increment for column in self.columns.values())


Schema = dict[str, Table]


def read_schema(query: Query) -> Schema:
    """Return the tables and views of the session's database, by name."""

    def select(columns: str, source: str, order: str, schema_column: str = "table_schema") -> list[list[Any]]:
        return query(f"SELECT {columns} FROM information_schema.{source} WHERE {schema_column} = DATABASE(){order}")

    schema = {
        name: Table(name, kind == "VIEW") for name, kind in sorted(select("table_name, table_type", "tables", ""))
    }
    for table, name, type_, collation, nullable, extra in select(
        "table_name, column_name, column_type, collation_name, is_nullable, extra",
        "columns",
        " ORDER BY ordinal_position",
    ):
        schema[table].columns[name] = Column(
            name, type_, collation, nullable == "YES", "auto_increment" in extra, extra.endswith(" GENERATED")
        )
    for table, name, non_unique, column, prefix in select(
        "table_name, index_name, non_unique, column_name, sub_part", "statistics", " ORDER BY index_name, seq_in_index"
    ):
        index = schema[table].indexes.setdefault(name, Index(name, non_unique == "0"))
        index.parts.append((column, prefix and int(prefix)))
    for table, name, column, parent, parent_column in select(
        "table_name, constraint_name, column_name, referenced_table_name, referenced_column_name",
        "key_column_usage",
        " AND referenced_table_name IS NOT NULL ORDER BY constraint_name, ordinal_position",
    ):
        key = schema[table].foreign_keys.setdefault(name, ForeignKey(name, parent))
        key.columns.append(column)
        key.parent_columns.append(parent_column)
    for table, name in sorted(
        select("table_name, constraint_name", "table_constraints", " AND constraint_type = 'CHECK'")
    ):
        schema[table].checks.append(name)
    for table, name in sorted(select("event_object_table, trigger_name", "triggers", "", "trigger_schema")):
        schema[table].triggers.append(name)
    for table, name in sorted(select("table_name, partition_name", "partitions", " AND partition_name IS NOT NULL")):
        schema[table].partitions.append(name)
    return schema
