"""The console's decisions that need no server."""

from __future__ import annotations

import pytest

from aurora_mysql.iam.identities import Identities
from aurora_mysql.manager.console import logins
from aurora_mysql.manager.console.activity import build_chains, merge_digests
from aurora_mysql.manager.console.hosts import is_own_host
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.util.display import compact_digest

IDENTITIES = Identities(
    {
        "account": "1",
        "session_key": "00" * 32,
        "users": {"ann": {"id": "AIDA", "arn": "ann"}},
        "keys": {"AKIA": {"user": "ann", "secret": "right", "status": "Active"}},
    }
)


def test_logins_expire_and_are_bounded():
    table = logins.Logins()
    first, idle, busy, *_ = (
        table.log_in(IDENTITIES, "", "AKIA", "right", 0) for _ in range(logins.MAX_LOGINS_PER_USER + 1)
    )
    assert table.resume(first.token, 0) is None
    assert table.resume(idle.token, logins.MAX_IDLE_S + 1) is None
    assert all(table.resume(busy.token, now_s) for now_s in range(0, logins.MAX_AGE_S + 1, logins.MAX_IDLE_S))
    assert table.resume(busy.token, logins.MAX_AGE_S + 1) is None


def test_throttling_refuses_the_right_secret_for_a_while():
    table = logins.Logins()
    for _ in range(logins.MAX_FAILURES):
        with pytest.raises(ApiError, match="wrong"):
            table.log_in(IDENTITIES, "a", "AKIA", "", 0)
    with pytest.raises(ApiError, match="Try again in 50 seconds"):
        table.log_in(IDENTITIES, "a", "AKIA", "right", 10)
    assert table.log_in(IDENTITIES, "b", "AKIA", "right", 10)
    assert table.log_in(IDENTITIES, "a", "AKIA", "right", logins.FAILURE_WINDOW_S)


def test_hosts():
    for host in ("127.0.0.1:3309", "[::1]:80", "LOCALHOST"):
        assert is_own_host(host, (), has_tls=False)
    for host in ("", "192.0.2.1", "localhost.example", "127.0.0.1.example", "localhost:99999", "a@localhost"):
        assert not is_own_host(host, (), has_tls=False)
    hosts = ("192.0.2.1", "db.example:3309", "a.db.example", "a.b.db.example", "example")
    names = ("db.example", "*.db.example")
    assert [is_own_host(host, names, has_tls=True) for host in hosts] == [True, True, True, False, False]


def test_chains_start_at_the_session_that_does_not_wait():
    sessions = [{"instance": instance, "id": number} for instance in "ab" for number in range(1, 6)]
    pairs = ((3, 2), (2, 1), (4, 1), (4, 2), (9, 5))  # session 9 has ended
    waits = [{"instance": "b", "waiting_pid": waiter, "blocking_pid": holder} for waiter, holder in pairs]

    def list_ids(nodes):
        return {node.session["id"]: list_ids(node.waiters) for node in nodes}

    assert list_ids(build_chains(sessions, waits)) == {1: {2: {3: {}}, 4: {}}}


def test_digests_are_summed_over_instances():
    row = dict(db="d", digest="x", calls=1, total_ms=9, max_ms=9, lock_ms=0, errors=1, row_count=2, duckdb_calls=0)
    rows = [{**row, "instance": "a"}, {**row, "instance": "b", "calls": 3, "total_ms": 3, "max_ms": 1}]
    total, other = merge_digests([*rows, {**row, "instance": "a", "db": "e"}])
    assert [total[key] for key in ("calls", "average_ms", "max_ms", "errors", "instances")] == [4, 3, 9, 2, ["a", "b"]]
    assert other["calls"] == 1


def test_digests_are_shown_as_people_write_them():
    text = "SELECT `p` . `a , b` , SUM ( `v` ) FROM `p` WHERE `id` IN (...) AND ABS ( ? )"
    assert compact_digest(text) == "SELECT p.`a , b`, SUM (v) FROM p WHERE id IN (...) AND ABS (?)"
