"""Move the writers' clocks in both directions, and compare restores and expiry with what has really happened."""

from __future__ import annotations

import asyncio
import random
import re
import time
from collections import Counter
from dataclasses import replace
from queue import SimpleQueue
from types import SimpleNamespace

import msgpack
import pytest

from aurora_mysql.backup.clock_watcher import ClockWatcher
from aurora_mysql.backup.continuous import ContinuousBackup
from aurora_mysql.backup.history import BackupHistory, find_in_bucket
from aurora_mysql.backup.placement import NotReplicatedError, NotRetainedError, TargetError, UnplacedTimeError
from aurora_mysql.backup.times import Position, parse_target
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.header import FORMAT
from aurora_mysql.storage.checkpoints.clock_record import CLOCK_KEY
from aurora_mysql.storage.checkpoints.retention import Retention
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.quorum.layout import VolumeOptions, default_layout
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.storage.volume.volume import Volume, create_volume
from aurora_mysql.util import clock_periods
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from tests.simulation.backups import BACKEND, CLUSTER_ID, DAY_S, HOUR_S, OPTIONS, simulated_bucket
from tests.support.exhaustive import mark_seeds

YEAR_S = 365 * DAY_S


class World:
    """A cluster with a bucket, whose commits are empty. `commits` has the real time of each, by its LSN.

    It stands in for the engine, and assigns times as the core does. Without `records`, it writes as release 0.6 did.
    """

    def __init__(self, root, monkeypatch, *, records):
        self.root, self.records = root, records
        self.real_us, self.wrong_s, self.boot_us = 1_800_000_000 * 10**6, 0, 0
        self.commits, self.visible_lsn, self.last_commit_time_us = {}, 0, 0
        self.commit_log = SimpleNamespace(pipeline=self, commit=self._commit_marker)
        monkeypatch.setattr(time, "time_ns", lambda: self.shown_us * 1000)
        monkeypatch.setattr(time, "clock_gettime_ns", lambda _: (self.real_us - self.boot_us) * 1000)
        monkeypatch.setattr(clock_periods, "read_boot_id", lambda: str(self.boot_us))
        monkeypatch.setattr("aurora_mysql.backup.clock_watcher._SAVE_INTERVAL_S", 0)
        create_volume(root, default_layout(root), CLUSTER_ID)
        self._vdls = SimpleQueue()
        self.volume = Volume.open_for_writing(
            root,
            default_layout(root),
            CLUSTER_ID,
            on_vdl=self._vdls.put,
            on_state=lambda *_: None,
            options=VolumeOptions(segment_bytes=1 << 16, scrub_bytes_per_s=0, journal_bytes=0),
        )
        self.restart()

    @property
    def shown_us(self):
        return self.real_us + self.wrong_s * 10**6

    def restart(self, wrong_s=None, *, reboots=False, is_failover=False, down_s=5):
        """Start a new writer. A failover is to another machine, which knows how the last writer's clock differs."""
        old_s, self.wrong_s = self.wrong_s, self.wrong_s if wrong_s is None else wrong_s
        self.real_us += down_s * 10**6
        if reboots or is_failover:
            self.boot_us = self.real_us
        skew_us = (old_s - self.wrong_s) * 10**6 if is_failover else None
        self._offset_us, self._floor_us = clock_periods.read_clock().offset_us, self.last_commit_time_us
        formats = FixedFormats(READABLE_FORMATS if self.records else frozenset())
        self.store = CheckpointStore(
            self.root / "volume", CLUSTER_ID, backend=BACKEND, retention=Retention(DAY_S), formats=formats
        )
        reader = VolumeReader(self.root, default_layout(self.root), CLUSTER_ID)
        self.backup = ContinuousBackup(self.store, reader, lambda: self.visible_lsn, OPTIONS)
        self.watcher = ClockWatcher(self, self.store, find_skew_us=lambda _: skew_us)
        self.check_clock()

    def get_clock_offset_us(self):
        return self._offset_us

    def follow_clock_jump(self, offset_us):
        self._offset_us, self._floor_us = offset_us, 0

    async def _commit_marker(self, commit):
        lsn = self.commit()
        commit.commit_time_us = self.last_commit_time_us
        return lsn

    def commit(self):
        self.real_us += 1000
        now_us = self.real_us - self.boot_us + self._offset_us if self.records else self.shown_us
        self.last_commit_time_us = self._floor_us = max(now_us, self._floor_us + 1)
        self.visible_lsn = self.volume.append([bytes((FORMAT, 0)) + msgpack.packb([self.last_commit_time_us])])
        while self._vdls.get(timeout=60) < self.visible_lsn:
            pass
        self.commits[self.visible_lsn] = self.real_us
        return self.visible_lsn

    def check_clock(self):
        asyncio.run(self.watcher.check())

    def work(self, duration_s, commits=3):
        """Commit for a while, and return a real time from between each two commits."""
        moments = []
        for _ in range(commits):
            self.commit()
            self.check_clock()
            moments.append(self.real_us + 500)
            self.real_us += duration_s * 10**6 // commits
        self.check_clock()
        return moments

    def checkpoint(self):
        self.backup.archiver.upload()
        new = Checkpoint(self.visible_lsn, 0, self.shown_us + 1, CLUSTER_ID, (), self.last_commit_time_us, proved=True)
        with self.store.pin(lambda _: new):
            self.store.publish(new)
        self.volume.collect(self.backup.release(self.store.oldest_lsn() + 1))

    def restore(self, target, *, from_bucket=False):
        if from_bucket:
            self.backup.archiver.upload()
            point = find_in_bucket(CheckpointStore(self.root / "elsewhere", CLUSTER_ID, backend=BACKEND), target)
            point.locate()
            return point.lsn
        with BackupHistory(self.root, CLUSTER_ID, self.visible_lsn, BACKEND).at(target) as point:
            point.locate()
            return point.lsn

    def find_lsn(self, real_us):
        return max(lsn for lsn, commit_us in self.commits.items() if commit_us <= real_us)

    def assert_restores(self, moments):
        for from_bucket in (False, True):
            assert [self.restore(one, from_bucket=from_bucket) for one in moments] == list(map(self.find_lsn, moments))

    def assert_refuses(self, moments):
        """Assert that each moment is refused, with positions that can be restored. Return those of the last one."""
        for moment in moments:
            for from_bucket in (False, True):
                with pytest.raises(UnplacedTimeError, match="the log can't place") as refusal:
                    self.restore(moment, from_bucket=from_bucket)
                lsns = [int(lsn) for lsn in re.findall(r"LSN (\d+)", str(refusal.value))]
                assert lsns and [self.restore(Position(lsn), from_bucket=from_bucket) for lsn in lsns] == lsns
        return lsns


