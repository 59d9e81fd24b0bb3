"""The checks of scripts/chaos accept correct transfers, and fail for each kind of damage."""

from __future__ import annotations

from collections.abc import Iterator

import pymysql
import pytest

from tests.support.chaos import bank
from tests.support.chaos.history import CLIENT_KINDS, History
from tests.support.local_server import LocalServer, query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture
def session(server: LocalServer) -> Iterator[pymysql.Connection]:
    with server.connect() as session:
        query(session, "DROP DATABASE IF EXISTS bank")
        bank.create_tables(session)
        yield session


def test_damage_is_found(session: pymysql.Connection) -> None:
    history = History(1)
    for client, kind in [*enumerate(CLIENT_KINDS)] * 2:
        (bank.append_to_journal if kind == "autocommit" else bank.transfer)(session, history, client)
    for change, message in (
        ("account SET balance = balance {} 1 WHERE id = 0", "the total is"),
        ("account SET balance = balance {} (2 * id - 1) WHERE id < 2", "don't follow from the transfers"),
        ("journal SET client = client {} 100 WHERE id = 1", "at the positions"),
        ("journal SET amount = amount {} 1 WHERE id = 1", "wrong rows"),
        ("bulk SET n = n {} 1 WHERE id = 0", "bulk has"),
    ):
        query(session, f"UPDATE bank.{change.format('+')}")
        with pytest.raises(AssertionError, match=message):
            bank.check_all_rows(session, history, history.get_durable())
        query(session, "ROLLBACK")
        query(session, f"UPDATE bank.{change.format('-')}")
    state, _ = bank.check_all_rows(session, history, history.get_durable())
    assert state.positions == [2] * len(CLIENT_KINDS)
    with pytest.raises(AssertionError, match="never committed"):
        History(1).check_state(state, state.positions)


def test_lost_commit_is_found_by_reads_and_by_its_client(
    session: pymysql.Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    history = History(1)
    monkeypatch.setattr(bank, "query", lambda session, sql: query(session, sql.replace("COMMIT", "ROLLBACK")))
    bank.transfer(session, history, 0)
    with pytest.raises(AssertionError, match="are lost"):
        history.check_state(bank.read_state(session), history.get_durable())
    with pytest.raises(AssertionError, match="are lost"):
        bank.transfer(session, history, 0)
