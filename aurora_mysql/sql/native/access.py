"""Chooses the index through which a table is read.

A statement alternates between the core and `sql/query/memory/`. Both rank indexes alike, so that rows come in the same
order where ORDER BY leaves it open.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from aurora_mysql.engine.keys import HASHED_TYPES
from aurora_mysql.engine.rowstore.layout import Positions, StoredIndex, list_stored_columns
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.coercion import make_key
from aurora_mysql.sql.native.indexes import TableIndexes, find_positions
from aurora_mysql.sql.native.operands import Data, Operand, Restriction, Role, Source, require
from aurora_mysql.sql.native.operators import ORDERED_KINDS
from aurora_mysql.sql.native.scope import read_column
from aurora_mysql.sql.query.locking import LockClause

_PRIMARY = StoredIndex(0, True)


@dataclass(frozen=True, slots=True)
class Ordering:
    """States the order in which a query wants its rows, as (position, descending). None means by expressions."""

    columns: Sequence[tuple[int, bool]] | None
    is_limited: bool


@dataclass(frozen=True, slots=True)
class Search:
    """Describes a read of an index: `prefix` gives its first columns, and the bounds apply to `next_position`."""

    index: StoredIndex = _PRIMARY
    prefix: Sequence[Restriction] = ()
    next_position: int | None = None
    bounds: dict[Role, Restriction] = field(default_factory=dict)
    is_whole_key: bool = False
    #: The rows stay in the order of the index, instead of that of the primary key.
    keeps_index_order: bool = False
    #: The rows are sorted by the given columns first, and then by the primary key.
    sorts_by_prefix: bool = False
    #: The order of the rows is the one that the query wants.
    is_ordered: bool = False
    backwards: bool = False

    @property
    def positions(self) -> Positions:
        return tuple(restriction.column[1] for restriction in self.prefix)

    @property
    def has_list(self) -> bool:
        return any(restriction.role == "list" for restriction in self.prefix)

    @property
    def rank(self) -> tuple[bool, bool, bool, int, bool]:
        return bool(self.prefix), self.is_whole_key, not self.has_list, len(self.prefix), self.index.number == 0

    def list_remaining(self, conditions: Sequence[Operand]) -> list[Operand]:
        """Return the conditions that the found rows may still fail."""
        used = {restriction for restriction in (*self.prefix, *self.bounds.values()) if restriction.is_exact}
        return [condition for condition in conditions if used.isdisjoint(condition.restrictions)]


class AccessPlanner:
    """Plans the reads of one base table, given `restrictions` whose values are known by then."""

    def __init__(self, builder: PlanBuilder, source: Source) -> None:
        assert source.table is not None
        self._builder, self._source, self._table = builder, source, source.table
        self._indexes = TableIndexes(builder, source.table)
        self._secondary = [list_stored_columns(self._table, index) for index in self._table.indexes if index.visible]

    def choose_lookup(self, restrictions: Sequence[Restriction]) -> Search:
        """Return the search with the most given columns, or a range or scan of the primary key."""
        key, layout = self._table.key_positions, self._indexes.layout
        restrictions = [restriction for restriction in restrictions if restriction.is_searchable]
        prefix = _match_prefix(key, restrictions)
        if len(prefix) == len(key):
            return Search(_PRIMARY, prefix, is_whole_key=True)
        searches = [Search(_PRIMARY, prefix, key[len(prefix)], _match_bounds(key[len(prefix)], restrictions))]
        for columns in self._secondary:
            if prefix := _match_prefix(columns, self._keep_hashed(restrictions)):
                count = len(prefix)
                if columns[count:] and (bounds := _match_bounds(columns[count], restrictions)):
                    searches.append(Search(layout.by_order[columns[: count + 1]], prefix, columns[count], bounds))
                else:
                    searches.append(Search(layout.by_values[columns[:count]], prefix))
        return max(searches, key=lambda search: search.rank)

    def choose_for_only_table(
        self, restrictions: Sequence[Restriction], conditions: Sequence[Operand], ordering: Ordering
    ) -> Search:
        """Return a lookup, or a scan along an index that has the wanted order or a range."""

        lookup = self.choose_lookup(restrictions)
        is_narrow = bool(lookup.prefix) or len(lookup.bounds) == 2
        ranked = [(_rank_scan(scan, conditions, ordering), scan) for scan in self._list_scans(restrictions, ordering)]
        if ranked:
            (is_unfiltered, stops_early, _, is_primary), scan = max(ranked, key=lambda pair: pair[0])
            if not is_primary and ((is_unfiltered and stops_early) or not is_narrow):
                # Python scans strings and decimals by their ordinals, for which the plan has no expression.
                require(
                    scan.next_position is not None and self._source.types[scan.next_position].kind in ORDERED_KINDS,
                    PythonReason.INDEX,
                )
                require(
                    all(bound.is_searchable for bound in scan.bounds.values()) and (scan.is_ordered or not stops_early),
                    PythonReason.INDEX,
                )
                return scan
        if len(conditions) == 1 and any(map(self._lists_indexed_integers, restrictions)):
            # Python also searches for the values and ranges that OR combines, and keeps the index's order.
            require(
                lookup.has_list and (lookup.index.number == 0 or [(*lookup.positions, True)] != ordering.columns),
                PythonReason.INDEX,
            )
            return replace(lookup, keeps_index_order=lookup.index.is_exact, sorts_by_prefix=not lookup.index.is_exact)
        key = self._table.key_positions
        if self._is_in_key_order(lookup) and not lookup.has_list and not self._needs_sort_keys():
            ordered = _apply_ordering(lookup, key, ordering)
            # Python sorts a full scan, so its ties stay in ascending order.
            has_ties = len(ordering.columns or ()) < len(key)
            return lookup if ordered.backwards and has_ties and not is_narrow else ordered
        stops_early = ordering.is_limited and ordering.columns == [] and not lookup.list_remaining(conditions)
        return replace(lookup, keeps_index_order=stops_early and bool(lookup.prefix) and self._is_in_key_order(lookup))

    def _lists_indexed_integers(self, restriction: Restriction) -> bool:
        position = restriction.column[1]
        is_indexed = any(columns[:1] == (position,) for columns in (self._table.key_positions, *self._secondary))
        is_integer = self._indexes.keys.is_integer and self._source.types[position].kind == "int"
        return restriction.role == "list" and is_indexed and is_integer

    def _list_scans(self, restrictions: Sequence[Restriction], ordering: Ordering) -> Iterator[Search]:
        if not self._indexes.keys.is_integer:
            return
        key = self._table.key_positions
        yield _apply_ordering(Search(_PRIMARY, (), key[0], _match_bounds(key[0], restrictions)), key, ordering)
        equalities = [one for one in self._keep_hashed(restrictions) if one.role == "equal" and one.is_searchable]
        for columns in self._secondary:
            prefix = _match_prefix(columns, equalities)
            index = self._indexes.layout.by_order.get(columns[: len(prefix) + 1])
            if index is None or len(prefix) == len(columns):
                continue
            position = columns[len(prefix)]
            scan = Search(index, prefix, position, _match_bounds(position, restrictions), keeps_index_order=True)
            scan = _apply_ordering(scan, (position, *key) if index.is_exact else (position,), ordering)
            if scan.bounds or _can_stop_early(scan, ordering):
                yield scan

    def choose_for_locking(self, restrictions: Sequence[Restriction]) -> Search:
        """Return a search by whole primary keys, or by the values of a unique index, which needs no gap lock."""
        search = self.choose_lookup(restrictions)
        unique = [index for index in self._table.indexes if index.unique and not any(p.length for p in index.parts)]
        require(
            search.positions in [find_positions(self._table, index.columns) for index in unique], PythonReason.GAP_LOCK
        )
        require(not search.bounds, PythonReason.GAP_LOCK)
        return search

    def _keep_hashed(self, restrictions: Sequence[Restriction]) -> list[Restriction]:
        return [one for one in restrictions if self._table.columns[one.column[1]].type.name in HASHED_TYPES]

    @staticmethod
    def _is_in_key_order(search: Search) -> bool:
        return search.index.number == 0 or (search.index.is_exact and not search.has_list and not search.bounds)

    def _needs_sort_keys(self) -> bool:
        """Return True if the store doesn't keep the primary keys in MySQL's order."""
        return any(self._source.types[at].kind not in ("int", "bytes") for at in self._table.key_positions)

    def describe(self, search: Search, lock: LockClause | None, *, is_joined: bool) -> Data:
        """Return the plan's `Access`."""
        builder, key = self._builder, self._table.key_positions
        is_one_row = search.is_whole_key and not search.has_list
        sort_keys = [read_column(builder, self._source, at).data for at in search.positions if search.sorts_by_prefix]
        if self._needs_sort_keys() and not (is_joined or is_one_row or search.keeps_index_order):
            sort_keys = [make_key(builder, read_column(builder, self._source, at), is_ordered=True).data for at in key]
        positions = search.positions
        if search.next_position is not None and (search.bounds or search.keeps_index_order):
            positions += (search.next_position,)
        data = {
            "index": self._indexes.describe(search.index.number, positions),
            "prefix": [one.value.data if one.role == "list" else {"List": [one.value.data]} for one in search.prefix],
            **{str(role): bound.value.data for role, bound in search.bounds.items()},
            "backwards": search.backwards,
            "sorts_rows": bool(sort_keys) or not (search.keeps_index_order or self._is_in_key_order(search)),
            "sort_keys": sort_keys,
        }
        if lock is None:
            builder.read_tables.add(self._table.id)
            return {"Read": data}
        locking = {
            "primary_key": self._indexes.describe_lockable(key),
            "is_exclusive": lock.mode == "X",
            "may_wait": not (lock.nowait or lock.skip_locked),
        }
        return {"Lock": [data, locking]}