@pytest.fixture
def start(tmp_path):
    worlds = []
    with simulated_bucket(), pytest.MonkeyPatch.context() as monkeypatch:

        def start_world(*, records=True):
            worlds.append(World(tmp_path, monkeypatch, records=records))
            return worlds[-1]

        yield start_world
        for world in worlds:
            world.volume.close()


def move_clock(world, how, wrong_s):
    if how == "jump":
        world.wrong_s = wrong_s
        world.check_clock()
    else:
        world.restart(wrong_s, reboots=how == "reboot", is_failover=how == "failover")


@pytest.mark.parametrize("wrong_s", [HOUR_S, YEAR_S, -YEAR_S])
@pytest.mark.parametrize(
    ("how", "how_back"), [("jump", "jump"), ("restart", "restart"), ("failover", "failover"), ("reboot", "jump")]
)
def test_only_the_times_under_a_wrong_clock_are_refused(start, how, how_back, wrong_s):
    world = start()
    before = world.work(600)
    world.checkpoint()
    world.commit()
    move_clock(world, how, wrong_s)
    during = world.work(60)
    world.checkpoint()
    world.commit()
    world.checkpoint()
    move_clock(world, how_back, 0)
    after = world.work(600)
    world.checkpoint()
    world.assert_restores(before + after)
    offered = world.assert_refuses(during)
    assert min(offered) <= world.find_lsn(during[-1]) <= max(offered)
    assert world.restore(None) == world.restore(None, from_bucket=True) == world.visible_lsn
    assert (world.watcher.report()["commits_ahead_s"] > 0) == (wrong_s > 0)


