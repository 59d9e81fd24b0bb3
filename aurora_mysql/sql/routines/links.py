"""Lets the core invoke the stored functions and triggers of a statement that runs on the event loop."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.core import _native
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.routines.compiled import Link, build_links, get_runner
from aurora_mysql.sql.routines.function import link_function
from aurora_mysql.sql.routines.triggers import TableTriggers


class StatementLinks:
    """Call :meth:`refresh` after Python has run one of the programs, which may have changed what they depend on.

    Python may compute a value again after the core has, so the core gets only the functions without effects.
    """

    def __init__(
        self, services: InstanceServices, functions: Iterable[FunctionSite], triggers: TableTriggers | None = None
    ) -> None:
        self._services, self._functions, self._triggers = services, [one for one in functions if one.is_pure], triggers
        self._state: object = None
        #: Keeps the programs in the cache.
        self._links: list[Link] = []

    def refresh(self, native: _native.Execution | _native.RowWriter, ctx: SessionContext) -> None:
        state = self._services.engine.catalog.version, ctx.variables, ctx.temporary.version
        if state == self._state:
            return
        try:
            links = [link_function(site, ctx) for site in self._functions]
            links += self._triggers.link(ctx, ("INSERT", "UPDATE", "DELETE")) if self._triggers else ()
        except MySQLError:
            links = []  # Python reports the error if the statement invokes that program.
        self._state, self._links = state, links
        native.link(build_links(links), get_runner(self._services).programs.describe_session(ctx))
