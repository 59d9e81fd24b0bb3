"""The SQL that a temporary cluster runs as its administrator, to reset an instance and to observe its state."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

import pymysql

from aurora_mysql.errors import ER
from aurora_mysql.testing.endpoint import Endpoint

_SYSTEM_DATABASES = frozenset({"information_schema", "mysql", "performance_schema", "sys"})
_CONNECTION_LOST = 2013
#: A new session inherits global values, which a test may have set to anything. Without foreign key checks, databases
#: that refer to each other can be dropped in any order.
_SESSION_SETUP = (
    "SET SESSION sql_mode = '', foreign_key_checks = 0, transaction_read_only = 0, max_execution_time = 0,"
    " sql_select_limit = 18446744073709551615, lock_wait_timeout = 31536000, wait_timeout = 31536000"
)

Account = tuple[str, str]


def _quote_identifier(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


@contextlib.contextmanager
def _ignore_error(code: int) -> Iterator[None]:
    try:
        yield
    except pymysql.MySQLError as error:
        if error.args[0] != code:
            raise


class AdminSession:
    """A connection to one instance that stays open between resets, and is reopened after a failover or a KILL."""

    def __init__(self, endpoint: Endpoint, timeout_s: float) -> None:
        self._endpoint = endpoint
        self._timeout_s = timeout_s
        self._connection: pymysql.Connection[pymysql.cursors.Cursor] | None = None

    def query(self, sql: str, *parameters: object) -> list[tuple[Any, ...]]:
        """Run a statement and return its rows. Raises pymysql.MySQLError."""
        if self._connection is None or not self._connection.open:
            self._connection = self._endpoint.connect(
                database=None, autocommit=True, init_command=_SESSION_SETUP, read_timeout=self._timeout_s
            )
        with self._connection.cursor() as cursor:
            cursor.execute(sql, parameters or None)
            return list(cursor.fetchall())

    def close(self) -> None:
        if self._connection is not None and self._connection.open:
            self._connection.close()

    def read_role(self) -> str | None:
        """Return "writer" or "reader", or None if the instance can't be reached."""
        for _attempt in range(2):  # the first may only discover that the server has closed the connection
            try:
                return "reader" if self.query("SELECT @@innodb_read_only")[0][0] else "writer"
            except pymysql.OperationalError:
                self.close()
        return None

    def has_account(self, account: Account) -> bool:
        with _ignore_error(ER.CANNOT_USER):
            return bool(self.query("SHOW CREATE USER %s@%s", *account))
        return False

    def crash_instance(self) -> None:
        with _ignore_error(_CONNECTION_LOST):
            self.query("ALTER SYSTEM CRASH")

    def kill_other_sessions(self) -> None:
        """Close all other client connections, which rolls back their transactions and releases their locks."""
        own_id = self.query("SELECT CONNECTION_ID()")[0][0]
        for connection_id, *_ in self.query("SHOW PROCESSLIST"):
            if connection_id != own_id:
                with _ignore_error(ER.NO_SUCH_THREAD):  # the client has just disconnected
                    self.query(f"KILL {connection_id:d}")

    def read_variables(self) -> dict[str, str]:
        return dict(self.query("SHOW GLOBAL VARIABLES"))

    def restore_variables(self, initial: Mapping[str, str]) -> None:
        """Set every global variable that differs from `initial` back to that value."""
        restored = []
        for name, value in self.read_variables().items():
            if value != initial[name]:
                # Some variables differ between instances, such as `port`, and `read_only` on a reader.
                with _ignore_error(ER.INCORRECT_GLOBAL_LOCAL_VAR), _ignore_error(ER.READ_ONLY_MODE):
                    self.query(f"SET GLOBAL {name} = DEFAULT")
                    restored.append(name)
        # DEFAULT is the built-in default, which the configuration file may have overridden.
        defaults = self.read_variables() if restored else {}
        for name in restored:
            if (value := initial[name]) != defaults[name]:
                self.query(f"SET GLOBAL {name} = %s", int(value) if value.isdigit() else value)

    def drop_databases(self) -> None:
        """Drop every database, after rolling back the prepared XA transactions that would keep its tables locked."""
        for format_id, gtrid_bytes, _, data in self.query("XA RECOVER CONVERT XID"):
            split_at = 2 + 2 * gtrid_bytes
            self.query(f"XA ROLLBACK X'{data[2:split_at]}', X'{data[split_at:]}', {format_id:d}")
        for (name,) in self.query("SHOW DATABASES"):
            if name not in _SYSTEM_DATABASES:
                self.query(f"DROP DATABASE IF EXISTS {_quote_identifier(name)}")

    def list_accounts(self) -> set[Account]:
        """Return the name and host of every user and role."""
        return set(self.query("SELECT User, Host FROM mysql.user"))

    def drop_accounts(self, keep: set[Account]) -> None:
        for account in self.list_accounts() - keep:
            self.query("DROP USER IF EXISTS %s@%s", *account)

    def create_database(self, name: str) -> None:
        self.query(f"CREATE DATABASE {_quote_identifier(name)}")

    def describe_user(self, user: str) -> list[tuple[object, ...]]:
        """Return the user's definition and grants, or an empty list if there is no such user."""
        with _ignore_error(ER.CANNOT_USER):
            return self.query("SHOW CREATE USER %s", user) + self.query("SHOW GRANTS FOR %s", user)
        return []

    def recreate_user(self, user: str, password: str) -> None:
        self.query("DROP USER IF EXISTS %s", user)
        self.query("CREATE USER %s IDENTIFIED BY %s", user, password)
        self.query("GRANT ALL ON *.* TO %s WITH GRANT OPTION", user)
