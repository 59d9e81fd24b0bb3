"""The terms of DuckDB's ORDER BY."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple


class SortTerm(NamedTuple):
    """Sorts by the SQL `key`, or by the select item with that number. As in MySQL, NULL is the lowest value."""

    key: str | int
    descends: bool = False
    #: DuckDB compares two INTERVALs by their durations, but their sort keys field by field.
    is_interval: bool = False

    @property
    def direction(self) -> str:
        return "DESC NULLS LAST" if self.descends else "ASC NULLS FIRST"

    def qualify(self, alias: str) -> SortTerm:
        """Return the term for a key that is a column of the table `alias`."""
        return self._replace(key=f"{alias}.{self.key}")

    def inline(self, items: Sequence[str]) -> SortTerm:
        """Return the term with the SQL of a select item in place of its number."""
        return self._replace(key=items[self.key - 1]) if isinstance(self.key, int) else self


def write_order_by(terms: Sequence[SortTerm]) -> str:
    """Return the clause with a leading space, or '' if there are no terms."""
    return f" ORDER BY {', '.join(f'{term.key} {term.direction}' for term in terms)}" if terms else ""


def combine_terms(terms: Sequence[SortTerm]) -> str:
    """Return the SQL of one value that sorts like all of `terms`. It ignores collations, which no sort key has."""
    keys = (f"epoch_us({term.key})" if term.is_interval else term.key for term in terms)
    parts = (f"{key}, '{term.direction}'" for key, term in zip(keys, terms, strict=True))
    return f"create_sort_key({', '.join(parts)})"


def combine_as_bytes(terms: Sequence[SortTerm], rank: int = 0) -> str:
    """Return the SQL of a BLOB that sorts by `rank` and `terms`. DuckDB makes a key of up to eight bytes an integer."""
    return combine_terms([SortTerm(f"CAST({rank} AS BIGINT)"), *terms])


def order_by_first_row(terms: Sequence[SortTerm], *, is_plain_key: bool = False) -> list[SortTerm]:
    """Return the terms that sort groups by their first rows. `is_plain_key` if `terms` are integers and never NULL."""
    if len(terms) == 1 and is_plain_key:
        key, descends, _ = terms[0]
        return [SortTerm(f"{'max' if descends else 'min'}({key})", descends)]
    return [SortTerm(f"min({combine_terms(terms)})")] if terms else []
