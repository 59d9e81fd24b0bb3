"""Work that follows a schedule continues after the clock has gone back, and a jump ahead deletes no file."""

from __future__ import annotations

import asyncio
import time
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from aurora_mysql.backup.scrub_schedule import ScrubSchedule
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.supervisor.load_histories import keep_pruning
from aurora_mysql.load_history.history_file import locate_file
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.services.autoscaling import scaler
from aurora_mysql.manager.services.blue_green import statements, switchover
from aurora_mysql.replication.replica.channel import Channel
from aurora_mysql.storage.checkpoints.bucket_record import BucketSummary, ScrubPosition
from aurora_mysql.storage.checkpoints.retention import is_proof_due
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from tests.simulation.backups import BACKEND, CLUSTER_ID, DAY_S, simulated_bucket

YEAR_S = 365 * DAY_S


class SleptError(Exception):
    """Ends the code under test at a sleep, and has its length."""


@pytest.fixture
def set_clock(monkeypatch):
    real_ns = time.time_ns

    def set_ahead(ahead_s):
        monkeypatch.setattr(time, "time_ns", lambda: real_ns() + ahead_s * 10**9)
        monkeypatch.setattr(time, "time", lambda: real_ns() / 1e9 + ahead_s)

    return set_ahead


@pytest.fixture
def store(tmp_path):
    with simulated_bucket():
        store = CheckpointStore(tmp_path / "volume", CLUSTER_ID, backend=BACKEND)
        store.location.refresh()
        yield store


def measure_sleep_s(monkeypatch, work):
    async def sleep(delay_s):
        raise SleptError(delay_s)

    monkeypatch.setattr(asyncio, "sleep", sleep)
    with pytest.raises(SleptError) as slept:
        asyncio.run(work())
    return slept.value.args[0]


def test_a_copy_of_the_bucket_record_from_a_fast_clock_does_not_win(store, set_clock, monkeypatch):
    set_clock(YEAR_S)
    store.record.write_scrub_position(ScrubPosition(1, "old"))
    set_clock(0)
    monkeypatch.setattr(store.location.zones[0], "write", Mock(side_effect=OSError("the zone is down")))
    store.record.write_scrub_position(ScrubPosition(1, "new"))
    assert store.record.read_scrub_position().after == "new"


@pytest.mark.parametrize(("ahead_s", "is_due"), [(0, False), (YEAR_S, True)])
def test_a_scrub_or_a_proof_under_a_fast_clock_does_not_postpone_the_next(store, ahead_s, is_due):
    now_us = time.time_ns() // 1000
    then_us = now_us + ahead_s * 10**6
    store.record.write_summary(BucketSummary())
    store.record.write_scrub_position(ScrubPosition(then_us))
    assert ScrubSchedule(store, DAY_S, lambda: None).is_due() == is_due
    proved = Checkpoint(1, 0, then_us, CLUSTER_ID, ("a" * 64,))
    assert is_proof_due(proved, proved, now_us, DAY_S * 10**6) == is_due


def test_scaling_under_a_fast_clock_starts_no_endless_cooldown(monkeypatch):
    target = dict.fromkeys(("scaled_out_s", "scaled_in_s"), time.time() + YEAR_S)
    cluster = {"attributes": {"Status": "available"}}
    document = {scaler.TARGETS: {"shop": target}, CLUSTERS: {"shop": cluster}, scaler.ACTIVITIES: {}}
    writer = {"attributes": {"DBInstanceIdentifier": "one", "DBInstanceStatus": "available"}}
    monkeypatch.setattr(scaler, "list_visible_instances", lambda *_: [writer])
    monkeypatch.setattr(scaler, "read_rules", Mock())
    monkeypatch.setattr(scaler, "decide", decide := Mock(return_value=None))
    cluster_scaler = scaler.ClusterScaler(Mock(document=document), "shop")
    cluster_scaler._history = Mock()
    asyncio.run(cluster_scaler._scale({"one": {"role": "writer", "state": "available"}}))
    capacity = decide.call_args.args[1]
    assert min(capacity.since_scale_out_s, capacity.since_scale_in_s) > DAY_S


@pytest.mark.parametrize(("ahead_s", "wait_s"), [(-20, 40), (YEAR_S, 60)])
def test_a_delayed_replica_waits_at_most_its_delay(monkeypatch, ahead_s, wait_s):
    channel = Mock(_clock_offset_s=0, _wait=lambda awaitable: awaitable)
    channel._store.state.source.delay_s = 60
    batch = SimpleNamespace(parts=[SimpleNamespace(time_s=time.time() + ahead_s)])
    slept_s = measure_sleep_s(monkeypatch, lambda: Channel._apply_batch(channel, batch, AsyncMock()))
    assert slept_s == pytest.approx(wait_s, abs=10)


def test_a_fence_from_a_fast_clock_does_not_keep_blue_read_only(monkeypatch):
    deployment = {"fence": {"since_s": time.time() + YEAR_S}}
    monkeypatch.setattr(switchover.records, "get_deployments", lambda _: {"one": deployment})
    assert measure_sleep_s(monkeypatch, switchover.Switchover(Mock(), "one")._undo) == statements.LOCK_WAIT_S + 1


def test_a_fast_clock_deletes_no_history_of_a_removed_instance(tmp_path, set_clock, monkeypatch):
    directory, jumps_s = DataDir(tmp_path), [YEAR_S]
    directory.load_histories.mkdir()
    (path := locate_file(directory.load_histories, "removed")).touch()

    async def sleep(delay_s):
        if not jumps_s:
            raise SleptError(delay_s)
        set_clock(jumps_s.pop())

    monkeypatch.setattr(asyncio, "sleep", sleep)
    with pytest.raises(SleptError):
        asyncio.run(keep_pruning(directory, set, 7 * DAY_S))
    assert path.exists()
