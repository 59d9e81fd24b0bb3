"""Choose the tables of an export, and name its files. This module does no I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Collection

from aurora_mysql.backup.redo_diff import SCRATCH_DATABASE
from aurora_mysql.catalog.model import INTERNAL_DATABASE, Catalog, Table
from aurora_mysql.catalog.name_case import fold_name
from aurora_mysql.catalog.postgresql import is_temporary_name

#: Two such names fit into a file name of 255 bytes.
_MAX_NAME_BYTES = 120
_HASH_CHARS = 16
#: The last digits of the UUID in a file's name are the number of the attempt.
_ATTEMPT_DIGITS = 4


def select_tables(catalog: Catalog, only: Collection[str]) -> tuple[list[Table], list[str]]:
    """Return the tables that `only` names (all if it is empty), and its entries that name no database or table."""
    databases = set(catalog.databases) - {INTERNAL_DATABASE, SCRATCH_DATABASE}
    tables = [
        table
        for _, table in sorted(catalog.tables.items())
        if table.database in databases and not is_temporary_name(table.name)
    ]
    known = databases.union(*map(_list_selectors, tables))
    # MySQL has no schemas, so the name of a MySQL table never stands for one.
    mysql_names = {format_target(table) for table in tables if not any(one.postgresql for one in table.columns)}
    entries = {fold_name(entry, catalog) for entry in only}
    schema_entries = entries - mysql_names
    selected = [
        table
        for table in tables
        if not entries or entries & {table.database, format_target(table)} or schema_entries & _list_selectors(table)
    ]
    return selected, [entry for entry in only if fold_name(entry, catalog) not in known]


def format_target(table: Table) -> str:
    return f"{table.database}.{table.name}"


def _list_selectors(table: Table) -> set[str]:
    """Return the entries that select a table. Outside PostgreSQL's schema public, its name is ``schema.table``."""
    database, qualified = table.database, table.name if "." in table.name else f"public.{table.name}"
    return {database, *(f"{database}.{name}" for name in (table.name, qualified, qualified.partition(".")[0]))}


def encode_name(name: str, *, keeps_dots: bool = False) -> str:
    """Return a name that is safe in paths, URLs and glob patterns. Different names give different results."""
    kept = "_-." if keeps_dots else "_-"
    encoded = "".join(
        char if char.isalnum() or char in kept else "".join(f"%{byte:02X}" for byte in char.encode(errors="replace"))
        for char in name
    )
    if len(encoded.encode()) <= _MAX_NAME_BYTES:
        return encoded
    start = encoded.encode()[: _MAX_NAME_BYTES - _HASH_CHARS - 1].decode(errors="ignore")
    return f"{start}~{hashlib.sha256(encoded.encode()).hexdigest()[:_HASH_CHARS]}"


def format_part_key(table: Table, number: int, export_id: str, attempt: int) -> str:
    """Return the path of a table's file below the export's folder, in Aurora's layout."""
    database = encode_name(table.database)
    folder = f"{database}/{database}.{encode_name(table.name, keeps_dots=True)}/1"
    return f"{folder}/part-{number:05d}-{export_id[:-_ATTEMPT_DIGITS]}{attempt:0{_ATTEMPT_DIGITS}x}-c000.gz.parquet"


def is_part_of(key: str, export_id: str) -> bool:
    """Return True for the files of any attempt at this export."""
    return export_id[:-_ATTEMPT_DIGITS] in key.rpartition("/")[2]


def format_info_key(folder: str) -> str:
    """Return the name of the file that lists the contents of the export in `folder`."""
    return f"export_info_{encode_name(folder.rpartition('/')[2])}.json"


def format_tables_info_key(folder: str, table_count: int) -> str:
    """Return the name of the file that describes the tables in Aurora's format."""
    return f"export_tables_info_{encode_name(folder.rpartition('/')[2])}_from_1_to_{table_count}.json"


def is_info_key(key: str, folder: str) -> bool:
    """Return True for the two files that describe the export in `folder`."""
    count = key.removesuffix(".json").rpartition("_")[2]
    return key == format_info_key(folder) or (count.isdecimal() and key == format_tables_info_key(folder, int(count)))
