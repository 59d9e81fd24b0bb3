"""Decides whether a compiled statement or an answer to PREPARE may still be used after the catalog has changed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.caches.cache_budget import CachedPlan
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.required_privileges import ContextPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.routines.compiled import Link


class Requirements(NamedTuple):
    """Records what a statement depends on. It keeps the stored programs alive, but not the plan."""

    dependencies: Dependencies | None
    needs: Sequence[ContextPrivileges]
    links: Sequence[Link] = ()

    @classmethod
    def from_plan(cls, cached: CachedPlan | None, links: Sequence[Link]) -> Requirements:
        """Return the requirements of a statement. Transaction control and CALL have no plan."""
        return cls(None, (), links) if cached is None else cls(cached.dependencies, cached.needs, links)

    def are_met(self, engine: Engine, ctx: SessionContext, *, has_same_accounts: bool) -> bool:
        """Return True if nothing that the statement uses has changed, and the session may still run it."""
        if self.dependencies is not None and not self.dependencies.is_current():
            return False
        programs = [link.program for link in self.links]
        if not all(one.is_on_writer == engine.is_writer and one.dependencies.is_current() for one in programs):
            return False
        if has_same_accounts:
            return True
        try:
            check_required(engine.catalog, ctx, self.needs)
        except MySQLError:
            return False  # the executor reports the error
        return True
