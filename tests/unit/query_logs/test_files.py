"""Test the log files: rotation, positions, encryption, torn writes, and a full queue or disk."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.query_logs.audit_format import AuditFormat
from aurora_mysql.query_logs.files import LogFiles, LogWriter
from aurora_mysql.query_logs.queued_log import MAX_QUEUE_BYTES, QueuedLog
from aurora_mysql.query_logs.reader import Position, try_read_block
from aurora_mysql.sql.context.statistics.connection_events import CONNECT, ConnectionEvent
from aurora_mysql.sql.context.variables.log_variables import AUDIT


@pytest.fixture(params=["plain", "encrypted"])
def files(request: pytest.FixtureRequest, tmp_path: Path) -> LogFiles:
    return LogFiles(tmp_path / "instance-1", AUDIT, RootKey.generate() if request.param == "encrypted" else None)


def lines(numbers: range) -> list[bytes]:
    return [b"%d,some statement text\n" % number for number in numbers]


def read(files: LogFiles, position: Position = Position()) -> tuple[list[int], Position]:
    numbers = []
    while (block := try_read_block(files, position)) is not None:
        numbers += [entry.time_us for entry in block.entries]
        position = block.end
    return numbers, position


def test_a_reader_follows_rotations_within_the_size_limit(files: LogFiles) -> None:
    writer, position = LogWriter(files, 20_000), Position()
    for start in range(0, 3000, 150):
        writer.append(lines(range(start, start + 150)))
        numbers, position = read(files, position)
        assert numbers == list(range(start, start + 150))
        assert sum(path.stat().st_size for path in files.directory.glob("audit*.log")) <= 20_200
    kept, _ = read(files)
    assert len(kept) > 500 and kept == list(range(3000 - len(kept), 3000))
    assert (b"statement" in files.current.read_bytes()) == (files.root is None)

    files.current.unlink()
    writer.append(lines(range(3000, 3030)))
    assert read(files, position)[0] == list(range(3000, 3030))


def test_a_torn_write_costs_only_itself(files: LogFiles) -> None:
    writer = LogWriter(files, 1 << 20)
    writer.append(lines(range(2)))
    writer.append(lines(range(2, 3)))
    writer.close()
    os.truncate(files.current, files.current.stat().st_size - 5)
    LogWriter(files, 1 << 20).append(lines(range(3, 5)))
    assert read(files)[0] == [0, 1, 3, 4]


def test_any_changed_byte_of_a_frame_is_detected(tmp_path: Path) -> None:
    files = LogFiles(tmp_path, AUDIT, RootKey.generate())
    writer, ends = LogWriter(files, 1 << 20), []
    for number in range(3):
        writer.append(lines(range(number, number + 1)))
        ends.append(files.current.stat().st_size)
    data = files.current.read_bytes()
    for offset in range(ends[0], ends[1]):
        files.current.write_bytes(data[:offset] + bytes([data[offset] ^ 1]) + data[offset + 1 :])
        block = try_read_block(files, Position())
        assert block is not None and block.is_damaged and [entry.time_us for entry in block.entries] == [0, 2]
    files.current.write_bytes(data[: ends[0]] + data[ends[1] :])
    block = try_read_block(files, Position())
    assert block is not None and block.is_damaged


def test_drops_are_counted_and_noted(files: LogFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    queued = QueuedLog(AUDIT, AuditFormat("instance-1"), LogWriter(files, 1 << 20))
    event = ConnectionEvent(CONNECT, 1.0, 1, "u", "h", "")
    for _ in range(5):
        queued.add(event, MAX_QUEUE_BYTES // 2)
    queued.write_queued()
    assert (queued.written, queued.dropped) == (2, 3)

    real_write = os.write

    def write_half(descriptor: int, data: bytes) -> int:
        real_write(descriptor, data[: len(data) // 2])
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "write", write_half)
        queued.add(event, 1)
        queued.write_queued()
    queued.add(event, 1)
    queued.add(event._replace(user=None), 1)  # formatting fails
    queued.write_queued()
    assert (queued.written, queued.dropped) == (3, 5)
    block = try_read_block(files, Position())
    assert block is not None and not block.is_damaged
    fields = [entry.text.decode().split(",") for entry in block.entries]
    assert [line[6] for line in fields] == ["DROPPED", "CONNECT", "CONNECT", "DROPPED", "CONNECT"]
    assert fields[0][8].startswith("'3 entries") and fields[3][8].startswith("'1 entries")