def test_a_time_that_the_clock_has_shown_twice_is_refused(start):
    world = start()
    early, first = world.work(HOUR_S), world.work(600)
    move_clock(world, "jump", -600)
    world.work(900, 6)
    world.assert_restores(early[:2])
    assert world.find_lsn(first[1]) in world.assert_refuses(first[1:2])


def test_a_relative_time_is_not_counted_across_a_jump(start):
    world = start()
    world.work(3 * HOUR_S)
    world.wrong_s = -HOUR_S  # the writer has not noticed that yet
    for lsn in (3, 4):  # the writer marks the jump with an empty commit
        with pytest.raises(UnplacedTimeError, match=rf"LSN {lsn} \(by the present clock"):
            world.restore(parse_target("-10m", world.shown_us))
        world.check_clock()


def test_a_secondary_region_refuses_the_times_that_it_may_lack(start):
    world = start()
    moments = world.work(60)
    world.commit()
    world.store.clock.mark_end(world.visible_lsn, world.last_commit_time_us)
    world.real_us += 60 * 10**6
    with pytest.raises(NotReplicatedError):
        world.restore(later_us := world.real_us - 10**6)
    world.assert_restores(moments)
    world.store.clock.mirror(world.store.clock.export(), later_us)
    assert world.restore(later_us) == world.visible_lsn


def test_the_time_for_which_a_machine_was_off_can_be_restored(start):
    world = start()
    moments = world.work(60)
    world.restart(reboots=True, down_s=HOUR_S)
    world.assert_restores([*moments, world.real_us - 600 * 10**6, *world.work(60)])
    assert world.restore(parse_target("-30m", world.shown_us)) == 3
    assert world.watcher.report() == {"commits_ahead_s": 0, "expiry_held_s": 0}


@pytest.mark.parametrize(("wrong_s", "is_upgraded"), [(HOUR_S, False), (YEAR_S, True), (-HOUR_S, False), (30, True)])
def test_a_log_of_release_0_6_is_searched_for_signs_of_a_jump(start, wrong_s, is_upgraded):
    world = start(records=False)
    before = world.work(600)[:-1]
    world.commit()
    world.wrong_s = wrong_s
    during = world.work(3, 1)
    world.wrong_s = min(wrong_s, 0)
    during += world.work(12)
    world.real_us, world.wrong_s = world.real_us + 60 * 10**6, 0
    after = []
    if is_upgraded:
        world.records = True
        world.restart()
    if is_upgraded or wrong_s < 0:
        after = world.work(600)
    world.assert_restores(before[:1] + after)
    world.assert_refuses(during)


