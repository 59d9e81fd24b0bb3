"""Caches what logins look up in the catalog, because each lookup reads all accounts or grants."""

from __future__ import annotations

from collections.abc import Hashable

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.passwords import NATIVE
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.access.accounts import find_account
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.admin.server_statements import use_database

_MAX_LOOKUPS, _MAX_CACHED_NAME_CHARS = 4096, 64


class LoginCache:
    """Has the results of recent lookups in the current version of the catalog."""

    def __init__(self, engine: Engine) -> None:
        self._engine, self._catalog = engine, engine.catalog
        self._accounts: dict[tuple[str, str], User | None] = {}
        self._databases: dict[Hashable, str] = {}
        #: The catalog version and the result of :meth:`native_share`.
        self._native_share = -1, 0.0

    def find_account(self, user: str, host: str) -> User | None:
        if self._catalog is self._engine.catalog and (user, host) in self._accounts:
            return self._accounts[user, host]
        self._expire_lookups()
        found = find_account(self._catalog, user, host)
        # Unknown names are cached too, so that the time doesn't reveal which accounts exist.
        if len(user) <= _MAX_CACHED_NAME_CHARS:
            self._accounts[user, host] = found
        return found

    def change_database(self, ctx: SessionContext, name: str) -> None:
        self._expire_lookups()
        if (key := (ctx.user.user, ctx.user.host, ctx.roles, name)) not in self._databases:
            use_database(self._catalog, ctx, name)
            self._databases[key] = ctx.database
        ctx.database = self._databases[key]

    def native_share(self) -> float:
        """Return the fraction of accounts with a password that use mysql_native_password."""
        catalog = self._engine.catalog
        if self._native_share[0] != catalog.version:
            plugins = [user.plugin for user in catalog.users.values() if user.auth_string]
            self._native_share = catalog.version, plugins.count(NATIVE) / max(len(plugins), 1)
        return self._native_share[1]

    def _expire_lookups(self) -> None:
        if self._catalog is not self._engine.catalog or len(self._accounts) + len(self._databases) > _MAX_LOOKUPS:
            self._catalog, self._accounts, self._databases = self._engine.catalog, {}, {}
