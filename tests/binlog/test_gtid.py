"""Test GTID sets, MariaDB's positions, and the commands that carry them."""

import random

import pytest

from aurora_mysql.binlog.commands import GtidDump, PositionDump, Registration
from aurora_mysql.binlog.gtid import GtidSet, MariadbGtid, MariadbPosition
from aurora_mysql.binlog.wire import BinlogError
from tests.support.byte_mutations import generate_mutations

A, B = "aaaaaaaa-0000-0000-0000-000000000001", "bbbbbbbb-0000-0000-0000-000000000002"


def build_set(gtids):
    return GtidSet((source, number, number) for source, number in gtids)


def test_operations_agree_with_python_sets():
    rng = random.Random(1)
    universe = [(source, number) for source in (A, f"{A}:tag", B) for number in range(1, 12)]
    for _ in range(500):
        left, right = (set(rng.sample(universe, rng.randrange(len(universe)))) for _ in range(2))
        first, second, extra = build_set(left), build_set(right), rng.choice(universe)
        assert first.union(second) == build_set(left | right)
        assert first.subtract(second) == build_set(left - right)
        assert first.is_subset(second) == (left <= right)
        assert first.add(*extra) == build_set(left | {extra})
        assert {gtid for gtid in universe if first.contains(*gtid)} == left
        assert GtidSet.parse(str(first)) == GtidSet.decode(first.encode()) == first


def test_text_is_normalized():
    assert str(GtidSet.parse(f" {B.upper()}:7:1-3:2-4,,\n{A}:Tag:2, {A}:1")) == f"{A}:1:tag:2,\n{B}:1-4:7"


@pytest.mark.parametrize("text", ["x:1", f"{A}:0", f"{A}:1-", f"{A}:", f"{A}:{2**63}", f"{A}:{'t' * 33}:1", "0-1-2"])
def test_invalid_sets_are_refused(text):
    with pytest.raises(BinlogError):
        GtidSet.parse(text)


def test_mariadb_position():
    position = MariadbPosition.parse("2-1-5, 0-1-9").advance(MariadbGtid(2, 7, 6))
    assert str(position) == "0-1-9,2-7-6"
    assert [position.contains(MariadbGtid(domain, 1, 9)) for domain in range(3)] == [True, False, False]
    for text in ("0-1", "0-1-2,0-2-3", "0-1-2'"):
        with pytest.raises(BinlogError):
            MariadbPosition.parse(text)


@pytest.mark.parametrize(
    "command",
    [PositionDump(7, "b.1", 99, 1), GtidDump(7, GtidSet.parse(f"{A}:1-5:t:2,{B}:3")), Registration(7, "h", 3306, "u")],
)
def test_commands_round_trip_and_refuse_damage(command):
    assert command.decode(command.encode()) == command
    for payload in generate_mutations(command.encode(), 1, 2000):
        try:
            decoded = command.decode(payload)
        except BinlogError:
            continue
        assert command.decode(decoded.encode()) == decoded
