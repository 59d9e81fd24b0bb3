"""Keeps the compiled statements of each kind of session: one account, database, set of settings and result format."""

from __future__ import annotations

from collections.abc import Hashable

from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.caches.text_cache import KnownStatements
from aurora_mysql.sql.executor.command_output import ResultFormat
from aurora_mysql.sql.executor.native_statements import NativeStatements
from aurora_mysql.sql.executor.planning import Planning

_MAX_CACHES = 512


class NativeCaches:
    """Belongs to the event loop, and is a part of the plan caches' budget."""

    def __init__(self, services: InstanceServices, planning: Planning, text_cache: KnownStatements) -> None:
        self._services, self._planning, self._text_cache = services, planning, text_cache
        planning.memory.register(self)
        self._caches: dict[Hashable, NativeStatements] = {}
        self._overflows = 0

    def rotate(self) -> None:
        """Drop all entries when the cache budget starts a new generation. Hot ones are cheap to rebuild."""
        for cache in self._caches.values():
            cache.clear()

    def get_version(self) -> Hashable:
        """Return what :meth:`find` depends on apart from its arguments. A cache keeps its catalog's id in use."""
        engine = self._services.engine
        values = engine.irregular_values.version
        return id(engine.catalog), self._services.variables.version, values, engine.is_writer, self._overflows

    def find(self, ctx: SessionContext, results: ResultFormat, *, reads_lock: bool) -> NativeStatements:
        """Return the statements for the session as it is now, but in a transaction whose plain queries lock or not."""
        environment = self._planning.environment(ctx, reads_lock=reads_lock)
        key = (environment, ctx.user.user, ctx.user.host, ctx.roles, results)
        cache = self._caches.get(key)
        if cache is None or not cache.is_current:
            cache = NativeStatements(self._services, self._planning, self._text_cache, environment, results)
            self._replace(key, cache, ctx)
        return cache

    def _replace(self, key: Hashable, cache: NativeStatements, ctx: SessionContext) -> None:
        """Add a cache, with the compiled statements of its predecessor that are still valid."""
        if (older := self._caches.pop(key, None)) is not None:
            cache.inherit(ctx, older)
            older.clear()
        # An outdated cache stays only for its compiled statements, until a session of its kind returns.
        stale = {kind: other for kind, other in self._caches.items() if not other.is_current}
        gone = [kind for kind, other in stale.items() if other.is_empty]
        if len(self._caches) - len(gone) >= _MAX_CACHES:
            gone = list(stale or self._caches)
            self._overflows += 1
        for kind in gone:
            self._caches.pop(kind).clear()
        self._caches[key] = cache
