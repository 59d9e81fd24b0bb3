"""Test that redo is kept for the readers that get a large commit from the volume."""

from unittest.mock import Mock

from aurora_mysql.redo.frames import HELLO, PROTOCOL_VERSION
from aurora_mysql.redo.stream import RedoStreamServer


def test_a_disconnected_reader_keeps_its_redo_until_it_returns_or_times_out(monkeypatch):
    stream = RedoStreamServer("token", epoch=1, vdl=5, topology=list)

    def connect(name, lsn):
        hello = {"token": "token", "version": PROTOCOL_VERSION, "id": name, "session_id": "", "from_lsn": lsn + 1}
        if follower := stream._welcome(HELLO, hello, Mock()):
            follower.visible_lsn = lsn
        return sorted(stream.list_needed_lsns(is_disk_full=False))

    connect("returns", 5)
    connect("stops", 5)
    stream._skip_to(20)
    stream._skip_to(30)
    assert connect("returns", 5) == [6, 6] and not stream.followers
    assert connect("returns", 20) == [6, 21]
    assert connect("returns", 30) == [6, 31]
    assert stream.list_needed_lsns(is_disk_full=True) == [31]
    monkeypatch.setattr("aurora_mysql.redo.stream.time", Mock(monotonic=lambda: float("inf")))
    assert stream.list_needed_lsns(is_disk_full=False) == [31]
