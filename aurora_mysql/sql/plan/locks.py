"""Decides in which mode a statement locks each table that it reads, by InnoDB's rules."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Literal

from aurora_mysql.core.types import LockMode
from aurora_mysql.sql.bound_tree.queries import Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import DerivedSource, TableSource, list_sources


@dataclass(frozen=True, slots=True)
class Lock:
    """How the rows of one table are locked. See `Locking` in `core/native/src/exec/plan.rs`.

    An UPDATE `may_be_semi_consistent`, which applies if it scans the primary key. A reader refuses a lock that
    `is_required`, and ignores the others.
    """

    mode: LockMode | None = None
    on_conflict: Literal["Wait", "Fail", "Skip"] = "Wait"
    at_read_committed: bool = False
    may_be_semi_consistent: bool = False
    is_required: bool = False
    #: As in PostgreSQL, every search waits only for the rows whose committed versions pass its conditions.
    only_matches: bool = False


@dataclass(frozen=True, slots=True)
class LockRules:
    """The locks of a statement.

    Attributes:
        own: for the tables and views in its own FROM clause, unless `by_alias` has their lower-case alias.
        inner: for those in its subqueries, derived tables and CTEs.
        first_derived: for the derived table with which its FROM clause starts, if that has a locking clause.
    """

    own: Lock
    inner: Lock
    by_alias: Mapping[str, Lock] = field(default_factory=dict)
    first_derived: LockRules | None = None

    def assign(self, query: Query, sources: Iterable[TableSource]) -> dict[TableSource, Lock]:
        """Return the lock of each of the query's `sources`. Temporary tables have none."""
        own = {source: self.by_alias.get(alias.lower(), self.own) for source, alias in _list_own_tables(query)}
        if self.first_derived is not None:
            assert isinstance(query, Select)
            first = list_sources(query.sources)[0]
            assert isinstance(first, DerivedSource)
            own |= self.first_derived.assign(first.query, [source for source, _ in _list_own_tables(first.query)])
        return {source: Lock() if source.table.temporary else own.get(source, self.inner) for source in sources}


def _list_own_tables(query: Query) -> Iterator[tuple[TableSource, str]]:
    """Yield the tables that a locking clause applies to, each with the alias by which the clause can name it."""
    for branch in query.branches if isinstance(query, SetOperation) else ():
        yield from _list_own_tables(branch)
    for source in list_sources(query.sources) if isinstance(query, Select) else ():
        if isinstance(source, TableSource):
            yield source, source.alias
        elif isinstance(source, DerivedSource) and (source.is_view or not source.alias):
            yield from ((table, source.alias or alias) for table, alias in _list_own_tables(source.query))
