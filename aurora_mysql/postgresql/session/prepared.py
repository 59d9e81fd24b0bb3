"""The prepared statements of a session, whether from a Parse message or from PREPARE."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import islice

from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.session.portals import Portals, PreparedStatement
from aurora_mysql.postgresql.statement import Statement

MAX_PREPARED_STATEMENTS, MAX_PREPARED_CHARS = 10_000, 128 << 20


class PreparedStatements:
    """The unnamed statement has the name ""."""

    def __init__(self, portals: Portals) -> None:
        self._portals = portals
        self.by_name: dict[str, PreparedStatement] = {}
        #: Receives the names of the statements that no longer exist.
        self.on_removed: Callable[[Sequence[str]], None] = lambda _: None

    def make_room(self, name: str) -> None:
        """Drop the unnamed statement, or check that a named one may be added."""
        if not name:
            self.remove(name)
        elif name in self.by_name:
            raise PgError("42P05", f'prepared statement "{name}" already exists')
        elif len(self.by_name) >= MAX_PREPARED_STATEMENTS or self._count_chars() > MAX_PREPARED_CHARS:
            raise PgError("54000", "the session has too many prepared statements", hint="Deallocate some of them.")

    def describe(self, statement: Statement, declared_types: tuple[int, ...] = ()) -> PreparedStatement:
        fields = statement.fields
        if statement.keyword == "EXECUTE":
            _, name = islice(tokenize(statement.sql), 2)
            fields = self.get(name.name).fields
        elif statement.keyword == "FETCH":
            fields = self._portals.find_fields(statement.tokens[-1].name)
        return PreparedStatement(statement.sql, declared_types, statement.param_types, fields)

    def remove(self, *names: str) -> None:
        for name in names:
            self.by_name.pop(name, None)
        self.on_removed(names)

    def get(self, name: str) -> PreparedStatement:
        if name not in self.by_name:
            subject = f'prepared statement "{name}"' if name else "unnamed prepared statement"
            raise PgError("26000", f"{subject} does not exist")
        return self.by_name[name]

    def _count_chars(self) -> int:
        return sum(len(prepared.sql) for prepared in self.by_name.values())
