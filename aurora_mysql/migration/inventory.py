"""Read the definitions of a server's databases, tables, views and stored programs."""

from __future__ import annotations

import hashlib
import re
from collections import defaultdict
from dataclasses import dataclass, field, replace

from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.migration.client import Client, StatementError, quote_list, quote_name
from aurora_mysql.migration.state import STATE_DATABASE, Selection

SYSTEM_DATABASES = ("information_schema", "mysql", "performance_schema", "sys", STATE_DATABASE)
_PROGRAM_SETTINGS = ("sql_mode", "time_zone", "collation_connection")
_COUNTER = re.compile(r"^(\) ENGINE=\w+) AUTO_INCREMENT=\d+", re.M)
#: The table of information_schema, its columns for the database, name and kind, and the order of creation.
_PROGRAM_LISTS = (
    ("routines", "routine_schema", "routine_name, routine_type", "1, 2, 3"),
    ("views", "table_schema", "table_name, 'VIEW'", "1, 2"),
    ("triggers", "trigger_schema", "trigger_name, 'TRIGGER'", "action_order, 1, 2"),
    ("events", "event_schema", "event_name, 'EVENT'", "1, 2"),
)


@dataclass(frozen=True, slots=True)
class Column:
    name: str
    type: str
    full_type: str
    charset: str
    is_nullable: bool
    is_generated: bool


@dataclass(frozen=True, slots=True)
class SchemaObject:
    """A named object. Its `definition` is empty if the server can't show it."""

    database: str
    name: str
    kind: str
    definition: str = field(compare=False)

    def __str__(self) -> str:
        return f"{self.database}.{self.name}"

    @property
    def sql_name(self) -> str:
        return quote_name(self.database, self.name)


@dataclass(frozen=True, slots=True)
class Table(SchemaObject):
    """A table. `key` is the first column of its primary key."""

    digest: str
    engine: str
    columns: tuple[Column, ...]
    key: Column | None
    estimated_rows: int = field(compare=False)
    size_bytes: int = field(compare=False)

    @property
    def column_names(self) -> set[str]:
        return {column.name for column in self.columns}

    @property
    def has_snapshots(self) -> bool:
        return self.engine == "InnoDB"


@dataclass(frozen=True, slots=True)
class Program(SchemaObject):
    """A view, routine, trigger or event, with the session variables of its creation."""

    digest: str
    definer: str
    settings: dict[str, str] = field(hash=False)


@dataclass(frozen=True, slots=True)
class Inventory:
    """The selected objects. `databases` maps each name to its collation."""

    databases: dict[str, str]
    tables: list[Table]
    programs: list[Program]


def compute_digest(definition: str) -> str:
    """Return a digest that doesn't depend on a table's AUTO_INCREMENT counter."""
    return hashlib.sha256(_COUNTER.sub(r"\1", definition).encode(errors="surrogateescape")).hexdigest()


def list_databases(client: Client) -> dict[str, str]:
    rows = client.run("SELECT schema_name, default_collation_name FROM information_schema.schemata")
    named = sorted((client.spellings.get((name,), name), collation) for name, collation in rows)
    return {name: collation for name, collation in named if name not in SYSTEM_DATABASES}


def list_names(client: Client) -> list[tuple[str, ...]]:
    """Return the names of all databases, and the qualified names of all tables and views."""
    tables = list_objects(client, Selection([], [], False), "tables", "table_schema", "table_name")
    return [*((name,) for name in list_databases(client)), *map(tuple, tables)]


def adopt_spellings(cluster: Client, source: Client) -> None:
    """Make this module list the cluster's names as the source spells them, if the cluster ignores their case."""
    if cluster.ignores_case:
        cluster.spellings = {tuple(map(lower_name, name)): name[-1] for name in list_names(source)}


def restrict_to_source(source: Client, selection: Selection) -> Selection:
    """Return a selection that leaves out the cluster's own databases."""
    return replace(selection, databases=selection.databases or list(list_databases(source)))


