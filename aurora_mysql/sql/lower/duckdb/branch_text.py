"""The text of a DECIMAL from IF, CASE, IFNULL or COALESCE, which in MySQL keeps the scale of the chosen branch.

A DuckDB column has one scale, so such an expression has further forms, which choose among the texts of its branches.
Arithmetic and most functions use the number, and so give the scale of the whole expression, as in MySQL.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.sql.lower.duckdb.expression import BranchText, TypedSql, as_number, as_stored_string, as_string
from aurora_mysql.sql.type_rules.types import SqlType

_DECIMAL_KINDS = ("decimal", "wide")


def with_branch_text(
    e: TypedSql, branches: Sequence[TypedSql], choose: Callable[[list[str]], str], *, is_shown: bool
) -> TypedSql:
    """Give `e` the text of its branches if their scales differ. `choose` writes the SQL that picks one of them.

    `is_shown` is False for IFNULL and COALESCE, which MySQL rounds to their own scale when it formats them.
    """
    if e.type.kind not in _DECIMAL_KINDS or all(_has_scale_of(branch, e.type) for branch in branches):
        return e
    numbers = [branch if branch.type.kind in (*_DECIMAL_KINDS, "null") else as_number(branch) for branch in branches]
    shown = choose(list(map(as_string, numbers))) if is_shown else ""
    e.branch_text = BranchText(shown, choose(list(map(as_stored_string, numbers))))
    return e


def _has_scale_of(branch: TypedSql, t: SqlType) -> bool:
    return branch.type.kind == "null" or (branch.branch_text is None and branch.type.decimals == t.decimals)
