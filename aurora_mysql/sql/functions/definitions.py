"""Defines a function once, in simpler nodes that both lowerings spell.

A lowering uses a definition where it has no rule of its own for the call, or where that rule returns None.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.conversions import make_bytes
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, make_constant
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import FUNCTIONS, Rules
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

#: Returns implicit nodes over the call's arguments, or None for the forms that the function declares.
Definition = Callable[[SessionSettings, FunctionCall], Expr | None]
defines = Rules[Definition]()
#: This collation compares exactly, including trailing spaces.
_BYTE_TEXT = SqlType("string", collation="utf8mb4_0900_bin")


@dataclass(slots=True, eq=False, kw_only=True)
class UdfCall(Expr):
    """Calls the Python function that DuckDB knows as `udf`. It is NULL if an argument is."""

    udf: str
    #: The session's token follows the arguments.
    warns: bool = False


def call_udf(t: SqlType, name: str, *operands: Expr | int | str, warns: bool = False) -> Expr:
    return UdfCall(t, tuple(map(_make_operand, operands)), udf=name, warns=warns)


def _make_operand(value: Expr | int | str) -> Expr:
    if isinstance(value, bool):
        return Constant(types.BOOL, written=int(value))
    return value if isinstance(value, Expr) else make_constant(value)


def make_byte_text(e: Expr) -> Expr:
    """Convert `e` to text with one character for each of its bytes. ASCII stays as it is."""
    return call_udf(_BYTE_TEXT, "my_latin1_text", make_bytes(e))


def make_bytewise(e: FunctionCall) -> FunctionCall:
    """Return the call of a function of strings with texts that have one character for each byte."""
    pairs = zip(FUNCTIONS[e.operation].parameters(len(e.args)), e.args, strict=True)
    args = [make_byte_text(arg) if parameter is parameters.STRING else arg for parameter, arg in pairs]
    return replace(e, args=args, type=_BYTE_TEXT if e.type.kind == "binary" else e.type, is_bytewise=False)
