"""End the engine that the tests of a file have shared."""

import pytest

from tests.support.shared_engine import close_shared_engine


@pytest.fixture(scope="module", autouse=True)
def end_shared_engine():
    yield
    close_shared_engine()
