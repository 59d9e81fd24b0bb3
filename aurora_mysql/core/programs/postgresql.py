"""The types and commands of the PostgreSQL endpoint. `core/native/src/postgresql/` explains them."""

from collections.abc import Sequence
from typing import Literal, TypedDict

from aurora_mysql.core.types import LockMode

TypeName = Literal[
    "bool", "int2", "int4", "int8", "numeric", "float4", "float8", "text", "bytea", "uuid", "date", "timestamp",
    "timestamptz", "json", "jsonb", "opaque",
]  # fmt: skip


class _PaddedText(TypedDict):
    char: int


ValueType = TypeName | _PaddedText


class _ReadParameter(TypedDict, total=False):
    one: ValueType
    list: ValueType


Parameter = Literal["unread"] | _ReadParameter


class InsertedRows(TypedDict):
    defaults: list[list[int]]
    id: int | None
    arbiters: list[int]
    conflict_mode: LockMode


class _InsertAction(TypedDict):
    Insert: InsertedRows


Action = Literal["Select", "Update", "Delete"] | _InsertAction


class Description(TypedDict):
    parameters: Sequence[Parameter]
    columns: Sequence[ValueType]
    knows_zone: bool
    action: Action
    depends_on_key_order: bool
    may_wait: bool
