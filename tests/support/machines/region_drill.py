"""Transfers between accounts in two regions, under switchovers, failovers, partitions and crashes."""

from __future__ import annotations

import itertools
import random
import re
import threading
from collections.abc import Callable

import pymysql

from tests.support.cluster import wait_for
from tests.support.machines.regions import (
    REGIONS,
    RegionFleet,
    check_writer,
    describe_region,
    find_other,
    wait_following,
)

ACCOUNTS, BALANCE = 20, 1000
_TIMEOUT_S = 180
#: Each account's balance must be what the transfers have left of its first one.
_WRONG_ACCOUNTS = f"""
    SELECT id FROM d.account a WHERE balance <> {BALANCE}
        + (SELECT COALESCE(SUM(amount), 0) FROM d.transfer WHERE payee = a.id)
        - (SELECT COALESCE(SUM(amount), 0) FROM d.transfer WHERE payer = a.id)
"""


class Transfers:
    """One client for each region, which connects to any of its machines. `acknowledged` has the committed ids."""

    def __init__(self, fleet: RegionFleet) -> None:
        self._fleet, self._ids = fleet, itertools.count(1)
        self.acknowledged: set[int] = set()
        self._stopped = threading.Event()
        self._threads: list[threading.Thread] = []

    def start(self) -> None:
        self._stopped.clear()
        self._threads = [threading.Thread(target=self._run, args=(name,)) for name in REGIONS]
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join()

    def wait_for_commits(self, count: int = 10) -> None:
        wanted = len(self.acknowledged) + count
        wait_for(lambda: len(self.acknowledged) >= wanted, _TIMEOUT_S, "more transfers")

    def _run(self, region: str) -> None:
        rng = random.Random(region)
        while not self._stopped.wait(0.05):
            try:
                with self._fleet.connect(rng.choice(self._fleet.numbers[region]), read_timeout=5) as session:
                    while not self._stopped.wait(0.02):
                        self._transfer(session, rng)
            except pymysql.MySQLError:
                continue  # the outcome is unknown, and either one is right

    def _transfer(self, session: pymysql.Connection, rng: random.Random) -> None:
        (payer, payee), amount, number = rng.sample(range(ACCOUNTS), 2), rng.randint(1, 9), next(self._ids)
        session.begin()
        session.query(
            f"UPDATE d.account SET balance = balance + IF(id = {payee}, 1, -1) * {amount} WHERE id IN {payer, payee}"
        )
        session.query(f"INSERT INTO d.transfer VALUES {number, payer, payee, amount}")
        session.commit()
        self.acknowledged.add(number)


