"""The memory budget that all plan and statement caches of an instance share, with generational eviction."""

from __future__ import annotations

import gc
import sys
import types
from collections.abc import Callable, Collection, Hashable
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Generic, Protocol, TypeVar

from aurora_mysql.catalog.model import Catalog, Column, ColumnType, ForeignKey, Table, View
from aurora_mysql.catalog.stored_programs import Routine, Trigger
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.compiler.duckdb_query import DeferredQuery
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.required_privileges import ContextPrivileges
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.registry import Function
from aurora_mysql.sql.parse.column_names import ColumnNameTemplates, Spelling
from aurora_mysql.sql.parse.trees import Node, detach_node
from aurora_mysql.sql.plan.indexes import TableIndex

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")

#: Overhead of one entry: its key tuples and dictionary slot.
ENTRY_BYTES = 500
#: Types that plans reference but do not own.
_SHARED = (
    type,
    types.ModuleType,
    types.BuiltinFunctionType,
    Engine,
    InstanceServices,
    Table,
    View,
    Routine,
    Trigger,
    ForeignKey,
    Column,
    ColumnType,
    TableIndex,
    Function,
    Catalog,
    SessionContext,
    SessionSettings,
)
_LEAVES = frozenset((str, int, bool, types.NoneType))
#: Measuring a plan stops after this many objects.
_MAX_OBJECTS = 500_000
#: An entry larger than 1/N of a generation is not cached, because it would evict many others.
_MAX_ENTRY_DIVISOR = 4


@dataclass(slots=True)
class CachedPlan:
    plan: Plan
    needs: tuple[ContextPrivileges, ...]
    #: The plan takes its literals with the sign and in the order of the text, so the text cache may hold it.
    follows_text: bool = False
    #: (user, host, active roles, catalog version) combinations that have passed the privilege check.
    allowed_for: set[tuple[str, str, tuple[tuple[str, str], ...], int]] = field(default_factory=set)
    headings: ColumnNameTemplates = field(default_factory=dict)
    #: See :class:`aurora_mysql.sql.context.plan.PlanContext` for these five.
    spelling: Spelling | None = None
    pinned_params: frozenset[int] = frozenset()
    sized_params: frozenset[int] = frozenset()
    numeric_placeholders: frozenset[int] = frozenset()
    repeatable_params: frozenset[int] = frozenset()
    #: The plan's size, and the budget generation that it was last charged to (:class:`CacheBudget`).
    size_bytes: int = 0
    generation: int = 0
    #: The plan reads a whole table or index. Only `log_queries_not_using_indexes` makes planners find that out.
    scans_table: bool = False
    hint_warnings: tuple[tuple[int, str], ...] = ()
    dependencies: Dependencies = field(default_factory=Dependencies)


class EvictableCache(Protocol):
    """A cache that evicts the entries that were not used in the last generation."""

    def rotate(self) -> None: ...


class CacheBudget:
    """Splits the budget between two generations. New and reused entries are charged to the current one. When it is
    full, a new generation starts and each cache evicts the entries that were unused since the last rotation."""

    def __init__(self, limit_bytes: int) -> None:
        self._generation_bytes = limit_bytes // 2
        self._caches: list[EvictableCache] = []
        self._generation = 1
        #: Size of the current generation.
        self.bytes = 0

    def register(self, cache: EvictableCache) -> None:
        self._caches.append(cache)

    def add(self, size_bytes: int, plans: Collection[CachedPlan] = ()) -> bool:
        """Charge an entry and its plans, which may be shared, to the current generation. Return False if too large."""
        total_bytes = size_bytes + sum([plan.size_bytes for plan in plans])
        new_bytes = size_bytes + sum([plan.size_bytes for plan in plans if plan.generation != self._generation])
        if total_bytes > self._generation_bytes // _MAX_ENTRY_DIVISOR:
            return False
        if self.bytes + new_bytes > self._generation_bytes:
            self._rotate()
            new_bytes = total_bytes
        for plan in plans:
            plan.generation = self._generation
        self.bytes += new_bytes
        return True

    def clear(self) -> None:
        """Evict all entries."""
        self._rotate()
        self._rotate()

    def _rotate(self) -> None:
        self._generation += 1
        self.bytes = 0
        for cache in self._caches:
            cache.rotate()


class GenerationalCache(Generic[K, V]):
    """A two-generation dictionary of recently used entries. `weigh` returns an entry's own size and its plans."""

    def __init__(self, memory: CacheBudget, weigh: Callable[[K, V], tuple[int, Collection[CachedPlan]]]) -> None:
        self._memory = memory
        self._weigh = weigh
        self._new: dict[K, V] = {}
        self._old: dict[K, V] = {}
        memory.register(self)

    def __len__(self) -> int:
        return len(self._new) + len(self._old)

    def get(self, key: K) -> V | None:
        value = self._new.get(key)
        if value is None and self._old:
            value = self._old.get(key)
            if value is not None:
                self.put(key, value)
        return value

    def put(self, key: K, value: V) -> None:
        """Insert `value`, or charge it again if it is already present and has grown."""
        fits = self._memory.add(*self._weigh(key, value))
        self._old.pop(key, None)
        if fits:
            self._new[key] = value
        else:
            self._new.pop(key, None)

    def rotate(self) -> None:
        self._old, self._new = self._new, {}

    def remove(self, key: K) -> None:
        self._new.pop(key, None)
        self._old.pop(key, None)


def detach_and_measure(plan: object, pinned: Collection[int], services: InstanceServices) -> int:
    """Prepare a plan for caching and return its size in bytes.

    Syntax tree nodes in the plan are detached from their parents, and their literals are cleared unless they are in
    `pinned`. The members of `services` are skipped: they lead to the whole instance, including other plans' literals.
    """
    seen = {id(plan), *map(id, vars(services).values())}
    level, size_bytes = gc.get_referents(plan), 0
    while level and len(seen) < _MAX_OBJECTS:
        found = dict(zip(map(id, level), level, strict=True))
        new, owners = found.keys() - seen, list[object]()
        seen |= new
        for obj in map(found.__getitem__, new):
            kind = obj.__class__
            if kind in _LEAVES:
                size_bytes += obj.__sizeof__()  # This is much faster than sys.getsizeof.
            elif kind is DeferredQuery:
                size_bytes += obj.size_bytes
            elif not _is_shared(kind):
                size_bytes += sys.getsizeof(obj)
                if isinstance(obj, Node):
                    detach_node(obj, pinned)
                owners.append(obj.__closure__ if kind is types.FunctionType else obj)
        level = gc.get_referents(*filter(gc.is_tracked, owners))
    return size_bytes


@lru_cache(1024)
def _is_shared(kind: type) -> bool:
    return issubclass(kind, _SHARED)