def list_objects(
    client: Client, selection: Selection, view: str, database_column: str, columns: str, order: str = "1, 2"
) -> list[list[str]]:
    """Return the selected rows of an information_schema view: the database, then `columns` with the name first."""
    chosen = selection.databases
    condition = f"IN {quote_list(chosen)}" if chosen else f"NOT IN {quote_list(SYSTEM_DATABASES)}"
    source = f"information_schema.{view} WHERE {database_column} {condition}"
    rows = client.run(f"SELECT {database_column}, {columns} FROM {source} ORDER BY {order}")
    if client.ignores_case:
        spellings = client.spellings | {(lower_name(name),): name for name in chosen}
        for row in rows:
            if columns.startswith("table_name"):
                row[1] = spellings.get((row[0], row[1]), row[1])
            row[0] = spellings.get((row[0],), row[0])
    # MariaDB ignores the case of names in the condition.
    return [row for row in rows if (not chosen or row[0] in chosen) and ".".join(row[:2]) not in selection.excluded]


def read_inventory(client: Client, selection: Selection) -> Inventory:
    databases = list_databases(client)
    chosen = {name: databases[name] for name in selection.databases or databases if name in databases}
    return Inventory(chosen, read_tables(client, selection), read_programs(client, selection))


def show_definition(client: Client, kind: str, database: str, name: str) -> tuple[str, dict[str, str]]:
    """Return an object's CREATE statement, and the session variables of its creation."""
    try:
        shown = client.fetch_record(f"SHOW CREATE {kind} {quote_name(database, name)}")
    except StatementError:
        return "", {}  # the report names the objects that have no definition
    settings = {key: shown[key] for key in _PROGRAM_SETTINGS if key in shown}
    if settings.get("time_zone") == "SYSTEM":  # it means another zone on each server
        settings["time_zone"] = client.system_zone or "SYSTEM"
    return shown.get(f"Create {kind.title()}") or shown.get("SQL Original Statement", ""), settings


def read_tables(client: Client, selection: Selection) -> list[Table]:
    columns = _read_columns(client, selection)
    parts = list_objects(
        client, selection, "statistics", "table_schema", "table_name, column_name, index_name, seq_in_index"
    )
    keys = {(database, name): column for database, name, column, *part in parts if part == ["PRIMARY", "1"]}
    tables = []
    fields = "table_name, table_type, engine, IFNULL(table_rows, 0), IFNULL(data_length, 0)"
    for database, name, kind, engine, rows, size in list_objects(client, selection, "tables", "table_schema", fields):
        if kind != "VIEW":
            definition = show_definition(client, "TABLE", database, name)[0]
            own = tuple(columns[database, name])
            key = next((column for column in own if column.name == keys.get((database, name))), None)
            kind, digest = kind.removeprefix("BASE "), compute_digest(definition)
            tables.append(Table(database, name, kind, definition, digest, engine, own, key, int(rows), int(size)))
    return tables


def _read_columns(client: Client, selection: Selection) -> dict[tuple[str, str], list[Column]]:
    columns = defaultdict(list)
    fields = "table_name, column_name, data_type, column_type, character_set_name, is_nullable, generation_expression"
    for row in list_objects(client, selection, "columns", "table_schema", fields, "ordinal_position"):
        database, table, name, kind, full_type, charset, nullable, expression = row
        columns[database, table].append(Column(name, kind, full_type, charset, nullable == "YES", bool(expression)))
    return columns


def read_programs(client: Client, selection: Selection) -> list[Program]:
    programs = []
    for view, database_column, columns, order in _PROGRAM_LISTS:
        rows = list_objects(client, selection, view, database_column, f"{columns}, definer", order)
        for database, name, kind, definer in rows:
            text, settings = show_definition(client, kind, database, name)
            programs.append(Program(database, name, kind, text, compute_digest(text), definer, settings))
    return programs
