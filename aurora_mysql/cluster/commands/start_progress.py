"""Report what a starting cluster waits for, and end a first start that keeps failing for the same reason."""

from __future__ import annotations

import asyncio
import logging
import sys
import time

from aurora_mysql.cluster.commands.background import CRASH_LOOP_TEXT
from aurora_mysql.cluster.state.data_dir import ROUTER
from aurora_mysql.cluster.supervisor.supervisor import Supervisor

log = logging.getLogger(__name__)

#: A slow start reports what it waits for when that changes, checking at the first interval, and repeats at the second.
_PROGRESS_INTERVAL_S, _PROGRESS_REPEAT_S = 2.0, 30.0
_CRASH_LOOP_EXITS = 3
_FAILURE_CHECK_INTERVAL_S = 0.1


def print_progress(line: str) -> None:
    try:
        print(line, file=sys.stderr, flush=True)
    except OSError as error:  # a closed pipe or a full disk must not stop the cluster from starting
        log.debug("failed to print progress: %s", error)


async def watch_start(supervisor: Supervisor, stop: asyncio.Event, *, is_first: bool) -> str:
    """Print progress until cancelled. If a first start should end instead, return the reason."""
    # The line about a crash loop ends the wait of `start --detach`, so a first start must get to its verdict sooner.
    max_exits = 2 * _CRASH_LOOP_EXITS if is_first else _CRASH_LOOP_EXITS
    reporting = asyncio.create_task(_report_progress(supervisor, stop, max_exits))
    try:
        while not (is_first and _may_give_up(supervisor) and (failure := _find_failure(supervisor))):
            await asyncio.sleep(_FAILURE_CHECK_INTERVAL_S)
        return failure
    finally:
        reporting.cancel()


def _may_give_up(supervisor: Supervisor) -> bool:
    """Return False while the key is awaited, and if other machines may need this one's storage copies."""
    fleet = supervisor.fleet
    return not supervisor.suspended and (fleet is None or len(fleet.state.node_dir.roster.machines) == 1)


def _find_failure(supervisor: Supervisor) -> str:
    """Describe a process that keeps failing for the same reason, or return an empty string."""
    members = supervisor.group.members.values()
    histories = {member.id: member.failures for member in members}
    if all(member.available for member in members):
        histories["the router"] = supervisor.router.failures
    for name, history in histories.items():
        if history.repeats >= _CRASH_LOOP_EXITS:
            return f"{name} can't start: {history.reason} (see {history.log_path})"
    return ""


async def _report_progress(supervisor: Supervisor, stop: asyncio.Event, max_exits: int) -> None:
    began_s = printed_s = time.monotonic()
    last_reason = ""
    while True:
        await asyncio.sleep(_PROGRESS_INTERVAL_S)
        reason, now_s = describe_wait(supervisor, max_exits), time.monotonic()
        if not stop.is_set() and (reason != last_reason or now_s - printed_s >= _PROGRESS_REPEAT_S):
            print_progress(f"waiting for {reason} ({now_s - began_s:.0f} s)")
            last_reason, printed_s = reason, now_s


def describe_wait(supervisor: Supervisor, max_exits: int = _CRASH_LOOP_EXITS) -> str:
    """Return what keeps the cluster from being ready, as the object of "waiting for"."""
    fleet = supervisor.fleet
    # With several machines, exits are no proof of a fault: an instance can't start without the others' storage.
    for member in supervisor.group.members.values() if fleet is None else ():
        if member.exits >= max_exits and not member.available:
            return f"{member.id}{CRASH_LOOP_TEXT}{supervisor.directory.log(member.id)} ({member.failures.reason})"
    # The router exits sooner than an instance that has the same fault, so wait to see what the instances do.
    is_only_router = fleet is not None or all(member.available for member in supervisor.group.members.values())
    if is_only_router and supervisor.router.exits >= max_exits and not supervisor.router.is_ready:
        return f"the router{CRASH_LOOP_TEXT}{supervisor.directory.log(ROUTER)} ({supervisor.router.failures.reason})"
    if fleet is not None and fleet.state.writer is None:
        view = fleet.state.view()
        if absent := [machine.name for machine in view.roster.machines if machine.name not in view.reports]:
            return f"other machines: no contact with {', '.join(absent)}"
    if pending := [member.id for member in supervisor.group.members.values() if not member.available]:
        failure = _find_failure(supervisor)
        return f"{', '.join(pending)} to start" + (f"; {failure}" if failure else "")
    if supervisor.group.writer() is None and (fleet is None or fleet.state.writer is None):
        return "a writer to be elected"
    return "the readers to catch up and the endpoints to open"
