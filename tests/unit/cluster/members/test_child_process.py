"""Test how the supervisor observes a child process from outside."""

import asyncio
import os
import signal
import subprocess
import sys
import time

import pytest

from aurora_mysql.cluster.members.child_process import InstanceProcess
from aurora_mysql.cluster.members.failover import HangDetector, Verdict


def wait_stopped(process: InstanceProcess, wanted: bool) -> None:
    deadline = time.monotonic() + 10
    while (process.activity().stopped, process.is_stopped()) != (wanted, wanted):
        assert time.monotonic() < deadline, f"stopped never became {wanted}"
        os.sched_yield()


def test_stopped_process_is_detected() -> None:
    asyncio.run(stop_and_continue())


async def stop_and_continue() -> None:
    child = subprocess.Popen(["sleep", "60"])
    process = InstanceProcess(child.pid)
    try:
        assert not process.activity().stopped
        process.signal(signal.SIGSTOP)
        wait_stopped(process, True)
        process.signal(signal.SIGCONT)
        wait_stopped(process, False)
    finally:
        process.kill()
        await asyncio.wait_for(process.exited.wait(), 10)
        child.wait()
    assert not process.activity().stopped


#: A second thread is runnable but never gets the GIL.
_HELD = """
import re, threading
threading.Thread(target=lambda: [0 for _ in iter(int, 1)], daemon=True).start()
print("begun", flush=True)
re.match("(a|aa)+$", "a" * 60 + "b")
"""
_DEADLOCKED = """
import threading
lock = threading.Lock()
lock.acquire()
print("begun", flush=True)
lock.acquire()
"""


@pytest.mark.parametrize(("code", "expected"), [(_HELD, "endless"), (_DEADLOCKED, "hung")])
def test_held_gil_is_distinguished_from_a_deadlock(code: str, expected: Verdict) -> None:
    asyncio.run(judge(code, expected))


async def judge(code: str, expected: Verdict) -> None:
    child = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE)
    assert child.stdout is not None
    child.stdout.readline()
    process = InstanceProcess(child.pid)
    detector = HangDetector(hang_s=0.3, silence_s=0.6, stall_s=0.6, busy_s=1.5)
    try:
        detector.record_heartbeat(time.monotonic(), 0.0)
        verdict: Verdict = "ok"
        while verdict == "ok":
            verdict = detector.evaluate(time.monotonic(), process.activity)
            await asyncio.sleep(0.02)
        assert verdict == expected
    finally:
        process.kill()
        await asyncio.wait_for(process.exited.wait(), 10)
        child.wait()
        child.stdout.close()
