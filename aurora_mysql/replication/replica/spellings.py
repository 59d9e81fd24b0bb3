"""This module keeps a cluster with lower-case names from confusing two names that differ only in case on its source."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable

import pymysql

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.replication.replica.filters import includes_table, rewrite_database
from aurora_mysql.replication.replica.messages import TableName
from aurora_mysql.replication.replica.renames import quote_table
from aurora_mysql.replication.replica.source_connection import list_similar_names
from aurora_mysql.sql.context.replica_control import Filters, ReplicaState
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_RENAME = re.compile(r"\bRENAME\b", re.IGNORECASE)
_DATABASES = ("DATABASE", "SCHEMA")
_TABLES = ("TABLE", "TABLES", "VIEW")
_PROGRAMS = ("PROCEDURE", "FUNCTION", "EVENT", "TRIGGER")


class SpellingGuard:
    """Remembers how the source's row events spell each table. In a name, an empty table stands for the database."""

    def __init__(self) -> None:
        self._spellings: dict[TableName, TableName] = {}
        self.source_ignores_case = False

    def check_rows(self, name: TableName) -> None:
        """Raise 13117 if the rows of two tables would be mixed."""
        other = self._spellings.setdefault(_fold(name), name)
        if other != name:
            reason = f"the source has both {quote_table(other)} and {quote_table(name)}"
            raise mysql_error(ER.REPLICA_FATAL_ERROR, f"{reason}, but lower_case_table_names is 1 here")

    async def check_statement(self, cur: TokenCursor, database: str, state: ReplicaState, catalog: Catalog) -> None:
        """Raise 13117 if a conditional statement would find an object here that it has not found on the source.

        The log doesn't say what the statement has found, so without a row event the source's current names decide.
        """
        if self.source_ignores_case:
            return
        names = [name for name in list_conditional_names(cur, database) if _exists(name, state.filters, catalog)]
        known = {*self._spellings.values(), *((one, "") for one, _ in self._spellings.values())}
        _refuse_other_spellings(names, known)
        if not (unknown := [name for name in names if name not in known]):
            return
        try:
            current = await asyncio.to_thread(list_similar_names, state.source, unknown)
        except (pymysql.Error, OSError) as error:
            raise StalePlanError(f"the names of the source's tables can't be read: {error}") from error
        _refuse_other_spellings(unknown, (name for name in current if name not in names))

    def forget_removed(self, sql: str, filters: Filters, catalog: Catalog) -> None:
        """Forget the names that a statement has removed, or that it may have given to another table."""
        renames = _RENAME.search(sql) is not None
        for key, name in list(self._spellings.items()):
            if (renames and name[1] in sql) or not _exists(name, filters, catalog):
                del self._spellings[key]


def list_conditional_names(cur: TokenCursor, database: str) -> list[TableName]:
    """Return what a statement with IF [NOT] EXISTS or OR REPLACE names. For a stored program, that is its database."""
    if not cur.accept_any("CREATE", "ALTER", "DROP", "RENAME"):
        return []
    replaces = cur.accept_word("OR", "REPLACE")
    while not (kind := cur.accept_any(*_DATABASES, *_TABLES, *_PROGRAMS)):
        if cur.at_end or cur.next().upper in ("USER", "ROLE", "INDEX"):
            return []
    if not (cur.accept_word("IF", "EXISTS") or cur.accept_word("IF", "NOT", "EXISTS") or replaces):
        return []
    if kind in _DATABASES:
        return [(cur.expect_ident_or_keyword(), "")]

    def read_name() -> TableName:
        first = cur.expect_ident_or_keyword()
        return (first, cur.expect_ident_or_keyword()) if cur.accept_op(".") else (database, first)

    return cur.parse_list(read_name) if kind in _TABLES else [(read_name()[0], "")]


def _fold(name: TableName) -> TableName:
    return lower_name(name[0]), lower_name(name[1])


def _exists(name: TableName, filters: Filters, catalog: Catalog) -> bool:
    """Return whether the source's `name` is replicated, and belongs to an object here."""
    database, table = _fold(name)
    local = rewrite_database(filters, database), table
    exists = (local in catalog.tables or local in catalog.views) if table else local[0] in catalog.databases
    return exists and includes_table(filters, local)


def _refuse_other_spellings(names: list[TableName], existing: Iterable[TableName]) -> None:
    folded = set(map(_fold, names))
    for other in existing:
        if other not in names and _fold(other) in folded:
            shown = ".".join(filter(None, other))
            reason = f"the statement would affect {shown}, which it spells differently"
            raise mysql_error(ER.REPLICA_FATAL_ERROR, f"{reason}, because lower_case_table_names is 1 only here")
