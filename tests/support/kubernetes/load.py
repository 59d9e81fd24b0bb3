"""Clients that write through a release's Service, and measure how long they wait."""

from __future__ import annotations

import itertools
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.cluster import wait_for
from tests.support.kubernetes.release import STEP_S, Release
from tests.support.ledger import Ledger

MAX_PAUSE_S = 3.0


class Load:
    """Two clients that each make up to ten transfers a second, and reconnect after errors."""

    def __init__(self, release: Release) -> None:
        self._ledger = Ledger(release.open_client().connect, accounts=1000, workers=2, pace_s=0.1)

    def wait_for_commits(self) -> None:
        now_s = time.monotonic()
        results = self._ledger.results
        wait_for(lambda: all(result.last_ok_s > now_s for result in results), STEP_S, "commits", every_s=0.1)

    def measure_pause_s(self, since_s: float = 0.0) -> float:
        """Return the longest time between two commits of one client, of those that have ended after `since_s`."""
        pairs = (pair for result in self._ledger.results for pair in itertools.pairwise(list(result.commits)))
        return max(later_s - earlier_s for (earlier_s, _), (later_s, _) in pairs if later_s > since_s)

    def check_rows(self, release: Release) -> None:
        """Assert that `release` has every acknowledged commit, and no part of a transaction."""
        self._ledger.check(release.open_client().connect, where=release.name)

    def check_pauses(self) -> None:
        self._ledger.assert_no_unexpected_error()
        assert self.measure_pause_s() <= MAX_PAUSE_S, f"writes paused for {self.measure_pause_s():.1f} s"

    def describe(self) -> str:
        errors = sum((Counter(result.errors) for result in self._ledger.results), Counter())
        return (
            f"{self._ledger.acknowledged} commits, longest pause {self.measure_pause_s():.2f} s, errors {dict(errors)}"
        )

    @contextmanager
    def run(self) -> Iterator[None]:
        self._ledger.create()
        self._ledger.start()
        try:
            self.wait_for_commits()
            yield
            self.wait_for_commits()
        finally:
            self._ledger.stop()
        print(f"   {self.describe()}")


def write_rows(release: Release) -> Load:
    """Commit a few transfers, and return the load that can check them."""
    load = Load(release)
    with load.run():
        for _ in range(20):
            load.wait_for_commits()
    return load
