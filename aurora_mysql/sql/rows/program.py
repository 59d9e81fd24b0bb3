"""A compiled query of the row executor."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.model import Table
from aurora_mysql.core import _native
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.sql.expressions.tree import PythonFunction
from aurora_mysql.sql.result import Value

#: Where the values of a primary key come from: the index of a parameter, or a value in a tuple.
KeySources = list[int | tuple[Value]]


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
    """

    table: Table
    is_scanned: bool = False
    is_fetched: bool = True


@dataclass(frozen=True, slots=True)
class RowProgram:
    """A program with what its requests refer to: a function, or a table whose row is wanted by its key.

    Attributes:
        needs_python: every execution makes a request, so the core's threads can't run the program.
        key: set if the program only looks up one row of one table by its primary key, and tests nothing else.
    """

    native: _native.Program
    tables: tuple[TableUse, ...]
    calls: tuple[PythonFunction | Table, ...]
    needs_python: bool
    size_bytes: int
    key: KeySources | None = None

    def __sizeof__(self) -> int:
        return self.size_bytes
