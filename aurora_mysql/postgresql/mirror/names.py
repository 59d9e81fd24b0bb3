"""The PostgreSQL names of the engine's objects, and the annotations that keep what MySQL's definitions cannot express.

Annotations are a JSON object in the table's ENGINE_ATTRIBUTE option. Anyone who may alter the table can write them, so
a value never becomes SQL unless it is quoted or validated. These keys exist; NAME is a MySQL name:

- ``primary`` and ``constraint:NAME``: the name of the primary key, or of a foreign key or check.
- ``identity`` and ``sequence``: how the AUTO_INCREMENT column was declared, and the name of its sequence.
- ``index:NAME``: set if a unique index is not a constraint. ``pattern:NAME``: set for pattern operator classes.
- ``type:NAME`` and ``default:NAME``: the spelling of a column's type and default.
- ``collation:NAME``: set if a column has the collation "C".
- ``not_null:NAME``: the name of a column's NOT NULL constraint, unless it is the usual one.
- ``start``: the first value of the AUTO_INCREMENT column's sequence. ``schema``: the table's schema, unless public.
- ``sequence_type``: the type of a serial column's sequence, if it is not that of the column.
- ``comment:CONSTRAINT:name`` and ``comment:TRIGGER:name``: a comment, with the escapes of a URL.
- ``order:NAME``: the declared order of a foreign key's columns, if that is not the order of the referenced index.
- ``drop``: set if a temporary table is dropped at COMMIT.

What must not come from a MySQL client is in the fields that `catalog/postgresql.py` describes.
"""

from __future__ import annotations

import json
import zlib

from aurora_mysql.catalog.model import Column, ForeignKey, Index, Table
from aurora_mysql.postgresql.lexer import MAX_NAME_BYTES

#: MySQL requires an index for each foreign key and AUTO_INCREMENT column. Those that we add for this are not shown.
SUPPORT_INDEX_PREFIX = "pg_support_"
PUBLIC = "public"
#: The types that the sequence of a column with another type may have, by their highest values.
SEQUENCE_TYPES = {2**31 - 1: "integer", 2**63 - 1: "bigint"}


def read_annotations(table: Table) -> dict[str, str]:
    try:
        stored = json.loads(table.options.get("ENGINE_ATTRIBUTE", "{}"))
    except (ValueError, RecursionError):
        return {}  # a MySQL client has used the option for something else
    items = stored.items() if isinstance(stored, dict) else ()
    return {key: value for key, value in items if isinstance(value, str) and value and value.isprintable()}


def split_name(table: Table) -> tuple[str, str]:
    """Return a table's schema and its name there. Outside the schema public, MySQL's name is ``schema.table``."""
    schema = read_annotations(table).get("schema", "") if "." in table.name else ""
    if schema and table.name.startswith(f"{schema}."):
        return schema, table.name[len(schema) + 1 :]
    return PUBLIC, table.name


def join_name(schema: str, name: str) -> str:
    return name if schema == PUBLIC else f"{schema}.{name}"


def list_declared_columns(table: Table) -> list[Column]:
    """Return the columns of a table without those that only serve a key."""
    return [column for column in table.user_columns if not (column.postgresql and column.postgresql.key)]


def read_start(table: Table) -> int:
    return _read_number(table, "start")


def read_minimum(table: Table) -> int:
    return _read_number(table, "minimum")


def read_maximum(table: Table) -> int | None:
    """Return the last value of a serial column's sequence, or None if the column's type decides."""
    name = read_annotations(table).get("sequence_type")
    return next((maximum for maximum, type_name in SEQUENCE_TYPES.items() if type_name == name), None)


def _read_number(table: Table, name: str) -> int:
    text = read_annotations(table).get(name, "")
    return int(text) if text.isascii() and text.isdigit() and len(text) < 20 else 1


def read_not_null_name(table: Table, column: Column) -> str:
    return "" if column.nullable else read_annotations(table).get(f"not_null:{column.name}", "")


def read_key_order(table: Table, key: ForeignKey) -> list[int]:
    """Return the positions of a foreign key's columns in the order in which they were declared."""
    usual = [str(at) for at in range(len(key.columns))]
    declared = read_annotations(table).get(f"order:{key.name}", "").split(",")
    return list(map(int, declared if sorted(declared) == sorted(usual) else usual))


def truncate_name(name: str, suffix: str = "") -> str:
    return name.encode()[: MAX_NAME_BYTES - len(suffix)].decode(errors="ignore") + suffix


def hash_name(name: str) -> str:
    return f"{zlib.crc32(name.encode()):08x}"


def claim_name(name: str, taken: set[str]) -> str:
    """Return `name`, truncated and numbered as necessary, and add it to `taken`."""
    candidate, number = truncate_name(name), 0
    while candidate in taken:
        number += 1
        candidate = truncate_name(name, str(number))
    taken.add(candidate)
    return candidate


def name_index(table: Table, index: Index) -> str:
    """Return the name that an index has unless another relation has the same."""
    if index.name == "PRIMARY":
        return truncate_name(read_annotations(table).get("primary", truncate_name(table.name, "_pkey")))
    return truncate_name(index.name)


def name_constraint(table: Table, name: str) -> str:
    """Return the PostgreSQL name of a foreign key or check."""
    return truncate_name(read_annotations(table).get(f"constraint:{name}", name))


def is_support_index(index: Index) -> bool:
    return index.generated or (index.name.startswith(SUPPORT_INDEX_PREFIX) and not index.unique)
