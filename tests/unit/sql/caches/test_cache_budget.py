"""Test that the plan cache and the text cache stay within their memory budget."""

from __future__ import annotations

from typing import cast

from aurora_mysql.sql.caches.cache_budget import CacheBudget, CachedPlan
from aurora_mysql.sql.caches.plan_cache import PlanCache
from aurora_mysql.sql.caches.text_cache import KnownStatement, KnownStatements
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.statement_record import StatementShape

SHAPE = StatementShape("SELECT")
LIMIT_BYTES = 1 << 20


def plan(size_bytes: int = 10_000) -> CachedPlan:
    return CachedPlan(cast(Plan, object()), frozenset(), size_bytes=size_bytes)


def cached_bytes(plans: PlanCache, known: KnownStatements) -> int:
    """Return the total size of the plans in both caches."""
    items = [*plans._entries.items.values(), *known._plans.items.values()]
    found = {id(one): one for item in items for one in item.list_parts()}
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
    assert cached_bytes(plans, known) > LIMIT_BYTES * 0.6
    assert plans.get(("SELECT 1",), ()) is None


def test_each_plan_variant_counts_toward_budget() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans, known = PlanCache(memory), KnownStatements(memory)
    for shape in range(10):
        for value in range(64):
            plans.put((f"SELECT {shape}, ?",), [value], {0}, plan())
            assert cached_bytes(plans, known) <= LIMIT_BYTES


def test_a_plan_is_charged_once_and_only_while_it_is_cached() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans, known = PlanCache(memory), KnownStatements(memory)
    for _ in range(5):
        newest = plan(50_000)
        plans.put(("a",), (), set(), newest)
        known.learn(("a",), 1, KnownStatement(newest, "SELECT", "Com_select", shape=SHAPE), ())
        assert 50_000 < memory.bytes < 56_000
    newest.dependencies.expire()
    assert plans.get(("a",), ()) is None and known.get(("a",), 1) is None
    assert memory.bytes == 0


def test_plans_in_use_can_fill_the_budget() -> None:
    memory = CacheBudget(LIMIT_BYTES)
    plans = PlanCache(memory)
    for number in [*range(80)] * 3:
        if plans.get((number,), ()) is None:
            plans.put((number,), (), set(), plan())
    assert plans.misses == 80 and memory.bytes > 0.95 * LIMIT_BYTES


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