class RegionDrill:
    """Each event begins and ends with one writer, and a secondary that follows it."""

    def __init__(self, fleet: RegionFleet, seed: int) -> None:
        self._fleet, self._rng, self._load = fleet, random.Random(seed), Transfers(fleet)
        self._primary = "east"
        #: The transfers that a failover has given up, and those that were reported as durable in both regions.
        self._discarded: set[int] = set()
        self._durable: set[int] = set()
        self._snapshots: set[tuple[str, str]] = set()
        self.events: list[Callable[[], None]] = [
            self.switch,
            self.switch_with_kill,
            self.cut_the_link,
            self.crash_the_secondary,
            self.fail_over_in_a_partition,
            self.fail_over_after_a_crash,
            self.fail_over_after_both_crash,
            self.fail_over_with_kills,
        ]

    @property
    def _secondary(self) -> str:
        return find_other(self._primary)

    def prepare(self) -> None:
        for sql in (
            "CREATE DATABASE d",
            "CREATE TABLE d.account (id INT PRIMARY KEY, balance INT)",
            "CREATE TABLE d.transfer (id INT PRIMARY KEY, payer INT, payee INT, amount INT)",
            f"INSERT INTO d.account VALUES {', '.join(str((number, BALANCE)) for number in range(ACCOUNTS))}",
        ):
            self._fleet.eventually(1, sql)

    def run(self) -> None:
        """Run every event once, in the seed's order."""
        for event in self._rng.sample(self.events, len(self.events)):
            print(f"{event.__name__}, with the primary in {self._primary}", flush=True)
            self._load.start()
            try:
                self._load.wait_for_commits()
                event()
                self._load.wait_for_commits()
                self._restore_service()
            finally:
                self._load.stop()
            self._check(may_lose=event.__name__.startswith("fail_over"))

    # -- events -------------------------------------------------------------------------------------------------------

    def switch(self) -> None:
        asked = self._fleet[self._rng.choice(list(self._fleet.hosts))]
        asked.run("region", "switch", self._secondary)
        self._primary = self._secondary

    def switch_with_kill(self) -> None:
        """Kill either leader's machine when the writer begins to step down, or when the record is logged."""
        fleet, old = self._fleet, self._fleet.find_leader(self._primary)
        victim, mark = fleet.find_leader(self._rng.choice(REGIONS)), self._rng.choice(["stopped listening", "from LSN"])
        count = old.logs().count(mark)
        with old.spawn("region", "switch", self._secondary) as command:
            wait_for(
                lambda: old.logs().count(mark) > count or command.poll() is not None, _TIMEOUT_S, mark, every_s=0.002
            )
            victim.kill()
            command.communicate(timeout=_TIMEOUT_S)
        victim.begin()
        self._load.wait_for_commits()
        self._primary = wait_for(self._find_writing_region, _TIMEOUT_S, "a region that writes", every_s=0.2)

    def cut_the_link(self) -> None:
        self._fleet.cut()
        self._load.wait_for_commits(100)

    def crash_the_secondary(self) -> None:
        self._crash(self._secondary)
        self._load.wait_for_commits(50)

    def fail_over_in_a_partition(self) -> None:
        reported_lsn = self._note_durable()
        self._fleet.cut()
        self._load.wait_for_commits()
        self._promote(reported_lsn)

    def fail_over_after_a_crash(self) -> None:
        reported_lsn = self._note_durable()
        self._crash(self._primary)
        self._promote(reported_lsn)

    def fail_over_after_both_crash(self) -> None:
        reported_lsn = self._note_durable()
        self._crash(*self._rng.sample(REGIONS, 2))
        self._fleet.start_region(self._secondary)
        self._promote(reported_lsn)

    def fail_over_with_kills(self) -> None:
        """Kill the leader's machine during its promotion, and the whole old primary while it is seeded again."""
        fleet, reported_lsn, old = self._fleet, self._note_durable(), self._primary
        leader = fleet.find_leader(self._secondary)
        fleet.cut()
        self._load.wait_for_commits()
        count = leader.logs().count(mark := "is the primary of generation")
        with leader.spawn("region", "promote") as command:
            wait_for(
                lambda: leader.logs().count(mark) > count or command.poll() is not None, _TIMEOUT_S, mark, every_s=0.002
            )
            leader.kill()
            command.communicate(timeout=_TIMEOUT_S)
        fleet.start_region(self._secondary)
        self._promote(reported_lsn)
        mark = self._rng.choice(["seeding this region", "the seed is complete", "the log restarts"])

        def count_marks() -> int:
            return sum(fleet[number].logs().count(mark) for number in fleet.numbers[old])

        count = count_marks()
        fleet.network.heal()
        wait_for(lambda: count_marks() > count, _TIMEOUT_S, mark, every_s=0.002)
        self._crash(old)

    # -- steps --------------------------------------------------------------------------------------------------------

    def _crash(self, *regions: str) -> None:
        for region in regions:
            for number in self._fleet.numbers[region]:
                self._fleet[number].kill()

    def _note_durable(self) -> int:
        """Wait until the primary reports the transfers so far as durable in the secondary. Return that LSN."""
        host, transfers = self._fleet.find_leader(self._primary), set(self._load.acknowledged) - self._discarded
        vdl = host.ask("volume")["vdl"]

        def read_lsn() -> int:
            lsn = describe_region(host, self._secondary).get("lsn") or 0
            return lsn if lsn >= vdl else 0

        lsn = wait_for(read_lsn, _TIMEOUT_S, "the secondary's quorum")
        self._durable |= transfers
        return lsn

    def _promote(self, reported_lsn: int) -> None:
        host = self._fleet[self._rng.choice(self._fleet.numbers[self._secondary])]
        done = host.cli("region", "promote")
        if "is already the primary" not in done.stderr:
            assert done.returncode == 0, done.stdout + done.stderr
            assert int(re.findall(r"resumes at LSN (\d+)", done.stdout)[0]) >= reported_lsn
        self._primary = self._secondary

    def _find_writing_region(self) -> str:
        return next((one for one in REGIONS if describe_region(self._fleet.first(one)).get("state") == "writing"), "")

    def _restore_service(self) -> None:
        fleet = self._fleet
        fleet.network.heal()
        for region in (self._primary, self._secondary):
            fleet.start_region(region)
        secondary = fleet.first(self._secondary)
        wait_for(
            lambda: describe_region(secondary).get("state") == "following", _TIMEOUT_S, "the secondary", every_s=0.2
        )

    def _check(self, *, may_lose: bool) -> None:
        fleet, secondary = self._fleet, self._fleet.first(self._secondary)
        wait_following(fleet.first(self._primary), secondary, _TIMEOUT_S)
        for region in REGIONS:
            fleet.wait_healthy(fleet.first(region).number, _TIMEOUT_S)
        (writer,) = [number for number in fleet.hosts if check_writer(fleet, number)]
        assert writer in fleet.numbers[self._primary]
        rows = fleet.eventually(writer, select := "SELECT * FROM d.transfer ORDER BY id")
        for number in fleet.hosts:
            wait_for(lambda n=number: fleet.eventually(n, select, "reader") == rows, 30, "the rows", every_s=0.1)
            assert fleet.eventually(number, _WRONG_ACCOUNTS, "reader") == []
        stored = {row[0] for row in rows}
        lost = self._load.acknowledged - stored - self._discarded
        assert self._durable <= stored and not stored & self._discarded
        assert may_lose or not lost
        kept: set[int] = set()
        for name in secondary.status()["backup"]["snapshots"]:
            if (self._secondary, name) not in self._snapshots:
                assert may_lose and name.startswith("unplanned-global-failover-")
                self._snapshots.add((self._secondary, name))
                kept.update(
                    map(int, fleet.query_copy(secondary, "SELECT id FROM d.transfer", "snapshot", "restore", name))
                )
        assert lost <= kept
        self._discarded |= lost
        print(f"  {len(stored)} transfers, and {len(lost)} discarded ones in a snapshot", flush=True)
