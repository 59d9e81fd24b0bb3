"""Defines the system databases, to which other modules add their tables on import, and the types of their columns."""

from __future__ import annotations

import datetime as dt
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import cache
from pathlib import Path

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter, Refresh, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.scan import ListRows, Scan

#: A column is a name with its type, or only the name of a string column.
Heading = str | tuple[str, ColumnType]

INT = ColumnType("int")
UINT = ColumnType("int", unsigned=True)
BIGINT = ColumnType("bigint")
UBIGINT = ColumnType("bigint", unsigned=True)
DOUBLE = ColumnType("double")
DATETIME = ColumnType("datetime", scale=0)
DATETIME_US = ColumnType("datetime", scale=6)
LONGTEXT = ColumnType("longtext", charset="utf8mb3", collation="utf8mb3_general_ci")
_TYPE_MARKS = {"#": BIGINT, "@": DATETIME}


@cache
def text(length: int = 64) -> ColumnType:
    return ColumnType("varchar", length, charset="utf8mb3", collation="utf8mb3_general_ci")


def to_datetime(seconds: float, zone: dt.tzinfo = dt.UTC) -> dt.datetime:
    """Convert a Unix time to the value of a DATETIME column."""
    return dt.datetime.fromtimestamp(seconds, zone).replace(tzinfo=None)


def no_rows(scan: Scan) -> list[Row]:
    return []


class SystemDatabase:
    """The tables of a system database by lower-case name. It starts with the empty tables in the file `listing`."""

    def __init__(self, listing: str = "") -> None:
        self.tables: dict[str, SystemTable] = {}
        if listing:
            self.add_empty(Path(__file__).with_name("information_schema").joinpath(listing).read_text())

    def add_empty(self, definitions: str, *, prefix: str = "") -> None:
        """Add tables that have no rows here, but must exist because client tools query them.

        Each line has a table's name and then its columns. A column that ends in ``#`` is a BIGINT, one that ends in
        ``@`` is a DATETIME, and the others are strings.
        """
        for line in definitions.strip().splitlines():
            name, *columns = line.split()
            headings = [(column.rstrip("#@"), _TYPE_MARKS.get(column[-1], text(256))) for column in columns]
            self.add(prefix + name, headings)

    def add(
        self,
        name: str,
        headings: Sequence[Heading],
        list_rows: ListRows = no_rows,
        *,
        is_filtered: bool = False,
        refreshes: Mapping[str, Refresh] | None = None,
        load: Callable[[SessionContext, InstanceServices], Awaitable[list[Row]]] | None = None,
    ) -> None:
        """Add a table. Its scans get a name filter only if it `is_filtered`. `SystemTable` describes the other options.

        A table that replaces an empty one keeps the columns that `headings` lacks, which hold 0 if they are numeric
        and otherwise NULL. Without any `headings`, `list_rows` supplies all of them.
        """
        columns = [(one, text()) if isinstance(one, str) else one for one in headings]
        names = {column.lower() for column, _ in columns}
        listed = self.tables[name].columns if name in self.tables else []
        missing = [column for column in listed if column[0].lower() not in names]
        padding = [0 if kind == BIGINT else None for _, kind in missing] if headings else []

        def read(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
            rows = list_rows(Scan(ctx, services, name_filter))
            return [(*row, *padding) for row in rows] if padding else rows

        self.tables[name] = SystemTable(columns + missing, read, read if is_filtered else None, refreshes or {}, load)

    def table(
        self,
        name: str,
        headings: Sequence[Heading] = (),
        *,
        is_filtered: bool = False,
        refreshes: Mapping[str, Refresh] | None = None,
    ) -> Callable[[ListRows], ListRows]:
        """Return a decorator that adds a table with the rows of the decorated function. See :meth:`add`."""

        def register(list_rows: ListRows) -> ListRows:
            self.add(name, headings, list_rows, is_filtered=is_filtered, refreshes=refreshes)
            return list_rows

        return register


#: The two files list the tables and columns of MySQL 8.0.33.
INFORMATION_SCHEMA = SystemDatabase("information_schema.txt")
PERFORMANCE_SCHEMA = SystemDatabase("performance_schema.txt")
MYSQL = SystemDatabase()
SYS = SystemDatabase()
#: These have only the tables that MySQL 8.4 adds.
PERFORMANCE_SCHEMA_OF_84 = SystemDatabase()
MYSQL_OF_84 = SystemDatabase()
