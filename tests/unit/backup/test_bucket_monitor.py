"""Test that the writer notices lost and foreign objects in its bucket, repairs what it can, and makes few requests."""

from __future__ import annotations

import shutil
from collections import Counter
from contextlib import ExitStack

import pytest

from aurora_mysql.backup import bucket_monitor
from aurora_mysql.backup.coverage import Base, Gap, Loss, find_gaps, find_losses
from aurora_mysql.backup.history import backup_status, find_in_bucket
from aurora_mysql.backup.reclaim import delete_foreign_objects, find_foreign_objects
from aurora_mysql.backup.survey import list_damage
from aurora_mysql.cluster.process.health import assess_health, list_archive_problems
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.manager.services.backups.buckets import trim_bucket
from aurora_mysql.storage.checkpoints import missing_chunks
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS
from aurora_mysql.storage.checkpoints.redo_archive import RedoRange
from aurora_mysql.storage.checkpoints.store import OTHER_HISTORY
from tests.simulation.backups import BACKEND, DAY_S, HOUR_S, Cluster, read_stamps, simulated_bucket


@pytest.fixture
def simulation():
    with simulated_bucket() as parts:
        yield parts


@pytest.fixture
def bucket(simulation):
    return simulation[0]


@pytest.fixture
def start(simulation, tmp_path):
    with ExitStack() as stack:

        def start_cluster(name="data", **options):
            cluster = Cluster(tmp_path / name, simulation[1], **options)
            stack.callback(cluster.stop)
            return cluster

        yield start_cluster


@pytest.fixture
def cluster(start):
    return start()


def write(cluster, objects, padding=b""):
    """Upload that many objects of redo, with two commits each, and return the commits' times."""
    times = []
    for number in range(objects):
        times += [cluster.commit(1 + number % 12, padding), cluster.commit(0, padding)]
        cluster.run_for(5, 5)
    return times


def list_objects(bucket, prefix):
    return sorted(name for name in bucket.objects if name.startswith(prefix))


def assert_restores_everything(cluster):
    assert cluster.problems == ()
    assert {time_us: cluster.restore(time_us) for time_us in cluster.states} == cluster.states
    assert list_damage(cluster.open_bucket_alone(), has_archive=True) == []


def truncate_volume(cluster):
    for _ in range(3):
        write(cluster, 4, bytes(40_000))
        cluster.checkpoint()
    assert cluster.reader.first_lsn() > 8


# -- lost objects ---------------------------------------------------------------------------------------------------


def test_lost_redo_is_uploaded_again_within_five_minutes(cluster, bucket):
    write(cluster, 5)
    del bucket.objects[list_objects(bucket, "redo/")[2]]
    assert list_damage(cluster.open_bucket_alone(), has_archive=True)
    cluster.run_for(300)
    assert_restores_everything(cluster)


def test_an_emptied_path_is_filled_again(start, bucket):
    cluster = start()
    write(cluster, 3)
    cluster.checkpoint()
    cluster.take_snapshot("kept")
    cluster.run_for(2 * HOUR_S, 240)
    cluster.fail_over()  # this instance has all pages
    cluster.run_for(2 * HOUR_S, 240)
    before = set(bucket.objects) - set(list_objects(bucket, "redo/"))
    bucket.objects.clear()
    cluster.run_for(300)
    assert before < set(bucket.objects) and cluster.restore_snapshot("kept") == cluster.stamps
    assert_restores_everything(cluster)


def test_redo_that_the_volume_lacks_is_reported_until_it_leaves_the_window(start, bucket):
    cluster = start(window_s=2 * DAY_S)
    truncate_volume(cluster)
    cluster.run_for(2 * HOUR_S, 240)
    del bucket.objects[list_objects(bucket, "redo/")[1]]
    cluster.run_for(DAY_S, HOUR_S)
    (problem,) = list_archive_problems(cluster.backup.status().to_json())
    assert "can't restore the time from" in problem and cluster.restore(None) == cluster.stamps
    assert list_damage(cluster.open_bucket_alone(), has_archive=True) == [problem]
    cluster.fail_over()
    bucket.refuse("LIST")
    cluster.run_for(5, 5)
    assert cluster.problems == (problem,)
    bucket.refuse()
    cluster.run_for(DAY_S, 6 * HOUR_S)
    assert cluster.problems == ()


