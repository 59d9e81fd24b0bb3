"""Defines compiled expressions, and the row sources that they read."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Literal

from sqlglot import exp

from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.sql.context.fallback_reasons import PythonReason

#: A part of a plan, in the form that becomes JSON.
Data = Any

_KINDS = {
    **dict.fromkeys(INTEGER_TYPES, "int"),
    **dict.fromkeys(("char", "varchar", "tinytext", "text", "mediumtext", "longtext"), "text"),
    **dict.fromkeys(("binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob"), "bytes"),
    **{name: name for name in ("decimal", "double", "enum", "date", "datetime")},
    "timestamp": "datetime",
}
MAX_DECIMAL_DIGITS = 38


class NotNativeError(Exception):
    """The statement needs something that the core doesn't have."""

    def __init__(self, reason: PythonReason) -> None:
        super().__init__(reason)
        self.reason = reason


def require(condition: object, reason: PythonReason) -> None:
    if not condition:
        raise NotNativeError(reason)


def require_only(node: exp.Expression, *clauses: str) -> None:
    """Reject a node that has other arguments than `clauses`, which the plan would ignore."""
    require(all(name in clauses for name, value in node.args.items() if value), PythonReason.CLAUSE)


@dataclass(frozen=True, slots=True)
class ValueType:
    """Describes an expression's values. Those of the kind "opaque" can only be returned, or tested for NULL."""

    kind: str
    #: None for text that is made only of literals, and so adopts the collation of the other operand.
    collation: str | None = None
    #: None for a decimal whose scale depends on a literal.
    scale: int | None = 0
    is_unsigned: bool = False
    members: tuple[str, ...] = ()


INT, NULL, TEXT = ValueType("int"), ValueType("null"), ValueType("text")


def describe_type(declared: ColumnType) -> ValueType:
    kind = _KINDS.get(declared.name, "opaque")
    is_wide = kind == "decimal" and (declared.length or 0) > MAX_DECIMAL_DIGITS
    if declared.zerofill or is_wide or (kind == "double" and declared.scale is not None):
        kind = "opaque"
    require(kind != "text" or declared.collation, PythonReason.DATA_TYPE)
    return ValueType(kind, declared.collation, declared.scale or 0, declared.unsigned, declared.values)


@dataclass(eq=False, slots=True)
class Source:
    """Describes a table or derived table of a statement."""

    alias: str = ""
    names: list[str] = field(default_factory=list)
    types: list[ValueType] = field(default_factory=list)
    first_slot: int = 0
    table: Table | None = None
    query: Data = None
    used_positions: set[int] = field(default_factory=set)
    #: The ON conditions, if this is the right side of a LEFT JOIN.
    left_join: list[Operand] | None = None


ColumnRef = tuple[Source, int]
Role = Literal["equal", "list", "low", "high"]


@dataclass(frozen=True, eq=False, slots=True)
class Restriction:
    """States that a condition holds only for some values of a column. The value of a "list" is the plan's `Choices`."""

    column: ColumnRef
    role: Role
    value: Operand
    #: The value has the form in which an index stores the column.
    is_searchable: bool
    #: A search for the value makes the condition redundant.
    is_exact: bool = True


@dataclass(frozen=True, eq=False, slots=True)
class Operand:
    """Holds a compiled expression, which is constant during an execution if it has no `sources`."""

    data: Data
    type: ValueType
    sources: frozenset[Source] = frozenset()
    #: The number of nodes in `data`.
    size: int = 1
    #: The column of which this is the value or the key.
    column: ColumnRef | None = None
    restrictions: tuple[Restriction, ...] = ()
    #: The operands of AND.
    conjuncts: tuple[Operand, ...] = ()

    @property
    def kind(self) -> str:
        return self.type.kind
