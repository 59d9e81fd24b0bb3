"""Test the caching of plans that depend on the number of digits in an integer literal."""

from __future__ import annotations

from decimal import Decimal
from typing import Any, cast

from aurora_mysql.sql.caches.cache_budget import CacheBudget, CachedPlan
from aurora_mysql.sql.caches.plan_cache import PlanCache
from aurora_mysql.sql.context.plan import Plan


def plan() -> CachedPlan:
    return CachedPlan(cast(Plan, object()), frozenset())


def test_plan_is_chosen_by_literal_digit_count() -> None:
    plans, one, two = PlanCache(CacheBudget(1 << 20)), plan(), plan()
    key: tuple[Any, ...] = ("SELECT price * ?",)
    plans.put(key, [7], set(), one, {0})
    plans.put(key, [42], set(), two, {0})
    assert plans.get(key, [9]) is one
    assert plans.get(key, [-9]) is one
    assert plans.get(key, [10]) is two
    assert plans.get(key, [100]) is None


def test_pinned_literal_ignores_digit_count() -> None:
    plans, one = PlanCache(CacheBudget(1 << 20)), plan()
    key: tuple[Any, ...] = ("SELECT price * ? FROM t LIMIT ?",)
    plans.put(key, [7, 1], {1}, one, {0, 1})
    assert plans.get(key, [8, 1]) is one
    assert plans.get(key, [8, 2]) is None
    assert plans.get(key, [88, 1]) is None


def test_earlier_plan_is_dropped_when_digit_count_matters() -> None:
    plans, one, two = PlanCache(CacheBudget(1 << 20)), plan(), plan()
    key: tuple[Any, ...] = ("SELECT price * ?",)
    plans.put(key, [7], set(), one)
    plans.put(key, [42], set(), two, {0})
    assert plans.get(key, [7]) is None
    assert plans.get(key, [41]) is two


def test_pinned_decimals_differ_by_scale() -> None:
    """1.50 has two decimals and 1.5 one, though they are equal."""
    plans, one, two = PlanCache(CacheBudget(1 << 20)), plan(), plan()
    key: tuple[Any, ...] = ("SELECT ?",)
    plans.put(key, [Decimal("1.50")], {0}, one)
    assert plans.get(key, [Decimal("1.5")]) is None
    plans.put(key, [Decimal("1.5")], {0}, two)
    assert plans.get(key, [Decimal("1.50")]) is one
    assert plans.get(key, [Decimal("1.5")]) is two
    plans.put(key, [0.0], {0}, one)
    assert plans.get(key, [-0.0]) is None