def test_a_snapshot_that_has_lost_a_chunk_is_named(cluster, bucket):
    write(cluster, 2)
    cluster.take_snapshot("weekly")
    (chunk,) = list_objects(bucket, "chunks/")
    del bucket.objects[chunk]
    cluster.run_for(300)
    assert cluster.problems == ("the bucket can't restore the snapshot weekly (a chunk is lost)",)
    cluster.delete_snapshot("weekly")
    cluster.run_for(300)
    assert cluster.problems == () and not list_objects(bucket, "snapshots/")


def test_the_bucket_is_not_complete_beyond_a_loss_that_reaches_the_present(cluster, bucket):
    truncate_volume(cluster)
    cluster.evict()
    lost_us = cluster.clock.now_us
    bucket.objects.clear()
    cluster.clock.now_us += 300 * 10**6
    cluster.backup.monitor.check_if_due()
    write_us = cluster.commit(1)
    cluster.backup.archiver.upload()
    assert cluster.problems[0].endswith(" to now") and cluster.backup.status().complete_us < lost_us
    assert cluster.store.oldest_checkpoint_lsn() == 0 and cluster.backup.monitor.wants_checkpoint
    cluster.run_for(60, 10)
    assert cluster.backup.status().complete_us > write_us and cluster.restore(None) == cluster.stamps
    assert not cluster.problems[0].endswith(" to now") and not cluster.backup.monitor.wants_checkpoint


def test_a_restore_skips_a_checkpoint_that_has_lost_a_chunk(cluster, bucket):
    write(cluster, 2)
    cluster.checkpoint()
    older = set(bucket.objects)
    write(cluster, 2)
    cluster.checkpoint()
    del bucket.objects[min(set(list_objects(bucket, "chunks/")) - older)]
    assert cluster.restore(None) == cluster.stamps
    cluster.take_snapshot("sound")
    assert cluster.restore_snapshot("sound") == cluster.stamps


@pytest.mark.parametrize(("url", "problems"), [("s3://bucket/path", []), (None, ["unrecoverable chunks: 2"])])
def test_a_lost_chunk_that_no_restore_from_the_bucket_needs_is_no_problem(url, problems):
    archive = {"url": url, "lag_s": 0, "problems": []}
    copies = [{"id": number, "state": "ok"} for number in range(1, 7)]
    volume = {"copies": copies, "usage": {"left_bytes": 1, "data_bytes": 0}, "chunk_scrub": {"lost": 2}}
    volume |= {"is_writable": True, "archive": archive}
    instances = [{"id": "instance-1", "role": "writer", "state": "available"}]
    document = {"encryption": {"enabled": False}, "instances": instances, "volume": volume}
    assert assess_health(document)["problems"] == problems


def test_a_damaged_object_blocks_only_the_restores_that_need_it(cluster, bucket):
    times = write(cluster, 4)
    newest = list_objects(bucket, "redo/")[-1]
    bucket.objects[newest] = bucket.objects[newest][:-3]
    assert [cluster.restore(time_us) for time_us in times[:-2]] == [cluster.states[time_us] for time_us in times[:-2]]
    assert not find_in_bucket(cluster.open_bucket_alone(), times[-3]).is_latest
    with pytest.raises(StorageError, match="no intact replica"):
        cluster.restore(None)


def test_the_monthly_download_finds_damage_and_the_writer_repairs_it(start, bucket):
    cluster = start(window_s=35 * DAY_S)
    write(cluster, 4)
    cluster.checkpoint()
    cluster.fail_over()
    cluster.scrub()
    for prefix in ("redo/", "chunks/", "checkpoints/"):
        name = list_objects(bucket, prefix)[0]
        bucket.objects[name] = bucket.objects[name][:-3]
    cluster.clock.now_us += 30 * DAY_S * 10**6
    bucket.refuse("GET", prefix="chunks/")
    for _ in range(2):
        with pytest.raises(StorageError, match="not returned"):
            cluster.scrub()
    assert "refuses to return" in cluster.problems[0]
    bucket.refuse()
    cluster.scrub()
    cluster.run_for(120)
    assert not [name for name in list_objects(bucket, "chunks/") if name.endswith(".damaged")]
    assert_restores_everything(cluster)
    cluster.fail_over()
    assert not cluster.backup.scrub_schedule.is_due()


