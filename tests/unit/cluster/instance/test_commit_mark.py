"""Test when the writer's commit mark proves to a reader that it is current."""

import asyncio
import time

from aurora_mysql.cluster.instance.commit_mark import CommitMark
from aurora_mysql.core._native import Core, Counters


def start_writer(directory, lsn):
    core = Core(Counters(), 1)
    mark = CommitMark(directory, core)
    asyncio.run(mark.replace(0))
    core.publish(lsn, True, False)
    return core, mark


def test_a_mark_is_valid_only_while_its_writer_may_serve(tmp_path):
    (writer, mark), reader = start_writer(tmp_path, 5), Core(Counters(), 1)
    reader.follow_commit_mark(tmp_path / "commit-mark")
    assert reader.find_newest_lsn() is None
    mark.publish()
    assert reader.find_newest_lsn() == 5
    for invalidate, restore in (
        (lambda: writer.set_table_locks(True), lambda: writer.set_table_locks(False)),
        (lambda: writer.set_deadline(time.monotonic()), lambda: writer.set_deadline(time.monotonic() + 600)),
        (lambda: writer.publish(5, False, False), lambda: writer.publish(5, True, False)),
    ):
        invalidate()
        assert reader.find_newest_lsn() is None
        restore()
        assert reader.find_newest_lsn() == 5


def test_a_new_writer_invalidates_the_mark_of_one_that_is_dead_or_paused(tmp_path):
    (_, old_mark), reader = start_writer(tmp_path, 5), Core(Counters(), 1)
    old_mark.publish()
    reader.follow_commit_mark(tmp_path / "commit-mark")
    _, new_mark = start_writer(tmp_path, 6)
    assert reader.find_newest_lsn() is None
    new_mark.publish()
    reader.follow_commit_mark(tmp_path / "commit-mark")
    assert reader.find_newest_lsn() == 6
