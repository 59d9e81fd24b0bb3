"""CREATE DATABASE and DROP DATABASE."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.postgresql.ddl.execution import refuse_upper_case, run_mysql, send_notice
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import Token
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.statement import Outcome, Session
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.parse.ddl.printer import backtick

#: The values that describe what every database has anyway.
_OPTIONS = {
    "ENCODING": ("utf8", "utf-8", "unicode"),
    "TEMPLATE": ("template0", "template1"),
    "LOCALE_PROVIDER": ("libc",),
    **dict.fromkeys(("LOCALE", "LC_COLLATE", "LC_CTYPE"), ("c.utf-8", "c.utf8")),
}


@dataclass(frozen=True)
class CreateDatabase:
    """The plan of CREATE DATABASE. `tokens` follow those keywords."""

    tokens: Sequence[Token]

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        name, *options = (token for token in self.tokens if token.keyword not in ("WITH", "="))
        allowed = _OPTIONS | {"OWNER": (session.database.role.lower(),)}
        for option, value in zip(options[::2], options[1::2], strict=False):
            if value.name.strip("'").lower() not in ("default", *allowed.get(option.keyword, ())):
                raise unsupported(f"CREATE DATABASE with {option.keyword} {value.text}", "Omit the option.")
        refuse_upper_case(session, "database", name.name)
        if _check_and_find(session, "CREATE", name.name):
            raise PgError("42P04", f'database "{name.name}" already exists')
        await run_mysql(session, f"CREATE DATABASE {backtick(name.name)}")
        return Outcome("CREATE DATABASE")


@dataclass(frozen=True)
class DropDatabase:
    """The plan of DROP DATABASE. As in MySQL, other sessions may be using the database."""

    tokens: Sequence[Token]

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        may_be_missing = [token.keyword for token in self.tokens[:2]] == ["IF", "EXISTS"]
        name = self.tokens[2 if may_be_missing else 0].name
        if name == session.ctx.database:
            raise PgError("55006", "cannot drop the currently open database")
        if _check_and_find(session, "DROP", name):
            await run_mysql(session, f"DROP DATABASE {backtick(name)}")
        elif may_be_missing:
            send_notice(session, f'database "{name}" does not exist, skipping')
        else:
            raise PgError("3D000", f'database "{name}" does not exist')
        return Outcome("DROP DATABASE")


def _check_and_find(session: Session, privilege: str, name: str) -> bool:
    """Return True if the database exists, which only an account with `privilege` may learn."""
    catalog = session.executor.services.engine.catalog
    privileges.check(catalog, session.ctx, [(privilege, name, "")])
    return name in catalog.databases
