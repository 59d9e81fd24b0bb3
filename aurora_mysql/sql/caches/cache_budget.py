"""The memory budget that all plan and statement caches of an instance share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Protocol

from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.caches.shared_values import SharedValues
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.required_privileges import ContextPrivileges
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.parse.column_names import ColumnNameTemplates, Spelling
from aurora_mysql.sql.type_rules.literals import VariableTypes

#: The overhead of one entry: its object, and its slots in a cache and in the budget.
ENTRY_BYTES = 600
#: The trial queue can always have this part of the budget, and no entry may be larger.
_TRIAL_DIVISOR = 8
#: While the budget has room, the trial queue may have this size even if that part is smaller.
_SMALL_TRIAL_BYTES = 64 << 20
#: This bounds the time of one eviction if nearly all entries are in use.
_MAX_KEPT_AT_ONCE = 1000
_BYTES_PER_EVICTED_KEY = 8192
_UNCOLLECTED_DIVISOR = 64
#: Executions add lazy parts to a plan, so it is measured again at this use, and then at growing intervals.
_FIRST_MEASURED_USE = 4
#: Measuring a larger plan would delay the event loop.
_MAX_REMEASURED_BYTES = 1 << 20


@dataclass(slots=True)
class CachedPlan:
    plan: Plan
    needs: tuple[ContextPrivileges, ...]
    #: The plan takes its literals with the sign and in the order of the text, so the text cache may hold it.
    follows_text: bool = False
    #: (user, host, active roles, catalog version) combinations that have passed the privilege check.
    allowed_for: set[tuple[str, str, tuple[tuple[str, str], ...], int]] = field(default_factory=set)
    headings: ColumnNameTemplates = field(default_factory=dict)
    #: See :class:`aurora_mysql.sql.context.plan.PlanContext` for these four.
    spelling: Spelling | None = None
    pinned_params: frozenset[int] = frozenset()
    sized_params: frozenset[int] = frozenset()
    numeric_placeholders: frozenset[int] = frozenset()
    #: The `repeated_params` of a sample, without the `unread_params`.
    looped_params: frozenset[int] = frozenset()
    #: The plan serves only these types of user variables, which is why it is not `cacheable` without them.
    variable_types: VariableTypes = ()
    size_bytes: int = 0
    #: The plan reads a whole table or index. Only `log_queries_not_using_indexes` makes planners find that out.
    scans_table: bool = False
    hint_warnings: tuple[tuple[int, str], ...] = ()
    dependencies: Dependencies = field(default_factory=Dependencies)
    #: Python has not used the plan since the core got a statement for it.
    is_superseded: bool = False
    #: Set if the plan may grow, which only those of the plan cache do.
    services: InstanceServices | None = None
    use_count: int = 0
    next_measured_use: int = _FIRST_MEASURED_USE

    @property
    def fits_text_cache(self) -> bool:
        return (self.plan.cacheable or bool(self.variable_types)) and self.follows_text

    def note_use(self, memory: CacheBudget) -> None:
        self.is_superseded = False
        self.use_count += 1
        if self.use_count == self.next_measured_use and self.services and self.size_bytes < _MAX_REMEASURED_BYTES:
            self.next_measured_use *= 4
            self.size_bytes = measure(self, self.services)
            memory.update(self)


class Part(Protocol):
    """Something that several entries may keep alive, such as a plan. The budget counts it once."""

    @property
    def size_bytes(self) -> int: ...


class Entry(ABC):
    """An entry of any cache. `size_bytes` excludes its parts, and must not change while the budget has the entry."""

    __slots__ = ("is_used", "size_bytes")

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self.is_used = False

    @abstractmethod
    def list_parts(self) -> Iterable[Part]: ...

    @abstractmethod
    def discard(self) -> None:
        """Remove the entry from its cache, because the budget has evicted it."""

    def take_use(self) -> bool:
        """Return True if the entry has been used since the last call."""
        was_used = self.is_used
        self.is_used = False
        return was_used


class _Total:
    """The memory of a set of entries with their parts."""

    def __init__(self) -> None:
        self.bytes = 0
        #: The number of entries with each part, and the size at which the part was counted, by its id.
        self._parts: dict[int, tuple[int, int]] = {}

    def count(self, size_bytes: int, parts: Iterable[Part], step: int) -> None:
        """Add an entry if `step` is 1, or subtract it if `step` is -1. With 0, only update the sizes of `parts`."""
        self.bytes += step * size_bytes
        for part in parts:
            holders, counted_bytes = self._parts.pop(id(part), (0, 0))
            self.bytes -= counted_bytes
            if holders + step:
                self._parts[id(part)] = holders + step, part.size_bytes
                self.bytes += part.size_bytes


class CacheBudget:
    """Evicts entries one at a time, with the S3-FIFO policy. It belongs to the event loop.

    A new plan waits in the trial queue, and moves to the main queue only if it is used again. Most plans are not,
    because the core runs their statements. The main queue evicts the entries that were unused for a whole pass.

    `collect` is called after some evictions, to free what still refers to the evicted entries.
    """

    def __init__(self, limit_bytes: int, collect: Callable[[], None] | None = None) -> None:
        self._limit_bytes = limit_bytes
        self._collect = collect
        self._uncollected_bytes = 0
        self._min_trial_bytes = limit_bytes // _TRIAL_DIVISOR
        self.max_entry_bytes = self._min_trial_bytes
        self._max_trial_bytes = max(self._min_trial_bytes, min(limit_bytes, _SMALL_TRIAL_BYTES))
        self._trial: OrderedDict[Entry, tuple[Part, ...]] = OrderedDict()
        self._main: OrderedDict[Entry, tuple[Part, ...]] = OrderedDict()
        self._total = _Total()
        self._main_total = _Total()
        #: The hashes of the keys that were evicted last.
        self._evicted_keys: OrderedDict[int, None] = OrderedDict()
        self.shared = SharedValues()

    @property
    def bytes(self) -> int:
        return self._total.bytes

    @property
    def has_room(self) -> bool:
        """True while a few more entries would evict nothing from the main queue."""
        return self._main_total.bytes < self._limit_bytes - 2 * self._min_trial_bytes

    @property
    def is_crowded(self) -> bool:
        """True if a new plan may be evicted before its statement runs again."""
        return self._trial_bytes > self._max_trial_bytes // 4 or not self.has_room

    @property
    def _trial_bytes(self) -> int:
        return self._total.bytes - self._main_total.bytes

    def add(self, entry: Entry, *, on_trial: bool = False) -> None:
        """Charge an entry that its cache has just stored, and evict others to make room. Discard a huge one."""
        parts = tuple(entry.list_parts())
        if entry.size_bytes + sum(map(attrgetter("size_bytes"), parts)) > self.max_entry_bytes:
            entry.discard()
            return
        self._append(entry, parts, on_trial=on_trial)
        self._make_room(entry)

    def release(self, entry: Entry) -> None:
        """Stop charging an entry that its cache has removed or replaced."""
        if (parts := self._main.pop(entry, None)) is not None:
            self._main_total.count(entry.size_bytes, parts, -1)
        else:
            parts = self._trial.pop(entry)
        self._total.count(entry.size_bytes, parts, -1)

    def update(self, part: Part) -> None:
        """Charge the new size of a part."""
        self._total.count(0, (part,), 0)
        self._main_total.count(0, (part,), 0)
        self._make_room(None)

    def clear(self) -> None:
        """Evict all entries."""
        for entry in [*self._trial, *self._main]:
            self.release(entry)
            entry.discard()
        self._evicted_keys.clear()

    def note_eviction(self, key: Hashable) -> None:
        self._evicted_keys[hash(key)] = None
        if len(self._evicted_keys) > self._limit_bytes // _BYTES_PER_EVICTED_KEY:
            self._evicted_keys.popitem(last=False)

    def was_evicted(self, key: Hashable) -> bool:
        return hash(key) in self._evicted_keys

    def _append(self, entry: Entry, parts: tuple[Part, ...], *, on_trial: bool) -> None:
        (self._trial if on_trial else self._main)[entry] = parts
        self._total.count(entry.size_bytes, parts, 1)
        self._main_total.count(entry.size_bytes, parts, 0 if on_trial else 1)

    def _make_room(self, newest: Entry | None) -> None:
        kept_count = 0
        while self._total.bytes > self._limit_bytes or self._trial_bytes > self._max_trial_bytes:
            queue = self._trial if self._trial_bytes > self._min_trial_bytes else self._main
            entry = next(iter(queue))
            self.release(entry)
            if entry is newest or (entry.take_use() and kept_count < _MAX_KEPT_AT_ONCE):
                self._append(entry, tuple(entry.list_parts()), on_trial=False)
                kept_count += 1
            else:
                entry.discard()
                self._uncollected_bytes += entry.size_bytes
        if self._collect is not None and self._uncollected_bytes > self._limit_bytes // _UNCOLLECTED_DIVISOR:
            self._uncollected_bytes = 0
            self._collect()


class _Item[K: Hashable, V](Entry):
    __slots__ = ("_cache", "_key", "value")

    def __init__(self, cache: BudgetedCache[K, V], key: K, value: V, size_bytes: int) -> None:
        super().__init__(size_bytes)
        self._cache = cache
        self._key = key
        self.value = value

    def list_parts(self) -> Iterable[Part]:
        return self._cache.list_parts(self.value)

    def discard(self) -> None:
        del self._cache.items[self._key]
        self._cache.memory.note_eviction(self._key)

    def take_use(self) -> bool:
        are_needed = [not (isinstance(part, CachedPlan) and part.is_superseded) for part in self.list_parts()]
        # The last variant of a plan is the newest. Earlier ones may only have described a prepared statement.
        return super().take_use() and all(are_needed[-1:])


class BudgetedCache[K: Hashable, V]:
    """A dictionary whose entries a budget evicts. `list_parts` returns the parts of a value."""

    def __init__(self, memory: CacheBudget, list_parts: Callable[[V], Iterable[Part]]) -> None:
        self.memory = memory
        self.list_parts = list_parts
        self.items: dict[K, _Item[K, V]] = {}

    def get(self, key: K) -> V | None:
        if (item := self.items.get(key)) is None:
            return None
        item.is_used = True
        return item.value

    def put(self, key: K, value: V, size_bytes: int) -> None:
        """Insert or replace a value, which takes `size_bytes` with its key but without its parts."""
        item = _Item(self, key, value, ENTRY_BYTES + size_bytes)
        if (replaced := self.items.pop(key, None)) is not None:
            self.memory.release(replaced)
        item.is_used = replaced is not None or self.memory.was_evicted(key)
        self.items[key] = item
        self.memory.add(item, on_trial=True)

    def remove(self, key: K) -> None:
        if (item := self.items.pop(key, None)) is not None:
            self.memory.release(item)
