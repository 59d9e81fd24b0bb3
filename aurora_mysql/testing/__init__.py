"""Temporary clusters for an application's tests. See docs/develop/testing.md.

This package controls a cluster only through the command line and SQL. The pytest fixtures are in
:mod:`aurora_mysql.testing.pytest_plugin`, which is the only module that imports pytest.
"""

from aurora_mysql.testing.cluster import TemporaryCluster
from aurora_mysql.testing.endpoint import Endpoint
from aurora_mysql.testing.process import ClusterError

__all__ = ["ClusterError", "Endpoint", "TemporaryCluster"]
