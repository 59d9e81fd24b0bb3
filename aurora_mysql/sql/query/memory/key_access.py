"""Rows that a condition names by the first columns of a key or of an index, found in memory."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.client_session import note_duckdb_reason
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.fast_reads import try_open_table
from aurora_mysql.engine.keys import HASHED_TYPES, INTEGER_TYPES, Key, is_scannable, make_normalizer
from aurora_mysql.engine.rowstore.lookup import (
    MAX_ROWS,
    IndexColumns,
    KeyLookup,
    Lookup,
    NotLoadedError,
    TableView,
    ValueLookup,
)
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.row_reads import open_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.compiler import FallbackToDuckDB, RowCompiler, RowFunction
from aurora_mysql.sql.query.memory.conjuncts import Conjunct, told
from aurora_mysql.sql.query.memory.derived import make_key_sorter
from aurora_mysql.sql.query.memory.key_sets import Bound
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.parentheses import conjuncts

#: The rows of one execution without a wait; of many perhaps only the first (the third argument).
FindAtOnce = Callable[[SessionContext, Sequence[Value], int | None], Sequence[Row] | None]

#: After so many executions in a row that memory could not answer, it is not asked for a while; at most for so many.
_PATIENCE = 5
_LONGEST_REST = 256


@dataclass(slots=True)
class Patience:
    """Whether it pays to look in memory, by what came of it before."""

    failures: int = 0
    rest: int = 0

    def tries(self) -> bool:
        if self.rest:
            self.rest -= 1
            return False
        return True

    def note(self, *, answered: bool) -> None:
        if answered:
            self.failures = 0
        else:
            self.failures += 1
            if self.failures >= _PATIENCE:
                self.rest = min(1 << self.failures, _LONGEST_REST)


class Access(ABC):
    """Finds a statement's rows in the row store. A full scan is useful only while its table is small."""

    is_full_scan = False

    def __init__(self) -> None:
        self._patience = Patience()
        #: Why the last search failed, which also explains the executions that skip the search.
        self._failure = DuckDbReason.MANY_ROWS

    async def rows(
        self,
        ctx: SessionContext,
        tx: Transaction,
        params: Sequence[Value],
        *,
        latest: bool = False,
        enough: int | None = None,
    ) -> list[Row] | None:
        """As a plain read of `tx` sees them (`latest`: the newest committed and own ones); None when memory can't
        answer, or could not of late. Of many perhaps only the first `enough`."""
        if not self._patience.tries():
            note_duckdb_reason(ctx, self._failure)
            return None
        failure = DuckDbReason.FULL_SCAN if self.is_full_scan else DuckDbReason.MANY_ROWS
        try:
            found = await self._rows(ctx, tx, params, latest, enough)
        except NotLoadedError:
            return None  # there may be one the next time
        except FallbackToDuckDB:
            found, failure = None, DuckDbReason.VALUE
        self._patience.note(answered=found is not None)
        if found is None:
            self._failure = failure
            note_duckdb_reason(ctx, failure)
        return None if found is None else list(found)

    @abstractmethod
    async def _rows(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], latest: bool, enough: int | None
    ) -> Sequence[Row] | None: ...

    def now(
        self, memory: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> list[Row] | None:
        """The rows that a locking read or a write finds in `memory`; None when it can't tell. Raises Doubt."""
        return None

    @abstractmethod
    def at_once(self, engine: EngineState) -> FindAtOnce:
        """What finds them for a plain read without waiting, inside a transaction or not. It may raise Doubt."""


class TableAccess(Access):
    """Finds rows of one table."""

    def __init__(self, table: Table) -> None:
        super().__init__()
        self.table = table

    @abstractmethod
    def find(
        self, view: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> Sequence[Row] | None:
        """Return the rows, or at least the first `enough`. None or FallbackToDuckDB means that DuckDB must answer."""

    async def _rows(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], latest: bool, enough: int | None
    ) -> Sequence[Row] | None:
        view = await open_table(tx, self.table, latest=latest, only_if_small=self.is_full_scan and enough is None)
        return None if view is None else self.find(view, ctx, params, enough)

    def now(
        self, memory: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> list[Row] | None:
        found = self.find(memory, ctx, params, enough)
        return None if found is None else list(found)

    def at_once(self, engine: EngineState) -> FindAtOnce:
        def find(ctx: SessionContext, params: Sequence[Value], enough: int | None) -> Sequence[Row] | None:
            view = try_open_table(engine, ctx, self.table)
            return None if view is None else self.find(view, ctx, params, enough)

        return find


class OneRow(Access):
    """Of a SELECT without tables."""

    async def _rows(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], latest: bool, enough: int | None
    ) -> Sequence[Row] | None:
        return [()]

    def at_once(self, engine: EngineState) -> FindAtOnce:
        def find(ctx: SessionContext, params: Sequence[Value], _: int | None) -> Sequence[Row] | None:
            # Without autocommit it begins a transaction.
            return [()] if ctx.autocommit or ctx.transaction is not None else None

        return find


@dataclass(frozen=True, slots=True)
class Search:
    """What the condition says of the leading columns of one index: `bind` makes the search of one execution, `used` are
    the conjuncts that it needs no more, `exact` how many columns are given. `is_whole`: they are the whole key."""

    bind: Callable[[Sequence[Value]], Lookup]
    used: Sequence[Conjunct]
    exact: int
    is_whole: bool = False

    @property
    def rank(self) -> tuple[bool, bool, int]:
        """The best search has the highest: one row, else one place in an index, else more columns."""
        return self.is_whole, all(said.several is None for said in self.used), self.exact


class KeyAccess(TableAccess):
    """By key, or by the columns of an index. `constant` are the columns (by position) in which all its rows are alike,
    `rest` is what else must be true of a row."""

    def __init__(
        self,
        table: Table,
        bind: Callable[[Sequence[Value]], Lookup],
        constant: frozenset[int],
        rest: RowFunction | None = None,
    ) -> None:
        super().__init__(table)
        self.constant, self._bind, self._rest = constant, bind, rest
        self._sort = make_key_sorter(table)
        self._has_plain_key = all(table.columns[at].type.name in HASHED_TYPES for at in table.key_positions)

    def find(
        self, view: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> Sequence[Row] | None:
        rest, sort = self._rest, self._sort
        if rest is None and enough is not None and self._has_plain_key:
            # Sorting would make LIMIT 1 read every match, so string keys stay in the order of their equality keys.
            return view.rows(self._bind(params), enough)
        found = view.rows(self._bind(params))
        if found is not None and sort is not None:
            found = sort(found)
        return found if rest is None or found is None else [row for row in found if rest(row, params, ctx)]


def key_access(where: exp.Expression | None, c: RowCompiler) -> KeyAccess | None:
    """How to find the rows of the only table of `c` that `where` admits; None when memory can't."""
    names = c.names
    table = names.tables[0][1]
    if not is_scannable(table):
        return None
    parts = conjuncts(where)
    known = [said for part in parts if isinstance(said := told(part, names.resolve), Conjunct)]
    search = best_search(table, known)
    if search is None:
        return None
    used = [said.node for said in search.used]
    rest = [part for part in parts if not any(part is node for node in used)]
    constant = frozenset(names.position(0, said.column) for said in search.used if _is_constant(said))
    if not rest:
        return KeyAccess(table, search.bind, constant)
    tests = [test for part in rest if (test := c.try_compile_condition(part)) is not None]
    return KeyAccess(table, search.bind, constant, all_true(tests)) if len(tests) == len(rest) else None


def _is_constant(said: Conjunct) -> bool:
    """The values of its column are all the same, not only equal in its collation."""
    return said.source is not None and said.column.type.name in INTEGER_TYPES


def best_search(table: Table, known: Sequence[Conjunct]) -> Search | None:
    """The index of whose leading columns most are given; the key's before others."""
    equal: dict[str, Conjunct] = {}
    listed: dict[str, Conjunct] = {}
    for said in known:
        if said.source is not None:
            equal.setdefault(said.column.name.lower(), said)
        elif said.several is not None:
            listed.setdefault(said.column.name.lower(), said)
    found = [_span(table, equal, listed, known)]
    for index in table.indexes:
        if index.visible and index.kind in ("BTREE", "HASH") and index is not table.key_index:
            # (In memory an index has whole texts, also where it is declared for their beginnings.)
            names = [part.column.lower() for part in index.parts]
            given = list(takewhile(lambda said: said.column.type.name in HASHED_TYPES, _given(names, equal, listed)))
            if given:
                found.append(_by_values(table, given))
    return max((search for search in found if search is not None), key=lambda search: search.rank, default=None)


def _given(names: Sequence[str], equal: Mapping[str, Conjunct], listed: Mapping[str, Conjunct]) -> list[Conjunct]:
    """What is said of the first of the columns `names`; of one of them it may be a list of values."""
    found: list[Conjunct] = []
    for name in names:
        said = equal.get(name)
        if said is None and all(one.several is None for one in found):
            said = listed.get(name)
        if said is None:
            break
        found.append(said)
    return found


def _by_values(table: Table, given: Sequence[Conjunct]) -> Search:
    columns = IndexColumns.of(table, [said.column.name for said in given])
    assert columns is not None
    bind = _make_binder(given, columns.normal)
    return Search(lambda params: ValueLookup(columns, bind(params)), given, len(given))


def _make_binder(
    given: Sequence[Conjunct], normal: Callable[[Sequence[Any]], Key]
) -> Callable[[Sequence[Value]], Sequence[Key]]:
    """Return a function that lists one execution's normalized values of the `given` columns, distinct and sorted."""
    several = next((said.several for said in given if said.several is not None), None)
    sources = [said.source for said in given if said.source is not None]
    listed_at = next((number for number, said in enumerate(given) if said.source is None), 0)

    def bind(params: Sequence[Value]) -> Sequence[Key]:
        known = [source(params) for source in sources]
        if None in known:
            return ()
        if several is None:
            return (normal(known),)
        choices = several(params)
        if len(choices) > MAX_ROWS:
            raise FallbackToDuckDB
        before, after = known[:listed_at], known[listed_at:]
        return sorted({normal([*before, choice, *after]) for choice in choices if choice is not None})

    return bind


def _span(
    table: Table,
    equal: Mapping[str, Conjunct],
    listed: Mapping[str, Conjunct],
    known: Sequence[Conjunct],
) -> Search | None:
    """Of the key."""
    columns = [name.lower() for name in table.key_columns]
    prefix = _given(columns, equal, listed)
    bind = _make_binder(prefix, make_normalizer(table, columns[: len(prefix)]))
    if len(prefix) == len(columns):
        return Search(lambda params: KeyLookup([(key, key) for key in bind(params)]), prefix, len(prefix), True)
    low = high = None
    used = list(prefix)
    for said in known:
        if said.column.name.lower() == columns[len(prefix)] and (said.low is not None or said.high is not None):
            takes_low, takes_high = said.low is not None and low is None, said.high is not None and high is None
            if (said.low is not None) == takes_low and (said.high is not None) == takes_high:
                low, high = said.low or low, said.high or high
                used.append(said)
    if not prefix and (low is None or high is None):
        return None  # any number of rows
    return Search(
        lambda params: KeyLookup([span_of(key, low, high, params) for key in bind(params)]), used, len(prefix)
    )


def span_of(prefix: Key, low: Bound | None, high: Bound | None, params: Sequence[Value]) -> tuple[Key, Key]:
    """Return the range of keys that start with `prefix`, and whose next column is from `low` to `high`."""
    return prefix if low is None else (*prefix, low(params)), prefix if high is None else (*prefix, high(params))


def all_true(tests: Sequence[RowFunction]) -> RowFunction:
    """Whether every one of `tests` is."""
    if len(tests) == 1:
        return tests[0]

    def test(row: Row, params: Sequence[Value], ctx: SessionContext) -> bool:
        return all(one(row, params, ctx) for one in tests)

    return test
