"""Test when a journal's space is reused."""

from __future__ import annotations

from aurora_mysql.storage.quorum.journal_space import JournalSpace


def test_half_is_reused_only_after_all_of_its_copies_have_synced() -> None:
    space = JournalSpace(200, round_s=1.0, now_s=0.0)
    assert [space.reserve(40, [1]), space.reserve(40, [2])] == [0, 40]
    assert not space.try_end_round(20, 0.0)
    assert space.try_end_round(21, 0.0)
    assert space.reserve(100, [1, 2]) == 100
    space.record_sync(1)
    assert not space.try_end_round(1, 2.0)
    assert not space.is_sync_overdue(2.0) and space.is_sync_overdue(60.0)
    space.record_sync(2)
    assert space.try_end_round(1, 60.0)
    assert space.reserve(1, [1]) == 0


def test_round_ends_with_time_unless_it_is_empty() -> None:
    space = JournalSpace(200, round_s=1.0, now_s=0.0)
    assert not space.try_end_round(1, 5.0)
    space.reserve(1, [4])
    assert space.try_end_round(1, 5.0)
    assert space.unsynced == {4}
