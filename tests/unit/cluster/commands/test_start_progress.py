"""Test what a slow `start` reports that it is waiting for."""

import asyncio
from types import SimpleNamespace as Stub

import pytest

from aurora_mysql.cluster.commands.start_progress import describe_wait, watch_start
from aurora_mysql.cluster.members.exit_reasons import EXIT_WAITING, FailureHistory
from aurora_mysql.cluster.supervisor.router_monitor import RouterMonitor


def test_exits_while_other_machines_are_missing_are_no_crash_loop() -> None:
    view = Stub(roster=Stub(machines=[Stub(name="m1"), Stub(name="m2")]), reports={"m1": Stub()})
    member = Stub(id="instance-1", exits=9, available=False, failures=Stub(repeats=0))
    supervisor = Stub(
        group=Stub(members={member.id: member}),
        fleet=Stub(state=Stub(writer=None, view=lambda: view)),
        router=Stub(exits=0),
    )
    assert describe_wait(supervisor) == "other machines: no contact with m2"
    view.reports["m2"] = Stub()
    assert describe_wait(supervisor) == "instance-1 to start"


def fail(history: FailureHistory, code: int, message: str = "") -> None:
    history.note_start()
    with history.log_path.open("a") as log_file:
        if message:
            print(f"2026-01-31T12:00:00.123Z ERROR instance-1 main: {message} | Traceback", file=log_file)
    history.note_exit(code)


def test_only_failures_with_the_same_reason_add_up(tmp_path) -> None:
    history = FailureHistory(tmp_path / "log")
    for code, message, reason, repeats in (
        (1, "port 12 is busy", "port 12 is busy", 1),
        (1, "port 345 is busy", "port 345 is busy", 2),
        (1, "", "it has logged no error, and its exit code is 1", 1),
        (-4, "", "it was ended by signal 4 (Illegal instruction)", 1),
        (EXIT_WAITING, "no quorum", "no quorum", 0),
        (EXIT_WAITING, "no quorum", "no quorum", 0),
    ):
        fail(history, code, message)
        assert (history.reason, history.repeats) == (reason, repeats)


@pytest.mark.parametrize(
    ("is_first", "is_suspended", "machines", "ends"),
    [(True, False, 1, True), (False, False, 1, False), (True, True, 1, False), (True, False, 2, False)],
)
def test_only_a_first_start_that_waits_for_nothing_ends(tmp_path, is_first, is_suspended, machines, ends) -> None:
    member = Stub(id="instance-1", available=False, failures=FailureHistory(tmp_path / "log"))
    for _ in range(3):
        fail(member.failures, 1, "broken")
    fleet = Stub(state=Stub(node_dir=Stub(roster=Stub(machines=range(machines)))))
    supervisor = Stub(group=Stub(members={member.id: member}), fleet=fleet, suspended=is_suspended)

    async def watch_once() -> str:
        task = asyncio.create_task(watch_start(supervisor, asyncio.Event(), is_first=is_first))
        await asyncio.sleep(0)
        return task.result() if task.done() else ""

    assert asyncio.run(watch_once()) == (f"instance-1 can't start: broken (see {tmp_path}/log)" if ends else "")


def test_a_router_that_has_recovered_does_not_end_a_first_start(tmp_path) -> None:
    group = Stub(members={}, directory=Stub(log=tmp_path.joinpath))
    router = RouterMonitor(group, Stub(), lambda: Stub(to_json=dict))
    supervisor = Stub(group=group, fleet=None, suspended=False, router=router)
    for _ in range(3):
        fail(router.failures, 1, "the port is busy")

    async def is_ended() -> bool:
        task = asyncio.create_task(watch_start(supervisor, asyncio.Event(), is_first=True))
        await asyncio.sleep(0)
        return task.done()

    assert asyncio.run(is_ended())
    router._process = Stub(pid=1)
    router.publish_routes(is_complete=True)
    asyncio.run(router.wait_for_routes(1, None))
    assert not asyncio.run(is_ended())
