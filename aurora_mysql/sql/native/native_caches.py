"""Keeps the compiled statements of each kind of session: one account, database, set of settings and result format."""

from __future__ import annotations

from collections.abc import Hashable
from weakref import WeakValueDictionary

from aurora_mysql.sql.caches.text_cache import KnownStatements
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.native.command_output import ResultFormat
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.planning.statement_plans import Planning


class NativeCaches:
    """Belongs to the event loop. A cache lasts as long as a session uses it, or the budget has one of its entries."""

    def __init__(self, services: InstanceServices, planning: Planning, text_cache: KnownStatements) -> None:
        self._services, self._planning, self._text_cache = services, planning, text_cache
        self._caches: WeakValueDictionary[Hashable, NativeStatements] = WeakValueDictionary()
        self._catalog = services.engine.catalog
        self._catalog_changes = 0

    def clear(self) -> None:
        for cache in self._caches.values():
            cache.clear()

    def get_version(self) -> Hashable:
        """Return what :meth:`find` depends on apart from its arguments."""
        engine = self._services.engine
        self._catalog_changes += engine.catalog is not self._catalog
        self._catalog = engine.catalog
        values = engine.irregular_values.version
        return self._catalog_changes, self._services.variables.version, values, engine.is_writer

    def find(self, ctx: SessionContext, results: ResultFormat, *, reads_lock: bool) -> NativeStatements:
        """Return the statements for the session as it is now, but in a transaction whose plain queries lock or not."""
        environment = self._planning.environment(ctx, reads_lock=reads_lock)
        key = (environment, ctx.user.user, ctx.user.host, ctx.roles, results)
        older = self._caches.get(key)
        if older is not None and older.is_current:
            return older
        cache = NativeStatements(self._services, self._planning, self._text_cache, environment, results)
        if older is not None:
            cache.inherit(ctx, older)
        self._caches[key] = cache
        return cache
