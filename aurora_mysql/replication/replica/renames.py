"""This module translates a rename of which only the old or the new name is replicated."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.replication.replica.messages import TableName
from aurora_mysql.sql.parse.ddl.printer import backtick

#: An old and a new name.
Rename = tuple[TableName, TableName]


def quote_table(name: TableName) -> str:
    return ".".join(map(backtick, name))


def build_drop(name: TableName, catalog: Catalog) -> str:
    return f"DROP {'VIEW' if name in catalog.views else 'TABLE'} IF EXISTS {quote_table(name)}"


def require_local_copy(name: TableName, catalog: Catalog) -> None:
    """Raise 1146 unless a table that is not replicated exists here, so that it can get a replicated name."""
    if name not in catalog.tables and name not in catalog.views:
        error = mysql_error(ER.NO_SUCH_TABLE, *name)
        advice = "The source gives it a replicated name, but its rows were not replicated. Copy the table first"
        raise MySQLError(error.errno, error.sqlstate, f"{error.message}. {advice}")


def translate_renames(renames: Sequence[Rename], includes: Callable[[TableName], bool], catalog: Catalog) -> list[str]:
    """Return the statements that do to the replicated tables what RENAME TABLE does on the source.

    A table that ends with a name that is not replicated is dropped. The drops come first, and may be repeated.
    """
    #: The first name of each table, by its latest name.
    origins: dict[TableName, TableName] = {}
    steps = []
    for old, new in renames:
        origins[new] = origins.pop(old, old)
        steps.append((origins[new], new))
    drops = [build_drop(origin, catalog) for last, origin in origins.items() if includes(origin) and not includes(last)]
    #: The name here of each table that stays replicated, by its first name.
    local = {origin: origin for last, origin in origins.items() if includes(last)}
    for origin in local:
        if not includes(origin):
            require_local_copy(origin, catalog)
    clauses = []
    for number, (origin, new) in enumerate(steps):
        if origin in local:
            # A swap may pass through a database that doesn't exist here.
            target = new if includes(new) else (local[origin][0], f"aurora_rename_{number}")
            clauses.append(f"{quote_table(local[origin])} TO {quote_table(target)}")
            local[origin] = target
    return [*drops, f"RENAME TABLE {', '.join(clauses)}"] if clauses else drops
