"""Test how an instance divides its file descriptors."""

import resource

import pytest

from aurora_mysql.sql.context import fd_limit


@pytest.mark.parametrize(
    ("limit", "sessions", "own"), [(140, 17, 100), (512, 128, 256), (1024, 512, 256), (4096, 2048, 256)]
)
def test_clients_leave_descriptors_for_the_instance(monkeypatch, limit, sessions, own):
    monkeypatch.setattr(resource, "getrlimit", lambda _: (limit, limit))
    assert fd_limit.get_max_connections() == sessions
    assert limit - sessions - fd_limit.get_max_logins() - fd_limit.get_max_lent_sockets() >= own