@pytest.mark.parametrize("how", ["jump", "restart", "failover", "reboot"])
@pytest.mark.parametrize("wrong_s", [7 * DAY_S, -7 * DAY_S])
def test_a_jump_expires_nothing_and_stops_no_later_expiry(start, how, wrong_s):
    world, moments = start(), []

    def work(duration_s, checkpoints):
        for _ in range(checkpoints):
            moments.extend(world.work(duration_s // checkpoints, 1))
            world.checkpoint()

    work(600, 3)
    move_clock(world, how, wrong_s)
    work(600, 3)
    assert world.watcher.find_cutoff_us(DAY_S) < moments[0]
    assert (world.watcher.report()["expiry_held_s"] > 0) == (wrong_s > 0 and how != "reboot")
    move_clock(world, "jump", 0)
    work(600, 3)
    world.assert_restores(moments[:3])
    work(2 * DAY_S, 8)
    assert world.store.oldest_lsn() >= world.find_lsn(moments[8])
    assert world.watcher.report() == {"commits_ahead_s": 0, "expiry_held_s": 0}
    with pytest.raises(NotRetainedError):
        world.restore(Position(1), from_bucket=True)


def test_nothing_expires_without_the_record(start):
    world = start()
    for _ in range(3):
        world.work(2 * DAY_S, 1)
        for zone in world.store.location.zones:
            zone.write(CLOCK_KEY, b"{")
        world.checkpoint()
    assert world.store.oldest_lsn() == 0


def test_commit_times_follow_a_jump_only_once_it_is_recorded(start, monkeypatch):
    world = start()
    moments = world.work(60)
    world.wrong_s = -HOUR_S

    def refuse(_):
        raise StorageError("no quorum")

    with monkeypatch.context() as patch, pytest.raises(StorageError):
        patch.setattr(world.store.clock, "write", refuse)
        world.check_clock()
    world.commit()
    world.wrong_s = 0
    world.assert_restores([*moments, world.real_us, *world.work(60)])


def test_positions_outside_the_log_are_refused(start):
    world = start()
    world.work(60)
    for lsn, text in ((0, "before the first commit"), (4, "after the last commit, LSN 3")):
        for from_bucket in (False, True):
            with pytest.raises(TargetError, match=text):
                world.restore(Position(lsn), from_bucket=from_bucket)


@pytest.mark.parametrize("seed", mark_seeds(range(100), default=range(3)))
def test_every_restore_equals_the_model_or_is_refused(start, seed):
    world, chance, outcomes = start(), random.Random(seed), Counter()
    moments = world.work(60)
    for _ in range(5):
        for wrong_s in (*chance.sample([5, -5, 30, -30, HOUR_S, -HOUR_S, YEAR_S, -YEAR_S], chance.randint(1, 2)), 0):
            move_clock(world, chance.choice(["jump", "jump", "restart", "failover"]), wrong_s)
            moments += world.work(chance.choice([1, 20, 200]))
            if chance.random() < 0.5:
                world.checkpoint()
        for moment in chance.sample(moments, 8):
            try:
                assert world.restore(moment, from_bucket=chance.random() < 0.5) == world.find_lsn(moment)
                outcomes["restored"] += 1
            except UnplacedTimeError:
                outcomes["refused"] += 1
        lsn = chance.choice(list(world.commits))
        assert world.restore(Position(lsn), from_bucket=chance.random() < 0.5) == lsn
    assert outcomes["restored"] and outcomes["refused"]


def test_a_small_correction_after_a_reboot_refuses_no_earlier_time(start):
    world = start()
    world.work(60)
    world.restart(reboots=True, down_s=120)
    moments = world.work(6 * HOUR_S)
    move_clock(world, "jump", -2)
    world.work(60)
    world.assert_restores(moments)


@pytest.mark.parametrize("wrong_s", [2, 8 * HOUR_S])
def test_a_step_of_ntp_or_a_suspended_machine_leaves_the_health_alone(start, wrong_s):
    world = start()
    world.work(60)
    move_clock(world, "jump", wrong_s)
    assert world.watcher.report() == {"commits_ahead_s": 0, "expiry_held_s": 0}


def test_a_machine_that_boots_with_an_old_time_restores_and_expires(start):
    world = start()
    for _ in range(5):
        world.restart(-YEAR_S, reboots=True, down_s=60)
        world.real_us += 100 * 10**6
        move_clock(world, "jump", 0)
        moments = world.work(DAY_S // 2)
        world.checkpoint()
    world.restart(-YEAR_S, reboots=True, down_s=20)
    move_clock(world, "jump", 0)
    assert world.store.oldest_lsn() > 0
    world.assert_restores(moments)


def test_more_reboots_than_the_record_holds_do_not_stop_expiry(start, monkeypatch):
    monkeypatch.setattr(clock_periods, "_MAX_PERIODS", 5)
    world, moments = start(), []
    for _ in range(24):
        moments += world.work(3 * HOUR_S, 1)
        world.checkpoint()
        world.restart(reboots=True)
    assert 0 < world.store.oldest_lsn() <= world.find_lsn(world.real_us - DAY_S * 10**6)
    assert moments[0] < world.watcher.find_cutoff_us(DAY_S) <= world.real_us - DAY_S * 10**6


def test_hundreds_of_jumps_expire_nothing_early_and_keep_the_record_small():
    now_us, offset_us = 1_800_000_000 * 10**6, 0
    history = clock_periods.ClockHistory.begin(clock_periods.Reading(now_us, 0, "boot"))
    for lsn in range(1, 601):
        now_us, jump_us = now_us + 60 * 10**6, DAY_S * 10**6
        offset_us += jump_us
        history = history.resume(clock_periods.Reading(now_us + offset_us, offset_us, "boot"), jump_us, lsn)
    assert history.find_cutoff_us(DAY_S * 10**6) < 1_800_000_000 * 10**6
    assert len(history.periods) + len(history.spans) <= 200
    for lsn in (1, 100, 400):
        assert 0.9 <= history.find_age_us(lsn, 0) / ((600 - lsn) * 60 * 10**6) <= 1


def work_with_a_slow_period(world):
    """Return the moments before the period, which has the last checkpoint."""
    world.work(2 * HOUR_S)
    world.commit()
    world.checkpoint()
    moments = world.work(600)
    move_clock(world, "jump", -HOUR_S)
    world.work(60)
    world.checkpoint()
    move_clock(world, "jump", 0)
    world.work(60)
    world.backup.archiver.upload()
    return moments


def test_a_lost_record_gives_no_later_state(start):
    world = start()
    moments = work_with_a_slow_period(world)
    for store in (*world.store.location.zones, world.store.location.bucket):
        store.write(CLOCK_KEY, b"{")
    world.assert_refuses(moments)


def test_a_writer_takes_a_lost_record_from_the_bucket(start):
    world = start()
    moments = work_with_a_slow_period(world)
    for zone in world.store.location.zones:
        zone.write(CLOCK_KEY, b"{")
    world.restart()
    world.assert_restores(moments)


def test_a_deposed_writer_does_not_replace_the_record(start):
    world = start()
    world.work(60)
    deposed = world.watcher
    world.restart(-HOUR_S, is_failover=True)
    recorded = world.store.clock.read()

    async def refuse(_):
        raise StorageError("fenced")

    world.commit_log.commit = refuse
    with pytest.raises(StorageError, match="fenced"):
        asyncio.run(deposed.check())
    assert world.store.clock.read() == recorded


def test_a_writer_replaces_a_later_record_of_a_zone_that_returns(start):
    world = start()
    own, zone = world.store.clock.read(), world.store.location.zones[0]
    zone.write(CLOCK_KEY, world.store.clock._encode(replace(own, version=own.version + 5000, machine="old")))
    world.check_clock()
    assert world.store.clock.read().machine == ""


@pytest.mark.parametrize("jumps_s", [(-600,), (HOUR_S, 0), (-300, 0)])
def test_the_times_next_to_a_refused_one_can_be_restored(start, jumps_s):
    world = start()
    world.work(HOUR_S)
    for wrong_s in jumps_s:
        refused_us = world.real_us - 100 * 10**6
        move_clock(world, "jump", wrong_s)
        world.work(900)
    world.assert_refuses([refused_us])
    earlier_us, later_us = BackupHistory(world.root, CLUSTER_ID, world.visible_lsn, BACKEND).find_nearest(refused_us, 0)
    assert refused_us - 1300 * 10**6 < earlier_us < refused_us < later_us < refused_us + 101 * 10**6
    assert world.restore(earlier_us) < world.restore(later_us)