def test_a_bucket_that_stays_unreadable_is_reported(cluster, bucket):
    write(cluster, 1)
    bucket.refuse("GET")
    cluster.run_for(240, 15)
    assert cluster.problems == ()
    cluster.run_for(60, 15)
    assert cluster.problems == ("the bucket can't be checked: [Errno 5] GET refused",)
    bucket.refuse()
    cluster.run_for(15, 15)
    assert cluster.problems == ()


# -- deletions ------------------------------------------------------------------------------------------------------


def test_a_lost_manifest_keeps_its_chunks_and_its_redo(start, bucket):
    cluster = start(window_s=HOUR_S)
    write(cluster, 1)
    cluster.take_snapshot("kept")
    cluster.checkpoint()
    cluster.run_for(2 * HOUR_S, 240)
    for _ in range(2):
        write(cluster, 2)
        cluster.checkpoint()
    oldest_lsn = cluster.store.oldest_checkpoint_lsn()
    del bucket.objects["snapshots/kept.json"], bucket.objects[list_objects(bucket, "checkpoints/")[0]]
    before = set(bucket.objects)
    cluster.store.collect()
    assert set(bucket.objects) == before and cluster.store.oldest_checkpoint_lsn() == oldest_lsn
    with pytest.raises(StorageError, match="doesn't list the snapshot kept"):
        trim_bucket({"bucket": BACKEND.to_dict()}, {"kept"}, cluster.root / "locks")
    cluster.run_for(300)
    assert cluster.restore_snapshot("kept") == cluster.snapshots["kept"]


def test_an_unread_manifest_keeps_its_redo(cluster, bucket):
    for _ in range(3):
        write(cluster, 1)
        cluster.checkpoint()
    oldest_lsn = cluster.store.oldest_checkpoint_lsn()
    bucket.refuse("GET", prefix=list_objects(bucket, "checkpoints/")[0])
    assert cluster.open_history().store.oldest_checkpoint_lsn() == oldest_lsn


def test_the_volume_keeps_redo_that_the_bucket_has_lost(cluster, bucket):
    write(cluster, 12, bytes(40_000))
    del bucket.objects[list_objects(bucket, "redo/")[0]]
    for _ in range(2):
        cluster.commit(1)
        cluster.checkpoint()
    assert cluster.reader.first_lsn() == 1


def test_a_deleted_snapshot_does_not_return_from_a_zone_that_was_away(cluster, bucket):
    write(cluster, 1)
    cluster.take_snapshot("old")
    path = cluster.root / "volume" / "az-a" / "location" / "snapshots" / "old.json"
    document = path.read_bytes()
    cluster.delete_snapshot("old")
    path.write_bytes(document)
    cluster.run_for(300)
    assert not list_objects(bucket, "snapshots/") and not cluster.store.record.list_names(SNAPSHOTS)


# -- other histories ------------------------------------------------------------------------------------------------


def fork(start, *, has_checkpoint):
    """Return a cluster that has continued and stopped, and one that runs on an earlier image of its directory."""
    first = start()
    write(first, 2)
    first.checkpoint()
    first.stop()
    shutil.copytree(first.root, first.root.with_name("image"))
    states = dict(first.states)
    first.fail_over()
    write(first, 3)
    if has_checkpoint:
        first.checkpoint()
    first.stop()
    return first, start("image", states=states)


