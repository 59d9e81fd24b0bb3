"""Takes DuckDB's ORDER BY terms apart, and combines them."""

from __future__ import annotations

from collections.abc import Sequence

_DIRECTION_SUFFIXES = (" NULLS FIRST", " NULLS LAST", " ASC", " DESC")


def split_term(term: str) -> tuple[str, str]:
    """Return the key of an ORDER BY term, and the words that follow it."""
    key = term
    for suffix in _DIRECTION_SUFFIXES:
        key = key.removesuffix(suffix)
    return key, term[len(key) :]


def combine_terms(terms: Sequence[str]) -> str:
    """Return the SQL of one value that sorts like all of `terms`."""
    pairs = map(split_term, terms)
    parts = (f"{key}, '{'DESC NULLS LAST' if 'DESC' in direction else 'ASC NULLS FIRST'}'" for key, direction in pairs)
    return f"create_sort_key({', '.join(parts)})"


def combine_as_bytes(terms: Sequence[str], rank: int = 0) -> str:
    """Return the SQL of a BLOB that sorts by `rank` and `terms`. DuckDB makes a key of up to eight bytes an integer."""
    return combine_terms([f"CAST({rank} AS BIGINT)", *terms])


def order_by_first_row(terms: Sequence[str], *, is_plain_key: bool = False) -> list[str]:
    """Return the terms that sort groups by their first rows. `is_plain_key` if `terms` are integers and never NULL."""
    if len(terms) == 1 and is_plain_key:
        key, direction = split_term(terms[0])
        return [f"{'max' if 'DESC' in direction else 'min'}({key}){direction}"]
    return [f"min({combine_terms(terms)})"] if terms else []
