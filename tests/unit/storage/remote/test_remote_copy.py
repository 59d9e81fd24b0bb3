"""Test which requests a storage service refuses for a remote copy."""

from __future__ import annotations

import struct
from pathlib import Path
from types import SimpleNamespace

import pytest

from aurora_mysql.errors import FencedError, StorageError
from aurora_mysql.storage.copies.batch import Batch, build_batch
from aurora_mysql.storage.copies.copy_directory import MissingCopyError
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.io.disk import LOCAL_DISK
from aurora_mysql.storage.io.runtime import THREADS
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyLayout
from aurora_mysql.storage.remote import wire
from aurora_mysql.storage.remote.copy_service import LEASE_S, CopyService
from aurora_mysql.storage.remote.methods import BlobRpc, StorageRpc, address_zone
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.remote.service import StorageHandler

FENCE, HISTORY = Fence(1, bytes(16)), EpochHistory(((1, 1),))


class FakeLink:
    """An in-process link to the service. While `holds_back` is set, requests fail and are saved in `held`."""

    def __init__(self, root: Path) -> None:
        self.service = StorageHandler(root, CopyService(root, LOCAL_DISK, THREADS))
        self.holds_back, self.held = False, []

    def exchange(self, request: bytes, timeout_s: float | None = None) -> bytes:
        if self.holds_back:
            self.held.append(request)
            raise wire.UnreachableError("no answer")
        return self.service.handle(request)


def create_remote_copy(root: Path) -> tuple[RemoteCopy, FakeLink]:
    link = FakeLink(root)
    copy = RemoteCopy(CopyLayout(1, "az-a", root / "copy"), Path("copy"), "cluster", link, LOCAL_DISK)
    with pytest.raises(MissingCopyError):
        copy.check_identity()
    copy.format("cluster", HISTORY, FENCE, refilling_for=None)
    return copy, link


def batch(lsn: int, size: int = 1) -> Batch:
    return build_batch(1, lsn, ((b"x" * size, True),), 0)


def test_delayed_abandoned_request_has_no_effect(tmp_path: Path) -> None:
    copy, link = create_remote_copy(tmp_path)
    link.holds_back = True
    with pytest.raises(wire.UnreachableError):
        copy.format("cluster", HISTORY, FENCE, refilling_for=None)
    link.holds_back = False
    copy.begin(FENCE, HISTORY, 1, 4096)
    copy.append(FENCE, batch(1))
    with pytest.raises(StorageError, match="overtaken"):
        wire.decode_response(link.service.handle(link.held[0]))
    assert copy.scan_extent(HISTORY) == (1, 1, False)


def test_request_that_another_threads_failure_overtakes_fails_like_the_network(tmp_path: Path, monkeypatch) -> None:
    copy, link = create_remote_copy(tmp_path)

    def deliver_late(request: bytes) -> bytes:
        monkeypatch.undo()
        link.holds_back = True
        with pytest.raises(wire.UnreachableError):
            copy.read_fence()
        link.holds_back = False
        copy.begin(FENCE, HISTORY, 1, 4096)
        return link.exchange(request)

    monkeypatch.setattr(link, "exchange", deliver_late)
    with pytest.raises(wire.UnreachableError, match="overtaken"):
        copy.remove_below(1, HISTORY)
    copy.append(FENCE, batch(1))
    assert copy.scan_extent(HISTORY) == (1, 1, False)


def test_abandoned_stream_cannot_append_after_the_next_request(tmp_path: Path) -> None:
    copy, link = create_remote_copy(tmp_path)
    handle, _ = copy.begin(FENCE, HISTORY, 1, 4096)
    wire.call_remote(link, StorageRpc.stream((0, 0.0, 0, 0.0)))
    appender = link.service.appender
    appender.prepare([handle], 0, False)
    for lsn in (1, 2):
        request = struct.pack("<4x4Q", lsn, lsn, 1, handle) + batch(lsn).header_fields + batch(lsn).body
        appender.native.append(request, 0.0)
        copy.abandon()
        assert copy.scan_extent(HISTORY) == (1, 1, False)


def test_appends_cross_segments_but_not_a_gap_or_a_fence(tmp_path: Path) -> None:
    copy, _ = create_remote_copy(tmp_path)
    copy.begin(FENCE, HISTORY, 1, 4096)
    for lsn in range(1, 8):
        copy.append(FENCE, batch(lsn, 1 << 20))
    assert [record.lsn for record in copy.read(HISTORY, 2, 99)] == [2, 3, 4, 5, 6, 7]
    with pytest.raises(StorageError, match="continues at LSN 8"):
        copy.append(FENCE, batch(9))
    copy.begin(FENCE, HISTORY, 8, 4096)
    copy.raise_fence(Fence(2, bytes(16)))
    with pytest.raises(FencedError):
        copy.append(FENCE, batch(8))


@pytest.mark.parametrize("name", ["../../cluster.json", "/etc/passwd", "chunks/../../x", "copies.json", ""])
def test_only_a_zone_s_own_objects_are_served(tmp_path: Path, name: str) -> None:
    with pytest.raises(StorageError, match="not a valid object name"):
        wire.call_remote(FakeLink(tmp_path), address_zone("az-a", BlobRpc.read(name)))


def test_new_writer_waits_for_leases_even_after_a_service_restart(tmp_path: Path) -> None:
    copy, _ = create_remote_copy(tmp_path)
    clock, later, copies = SimpleNamespace(lock=THREADS.lock, now_s=lambda: now_s), Fence(2, bytes(16)), [(1, "copy")]
    now_s = 0.0
    service = CopyService(tmp_path, LOCAL_DISK, clock)
    assert service.attest(FENCE, copies) == ([1], LEASE_S, 1)
    now_s = 8.0
    assert service.attest(FENCE, copies) == ([1], 0.0, 1)
    copy.raise_fence(later)
    assert service.attest(later, copies) == ([1], pytest.approx(LEASE_S), 2)
    assert service.attest(FENCE, copies)[::2] == ([], 2)
    service.resign(FENCE)
    assert service.attest(later, copies) == ([1], 0.0, 2)