def _can_stop_early(scan: Search, ordering: Ordering) -> bool:
    """Return True if the query has a LIMIT, and the scan has the order of at least the first wanted column."""
    wanted = [position for position, _ in ordering.columns or () if position not in scan.positions]
    return ordering.is_limited and (scan.is_ordered or wanted[:1] == [scan.next_position])


def _rank_scan(scan: Search, conditions: Sequence[Operand], ordering: Ordering) -> tuple[bool, bool, bool, bool]:
    used = {*scan.prefix, *scan.bounds.values()}
    is_unfiltered = not any(used.isdisjoint(condition.restrictions) for condition in conditions)
    return is_unfiltered, _can_stop_early(scan, ordering), bool(used), scan.index.number == 0


def _match_prefix(columns: Positions, restrictions: Sequence[Restriction]) -> list[Restriction]:
    """Return the restrictions that give the leading columns. At most one of them is a list."""
    prefix: list[Restriction] = []
    for position in columns:
        roles = ("equal",) if any(earlier.role == "list" for earlier in prefix) else ("equal", "list")
        matches = [one for role in roles for one in restrictions if one.column[1] == position and one.role == role]
        if not matches:
            break
        prefix.append(matches[0])
    return prefix


def _match_bounds(position: int, restrictions: Sequence[Restriction]) -> dict[Role, Restriction]:
    return {one.role: one for one in restrictions if one.column[1] == position and one.role in ("low", "high")}


def _apply_ordering(search: Search, index_order: Positions, ordering: Ordering) -> Search:
    """Mark `search` as ordered if its rows, which are sorted by `index_order`, need no further sorting."""
    if ordering.columns is None:
        return search
    wanted = [(position, descends) for position, descends in ordering.columns if position not in search.positions]
    backwards = bool(wanted) and wanted[0][1]
    provided = [(position, backwards) for position in index_order if position not in search.positions]
    return replace(search, is_ordered=True, backwards=backwards) if wanted == provided[: len(wanted)] else search
