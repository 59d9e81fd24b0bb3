"""The operations that the session layer needs from the SQL layer, apart from running statements."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from aurora_mysql.catalog.account_controls import read_controls
from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.passwords import NATIVE
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.access.accounts import find_account
from aurora_mysql.sql.access.server_modes import ServerModes, check_online
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.planning import Planning
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.statements.admin.roles import activate_default_roles
from aurora_mysql.sql.statements.admin.server_statements import use_database
from aurora_mysql.sql.statements.transactions import statements as verbs
from aurora_mysql.sql.statements.transactions import table_locks, xa

_MAX_LOOKUPS, _MAX_CACHED_NAME_CHARS = 4096, 64


class SessionOperations:
    """The part of the executor that starts, resets and ends sessions and describes them to the session layer."""

    def __init__(self, services: InstanceServices) -> None:
        self.services = services
        self.engine = services.engine
        self.planning = Planning(services)
        #: Cached (catalog version, result) of :meth:`native_share`.
        self._native_share = -1, 0.0
        #: What recent logins have looked up in this version of the catalog. Each lookup reads all accounts or grants.
        self._catalog = self.engine.catalog
        self._accounts: dict[tuple[str, str], User | None] = {}
        self._databases: dict[Hashable, str] = {}
        ServerModes(services).start()

    async def change_database(self, ctx: SessionContext, name: str) -> None:
        self._expire_lookups()
        if (key := (ctx.user.user, ctx.user.host, ctx.roles, name)) not in self._databases:
            use_database(self._catalog, ctx, name)
            self._databases[key] = ctx.database
        ctx.database = self._databases[key]

    def _expire_lookups(self) -> None:
        if self._catalog is not self.engine.catalog or len(self._accounts) + len(self._databases) > _MAX_LOOKUPS:
            self._catalog, self._accounts, self._databases = self.engine.catalog, {}, {}

    async def field_list(self, ctx: SessionContext, table: str, wildcard: str) -> Sequence[ResultColumn]:
        quoted = table.replace("`", "``")
        cached, _ = self.planning.plan(ctx, split(f"SELECT * FROM `{quoted}` LIMIT 0")[0])
        self.planning.check_privileges(ctx, cached)
        return cached.plan.columns or []

    def begin_session(self, ctx: SessionContext) -> None:
        """Give a client's new session its variables and roles. Raises 3032 in offline mode."""
        self._apply_defaults(ctx)
        check_online(self.services, ctx)

    def _apply_defaults(self, ctx: SessionContext) -> None:
        self.services.variables.begin_session(ctx)
        if limit := read_controls(ctx.user).max_user_connections:
            ctx.set_variables({"max_user_connections": limit})
        activate_default_roles(ctx, self.services)

    async def close_session(self, ctx: SessionContext) -> None:
        try:
            await xa.leave(self.engine, ctx)
        finally:
            table_locks.end_session(self.engine, ctx)
            ctx.temporary.clear()
            # These refer back to the session. Break the cycles so that it is freed immediately.
            ctx.diagnostics = ctx.lock_owner = None
            ctx.on_kill.clear()

    async def reset_session(self, ctx: SessionContext) -> None:
        await xa.leave(self.engine, ctx)
        table_locks.end_session(self.engine, ctx)
        ctx.temporary.clear()
        ctx.replace_variables({})
        ctx.user_variables.clear()
        ctx.prepared_sql.clear()
        ctx.warnings.clear()
        ctx.autocommit = True
        self._apply_defaults(ctx)
        ctx.last_insert_id = ctx.found_rows = 0
        ctx.next_isolation = ctx.next_read_only = None

    def status_flags(self, ctx: SessionContext) -> int:
        flags = verbs.settings_flags(ctx)
        if ctx.transaction is not None:
            flags |= verbs.transaction_flags(ctx.transaction)
        return flags

    def find_account(self, user: str, host: str) -> User | None:
        if self._catalog is self.engine.catalog and (user, host) in self._accounts:
            return self._accounts[user, host]
        self._expire_lookups()
        found = find_account(self._catalog, user, host)
        # Unknown names are cached too, so that the time doesn't reveal which accounts exist.
        if len(user) <= _MAX_CACHED_NAME_CHARS:
            self._accounts[user, host] = found
        return found

    def native_share(self) -> float:
        """Return the fraction of accounts with a password that use mysql_native_password."""
        catalog = self.engine.catalog
        if self._native_share[0] != catalog.version:
            plugins = [user.plugin for user in catalog.users.values() if user.auth_string]
            self._native_share = catalog.version, plugins.count(NATIVE) / max(len(plugins), 1)
        return self._native_share[1]

    def session_variable(self, ctx: SessionContext, name: str) -> Value:
        return self.services.variables.get(name, ctx)

    def get_max_connections(self) -> int:
        return self.services.variables.max_connections

    def is_administrator(self, user: User) -> bool:
        return privileges.has_privilege(
            self.engine.catalog, frozenset(((user.user, user.host),)), "CONNECTION_ADMIN", "", ""
        )
