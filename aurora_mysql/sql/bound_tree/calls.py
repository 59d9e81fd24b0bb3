"""The bound call of a built-in scalar function."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.result import Value


@dataclass(slots=True, eq=False, kw_only=True)
class FunctionCall(BoundExpr):
    """A call of the function whose first name is `operation`."""

    #: What the call has besides expressions, such as a unit or the side of TRIM.
    keywords: tuple[Value, ...] = ()
    #: The call may have a side effect, or another value each time.
    is_volatile: bool = False
    #: A function of strings works on their bytes, because the arguments combine as a binary string.
    is_bytewise: bool = False
    #: The call stands for a hexadecimal literal, so it is never NULL.
    replaces_literal: bool = False
