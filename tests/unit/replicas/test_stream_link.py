"""Test a reader's connection with split and batched frames, slow handlers, timeouts and malformed data."""

import asyncio
import time
from contextlib import asynccontextmanager

import pytest

from aurora_mysql.core._native import LagMeter
from aurora_mysql.errors import StorageError
from aurora_mysql.redo import frames
from aurora_mysql.redo.frames import HEAD, HEARTBEAT, REDO, SYNCED, TABLES_LOCKED, WELCOME, encode_frame, read_frame
from tests.support.redo_cluster import run
from tests.support.stream_links import open_link


@asynccontextmanager
async def welcome(**options):
    """Yield a link that has read WELCOME, and the streams of its writer."""
    with open_link(**options) as (link, connection):
        answers, sender = await asyncio.open_connection(sock=connection.dup())
        connection.close()
        try:
            sender.write(encode_frame(WELCOME, [0, 1]))
            assert await link.read() == (WELCOME, [0, 1])
            yield link, answers, sender
        finally:
            sender.transport.abort()


def make_redo(*lsns, size_bytes=1):
    """Return a frame's type and body, with records that the core leaves to Python."""
    return REDO, [lsns[-1], [[lsn, 1, True, bytes(size_bytes)] for lsn in lsns]]


def test_split_and_batched_frames_arrive_in_order_from_the_requested_lsn():
    async def work():
        async with welcome(next_lsn=2) as (link, _, sender):
            later = [make_redo(3, size_bytes=5 << 20), *((SYNCED, number) for number in range(200)), make_redo(4, 5)]
            sender.writelines([encode_frame(*frame) for frame in (make_redo(1, 2), *later)])
            assert await link.read() == make_redo(2)
            assert [await link.read() for _ in later] == later

    run(work)


@pytest.mark.parametrize("frame", [None, make_redo(1), (TABLES_LOCKED, None)], ids=["welcome", "redo", "locks"])
def test_an_unhandled_frame_holds_back_later_ones_and_the_writer(frame):
    async def work():
        async with welcome() as (link, _, sender):
            sender.write((encode_frame(*frame) if frame else b"") + encode_frame(frames.PROGRESS, {}))
            assert frame is None or await link.read() == frame
            sender.write(encode_frame(SYNCED, bytes(40 << 20)))
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(sender.drain(), 0.1)
            assert not link.native.take_status()
            assert (await link.read())[0] == SYNCED
            assert list(link.native.take_status()) == [frames.PROGRESS]

    run(work)


def test_the_core_answers_heartbeats_and_measures_the_lag():
    async def work():
        lag = LagMeter()
        async with welcome(lag=lag) as (link, answers, sender):
            link.native.report(2.5, False)
            sender.write(encode_frame(HEARTBEAT, [10, 1, 1, []]))
            assert (await link.read())[0] == HEARTBEAT
            assert await read_frame(answers) == (frames.ACK, [0, None, 2.5])
            assert await read_frame(answers) == (frames.READ_VIEWS, 0)
            assert (lag.lag_lsn(7), lag.lag_lsn(11)) == (3, 0)
            sent_us = time.time_ns() // 1000 - 4000
            sender.write(encode_frame(HEARTBEAT, [0, 1, sent_us, []]))
            _, (_, lag_ms, _) = await read_frame(answers)
            assert lag_ms >= 4 and lag.in_sync_us == sent_us

    run(work)


def test_a_link_times_out_only_without_frames():
    async def work():
        async with welcome(timeout_s=0.05) as (link, _, sender):
            sender.write(encode_frame(*make_redo(1)))
            await link.read()
            await asyncio.sleep(0.1)  # A slow handler is not a silent writer.
            sender.write(encode_frame(SYNCED, False))
            assert await link.read() == (SYNCED, False)
            with pytest.raises(TimeoutError):
                await link.read()

    run(work)


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (HEAD.pack(frames.MAX_FRAME_BYTES + 1, REDO), ValueError),
        (HEAD.pack(1, SYNCED) + b"\xc1", StorageError),
        (encode_frame(*make_redo(1, 3)), ValueError),
        (encode_frame(REDO, [0, [[1, 1, True, b""]]]), ValueError),
        (encode_frame(REDO, 1)[:-1], ConnectionError),
    ],
    ids=["too long", "not msgpack", "gap", "beyond the VDL", "cut off"],
)
def test_an_invalid_frame_ends_the_link(data, error):
    async def work():
        async with welcome() as (link, _, sender):
            sender.write(data)
            sender.close()
            with pytest.raises(error):
                await link.read()

    run(work)
