"""The faults and operations of a run. Each ends before the next begins."""

from __future__ import annotations

import random
import signal
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial

from pymysql.constants import ER

from tests.support.chaos.clients import Clients
from tests.support.chaos.copies import restore_snapshot, restore_to_time
from tests.support.chaos.history import History
from tests.support.chaos.testbed import Testbed
from tests.support.cluster import wait_for
from tests.support.machines.drill import MachineFaults, Undo
from tests.support.machines.fleet import Host
from tests.support.slow_proxy import SlowProxy

#: Takes a machine, and the id of an instance on it.
Event = Callable[[Host, str], object]
#: Some faults outlast `commit_timeout_s`.
_MAX_FAULT_S = 14.0
#: Some outages of the bucket outlast the retries of a request, and a checkpoint interval.
_MAX_OUTAGE_S = 60.0


class Events:
    def __init__(self, testbed: Testbed, history: History, clients: Clients, seed: int) -> None:
        self._testbed = testbed
        self._clients = clients
        self._rng = random.Random(seed)
        self.kinds: dict[str, Event] = {
            "instance killed": self._kill_instance,
            "instance paused": self._pause_instance,
            "everything killed": lambda *_: self._kill_everything(),
            "disk full": lambda host, _: self._fill_disks([host]),
            "planned failover": lambda host, _: host.run("failover"),
            "snapshot restored": lambda host, _: restore_snapshot(testbed, history, host),
            "time restored": lambda host, _: restore_to_time(testbed, history, host),
        }
        if history.has_items:
            self.kinds["merger killed"] = lambda *_: self._kill_merger()
        if testbed.compares_forms:
            self.kinds["row store lost"] = partial(self._lose_files, "row-store*")
            self.kinds["DuckDB file lost"] = partial(self._lose_files, "*.duckdb*")
        if testbed.bucket is not None:
            server, proxy = testbed.bucket
            self.kinds["bucket slow"] = lambda *_: self._delay_bucket(proxy)
            self.kinds["bucket absent"] = lambda *_: self._lose_bucket(proxy.absent())
            self.kinds["bucket paused"] = lambda *_: self._lose_bucket(server.paused())
        faults = MachineFaults(testbed.fleet, seed).kinds
        if len(testbed.hosts) == 1:
            names = ["machine paused", "supervisor killed", "slow disk"]
        else:
            names = [name for name in faults if name not in self.kinds]
            self.kinds["two disks full"] = lambda *_: self._fill_disks(self._rng.sample(testbed.hosts, 2))
            self.kinds["all cut"] = lambda *_: self._cut_all()
        self.kinds |= {name: partial(self._inject, faults[name]) for name in names}
        if testbed.bucket is not None and "clock jumps" in names:
            self.kinds["clock jumps"] = partial(self._outdate_signatures, faults["clock jumps"])

    def _hold(self, *, can_commit: bool) -> None:
        """Let a fault last. Half of those that the cluster should survive last until it has proved that."""
        self._clients.watch(self._rng.uniform(0.1, _MAX_FAULT_S))
        if can_commit and self._rng.random() < 0.5:
            self._clients.wait_for_commit()

    def _inject(self, fault: Callable[[Host], Undo], host: Host, _instance: str) -> None:
        undo = fault(host)
        self._hold(can_commit=len(self._testbed.hosts) > 1)
        undo()

    def _outdate_signatures(self, set_clock: Callable[[Host], Undo], host: Host, instance: str) -> None:
        """S3 refuses the requests of a machine whose clock is wrong by over 15 minutes."""
        self._testbed.fault_errors = {ER.GET_ERRNO}
        self._inject(set_clock, host, instance)

    def _kill_instance(self, host: Host, instance: str) -> None:
        host.signal(signal.SIGKILL, instance)
        self._hold(can_commit=True)

    def _lose_files(self, pattern: str, host: Host, instance: str) -> None:
        host.signal(signal.SIGSTOP, instance)
        paths = list((host.data_dir / "instances" / instance).glob(pattern))
        assert paths, f"{instance} has no {pattern}"
        for path in paths:
            path.unlink()
        self._kill_instance(host, instance)

    def _kill_merger(self) -> None:
        """Kill the instance that merges the shared runs, during one of its checkpoints or soon after it."""
        host, instance = wait_for(self._testbed.find_checkpoint_taker, self._testbed.timeout_s, "a checkpoint")
        self._clients.watch(self._rng.uniform(0, self._rng.choice((1, _MAX_FAULT_S))))
        self._kill_instance(host, instance)

    def _delay_bucket(self, proxy: SlowProxy) -> None:
        proxy.delay_s = self._rng.choice((0.02, 0.2, 1))
        self._hold(can_commit=True)
        self._hold(can_commit=True)
        proxy.delay_s = 0

    def _lose_bucket(self, fault: AbstractContextManager[None]) -> None:
        self._testbed.fault_errors = {ER.GET_ERRNO}
        with fault:
            self._clients.watch(self._rng.uniform(0.1, _MAX_OUTAGE_S))

    def _pause_instance(self, host: Host, instance: str) -> None:
        host.signal(signal.SIGSTOP, instance)
        self._hold(can_commit=True)
        host.signal(signal.SIGCONT, instance)

    def _kill_everything(self) -> None:
        for host in self._testbed.hosts:
            host.signal(signal.SIGKILL)
        for host in self._testbed.hosts:
            host.kill()
            host.begin()

    def _cut_all(self) -> None:
        network = self._testbed.fleet.network
        network.cut([1], [2, 3])
        network.cut([2], [3])
        self._hold(can_commit=False)
        network.heal()

    def _fill_disks(self, hosts: list[Host]) -> None:
        # The second time also takes the reserve that the writer has released.
        for _ in range(2):
            for host in hosts:
                self._testbed.fill_disk(host)
            self._hold(can_commit=len(self._testbed.hosts) - len(hosts) >= 2)
        for host in hosts:
            self._testbed.free_disk(host)
