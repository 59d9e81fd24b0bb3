"""Translate LIKE with a literal pattern to DuckDB's native operators where they give the same result."""

from __future__ import annotations

import re

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.engine.rows.case_stats import SingleCase, key_in_case
from aurora_mysql.sql.lower.duckdb.comparison_keys import bytewise
from aurora_mysql.sql.lower.duckdb.expression import CONNECTION_COLLATION, text_literal

#: A bare column reference, which is cheap to repeat.
_COLUMN = re.compile(r'\w+\.(?:\w+|"[^"]*")')


def try_native_pattern(pattern: str) -> str | None:
    """Return the pattern if DuckDB's LIKE interprets it as MySQL does (ASCII, no escapes), else None."""
    return pattern if "\\" not in pattern and pattern.isascii() else None


def case_insensitive_like(subject: str, pattern: str, case: SingleCase | None = None, *, negated: bool = False) -> str:
    """Translate ``subject [NOT] LIKE pattern``, ignoring case and accents. ASCII strings take a fast path.

    `case` is set if all of the column's letters are known to have one case. The column's collation is removed because
    DuckDB would fold both sides again. DuckDB estimates that NOT LIKE matches most rows but that any other negation
    matches few, so NOT LIKE is kept as such for the sake of the join order.
    """
    if case is not None:
        same_case = text_literal(key_in_case(pattern, CONNECTION_COLLATION, upper=case.upper))
        return f"({bytewise(subject)} {'NOT ' * negated}LIKE {same_case})"
    raw, folded = bytewise(subject), text_literal(collation_key(pattern, CONNECTION_COLLATION))
    any_case = f"strip_accents(lower({raw}))"
    any_text = f"{any_case} {'NOT ' * negated}LIKE {folded}"
    if _COLUMN.fullmatch(subject) is None:
        return f"({any_text})"
    is_ascii = f"strlen({subject}) = length({subject})"
    if negated:
        return f"(CASE WHEN {is_ascii} THEN lower({raw}) ELSE {any_case} END NOT LIKE {folded})"
    return f"CASE WHEN {is_ascii} THEN {raw} ILIKE {folded} ELSE {any_text} END"
