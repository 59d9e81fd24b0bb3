"""Drive blue/green deployments through boto3, and write to a cluster while it switches over."""

from __future__ import annotations

import itertools
import threading
import time

import pymysql

from tests.support.cluster import wait_for

#: The cluster is read-only, or has closed or refused the connection.
_EXPECTED_ERRORS = (1053, 1290, 2003, 2006, 2013)


def wait_for_status(describe, identifier, *statuses):
    """Return the deployment once it has one of `statuses`. `describe` is DescribeBlueGreenDeployments."""
    seen = []

    def find():
        seen[:] = describe(BlueGreenDeploymentIdentifier=identifier)["BlueGreenDeployments"]
        return seen[0]["Status"] in statuses and seen[0]

    try:
        return wait_for(find, 150, f"a deployment that is {statuses}", every_s=0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}") from None


def get_name(arn):
    return arn.rpartition(":")[2]


class Application:
    """Inserts numbered rows into shop.sale in a thread, and reconnects after errors.

    Attributes:
        acknowledged: by number, the time at which each successful INSERT was answered.
    """

    def __init__(self, connect, first=1):
        self._connect, self._numbers = connect, itertools.count(first)
        self.acknowledged, self._errors = {}, []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join(60)
        assert not self._errors

    def wait_for_commits(self, count=10):
        wanted = len(self.acknowledged) + count
        wait_for(lambda: len(self.acknowledged) >= wanted or self._errors, 90, "the application's commits")

    def measure_longest_pause_s(self):
        return max(later - earlier for earlier, later in itertools.pairwise(self.acknowledged.values()))

    def _run(self):
        while not self._stop.wait(0.02):
            try:
                with self._connect() as connection, connection.cursor() as cursor:
                    while not self._stop.wait(0.01):
                        cursor.execute("INSERT INTO shop.sale (number) VALUES (%s)", [number := next(self._numbers)])
                        self.acknowledged[number] = time.monotonic()
            except pymysql.MySQLError as error:
                if error.args[0] not in _EXPECTED_ERRORS:
                    self._errors.append(error)
                    return
