"""Test that the scrubber checks chunks in rate-limited steps and repairs them from another zone."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

import pytest

from aurora_mysql.backup import scrub_schedule
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.scrubber import ChunkScrubber, ChunkScrubStatus
from aurora_mysql.storage.chunks.store import CHUNK_BYTES, ChunkScrubStats
from tests.support.checkpoints import publish_file

CHUNKS = 40


@pytest.fixture
def store(tmp_path: Path) -> CheckpointStore:
    """Return a store with one checkpoint of `CHUNKS` chunks."""
    file = tmp_path / "file"
    with file.open("wb") as out:
        for number in range(CHUNKS):
            out.write(number.to_bytes(8, "big") * (CHUNK_BYTES // 8))
    made = CheckpointStore(tmp_path / "volume", "c")
    publish_file(made, file, 10)
    return made


def chunk(tmp_path: Path, zone: str, name: str) -> Path:
    return next((tmp_path / "volume" / zone).rglob(name))


def until(condition: Callable[[], bool]) -> None:
    deadline_s = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.005)


def test_steps_cover_all_chunks(store: CheckpointStore) -> None:
    names = sorted(store.all()[0].chunks)
    tally, after, ends = ChunkScrubStats(), "", []
    repair = StoreRepair(store)
    while not ends or after:
        after = repair.scrub_batch(after, 16, tally)
        ends.append(after)
    assert ends == [names[15], names[31], ""]
    assert (tally.repaired, tally.lost) == (0, [])
    size_bytes = tally.checked_bytes
    assert size_bytes > 0
    repair.scrub_batch("", CHUNKS, tally)
    assert tally.checked_bytes == 2 * size_bytes


def test_checkpoint_removed_between_steps_is_not_reported_lost(store: CheckpointStore, tmp_path: Path) -> None:
    tally, repair = ChunkScrubStats(), StoreRepair(store)
    after = repair.scrub_batch("", 5, tally)
    file = tmp_path / "file"
    for lsn in (20, 30):
        file.write_bytes(bytes([lsn]) * CHUNK_BYTES)
        publish_file(store, file, lsn)
    assert [c.lsn for c in store.all()] == [30, 20]
    while after:
        after = repair.scrub_batch(after, 5, tally)
    assert tally.lost == []


def test_a_round_reads_the_manifests_once(store: CheckpointStore, monkeypatch: pytest.MonkeyPatch) -> None:
    tally, repair = ChunkScrubStats(), StoreRepair(store)
    after = repair.scrub_batch("", 5, tally)
    monkeypatch.setattr(store.manifests, "read_all", lambda *_: pytest.fail("a step has read the manifests"))
    while after:
        after = repair.scrub_batch(after, 5, tally)
    assert tally.lost == []


def test_corruption_is_repaired_and_reported(store: CheckpointStore, tmp_path: Path) -> None:
    first, second, third = sorted(store.all()[0].chunks)[:3]
    chunk(tmp_path, "az-a", first).write_bytes(b"rot")
    chunk(tmp_path, "az-b", second).unlink()
    for zone in ("az-a", "az-b", "az-c"):
        chunk(tmp_path, zone, third).write_bytes(b"rot")
    scrubber = ChunkScrubber(StoreRepair(store), interval_s=0.01, bytes_per_s=1 << 30)
    assert scrubber.status() == ChunkScrubStatus()
    scrubber.start()
    try:
        until(lambda: scrubber.status().repaired == 2 and scrubber.status().lost == 1)
        assert chunk(tmp_path, "az-a", first).read_bytes() == chunk(tmp_path, "az-c", first).read_bytes()
        assert chunk(tmp_path, "az-b", second).read_bytes() == chunk(tmp_path, "az-c", second).read_bytes()
        until(lambda: scrubber.status().rounds > 1 and scrubber.status().repaired == 0)
    finally:
        scrubber.stop()


class CountingStore:
    """A store with an endless sequence of 1000-byte scrub steps."""

    def __init__(self) -> None:
        self.parts_s: list[float] = []

    def scrub_batch(self, after: str, count: int, tally: ChunkScrubStats) -> str:
        self.parts_s.append(time.monotonic())
        tally.checked_bytes += 1000
        return "more"


def test_scrubber_respects_its_rate_limit() -> None:
    store = CountingStore()
    scrubber = ChunkScrubber(store, interval_s=0.0, bytes_per_s=20_000)
    scrubber.start()
    until(lambda: len(store.parts_s) >= 8)
    scrubber.stop()
    scrubber.stop()
    assert store.parts_s[7] - store.parts_s[0] >= 7 * 0.05 * 0.99
    assert scrubber.status().rounds == 0


def test_zero_rate_disables_the_scrubber(store: CheckpointStore) -> None:
    scrubber = ChunkScrubber(store, interval_s=0.0, bytes_per_s=0)
    scrubber.start()
    scrubber.stop()
    assert scrubber.status() == ChunkScrubStatus()


def test_a_new_writer_continues_a_long_round_of_the_zones(store: CheckpointStore, monkeypatch) -> None:
    monkeypatch.setattr(scrub_schedule, "_SAVE_INTERVAL_S", 0)
    whole, stats = ChunkScrubStats(), ChunkScrubStats()
    StoreRepair(store).scrub_batch("", CHUNKS, whole)
    for _ in range(-(-CHUNKS // 7)):
        schedule = scrub_schedule.ScrubSchedule(store, 1, lambda: None)
        after = schedule.is_due() and schedule.scrub_batch("", 7, stats)
    assert (after, stats.checked_bytes, store.record.read_scrub_position().after) == ("", whole.checked_bytes, "")
