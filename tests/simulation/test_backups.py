"""Test the backups under seeded faults of the bucket. `scripts/simulate --bucket` runs many more."""

from __future__ import annotations

import pytest

from aurora_mysql.backup.bucket_monitor import BucketMonitor
from aurora_mysql.storage.chunks import index
from aurora_mysql.storage.chunks import store as chunk_store
from tests.simulation.backups import run_backup_seed
from tests.support.exhaustive import mark_seeds


@pytest.mark.parametrize("seed", mark_seeds(range(8), default=(0, 5)))
def test_every_moment_and_snapshot_is_restored_or_named_as_lost(tmp_path, monkeypatch, seed):
    if seed >= 4:
        monkeypatch.setattr(index, "PART_CHUNKS", 2)
    assert run_backup_seed(seed, tmp_path)["restored"]


def delete_unread_chunks(patch):
    read = chunk_store._read

    def read_or_delete(store, name, failed):
        if (packed := read(store, name, failed)) is None:
            store.objects.pop(chunk_store.to_object_key(name), None)
        return packed

    patch(chunk_store, "_read", read_or_delete)


def never_check(patch):
    patch(BucketMonitor, "check_if_due", lambda _: None)


@pytest.mark.parametrize(("inject", "first_seed"), [(delete_unread_chunks, 0), (never_check, 3)])
def test_the_simulation_detects_an_injected_bug(tmp_path, monkeypatch, inject, first_seed):
    inject(monkeypatch.setattr)
    with pytest.raises(AssertionError, match=r"is lost|can't restore|wrong pages"):
        for seed in range(first_seed, 60, 2):
            run_backup_seed(seed, tmp_path / str(seed))
