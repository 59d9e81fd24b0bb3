"""Memoization with a memory bound, for pure functions whose arguments come from clients."""

from __future__ import annotations

from collections.abc import Callable, Sized
from functools import lru_cache, wraps
from typing import Any, cast


def bounded_cache[Function: Callable[..., Any]](
    *, calls: int, items: int, count_items: Callable[[Any], int] = lambda _: 0
) -> Callable[[Function], Function]:
    """Return an `lru_cache` of `calls` entries that is cleared when its arguments' total length exceeds `items`.

    `count_items` returns what a result adds to that total, if it may be much larger than its arguments.
    """

    def decorate(function: Function) -> Function:
        total = 0

        @lru_cache(calls)
        @wraps(function)
        def call(*arguments: Any) -> Any:
            nonlocal total
            result = function(*arguments)
            size = count_items(result) + sum([len(argument) for argument in arguments if isinstance(argument, Sized)])
            total += size
            if total > items:
                call.cache_clear()
                total = size
            return result

        return cast("Function", call)

    return decorate


def identity_cache[Key, Value](*, entries: int) -> Callable[[Callable[[Key], Value]], Callable[[Key], Value]]:
    """Return a cache for a function of one immutable object that is expensive to hash. It is cleared when full."""

    def decorate(function: Callable[[Key], Value]) -> Callable[[Key], Value]:
        results: dict[int, tuple[Key, Value]] = {}  # Keeping the object prevents the reuse of its id.

        @wraps(function)
        def call(key: Key) -> Value:
            entry = results.get(id(key))
            if entry is None:
                if len(results) >= entries:
                    results.clear()
                entry = results[id(key)] = key, function(key)
            return entry[1]

        return call

    return decorate


def attribute_cache[Key, Value](function: Callable[[Key], Value]) -> Callable[[Key], Value]:
    """Cache a function of one immutable object in that object, as `cached_property` does for a method."""
    name = f"{function.__module__}.{function.__qualname__}"

    @wraps(function)
    def call(key: Key) -> Value:
        results: dict[str, Value] = key.__dict__
        if name not in results:
            results[name] = function(key)
        return results[name]

    return call
