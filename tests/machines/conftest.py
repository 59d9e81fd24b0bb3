from __future__ import annotations

import pytest

from tests.support.machines.network import lacking


@pytest.fixture(scope="session", autouse=True)
def hosts() -> None:
    if reason := lacking():
        pytest.skip(f"machines are network namespaces, which {reason}")