@pytest.mark.parametrize("has_checkpoint", [False, True])
@pytest.mark.parametrize("commits_before_check", [0, 10])
def test_an_older_directory_leaves_the_bucket_alone(start, bucket, has_checkpoint, commits_before_check):
    first, second = fork(start, has_checkpoint=has_checkpoint)
    before = dict(bucket.objects)
    for _ in range(commits_before_check):
        second.commit(3)
    write(second, 6)
    assert second.problems == (OTHER_HISTORY,) and second.backup.status().complete_us == 0
    with pytest.raises(StorageError, match="lacks"):
        second.checkpoint()
    with pytest.raises(StorageError, match="lacks"):
        second.backup.release(5)
    assert bucket.objects == before and second.restore(None) == first.stamps
    # A new reader, a clone and a backtrack start from the cluster's own checkpoint.
    history = second.open_history()
    with history.at(None) as point:
        assert read_stamps(point, history.store) == second.stamps
    assert [checkpoint.lsn for checkpoint in second.store.summarize()] == [4]

    foreign = find_foreign_objects(history)
    assert (len(foreign.spans), len(foreign.checkpoints)) == (3, has_checkpoint)
    delete_foreign_objects(history, foreign)
    second.run_for(60, 15)
    second.checkpoint()
    assert_restores_everything(second)


@pytest.mark.parametrize("has_checkpoint", [False, True])
def test_a_restore_refuses_redo_that_continues_another_history(start, bucket, has_checkpoint):
    first, second = fork(start, has_checkpoint=has_checkpoint)
    second.backup.archiver.history.conflict = ""  # as in a release that compares nothing
    for _ in range(10):
        second.commit(3)
    second.backup.archiver.upload()
    with pytest.raises(StorageError, match="another history"):
        second.restore(None)
    assert second.restore(max(first.states) - 1) in first.states.values()
    # After the upgrade, the first check looks at the beginning of each epoch.
    for _ in range(2):
        second.commit(4)
        second.backup.archiver.upload()
    for zone in ("az-a", "az-b", "az-c"):
        shutil.rmtree(second.root / "volume" / zone / "location")
    second.fail_over()
    second.run_for(5, 5)
    assert second.problems == (OTHER_HISTORY,)


def test_two_running_copies_notice_each_other(start, bucket):
    first = start()
    write(first, 2)
    shutil.copytree(first.root, first.root.with_name("image"))
    second = start("image", states=first.states)
    second.run_for(5, 5)
    write(first, 3)
    write(second, 1)
    for cluster in (first, second):
        cluster.run_for(300)
        assert cluster.problems == (OTHER_HISTORY,)


def test_a_path_that_another_cluster_has_claimed_is_left_alone(cluster, bucket):
    write(cluster, 2)
    bucket.objects.clear()
    BACKEND.claim("other")
    cluster.run_for(300)
    write(cluster, 1)
    assert cluster.problems == ("the bucket's path belongs to the cluster other",)
    assert list(bucket.objects) == ["owner.json"]
    with pytest.raises(ConfigError, match="belongs to the cluster other"):
        find_foreign_objects(cluster.open_history())


# -- cost -----------------------------------------------------------------------------------------------------------


def test_an_idle_day_needs_few_requests_and_downloads_nothing(cluster, bucket):
    truncate_volume(cluster)
    cluster.take_snapshot("kept")
    cluster.run_for(2 * HOUR_S, 240)
    bucket.requests, bucket.downloaded_bytes = Counter(), 0
    for _ in range(24):
        cluster.run_for(HOUR_S, 240)
        cluster.checkpoint()
        cluster.scrub()
        before = bucket.requests.total()
        assert backup_status(cluster.open_history(), DAY_S, DAY_S)["snapshots"] == ["kept"]
        assert bucket.requests.total() == before
    assert bucket.requests.total() <= 1800 and bucket.downloaded_bytes < 20_000


# -- decisions ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("spans", "gaps"),
    [
        ([(1, 4, 10), (5, 9, 20)], []),
        ([(1, 2, 10), (3, 4, 0), (8, 9, 30)], [Gap(5, 7, 10)]),
        ([(1, 2, 10), (6, 7, 30), (2, 9, 20)], []),
        ([(3, 4, 10)], [Gap(1, 2), Gap(5, 9, 10)]),
        ([(1, 8, 10), (12, 14, 20)], [Gap(9, 9, 10)]),
        ([], [Gap(1, 9)]),
    ],
)
def test_gaps_between_overlapping_objects(spans, gaps):
    assert find_gaps([RedoRange(last, first, time_us) for first, last, time_us in spans], 1, 9) == gaps


