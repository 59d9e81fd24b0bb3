"""Keeps the compiled statements of each kind of session: one account, database, set of settings and result format."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.caches.text_cache import KnownStatements
from aurora_mysql.sql.executor.native_statements import NativeStatements, ResultFormat
from aurora_mysql.sql.executor.planning import Planning
from aurora_mysql.sql.statements.transactions import statements

_MAX_CACHES = 256
#: The isolation levels whose plain reads see committed rows and lock none.
_PLAIN_LEVELS = ("REPEATABLE-READ", "READ-COMMITTED")


class NativeCaches:
    """Belongs to the event loop, and is a part of the plan caches' budget."""

    def __init__(self, services: InstanceServices, planning: Planning, text_cache: KnownStatements) -> None:
        self._services, self._planning, self._text_cache = services, planning, text_cache
        planning.memory.register(self)
        self._caches: dict[Hashable, NativeStatements] = {}

    def rotate(self) -> None:
        """Drop all entries when the cache budget starts a new generation. Hot ones are cheap to rebuild."""
        for cache in self._caches.values():
            cache.clear()

    def evict(self, words: Sequence[str]) -> None:
        """Do nothing, because a cache of an older catalog is replaced when a session asks for it."""

    def find(self, ctx: SessionContext, results: ResultFormat) -> NativeStatements | None:
        """Return the statements for the session as it is now, or None if the core can't serve it."""
        transaction = ctx.transaction
        if (
            ctx.table_locks
            or ctx.temporary.tables
            or ctx.programs
            or ctx.xa is not None
            or ctx.next_isolation is not None
            or ctx.next_read_only is not None
            or statements.isolation_of(self._services, ctx) not in _PLAIN_LEVELS
            or (transaction is not None and transaction.isolation not in _PLAIN_LEVELS)
        ):
            return None
        environment = self._planning.environment(ctx)
        key = (environment, ctx.user.user, ctx.user.host, ctx.roles, results)
        cache = self._caches.get(key)
        if cache is None or not cache.is_current:
            cache = NativeStatements(self._services, self._planning, self._text_cache, environment, results)
            self._replace(key, cache, ctx)
        return cache

    def _replace(self, key: Hashable, cache: NativeStatements, ctx: SessionContext) -> None:
        """Add a cache, with the compiled statements of its predecessor that a change of the catalog has left valid."""
        if (older := self._caches.pop(key, None)) is not None:
            if older.has_current_variables:
                cache.inherit(ctx, older)
            older.clear()
        # An outdated cache stays only for its compiled statements, until a session of its kind returns.
        stale = {kind: other for kind, other in self._caches.items() if not other.is_current}
        gone = [kind for kind, other in stale.items() if not (other.has_current_variables and other.compiled)]
        if len(self._caches) - len(gone) >= _MAX_CACHES:
            gone = list(stale or self._caches)
        for kind in gone:
            self._caches.pop(kind).clear()
        self._caches[key] = cache
