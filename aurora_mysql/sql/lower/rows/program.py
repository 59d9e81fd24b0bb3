"""A compiled query of the row executor."""

from __future__ import annotations

import sys
from dataclasses import dataclass

from aurora_mysql.catalog.model import Table
from aurora_mysql.core import _native
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, PythonFunction
from aurora_mysql.sql.plan.searches import Search


class NeedsDuckDB(Exception):
    """The row executor can't run a query, or shouldn't."""

    def __init__(self, reason: DuckDbReason = DuckDbReason.QUERY_FORM) -> None:
        super().__init__(reason)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class TableUse:
    """How a program reads a table.

    Attributes:
        is_scanned: some loop reads all of its rows, which suits only a small table.
        is_fetched: all loops give one whole primary key, so they also work without the row store.
        has_terms: it reads an inverted index, for which DuckDB has only a slow scan.
        scanned_instead: another candidate avoids its scan, by a subquery that scans these tables.
    """

    table: Table
    is_scanned: bool = False
    is_fetched: bool = True
    has_terms: bool = False
    scanned_instead: tuple[Table, ...] = ()


@dataclass(frozen=True, slots=True)
class SuppliedSearch:
    """A locking search whose rows Python finds if the row store lacks its table. The program reads `width` columns."""

    search: Search
    width: int
    is_key_lookup: bool
    reads_view: bool


#: What a request refers to. For a table, the row with a primary key is wanted.
Requested = PythonFunction | Table | SuppliedSearch


@dataclass(frozen=True, slots=True)
class RowProgram:
    """A program with what its requests refer to.

    Attributes:
        needs_python: every execution requests more than a pure function, so the core can't run the program alone.
        text_results: the positions of a query's strings, which may be formatted DECIMALs.
        is_repeatable: DuckDB returns the same rows in the same order, so rows can be sent before the program halts.
        is_dump: it returns columns of all rows of one table, in the order in which it reads them.
        functions: its calls of stored functions.
        has_effects: its requests may have effects, which must be undone before the query starts again.
    """

    native: _native.Program
    tables: tuple[TableUse, ...]
    calls: tuple[Requested, ...]
    needs_python: bool
    text_results: frozenset[int] = frozenset()
    is_repeatable: bool = False
    is_dump: bool = False
    functions: tuple[FunctionSite, ...] = ()
    has_effects: bool = False

    @property
    def size_bytes(self) -> int:
        return sys.getsizeof(self.native)
