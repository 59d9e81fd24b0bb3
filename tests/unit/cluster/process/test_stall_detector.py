"""Test that an event loop stall is reported with its statement and code location."""

from __future__ import annotations

import asyncio
import gc
import logging
import sys
import threading
import time
import traceback
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from aurora_mysql.cluster.process.stall_detector import STALL_S, TICK_S, StallDetector, _find_statement
from aurora_mysql.session.mysql.command_runner import CommandRunner
from aurora_mysql.session.mysql.connection import Connection


def make_detector(*, confidential: bool = False) -> StallDetector:
    watch = StallDetector(confidential=confidential)
    watch.serving = True
    return watch


def run_command(info: str | None, payload: bytes, dispatch: Any) -> None:
    """Run a command as a connection does on the event loop."""
    connection = Connection.__new__(Connection)
    connection.busy, connection.forwarder = True, None
    connection.server = SimpleNamespace(awake_until_s=float("inf"), is_transferring=False)
    client = SimpleNamespace(ctx=SimpleNamespace(activity=SimpleNamespace(info=info), variables={}))
    connection.handler = SimpleNamespace(dispatch=dispatch, client=client)
    connection.handler.native = SimpleNamespace(try_command=lambda _: False)
    connection._handle_command(payload)


def stall_loop(watch: StallDetector, info: str | None, payload: bytes = b"\x17") -> str:
    """Run a busy command until another thread detects the stall, and return that thread's report."""
    seen: list[str] = []

    def look() -> None:
        while not seen:
            age_s, at = watch.sample()
            assert bool(at) == (age_s >= STALL_S)
            seen.extend([at] if at else [])

    def compute(_: bytes) -> None:
        while not seen:
            pass
        watch._last_tick_s -= TICK_S  # the loop's next tick was due then

    looking = threading.Thread(target=look)
    watch.tick()
    looking.start()
    run_command(info, payload, compute)
    looking.join()
    watch.tick()
    return seen[0]


def test_stall_is_counted_and_logged_with_its_statement(caplog: pytest.LogCaptureFixture) -> None:
    watch = make_detector()
    at = stall_loop(watch, "SELECT 1\n  FROM t")
    assert at.startswith("SELECT 1 FROM t (in ") and "compute:" in at
    assert "called by aurora_mysql.session.mysql.connection" in at
    assert watch.stalls == 1 and watch.max_stall_s >= STALL_S
    assert "of CPU time" in caplog.text and at in caplog.text


def test_report_falls_back_to_the_packet_and_redacts_secrets() -> None:
    watch = make_detector()
    assert stall_loop(watch, None, b"\x03SELECT 5").startswith("SELECT 5 (in ")
    assert stall_loop(watch, None, b"\x17\0\0").startswith("in ")
    assert stall_loop(watch, "ALTER USER a IDENTIFIED BY 'SECRET'").startswith("ALTER USER a IDENTIFIED ... (in ")
    assert "SELECT" not in stall_loop(make_detector(confidential=True), "SELECT 5")


def test_short_stalls_share_one_log_line(caplog: pytest.LogCaptureFixture) -> None:
    watch = make_detector()
    for _ in range(5):
        watch._last_tick_s -= 0.3
        watch.tick()
    assert watch.stalls == 5 and len(caplog.records) == 1
    watch._last_tick_s -= 3
    watch.tick()
    assert len(caplog.records) == 2 and "4 shorter stalls" in caplog.text


def test_long_stall_is_logged_while_it_lasts(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.WARNING)
    watch = make_detector()
    watch._last_tick_s = time.monotonic() - 5
    watch.sample()
    watch.sample()
    assert len(caplog.records) == 1 and "has been stalled for 5.0 s" in caplog.text


def test_threads_that_may_hold_the_gil_are_named() -> None:
    """The event loop is idle but can't run."""
    watch, over, seen = make_detector(), threading.Event(), [""]

    def compute() -> None:
        while not over.is_set():
            pass

    def look() -> None:
        while "compute:" not in seen[0]:
            watch._last_tick_s = 0.0
            seen[0] = watch.sample()[1]
        over.set()

    async def idle() -> None:
        await asyncio.gather(asyncio.to_thread(compute), asyncio.to_thread(look))

    asyncio.run(idle())
    assert "it was waiting for a CPU" in seen[0]


def test_frames_are_read_with_garbage_collection_disabled() -> None:
    """A collection would run Python code while a frame object is created, letting the loop free that frame."""
    looked: set[str] = set()

    def note(phase: str, _: dict[str, Any]) -> None:
        looked.update(frame.name for frame in traceback.extract_stack(limit=8))

    def deep(levels: int, dispatch: Any) -> None:
        if levels:
            deep(levels - 1, dispatch)
        else:
            dispatch(b"")

    watch, seen, before = make_detector(), [""], gc.get_threshold()

    def look() -> None:
        while not seen[0]:
            seen[0] = watch.sample()[1]

    def compute(_: bytes) -> None:
        looking = threading.Thread(target=look)
        looking.start()
        looking.join()

    watch._last_tick_s -= 2 * STALL_S
    gc.callbacks.append(note)
    gc.set_threshold(5)
    try:
        run_command("SELECT 1", b"\x17", lambda payload: deep(200, compute))
    finally:
        gc.set_threshold(*before)
        gc.callbacks.remove(note)
    assert seen[0].startswith("SELECT 1 (in ") and gc.isenabled()
    assert looked and "_describe_activity" not in looked


def test_statement_of_a_running_task_is_found() -> None:
    found: list[str | None] = []

    async def work() -> None:
        found.append(_find_statement(sys._getframe()))

    client = SimpleNamespace(ctx=SimpleNamespace(activity=SimpleNamespace(info="SELECT 2")))
    connection = Mock(handler=SimpleNamespace(client=client))
    CommandRunner(connection).start_eagerly(work())
    assert found == ["SELECT 2"] and not connection.busy


def test_statement_is_found_before_the_first_line_of_its_task() -> None:
    client = SimpleNamespace(ctx=SimpleNamespace(activity=SimpleNamespace(info="SELECT 3")))
    unstarted = CommandRunner(Mock(handler=SimpleNamespace(client=client)))._run(Mock())
    try:
        assert _find_statement(unstarted.cr_frame) == "SELECT 3"
    finally:
        unstarted.close()
