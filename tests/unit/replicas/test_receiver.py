"""Test redo replication with late joins, large commits, lost connections and schema changes."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import QuorumLostError, StorageError
from aurora_mysql.redo.codec import encode_commit
from aurora_mysql.redo.frames import HELLO, PROTOCOL_VERSION, encode_frame, read_frame
from aurora_mysql.redo.record import Commit, TableChange
from replicas.history import RedoUnavailableError
from tests.support.redo_cluster import TOKEN, MemoryReader, Node, new_volume, run, until


async def start_writer_and_reader(root: Path, **stream: Any) -> tuple[Node, Node]:
    """Return a writer with a table and a row, and a reader that follows it."""
    new_volume(root)
    writer, reader = await Node(root, "instance-1").open(), await Node(root, "instance-2").open()
    await writer.promote()
    if stream:
        assert writer.stream is not None and writer.volume is not None
        await writer.stream.stop()
        await writer.serve(**stream)
    await writer.create_table()
    await writer.insert(1)
    reader.follow(writer)
    await wait_until_caught_up(writer, reader)
    return writer, reader


async def wait_until_caught_up(writer: Node, reader: Node) -> None:
    await until(lambda: reader.engine.visible_lsn == writer.engine.visible_lsn)


def test_commits_and_schema_changes_arrive(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        await asyncio.gather(*(writer.insert(i) for i in range(2, 300)))
        await wait_until_caught_up(writer, reader)
        assert await reader.ids() == list(range(1, 300))
        assert reader.engine.catalog == writer.engine.catalog
        await until(lambda: reader.lag.summary().samples >= 298)
        assert reader.lag.summary().p99_ms > 0
        await until(lambda: bool(reader.receiver.topology))
        assert reader.receiver.topology[0][:2] == ["instance-1", "MASTER_SESSION_ID"]
        assert writer.stream is not None
        stream = writer.stream
        await until(lambda: stream.followers["instance-2"].visible_lsn == writer.engine.visible_lsn)
        follower = stream.followers["instance-2"]
        assert (follower.cpu_percent, follower.session_id) == (1.5, reader.receiver.session_id)
        assert follower.lag_ms is not None and follower.lag_ms > 0
        await reader.crash()
        await until(lambda: "instance-2" not in stream.followers)
        await writer.crash()

    run(work)


def test_the_core_installs_commits_without_the_event_loop_until_the_receiver_stops(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        await until(lambda: reader.engine.row_store.table(1).readable)
        first_lsn = reader.engine.visible_lsn + 1
        for number in range(3000):
            commit = Commit(commit_time_us=time.time_ns() // 1000, changes=[TableChange(1, [(number + 2, "x")])])
            writer.stream.sender.publish(first_lsn + number, encode_commit(commit))
        deadline_s = time.monotonic() + 20
        while reader.engine.visible_lsn < first_lsn:  # This blocks the event loop.
            assert time.monotonic() < deadline_s
        await reader.receiver.stop()
        stopped_lsn = reader.engine.visible_lsn
        assert await reader.ids() == list(range(1, stopped_lsn - first_lsn + 3))
        await until(lambda: not writer.stream.followers)
        assert reader.engine.visible_lsn == stopped_lsn
        reader.follow(writer)
        await until(lambda: reader.engine.visible_lsn == first_lsn + 2999)
        assert await reader.ids() == list(range(1, 3002))
        await reader.crash()
        await writer.crash()

    run(work)


def test_a_reader_that_joins_late_catches_up_from_the_volume(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        late = await Node(tmp_path, "instance-3").open()
        late.follow(writer)
        await wait_until_caught_up(writer, late)
        assert await late.ids() == [1]
        # Restart the stream, so that earlier commits are only in the volume.
        assert writer.stream is not None and writer.volume is not None
        await writer.stream.stop()
        await writer.insert(2)
        await writer.serve()
        await writer.insert(3)
        for node in (reader, late):
            node.follow(writer)
            await wait_until_caught_up(writer, node)
            assert await node.ids() == [1, 2, 3]
        for node in (late, reader, writer):
            await node.crash()

    run(work)


def test_the_core_installs_the_small_commits_of_a_replay(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        for key in range(2, 30):
            await writer.insert(key)
        late, ingested = await Node(tmp_path, "instance-3").open(), []
        ingest = late.engine._ingest
        late.engine._ingest = lambda commit, vdl: ingested.append(commit) or ingest(commit, vdl)
        await late.receiver.catch_up(writer.engine.visible_lsn)
        assert await late.ids() == list(range(1, 30)) and late.engine.catalog == writer.engine.catalog
        assert ingested and all(commit.schema is not None for commit in ingested)
        for node in (late, reader, writer):
            await node.crash()

    run(work)


def test_multi_part_commit_becomes_visible_atomically(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path, frame_bytes=2000)
        assert writer.stream is not None
        before = reader.engine.visible_lsn
        rows = [(i, str(i * 7919) * 4) for i in range(1000, 3000)]
        commit = Commit(lsn=0, commit_time_us=1, changes=[TableChange(1, rows)])
        parts = encode_commit(commit, part_bytes=3000)
        assert len(parts) > 5
        seen: set[int] = set()
        # Publish directly, because the engine's part size is too large for a test.
        writer.stream.sender.publish(before + len(parts), parts)
        while not seen or max(seen) == before:
            seen.add(reader.engine.visible_lsn)
            await asyncio.sleep(0)
        assert seen == {before, before + len(parts)}
        assert len(await reader.ids()) == 2001
        await reader.crash()
        await writer.crash()

    run(work)


def test_slow_follower_is_disconnected(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path, ring_bytes=4000, backlog_bytes=20_000)
        assert writer.stream is not None
        # A peer that asks for everything and then never reads.
        _lazy, lazy_writer = await asyncio.open_connection("127.0.0.1", writer.port, limit=1024)
        hello = {"token": TOKEN, "version": PROTOCOL_VERSION, "id": "lazy", "session_id": "s", "from_lsn": 3}
        lazy_writer.write(encode_frame(HELLO, hello))
        await until(lambda: "lazy" in writer.stream.followers)  # type: ignore[union-attr]
        number = 10
        while "lazy" in writer.stream.followers:
            async with asyncio.timeout(5):
                await asyncio.gather(*(writer.insert(number + i, value="y" * 50 + str(i)) for i in range(500)))
            number += 500
        await wait_until_caught_up(writer, reader)
        assert await reader.ids() == [1, *range(10, number)]
        lazy_writer.close()
        await reader.crash()
        await writer.crash()

    run(work)


def test_invalid_hello_is_refused(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        good = {"token": TOKEN, "version": PROTOCOL_VERSION, "id": "x", "session_id": "s", "from_lsn": 1}
        for sent in (
            encode_frame(HELLO, {**good, "token": "wrong"}),
            encode_frame(HELLO, {**good, "token": "żółw"}),
            encode_frame(HELLO, {**good, "version": 99}),
            encode_frame(HELLO, {"id": "x"}),
            encode_frame(HELLO, [1, 2]),
            encode_frame(HELLO, {**good, "from_lsn": None}),
            encode_frame(HELLO, {**good, "from_lsn": -1}),
            encode_frame(3, good),
            b"\xff\xff\xff\x7f\x01",
            b"\x02\x00\x00\x00\x01\xc1\xc1",
        ):
            stream, sink = await asyncio.open_connection("127.0.0.1", writer.port)
            sink.write(sent)
            assert await stream.read() == b"", sent
            sink.close()
        assert writer.stream is not None and list(writer.stream.followers) == ["instance-2"]
        await writer.insert(2)
        await wait_until_caught_up(writer, reader)
        await reader.crash()
        await writer.crash()

    run(work)


def test_a_cancelled_schema_change_is_not_applied_twice(tmp_path: Path) -> None:
    async def work() -> None:
        new_volume(tmp_path)
        writer, reader = await Node(tmp_path, "instance-1").open(), await Node(tmp_path, "instance-2").open()
        await writer.promote()
        entered = asyncio.Event()
        wait = reader.engine.apply_queue.wait

        async def noticed(lsn: int, *tables: tuple[()]) -> None:
            entered.set()
            await wait(lsn, *tables)

        reader.engine.apply_queue.wait = noticed  # type: ignore[method-assign]
        reader.follow(writer)
        await writer.create_table()
        await entered.wait()
        reader.receiver.follow(0, 0)
        reader.follow(writer)
        await writer.insert(5)
        await wait_until_caught_up(writer, reader)
        assert await reader.ids() == [5]
        assert reader.engine.failure is None
        await reader.crash()
        await writer.crash()

    run(work)


def test_a_gap_is_refused(tmp_path: Path) -> None:
    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        assert writer.stream is not None
        lsn = writer.engine.visible_lsn
        parts = encode_commit(Commit(commit_time_us=1, changes=[TableChange(1, [(77, "z")])]))
        connected = reader.receiver.connected
        writer.stream.sender.publish(lsn + 2, parts)
        await until(lambda: not reader.receiver.connected)
        assert connected and reader.engine.visible_lsn == lsn
        await reader.crash()
        await writer.crash()

    run(work)


def test_instance_outside_the_redo_range_reports_itself_lost(tmp_path: Path) -> None:
    async def work() -> None:
        new_volume(tmp_path)
        writer = await Node(tmp_path, "instance-1").open()
        await writer.promote()
        await writer.create_table()
        assert writer.stream is not None and writer.volume is not None
        await writer.stream.stop()
        await writer.serve()
        reader = Node(tmp_path, "instance-2")
        memory = reader.reader = MemoryReader()
        memory.add(3, encode_commit(Commit()))
        await reader.open()
        with pytest.raises(RedoUnavailableError):
            await reader.receiver.catch_up(3)
        reader.follow(writer)
        await until(lambda: bool(reader.lost))
        assert reader.engine.visible_lsn == 0
        await reader.crash()
        # An instance that is ahead of the writer has a divergent history.
        ahead = await Node(tmp_path, "instance-3").open()
        await ahead.engine.ingest([Commit(1000)], 1000)
        ahead.follow(writer)
        await until(lambda: bool(ahead.lost))
        assert "the log lacks its commits" in str(ahead.lost[0])
        await ahead.crash()
        await writer.crash()

    run(work)


def test_reader_waits_for_unavailable_copies(tmp_path, monkeypatch, caplog) -> None:
    def cut_off(*_: int) -> None:
        raise QuorumLostError("only 0 of the 6 copies")

    async def work() -> None:
        writer, reader = await start_writer_and_reader(tmp_path)
        await writer.stream.stop()
        await writer.insert(2)
        await writer.serve()
        monkeypatch.setattr(reader.reader, "open_view", cut_off)
        reader.follow(writer)
        await until(lambda: "only 0 of the 6" in caplog.text)
        monkeypatch.undo()
        await wait_until_caught_up(writer, reader)
        assert await reader.ids() == [1, 2]
        assert [record.levelname for record in caplog.records if "only 0" in record.message] == ["WARNING"]
        await reader.crash()
        await writer.crash()

    run(work)


def test_catch_up_refuses_gaps_and_partial_commits(tmp_path: Path) -> None:
    async def work() -> None:
        reader = Node(tmp_path, "instance-2")
        memory = reader.reader = MemoryReader()
        await reader.open()
        one = encode_commit(Commit(commit_time_us=1))
        memory.add(1, one)
        memory.add(3, one)
        with pytest.raises(StorageError, match="skips"):
            await reader.receiver.catch_up(3)
        del memory.records[1:]
        rows = [(i, str(i * 7919) * 3) for i in range(500)]
        parts = encode_commit(Commit(changes=[TableChange(1, rows)]), part_bytes=2000)
        memory.add(1 + len(parts), parts)
        with pytest.raises(StorageError, match="does not end a commit"):
            await reader.receiver.catch_up(2)
        assert reader.engine.visible_lsn == 1
        with pytest.raises(StorageError, match="no record"):
            await reader.receiver.catch_up(100)
        await reader.crash()

    run(work)


def test_frames_are_bounded() -> None:
    async def work() -> None:
        stream = asyncio.StreamReader()
        stream.feed_data(encode_frame(1, b"x" * 100))
        with pytest.raises(StorageError):
            await read_frame(stream, limit_bytes=50)

    run(work)
