"""Cache plans by statement fingerprint."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field

from aurora_mysql.sql.caches.cache_budget import BudgetedCache, CacheBudget, CachedPlan
from aurora_mysql.sql.context.dependencies import TemporaryNames
from aurora_mysql.sql.parse.fingerprint import make_variant_key
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Value

#: The most plans with one key.
_MAX_VARIANTS = 64
#: The most plans that differ only in the spelling of their result columns' names.
_MAX_SPELLINGS = 8
#: The memory of a `CachedPlan` itself, with its sets and its key.
_VARIANT_BYTES = 2000
#: A statement's text without its literals, followed by the session's state that its plan depends on.
PlanKey = tuple[Hashable, ...]


@dataclass(slots=True)
class _Variants:
    pinned: tuple[int, ...] = ()
    sized: tuple[int, ...] = ()
    plans: dict[tuple[Hashable, int], CachedPlan] = field(default_factory=dict)


class PlanCache:
    """Maps a key, which has a statement without its literals, to the variants of the plan. A variant is
    selected by the values of the pinned parameters, the sizes of the sized ones, and the spelling of names."""

    def __init__(self, memory: CacheBudget) -> None:
        self._entries: BudgetedCache[PlanKey, _Variants] = BudgetedCache(memory, lambda entry: entry.plans.values())
        self.misses = 0

    def get(
        self,
        key: PlanKey,
        params: Sequence[Value],
        statement: Statement | None = None,
        temporary: TemporaryNames | None = None,
    ) -> CachedPlan | None:
        """Return the current plan for `params` in a session with these `temporary` tables.

        One that depends on its spelling is found only with a matching `statement`.
        """
        entry = self._entries.get(key)
        if entry is not None:
            variant, slot = make_variant_key(entry.pinned, entry.sized, params), 0
            while (cached := entry.plans.get((variant, slot))) is not None:
                if not cached.dependencies.is_current():
                    self._remove_outdated(key, entry)
                    break
                is_shadowed = temporary and not cached.dependencies.matches_temporary(temporary)
                has_spelling = cached.spelling is None or (statement is not None and cached.spelling.matches(statement))
                if has_spelling and not is_shadowed:
                    cached.note_use(self._entries.memory)
                    return cached
                slot += 1
        self.misses += 1
        return None

    def _remove_outdated(self, key: PlanKey, entry: _Variants) -> None:
        entry.plans = {variant: plan for variant, plan in entry.plans.items() if plan.dependencies.is_current()}
        if entry.plans:
            self._store(key, entry)
        else:
            self._entries.remove(key)  # the next plan may depend on fewer literals

    def put(
        self,
        key: PlanKey,
        params: Sequence[Value],
        pinned: set[int],
        plan: CachedPlan,
        sized: Collection[int] = (),
    ) -> None:
        entry = self._entries.get(key) or _Variants()
        all_pinned = tuple(sorted(pinned.union(entry.pinned)))
        all_sized = tuple(sorted({*sized, *entry.sized}.difference(all_pinned)))
        if (all_pinned, all_sized) != (entry.pinned, entry.sized):
            # The existing variants were stored under keys without these parameters.
            entry.pinned, entry.sized = all_pinned, all_sized
            entry.plans.clear()
        if len(entry.plans) >= _MAX_VARIANTS:
            entry.plans.pop(next(iter(entry.plans)))
        variant, slot = make_variant_key(entry.pinned, entry.sized, params), 0
        while slot < _MAX_SPELLINGS - 1 and entry.plans.get((variant, slot), plan).spelling != plan.spelling:
            slot += 1
        entry.plans[variant, slot] = plan
        self._store(key, entry)

    def _store(self, key: PlanKey, entry: _Variants) -> None:
        self._entries.put(key, entry, len(str(key[0])) + _VARIANT_BYTES * len(entry.plans))
