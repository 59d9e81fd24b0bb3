"""Events that return machines or directories to older images and move clocks, with checks against a chain of rows.

While an event runs, a thread reads every instance. It may find a discarded state, but never one that didn't exist.
"""

from __future__ import annotations

import random
import re
import shutil
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pymysql

from aurora_mysql.cluster.process.health import assess_health
from aurora_mysql.cluster.process.rpc import ControlError
from tests.support.chaos.chain import Chain, ChainModel, create_table, insert_row, read_chain
from tests.support.chaos.testbed import Testbed
from tests.support.cluster import Cluster, ask_process, wait_for
from tests.support.machines.drill import get_clock
from tests.support.machines.fleet import Host

#: A backtrack ends the open snapshots with 1412.
_RETRIED_ERRORS = (1053, 1290, 1412, 1836, 2003, 2006, 2013)
_CLOCK_OFFSETS_S = (-400 * 86400, -7200, -30, 30, 3600, 400 * 86400)
_READ_INTERVAL_S = 0.2
_REFUSED_TIME = re.compile(r"the log can't place|in the future|before the earliest")


class ImageEvents:
    """Runs events on the three machines of `testbed`. Each begins and ends with a healthy cluster."""

    def __init__(self, stack: ExitStack, testbed: Testbed, seed: int) -> None:
        self._testbed, self._fleet, self._rng = testbed, testbed.fleet, random.Random(seed)
        self._model = ChainModel()
        self._stopped: set[Host] = set()
        self._failures: list[AssertionError] = []
        self.counts: Counter[str] = Counter()
        self.kinds: dict[str, Callable[[], None]] = {
            "one image while a machine is down": self._fork_with_one_image,
            "three images of different moments": self._fork_with_three_images,
            "one image beside two current machines": lambda: self._put_back_part(""),
            "an image of one directory": self._put_back_directory,
            "a wrong clock": self._move_clock,
        }
        self._run_on_writer(create_table)
        self._write()
        ending = threading.Event()
        watcher = threading.Thread(target=self._watch, args=(ending,))
        watcher.start()
        stack.callback(watcher.join)
        stack.callback(ending.set)

    def run(self, kind: str) -> None:
        self.kinds[kind]()
        self._check_instances()
        self._testbed.hosts[0].run("failover")
        self._write()
        self._check_instances()
        self.counts[kind] += 1

    # -- images ---------------------------------------------------------------------------------------------------

    def _fork_with_one_image(self) -> None:
        imaged, current, absent = self._rng.sample(self._testbed.hosts, 3)
        self._stop(imaged, absent)
        image, kept = self._take_image(imaged, ""), self._model.current
        self._start(imaged)
        self._write_in_epochs(current)
        self._stop(imaged, current)
        self._put_back(imaged, "", image)
        self._continue_without(current, kept)

    def _fork_with_three_images(self) -> None:
        hosts, images, chains = self._rng.sample(self._testbed.hosts, 3), [], []
        for host in hosts:
            self._stop(host)
            images.append(self._take_image(host, ""))
            chains.append(self._model.current)
            self._start(host)
            self._testbed.wait_healthy()
            self._write_in_epochs(host)
            self._testbed.wait_caught_up()
        self._stop(*hosts)
        for host, image in zip(hosts, images, strict=True):
            self._put_back(host, "", image)
        self._continue_without(hosts[2], chains[1])

    def _continue_without(self, last: Host, kept: Chain) -> None:
        """Start the two machines that have only the chain `kept`, and later the one that has more."""
        others = [host for host in self._testbed.hosts if host is not last]
        self._model.current = kept
        self._start(*others)
        self._write_in_epochs(others[0])
        self._start(last)
        self._testbed.wait_healthy()
        self._acknowledge_loss(last)
        self._check_restore(last, ("restore", "--to", "now"), self._model.current)

    def _put_back_directory(self) -> None:
        self._put_back_part(self._rng.choice(("instances", "volume", "volume/az-*/copy-*")))

    def _put_back_part(self, pattern: str) -> None:
        """The other two machines have every commit, so none is lost."""
        host = self._rng.choice(self._testbed.hosts)
        self._stop(host)
        part = str(next(host.data_dir.glob(pattern)).relative_to(host.data_dir)) if pattern else ""
        image = self._take_image(host, part)
        self._start(host)
        self._testbed.wait_healthy()
        self._write_in_epochs(host)
        self._testbed.wait_caught_up()
        self._stop(host)
        self._put_back(host, part, image)
        self._start(host)

    def _take_image(self, host: Host, part: str) -> Path:
        image = self._testbed.directory / f"image-{time.time_ns()}"
        subprocess.run(["cp", "-a", "--sparse=always", host.data_dir / part, image], check=True)
        return image

    def _put_back(self, host: Host, part: str, image: Path) -> None:
        """Replace the directory's contents. Its logs stay, so that the run can check them."""
        target = host.data_dir / part
        replaced = [path for path in target.iterdir() if path.name != "log"]
        subprocess.run(["rm", "-rf", image / "log", *replaced], check=True)
        subprocess.run(["cp", "-a", f"{image}/.", target], check=True)
        shutil.rmtree(image)

    def _acknowledge_loss(self, holder: Host) -> None:
        """Wait until every machine reports the discarded commits of `holder`, and delete their files."""
        for host in self._testbed.hosts:
            wait_for(lambda host=host: self._list_losses(host), self._testbed.timeout_s, "the report", every_s=0.3)
        self._testbed.wait_caught_up()
        assert all(f" on {holder.name}" in text for text in self._list_losses(holder))
        for path in list(holder.data_dir.rglob("discarded-*/")):
            self.counts[f"reports from {path.parts[len(holder.data_dir.parts)]}"] += 1
            shutil.rmtree(path)
        wait_for(lambda: not self._list_losses(holder), self._testbed.timeout_s, "the report to end", every_s=0.3)

    def _list_losses(self, host: Host) -> list[str]:
        status = host.status()
        return [] if status is None else [text for text in assess_health(status)["problems"] if "discarded" in text]

    # -- clocks ---------------------------------------------------------------------------------------------------

    def _move_clock(self) -> None:
        """Commit under a wrong clock and after its correction. Then go back to the times before and after."""
        moments = [(time.time(), self._model.current)]
        writer, _ = self._fleet.writer()
        clocks = [get_clock(host) for host in self._rng.choice(([writer], self._testbed.hosts))]
        for offset_s in (self._rng.choice(_CLOCK_OFFSETS_S), 0):
            for clock in clocks:
                clock.set(offset_s)
            self._write_in_epochs(writer)
        moments.append((time.time(), self._model.current))
        self._write()
        host = self._rng.choice(self._testbed.hosts)
        self._check_restore(host, ("restore", "--to", "now"), self._model.current)
        for time_s, chain in moments:
            self._check_restore(host, ("restore", "--to", f"{time_s:.6f}"), chain, may_refuse=True)
        time_s, chain = self._rng.choice(moments)
        if (output := self._try_command(host, ("backtrack", "--to", f"{time_s:.6f}"), may_refuse=True)) is not None:
            assert self._run_on_writer(read_chain) == chain, f"the backtrack to {time_s} has not given {chain}"
            host.run(*output.partition("to undo this: aurora-mysql ")[2].splitlines()[0].split())

    def _try_command(self, host: Host, command: tuple[str, ...], *, may_refuse: bool) -> str | None:
        done = host.cli(*command)
        is_refused = may_refuse and done.returncode == 1 and _REFUSED_TIME.search(done.stderr)
        assert is_refused or not done.returncode, f"{command}: {done.stderr}"
        self.counts[f"{command[0]} {'refused' if is_refused else 'checked'}"] += 1
        return None if is_refused else done.stdout

    def _check_restore(self, host: Host, command: tuple[str, ...], chain: Chain, *, may_refuse: bool = False) -> None:
        directory = self._testbed.directory / f"restored-{time.time_ns()}"
        with closing(Cluster(directory, readers=0, code=self._testbed.working_tree)) as copy:
            arguments = (*command, "--target-dir", str(copy.data_dir))
            if self._try_command(host, arguments, may_refuse=may_refuse) is not None:
                copy.start(timeout_s=self._testbed.timeout_s)
                with copy.connect(autocommit=True) as session:
                    assert (found := read_chain(session)) == chain, f"{command} has given {found}, not {chain}"
        shutil.rmtree(directory)

    # -- machines and clients -------------------------------------------------------------------------------------

    def _stop(self, *hosts: Host) -> None:
        self._stopped.update(hosts)
        for host in hosts:
            if self._rng.random() < 0.5:
                host.run("stop")
            host.kill()

    def _start(self, *hosts: Host) -> None:
        for host in hosts:
            host.begin()
        for host in hosts:
            host.wait_ready()
        self._stopped.difference_update(hosts)

    def _write(self) -> None:
        for _ in range(self._rng.randint(3, 30)):
            row = self._model.append()
            self._run_on_writer(lambda session, row=row: insert_row(session, *row))

    def _write_in_epochs(self, host: Host) -> None:
        """Write in a few epochs, with or without a checkpoint, so that two histories may have the same numbers."""
        for _ in range(self._rng.randint(0, 2)):
            self._write()
            host.cli("failover")  # it is refused while no reader is available, which does no harm
        self._write()
        if self._rng.random() < 0.5:
            for path in host.data_dir.glob("instances/instance-*"):
                # The instance may still be restarting after a failover.
                with self._fleet.network.inside(host.number), suppress(ControlError, FileNotFoundError):
                    ask_process(host.data_dir, path.name, "checkpoint", self._testbed.timeout_s)

    def _run_on_writer[T](self, work: Callable[[pymysql.Connection], T]) -> T:
        host = next(host for host in self._testbed.hosts if host not in self._stopped)
        return wait_for(lambda: self._try_session(host, "cluster", work), self._testbed.timeout_s, "the writer")[0]

    def _try_session[T](self, host: Host, endpoint: str, work: Callable[[pymysql.Connection], T]) -> list[T]:
        try:
            with self._testbed.connect(host, endpoint) as session:
                return [work(session)]
        except pymysql.OperationalError as error:
            if error.args[0] not in _RETRIED_ERRORS:
                raise
            return []

    def _watch(self, ending: threading.Event) -> None:
        while not ending.wait(_READ_INTERVAL_S):
            for host in self._testbed.hosts:
                try:
                    for endpoint in ("reader", "cluster"):
                        for chain in self._try_session(host, endpoint, read_chain):
                            self._model.check_existed(chain, f"the {endpoint} endpoint of {host.name}")
                            self.counts["reads during events"] += 1
                except (AssertionError, pymysql.Error) as error:
                    self._failures.append(AssertionError(f"{host.name}: {error!r}"))
                    return

    def _check_instances(self) -> None:
        self._testbed.wait_caught_up()
        if self._failures:
            raise self._failures[0]
        for host, instance in self._testbed.list_instances():
            with self._testbed.connect_instance(host, instance) as session:
                chain = read_chain(session)
            assert chain == self._model.current, f"{instance['id']} has {chain}, not {self._model.current}"
            assert not self._list_losses(host), f"a loss is reported although there was none: {self._list_losses(host)}"
