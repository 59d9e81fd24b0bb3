"""Test that the plan cache and the text cache stay within their memory budget."""

from __future__ import annotations

from typing import Any, cast

from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.statement_record import StatementShape
from aurora_mysql.sql.executor.caches.cache_budget import CacheBudget, CachedPlan
from aurora_mysql.sql.executor.caches.plan_cache import PlanCache
from aurora_mysql.sql.executor.caches.text_cache import KnownStatement, KnownStatements

SHAPE = StatementShape("SELECT")
LIMIT_BYTES = 1 << 20


def plan(size_bytes: int = 10_000) -> CachedPlan:
    return CachedPlan(cast(Plan, object()), frozenset(), size_bytes=size_bytes)


def cached_bytes(plans: PlanCache, known: KnownStatements) -> int:
    """Return the total size of the plans in both caches."""
    halves: list[dict[Any, Any]] = [plans._entries._new, plans._entries._old]
    found = {id(one): one for half in halves for shape in half.values() for one in shape.plans.values()}
    for half in (known._plans._new, known._plans._old):
        found |= {id(one.found): one.found for one in half.values() if one.found is not None}
    return sum(one.size_bytes for one in found.values())


def test_unique_statements_stay_within_budget_and_keep_hot_plans() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans, known = PlanCache(memory), KnownStatements(memory)
    hot, warm = plan(), plan()
    plans.put(("hot",), (), set(), hot)
    known.learn(("warm",), 1, KnownStatement(warm, "SELECT", "Com_select", shape=SHAPE), ())
    for number in range(1000):
        new = plan()
        plans.put((f"SELECT {number}",), (), set(), new)
        known.learn((f"SELECT {number}",), 1, KnownStatement(new, "SELECT", "Com_select", shape=SHAPE), ())
        assert plans.get(("hot",), ()) is hot
        found = known.get(("warm",), 1)
        assert found is not None and found.found is warm
        assert cached_bytes(plans, known) <= LIMIT_BYTES
    assert cached_bytes(plans, known) > LIMIT_BYTES / 3
    assert plans.get(("SELECT 1",), ()) is None


def test_each_plan_variant_counts_toward_budget() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans, known = PlanCache(memory), KnownStatements(memory)
    for shape in range(10):
        for value in range(64):
            plans.put((f"SELECT {shape}, ?",), [value], {0}, plan())
            assert cached_bytes(plans, known) <= LIMIT_BYTES


def test_oversized_plan_is_not_cached() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans, hot = PlanCache(memory), plan()
    plans.put(("hot",), (), set(), hot)
    plans.put(("wide",), (), set(), plan(LIMIT_BYTES))
    assert plans.get(("wide",), ()) is None
    assert plans.get(("hot",), ()) is hot


def test_lookup_evicts_an_outdated_plan() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans, known = PlanCache(memory), KnownStatements(memory)
    mine, others = plan(), plan()
    for number, (table, found) in enumerate((("Mine", mine), ("others", others))):
        plans.put((f"SELECT * FROM {table}",), (), set(), found)
        known.learn(
            (f"SELECT * FROM {table} WHERE id = ", "i", ""),
            number,
            KnownStatement(found, "SELECT", "x", shape=SHAPE),
            (),
        )
    mine.dependencies.expire()
    assert plans.get(("SELECT * FROM Mine",), ()) is None
    assert known.get(("SELECT * FROM Mine WHERE id = ", "i", ""), 0) is None
    assert plans.get(("SELECT * FROM others",), ()) is others
    assert known.get(("SELECT * FROM others WHERE id = ", "i", ""), 1) is not None
    assert cached_bytes(plans, known) == others.size_bytes
    memory.clear()
    assert not cached_bytes(plans, known)
