"""Enforce read_only, super_read_only and offline_mode.

A write is checked when it starts. The engine checks it again whenever it locks rows, changes the schema or commits, so
that a statement or transaction that began earlier can't slip through.
"""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.privileges import INTERNAL_USER, accounts_of, expand_roles, has_privilege
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext


class ServerModes:
    """Follows the three variables: it installs the engine's write guard, and disconnects clients."""

    def __init__(self, services: InstanceServices) -> None:
        self._services = services
        self._is_offline = self._stops_administrators = False
        #: The last account that was found exempt. A statement asks for each of its rows.
        self._exempt: tuple[object, ...] = ()

    def start(self) -> None:
        self._services.variables.watch(self._follow_variables)
        self._follow_variables()

    def _follow_variables(self) -> None:
        services, get = self._services, self._services.variables.global_value
        services.active_modes = tuple(filter(get, ("read_only", "super_read_only", "offline_mode")))
        self._stops_administrators = bool(get("super_read_only"))
        services.engine.set_write_guard(self._check_write if get("read_only") or self._stops_administrators else None)
        was_offline, self._is_offline = self._is_offline, bool(get("offline_mode"))
        if self._is_offline and not was_offline:
            for ctx in services.processes:
                if not _may_stay_connected(services.engine.catalog, ctx):
                    ctx.interrupt(whole_connection=True)

    def _check_write(self, ctx: ClientSession) -> None:
        # The exempt sessions are the server's own: replication, the binary log and the manager's actions.
        if not isinstance(ctx, SessionContext) or ctx.user is INTERNAL_USER or not ctx.connection_id:
            return
        if self._stops_administrators:
            raise mysql_error(ER.OPTION_PREVENTS_STATEMENT, "--super-read-only")
        catalog = self._services.engine.catalog
        identity = (ctx.user.user, ctx.user.host, ctx.roles, catalog.version, self._services.variables.version)
        if identity != self._exempt:
            if not has_privilege(catalog, accounts_of(catalog, ctx), "CONNECTION_ADMIN", "", ""):
                raise mysql_error(ER.OPTION_PREVENTS_STATEMENT, "--read-only")
            self._exempt = identity


def check_online(services: InstanceServices, ctx: SessionContext) -> None:
    """Raise 3032 if offline_mode keeps a new session out."""
    if services.logins.is_offline and not _may_stay_connected(services.engine.catalog, ctx):
        raise mysql_error(ER.SERVER_OFFLINE_MODE)


def _may_stay_connected(catalog: Catalog, ctx: SessionContext) -> bool:
    """Return True if the client has CONNECTION_ADMIN, by itself or through an active or default role."""
    if ctx.user is INTERNAL_USER:
        return True
    user = catalog.users.get(ctx.login_account)
    if user is None:
        return False
    # While a stored program runs, the active roles are those of its definer.
    accounts = frozenset((ctx.login_account,)) if ctx.call_stack.programs else accounts_of(catalog, ctx)
    return has_privilege(catalog, accounts | expand_roles(catalog, user.default_roles), "CONNECTION_ADMIN", "", "")
