"""A pytest plugin: tests with the `exhaustive` mark run only with ``--exhaustive``.

The mark is for further seeds, variants and combinations. Every feature and every kind of fault needs a test without it.
`.ci/nightly` runs only the marked tests, so they must not depend on the effects of other tests.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

import pytest


def mark_seeds(seeds: Iterable[int], *, default: Collection[int]) -> list[Any]:
    """Return `seeds` as parameters of a test. Those that are not in `default` run only with ``--exhaustive``."""
    return mark_variants(seeds, default=default)


def mark_variants(variants: Iterable[Any], *, default: Collection[Any]) -> list[Any]:
    """Return `variants` as parameters, like :func:`mark_seeds`. A tuple has one value for each of several arguments."""
    variants = list(variants)
    assert all(one in variants for one in default), f"{default} has an unknown variant"
    return [
        pytest.param(
            *(one if isinstance(one, tuple) else [one]), marks=() if one in default else pytest.mark.exhaustive
        )
        for one in variants
    ]


def pytest_addoption(parser: pytest.Parser) -> None:
    text = "also run the further seeds of random tests, and every recorded case on every execution path"
    parser.addoption("--exhaustive", action="store_true", help=text)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "exhaustive: a further seed or combination, which runs only with --exhaustive")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("exhaustive"):
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("exhaustive")])
        items[:] = [item for item in items if not item.get_closest_marker("exhaustive")]