@pytest.mark.parametrize(
    ("incomplete", "gaps", "window_start_us", "losses"),
    [
        ((), [Gap(1, 10)], 0, []),
        ((20,), [], 0, []),
        ((10,), [], 0, [Loss(100, 200)]),
        ((10,), [], 200, []),
        ((), [Gap(14, 20, 130)], 0, [Loss(130, 200)]),
        ((20,), [Gap(14, 15, 130), Gap(22, 23, 210)], 0, [Loss(130, 300)]),
        ((), [Gap(31, 32, 290)], 1000, [Loss(300, None)]),
        ((10, 20, 30), [], 1000, [Loss(100, None)]),
    ],
)
def test_losses_last_until_the_next_complete_checkpoint(incomplete, gaps, window_start_us, losses):
    bases = [Base(lsn, 10 * lsn, lsn not in incomplete) for lsn in (10, 20, 30)]
    assert find_losses(bases, gaps, window_start_us) == losses


def test_a_deleted_clusters_path_loses_only_what_the_records_named(cluster, bucket):
    for name in ("deleted", "unknown"):
        write(cluster, 2)
        cluster.take_snapshot(name)
    BACKEND.claim(cluster.store.cluster_id)
    retired = {"bucket": BACKEND.to_dict(), "cluster_id": "another", "snapshots": ["deleted"]}
    before = set(bucket.objects)
    assert trim_bucket(retired, (), cluster.root / "locks")
    assert set(bucket.objects) == before
    assert trim_bucket(retired | {"cluster_id": cluster.store.cluster_id}, (), cluster.root / "locks")
    assert list_objects(bucket, "snapshots/") == ["snapshots/unknown.json"]
    assert cluster.restore_snapshot("unknown") == cluster.snapshots["unknown"]


def test_a_very_large_database_is_listed_between_the_checks(cluster, bucket, monkeypatch):
    monkeypatch.setattr(missing_chunks, "MAX_LISTED_CHUNKS", 0)
    monkeypatch.setattr(bucket_monitor, "NAMES_PER_S", 1)
    write(cluster, 4)
    cluster.checkpoint()
    cluster.take_snapshot("kept")
    del bucket.objects[lost := list_objects(bucket, "chunks/")[-1]]
    bucket.refuse("PUT", prefix="chunks/")
    cluster.backup.monitor.request_full_check()
    cluster.run_for(30)
    assert cluster.problems == ()
    for is_failing in (True, False):
        bucket.refuse(*("PUT", "LIST")[: 1 + is_failing], prefix="chunks/")
        for _ in range(20):
            cluster.backup.monitor.continue_listing()
        cluster.run_for(600)
        assert any("kept" in problem for problem in cluster.problems) != is_failing
    cluster.fail_over()
    cluster.run_for(30)
    assert any("kept" in problem for problem in cluster.problems)
    assert cluster.store.record.read_summary().incomplete_lsns
    bucket.refuse()
    cluster.run_for(600)
    assert lost in bucket.objects and cluster.problems == ()


def test_trimming_keeps_the_snapshot_that_a_restore_adds_meanwhile(cluster, bucket, tmp_path):
    write(cluster, 4)
    cluster.checkpoint()
    cluster.take_snapshot("final")

    def add_snapshot(kind, name):
        if (kind, name) == ("LIST", "redo"):
            bucket.objects.setdefault("snapshots/origin-of-new.json", bucket.objects["snapshots/final.json"])
        return ""

    chunks, bucket.choose_fault = list_objects(bucket, "chunks/"), add_snapshot
    assert not trim_bucket({"bucket": BACKEND.to_dict()}, (), tmp_path / "locks")
    assert list_objects(bucket, "snapshots/") == ["snapshots/origin-of-new.json"]
    assert list_objects(bucket, "chunks/") == chunks
