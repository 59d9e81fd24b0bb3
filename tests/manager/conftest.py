"""Fixtures for the tests of the manager. All files share one manager, so each uses resource names of its own."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.support.manager import ManagerProcess


@pytest.fixture(scope="package")
def manager(tmp_path_factory):
    with closing(ManagerProcess(tmp_path_factory.mktemp("manager"))) as manager:
        yield manager.start()
        manager.assert_clean_log()


@pytest.fixture(scope="package")
def shared_cluster(manager):
    """Return the description of the cluster "shared", with a writer and a reader. Tests undo what they change."""
    return manager.create_cluster("shared", instances=2, DatabaseName="shop")
