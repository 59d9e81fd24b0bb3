"""Test what a slow `start` reports that it is waiting for."""

from types import SimpleNamespace as Stub

from aurora_mysql.cluster.commands.start import _describe_wait


def test_exits_while_other_machines_are_missing_are_no_crash_loop() -> None:
    view = Stub(roster=Stub(machines=[Stub(name="m1"), Stub(name="m2")]), reports={"m1": Stub()})
    member = Stub(id="instance-1", exits=9, available=False)
    supervisor = Stub(
        group=Stub(members={member.id: member}),
        fleet=Stub(state=Stub(writer=None, view=lambda: view)),
        router=Stub(exits=0),
    )
    assert _describe_wait(supervisor) == "other machines: no contact with m2"
    view.reports["m2"] = Stub()
    assert _describe_wait(supervisor) == "instance-1 to start"
