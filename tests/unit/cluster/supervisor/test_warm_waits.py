"""Test that planned changes of the writer, and new readers, wait for a warm row store, but only until a timeout."""

import asyncio
from types import SimpleNamespace

import pytest

from aurora_mysql.cluster.members.failover import Candidate
from aurora_mysql.cluster.supervisor.instance_requests import InstanceRequests
from aurora_mysql.cluster.supervisor.roles import RoleCoordinator
from aurora_mysql.cluster.supervisor.upgrade import RollingUpgrade
from replicas.warm_up import WarmUp


class LockTakenError(Exception):
    """Ends a request at the point where it would begin to change the cluster."""


def make_supervisor(reports, timeout_s):
    """Return a supervisor whose reader is as warm as each of `reports` says, and then stays cold."""
    writer = SimpleNamespace(is_writer=True)

    def take_lock():
        raise LockTakenError

    group = SimpleNamespace(
        config=SimpleNamespace(warm_timeout_s=timeout_s),
        members={"writer": writer},
        writer=lambda: writer,
        exclusive=take_lock,
    )
    roles = RoleCoordinator(group, None, lambda: None)
    roles._list_candidates = lambda: [Candidate("reader", 1, 1, is_warm=bool(reports and reports.pop(0)))]
    return SimpleNamespace(group=group, roles=roles, fleet=None, directory=SimpleNamespace(find_process=lambda _: None))


def remove_writer(supervisor):
    return InstanceRequests(supervisor).remove("writer")


def restart_writer(supervisor):
    return RollingUpgrade.restart_process(
        SimpleNamespace(_supervisor=supervisor, _group=supervisor.group, _choose_successor=lambda: None), "writer"
    )


@pytest.mark.parametrize("request_change", [remove_writer, restart_writer])
@pytest.mark.parametrize("becomes_warm", [True, False])
def test_a_planned_change_waits_for_its_target(request_change, becomes_warm, caplog):
    reports = [False, False, True] if becomes_warm else []
    with pytest.raises(LockTakenError):
        asyncio.run(request_change(make_supervisor(reports, 60 if becomes_warm else 0.01)))
    assert reports == [] and ("not warm yet" in caplog.text) != becomes_warm


@pytest.mark.parametrize("becomes_warm", [True, False])
def test_a_new_reader_waits_until_it_is_warm(becomes_warm, caplog):
    warming = SimpleNamespace(is_warm=False, is_filling=False, percent=40, update=lambda: None)
    file = SimpleNamespace(shared=SimpleNamespace(checkpoints=None))
    engine = SimpleNamespace(row_store=SimpleNamespace(warming=warming, file=file), is_writer=False)
    receiver = SimpleNamespace(target=(1, 1))

    async def wait():
        waiting = asyncio.create_task(
            WarmUp(engine, lambda *_: (), 60 if becomes_warm else 0.05).wait_until_warm(receiver, pytest.fail)
        )
        await asyncio.sleep(0)
        assert not waiting.done()
        warming.is_warm = becomes_warm
        await waiting

    asyncio.run(wait())
    assert ("only 40% warm" in caplog.text) != becomes_warm
