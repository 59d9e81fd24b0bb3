"""Choose how the row executor holds the values of each PostgreSQL type, and convert them to and from the protocol."""

from __future__ import annotations

import datetime as dt
import json
import zoneinfo
from collections.abc import Sequence
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from aurora_mysql.core._native import PostgresqlCodec
from aurora_mysql.core.programs import postgresql as native
from aurora_mysql.core.programs.postgresql import TypeName
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.column_types import COLLATION
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.lower.rows.assembler import describe_zone
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.type_rules import types as sql_types
from aurora_mysql.sql.type_rules.types import SqlType

UNREAD: Final = "unread"
_UTC_NAMES = ("UTC", "Etc/UTC", "GMT")
_TEXT = SqlType("string", collation=COLLATION)
#: The name in `core/native/src/postgresql/mod.rs`, and the planner's type.
_TYPES: dict[int, tuple[TypeName | Literal["char"], SqlType]] = {
    types.BOOL: ("bool", sql_types.INT),
    types.INT2: ("int2", sql_types.INT),
    types.INT4: ("int4", sql_types.INT),
    types.INT8: ("int8", sql_types.INT),
    types.NUMERIC: ("numeric", sql_types.decimal(sql_types.MAX_DIGITS, 0)),
    types.FLOAT4: ("float4", sql_types.DOUBLE),
    types.FLOAT8: ("float8", sql_types.DOUBLE),
    types.TEXT: ("text", _TEXT),
    types.VARCHAR: ("text", _TEXT),
    types.UNKNOWN: ("text", _TEXT),
    types.BPCHAR: ("char", _TEXT),
    types.BYTEA: ("bytea", sql_types.BINARY),
    types.UUID: ("uuid", _TEXT),
    types.DATE: ("date", sql_types.DATE),
    types.TIMESTAMP: ("timestamp", sql_types.datetime(6)),
    types.TIMESTAMPTZ: ("timestamptz", sql_types.datetime(6)),
    types.JSON: ("json", _TEXT),
    types.JSONB: ("jsonb", sql_types.JSON),
}
_LIST_ELEMENTS: dict[int, TypeName] = {
    types.INT2: "int2",
    types.INT4: "int4",
    types.INT8: "int8",
    types.TEXT: "text",
    types.VARCHAR: "text",
    types.UUID: "uuid",
}
#: The opaque types whose text doesn't depend on the session's settings, apart from arrays of `_LIST_ELEMENTS`.
_CONSTANT_TEXTS = (types.TIME, types.INET, types.CIDR, types.MACADDR, types.TSVECTOR)
_PSEUDO_TYPES = (types.RECORD, types.RECORD_ARRAY, types.VOID)


class NoOpcode(NeedsDuckDB):
    """The row executor can't compute an expression, but the mirror may."""


class ValueType(NamedTuple):
    """A type that is not a domain. `labels` are those of an enum."""

    oid: int
    typmod: int
    name: TypeName | Literal["char"]
    family: str
    sql_type: SqlType
    labels: Sequence[str] = ()
    element_oid: int = 0

    def describe(self, *, is_printed: bool = True) -> native.ValueType:
        """Return the core's `Type`. Raises NoOpcode for a printed char(n) whose padding is unknown."""
        if self.name != "char":
            return self.name
        if (length := types.decode_length(self.typmod)) is None and is_printed:
            raise NoOpcode
        return {"char": length or 0}

    def describe_result(self) -> native.ValueType:
        """Return the core's `Type` for a value that a client receives. Raises NoOpcode."""
        if self.family == "opaque" and self.oid not in _CONSTANT_TEXTS and self.element_oid not in _LIST_ELEMENTS:
            raise NoOpcode
        return self.describe()

    def describe_parameter(self) -> native.Parameter:
        """Return the core's `Parameter` for a value that a client sends. Raises NoOpcode."""
        if self.family == "opaque":
            raise NoOpcode
        return {"one": self.describe(is_printed=False)}

    def describe_list(self) -> native.Parameter:
        if self.element_oid not in _LIST_ELEMENTS:
            raise NoOpcode
        return {"list": _LIST_ELEMENTS[self.element_oid]}


class Bound(NamedTuple):
    """An expression with its type. `column` is the stored column if `expr` only converts one to an equal value."""

    expr: Expr
    type: ValueType
    column: Expr | None = None

    @property
    def key(self) -> Expr:
        """The form for comparisons, in which the planner recognizes the column of an index."""
        return self.column or self.expr


def find_type(builtins: Builtins, oid: int, typmod: int = -1) -> ValueType:
    """Return a type, or the base of a domain. Raises NoOpcode if a value can't be read back from its text."""
    if oid not in builtins.types or oid in _PSEUDO_TYPES:
        raise NoOpcode
    known = builtins.types[oid := builtins.types[oid].base_oid]
    name, sql_type = _TYPES.get(oid, ("opaque", _TEXT)) if known.labels is None else _TYPES[types.TEXT]
    family = types.FAMILIES.get(oid, "opaque") if known.labels is None else "enum"
    return ValueType(oid, typmod, name, family, sql_type, known.labels or (), known.element_oid)


@lru_cache(maxsize=64)
def find_zone(name: str) -> dt.tzinfo | None:
    """Return the rules of the setting TimeZone, unless only the mirror knows them."""
    if name in _UTC_NAMES:
        return dt.UTC
    try:
        return zoneinfo.ZoneInfo(name) if "/" in name else None
    except (zoneinfo.ZoneInfoNotFoundError, ValueError):
        return None


def make_codec(
    inputs: Sequence[native.Parameter] = (), outputs: Sequence[native.ValueType] = (), zone: dt.tzinfo | None = None
) -> PostgresqlCodec:
    return PostgresqlCodec(json.dumps([inputs, outputs]), None if zone is None else describe_zone(zone))
