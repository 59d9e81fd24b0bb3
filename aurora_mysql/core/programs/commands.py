"""The commands that a native MySQL session runs. `core/native/src/command/mysql.rs` explains the fields."""

from typing import Literal, TypedDict

#: The kind of a value in the core.
Kind = Literal["int", "unsigned", "float", "text", "bytes", "decimal", "date", "datetime", "time"]


class Output(TypedDict):
    #: The `list_value_formats` of the columns.
    columns: list[tuple[int, int, int, int]]
    text_results: list[int]
    is_binary: bool
    #: The codec of each column that is not sent as UTF-8, or an empty list if there is none.
    charsets: list[str | None]


class UserTarget(TypedDict):
    name: str
    collation: str | None
    digits: int
    is_json: bool
    is_decimal: bool


class _ProcedureCall(TypedDict):
    arguments: list[tuple[int, bool]]
    is_binary: bool


class _DescribedAction(TypedDict, total=False):
    Select: Output
    Set: list[str]
    Call: _ProcedureCall


Action = Literal["Insert", "Update", "Delete", "Fetch", "Into"] | _DescribedAction


class Description(TypedDict):
    literals: list[Kind | None]
    max_byte: int
    warnings: int
    action: Action
    assigns: list[tuple[int, UserTarget]]
