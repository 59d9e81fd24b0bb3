"""Test a restart with segments that lack everything that was synced to the journal."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from aurora_mysql.storage.copies.journal_format import JournalName, decode_extents
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.quorum.layout import CopyLayout, default_layout
from tests.support.cluster import Cluster, wait_for
from tests.support.ledger import Ledger

pytestmark = pytest.mark.fault


def find_journaled(copy: CopyLayout) -> list[tuple[Path, int, int]]:
    """Return (segment, offset, size) for the parts of a copy that its journals hold."""
    return [
        (copy.path / SegmentName(start_lsn, name.writer_epoch).file_name(), offset, len(data))
        for path in copy.path.iterdir()
        if (name := JournalName.parse(path.name)) is not None
        for (start_lsn, _), extents in decode_extents(path.read_bytes(), name.seed, copy.id).items()
        for offset, data in extents
    ]


def test_commits_that_are_only_in_the_journal_survive(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, readers=1)
    try:
        cluster.start()
        copies = default_layout(cluster.data_dir)
        ledger = Ledger(cluster.connect, workers=4)
        ledger.create()
        ledger.start()
        wait_for(lambda: all(map(find_journaled, copies)), 30, "every copy to use the journal")
        ledger.wait_for_commit_after(time.monotonic(), 20)
        ledger.stop()
        cluster.kill_everything()
        for copy in copies:
            for path, offset, size in find_journaled(copy):
                with path.open("r+b") as segment:
                    segment.seek(offset)
                    segment.write(bytes(size))
        cluster.start()
        ledger.check(cluster.connect, where="after the replay")
        cluster.wait_all_available()
        wait_for(lambda: "from the journal" in cluster.logs(), 10, "the replay to be logged")
    finally:
        cluster.close()
