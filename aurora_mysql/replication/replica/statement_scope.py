"""This module finds the objects that a logged statement changes, and decides whether and how the statement runs."""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.name_case import fold_name
from aurora_mysql.catalog.trigger_names import find_trigger
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.replication.replica.filters import includes_accounts, includes_table
from aurora_mysql.replication.replica.messages import STATEMENT_FORMAT, TableName
from aurora_mysql.replication.replica.renames import (
    Rename,
    build_drop,
    quote_table,
    require_local_copy,
    translate_renames,
)
from aurora_mysql.sql.context.replica_control import Filters
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_MAINTENANCE = ("FLUSH", "ANALYZE", "OPTIMIZE", "REPAIR")
_DATABASES, _PROGRAMS, _TABLES = ("DATABASE", "SCHEMA"), ("PROCEDURE", "FUNCTION", "EVENT"), ("TABLE", "TABLES")
_KINDS = (
    *_DATABASES, *_PROGRAMS, *_TABLES, "VIEW", "SEQUENCE", "INDEX", "TRIGGER", "USER", "ROLE", "TEMPORARY", "INSTANCE",
)  # fmt: skip
_WRITE_MODIFIERS = ("LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "INTO", "FROM")


class StatementScope:
    """Applies the filters to one statement, whose default database is `database`."""

    def __init__(self, cur: TokenCursor, database: str, filters: Filters, catalog: Catalog) -> None:
        self._cur, self._database, self._filters, self._catalog = cur, database, filters, catalog

    def select_sql(self) -> list[str]:
        """Return the statements to run, of which all but the last are drops that may be repeated.

        Raises 13117 for a write to a replicated table, and 1146 for a rename that brings in an unknown table.
        """
        cur = self._cur
        if cur.at_end or cur.peek_any(*_MAINTENANCE):
            return []
        if cur.peek_any("GRANT", "REVOKE") or cur.peek_word("SET", "PASSWORD") or cur.peek_word("SET", "DEFAULT"):
            return self._select_account_statement()
        if verb := cur.accept_any("CREATE", "ALTER", "DROP", "RENAME"):
            return self._select_definition(verb)
        if cur.accept_word("TRUNCATE"):
            cur.accept_word("TABLE")
            return self._select_for(self._read_name())
        target = self._find_write_target()
        if target is not None and not self._includes(target):
            return []
        raise mysql_error(ER.REPLICA_FATAL_ERROR, STATEMENT_FORMAT)

    def _includes(self, name: TableName) -> bool:
        return includes_table(self._filters, name)

    def _select_for(self, *names: TableName) -> list[str]:
        return [self._cur.sql] if any(map(self._includes, names)) else []

    def _select_account_statement(self) -> list[str]:
        return [self._cur.sql] if includes_accounts(self._filters) else []

    def _select_definition(self, verb: str) -> list[str]:
        cur = self._cur
        kind = self._skip_to(*_KINDS)
        has_if_exists = cur.accept_word("IF", "EXISTS")
        cur.accept_word("IF", "NOT", "EXISTS")
        if kind is None:
            return [cur.sql]  # The executor reports what is not supported.
        if kind in ("TEMPORARY", "INSTANCE"):
            return []
        if kind in ("USER", "ROLE"):
            return self._select_account_statement()
        if kind in _DATABASES:
            has_name = verb != "ALTER" or not cur.peek_any("CHARSET", "ENCRYPTION")
            return self._select_for((self._fold((has_name and cur.accept_ident()) or self._database), ""))
        if (verb, kind) == ("ALTER", "EVENT"):
            return self._select_event_change()
        if kind in _PROGRAMS:
            return self._select_for((self._read_name()[0], ""))
        if kind == "TRIGGER":
            return self._select_trigger(verb)
        if kind == "INDEX":
            self._skip_to("ON")
        elif verb == "DROP":
            return self._select_drop(f"DROP {kind} IF EXISTS" if has_if_exists else f"DROP {kind}")
        elif verb == "RENAME":
            return self._select_renames(cur.parse_list(self._read_rename))
        elif (verb, kind) == ("ALTER", "TABLE"):
            return self._select_table_change()
        sql = self._select_for(self._read_name())
        if sql and verb == "CREATE" and kind == "TABLE" and self._skip_to("SELECT"):
            raise mysql_error(ER.REPLICA_FATAL_ERROR, STATEMENT_FORMAT)
        return sql

    def _select_trigger(self, verb: str) -> list[str]:
        database, name = self._read_program_name()
        if verb == "CREATE":
            self._skip_to("ON")
            return self._select_for((database, self._read_name()[1]))
        trigger = find_trigger(self._catalog.triggers, database, name)
        return [] if trigger is None else self._select_for((database, trigger.table))

    def _select_drop(self, start: str) -> list[str]:
        names = filter(self._includes, self._cur.parse_list(self._read_name))
        listed = ", ".join(map(quote_table, names))
        return [f"{start} {listed}"] if listed else []

    def _read_rename(self) -> Rename:
        old = self._read_name()
        self._skip_to("TO")  # MariaDB allows WAIT and NOWAIT here.
        return old, self._read_name()

    def _select_renames(self, renames: list[Rename]) -> list[str]:
        if all(self._includes(name) for rename in renames for name in rename):
            return [self._cur.sql]
        return translate_renames(renames, self._includes, self._catalog)

    def _select_table_change(self) -> list[str]:
        cur, exchanged = self._cur, []
        old = new = self._read_name()
        while word := self._skip_to("RENAME", "TABLE"):
            if word == "TABLE":
                exchanged.append(self._read_name())
            elif not cur.peek_any("COLUMN", "INDEX", "KEY"):
                cur.accept_any("TO", "AS")
                new = self._read_name()
        if self._includes(old) and not self._includes(new):
            return [build_drop(old, self._catalog)]
        if self._includes(new) and not self._includes(old):
            require_local_copy(old, self._catalog)
        return self._select_for(new, *exchanged)

    def _select_event_change(self) -> list[str]:
        cur = self._cur
        old = new = self._read_program_name()
        if self._skip_to("RENAME", "DO") == "RENAME" and cur.accept_word("TO"):
            new = self._read_name()
        if self._includes((old[0], "")) and not self._includes((new[0], "")):
            return [f"DROP EVENT IF EXISTS {quote_table(old)}"]
        return self._select_for((new[0], ""))

    def _find_write_target(self) -> TableName | None:
        """Return the table of a write to one table, or None for any other statement."""
        cur = self._cur
        if not (verb := cur.accept_any("INSERT", "REPLACE", "UPDATE", "DELETE")):
            return None
        while cur.accept_any(*_WRITE_MODIFIERS):
            pass
        name = self._read_name()
        is_only = verb in ("INSERT", "REPLACE") or cur.at_end or cur.peek_any("SET", "WHERE", "ORDER", "LIMIT")
        return name if is_only else None

    def _fold(self, name: str) -> str:
        return fold_name(name, self._catalog)

    def _read_name(self) -> TableName:
        database, name = self._read_program_name()
        return database, self._fold(name)

    def _read_program_name(self) -> TableName:
        first = self._cur.expect_ident_or_keyword()  # The source may reserve fewer words.
        return (self._fold(first), self._cur.expect_ident()) if self._cur.accept_op(".") else (self._database, first)

    def _skip_to(self, *words: str) -> str | None:
        """Move past the next of `words` and return it, or return None at the end."""
        while not self._cur.at_end:
            if word := self._cur.accept_any(*words):
                return word
            self._cur.next()
        return None
