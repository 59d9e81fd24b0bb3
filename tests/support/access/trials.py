"""Accounts try statements on a server, and what each is answered."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pymysql

from tests.support.access.world import OBJECTS, OWN, Account

STATEMENTS = Path(__file__).with_name("statements.txt")
#: What undoes a change of the session itself.
AGAIN = "again"
#: Bounds a wait for what another session of the comparison has forgotten to give back.
_WAIT_S = 20

#: (what the account may do, statement) -> "ok", an error's number, or "ok: " and the rows.
Answers = dict[tuple[str, str], str]


@dataclass(frozen=True)
class Trial:
    """A statement, what undoes it, and whether its rows are compared as well."""

    sql: str
    undone_by: tuple[str, ...] = ()
    rows: bool = False


def trials(text: str | None = None) -> list[Trial]:
    """Those of the file, or of `text` in its form."""
    found = []
    for line in (STATEMENTS.read_text() if text is None else text).splitlines():
        if not line or line.startswith("#"):
            continue
        sql, _, undone_by = line.partition(" => ")
        rows = sql.startswith("rows: ")
        found.append(Trial(sql.removeprefix("rows: "), tuple(undone_by.split("; ")) if undone_by else (), rows))
    return found


def shown(rows: Iterable[Sequence[Any]]) -> str:
    """The answer that gives `rows`, in whatever order."""
    return f"ok: {', '.join(sorted(' '.join(map(str, row)) for row in rows))}"


class Server:
    """One of the two servers; `connect` makes a session of a user, given his name and his password."""

    def __init__(self, host: str, port: int, user: str, password: str) -> None:
        self._address = {"host": host, "port": port}
        self._administrator = self.connect(user, password)

    def connect(self, user: str, password: str = "secret", database: str | None = None) -> Any:
        return pymysql.connect(
            **self._address,  # type: ignore[arg-type]
            user=user, password=password, database=database, charset="utf8mb4", local_infile=True, ssl_disabled=True,
            read_timeout=3 * _WAIT_S,
        )  # fmt: skip

    def administer(self, statements: Iterable[str]) -> None:
        """Raises RuntimeError when one fails: nothing that follows would mean anything."""
        for sql in statements:
            try:
                with self._administrator.cursor() as cursor:
                    cursor.execute(sql)
                self._administrator.commit()
            except pymysql.MySQLError as error:
                raise RuntimeError(f"{sql}: {error}") from error

    def prepare(self, accounts: Sequence[Account]) -> None:
        """Make the world and the accounts, once per server."""
        self.administer((f"SET lock_wait_timeout = {_WAIT_S}", *OBJECTS))
        for account in accounts:
            self.administer(account.made())

    def answers(
        self,
        accounts: Sequence[Account],
        tried: Callable[[Account], Sequence[Trial]],
        file: Path,
        told: Callable[[Account], None] = lambda account: None,
    ) -> Answers:
        """What each of `accounts` is answered to what it has `tried`. LOAD DATA reads `file`, `told` hears who is done.
        What may change definitions comes last: plans don't survive that."""
        found: Answers = {}
        for changing in (False, True):
            for account in accounts:
                with _Sessions(self, account) as sessions:
                    for trial in tried(account):
                        if bool(trial.undone_by) == changing:
                            found[account.said, trial.sql] = sessions.answer(trial, file)
                told(account)
        return found

    def close(self) -> None:
        self._administrator.close()


class _Sessions:
    """The session of an account, made anew when a statement has changed it."""

    def __init__(self, server: Server, account: Account) -> None:
        self._server, self._account = server, account
        self._connection = self._new()

    def __enter__(self) -> _Sessions:
        return self

    def __exit__(self, *_: object) -> None:
        self._connection.close()

    def _new(self) -> Any:
        return self._server.connect(self._account.name, database=OWN if self._account.owns else None)

    def answer(self, trial: Trial, file: Path) -> str:
        try:
            with self._connection.cursor() as cursor:
                cursor.execute(trial.sql.replace("{file}", str(file)))
                found = shown(cursor.fetchall()) if trial.rows else "ok"
                while cursor.nextset():
                    pass
        except pymysql.MySQLError as error:
            found = str(error.args[0])
        if (found.startswith("ok") and AGAIN in trial.undone_by) or not self._connection.open:
            with contextlib.suppress(pymysql.MySQLError):
                self._connection.close()
            self._connection = self._new()
        else:
            self._connection.rollback()
        if found.startswith("ok"):
            self._server.administer(sql for sql in trial.undone_by if sql != AGAIN)
        return found


def loaded_file(directory: Path) -> Path:
    """The file that LOAD DATA reads."""
    file = directory / "lines"
    file.write_text("7\t7\t7\tx\n")
    return file
