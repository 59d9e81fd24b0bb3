"""Test the report of the transaction that holds checkpoints back."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.engine.columnstore import apply_queue
from aurora_mysql.engine.held_checkpoints import find_held_checkpoints
from aurora_mysql.engine.transaction.read_view import start_snapshot
from aurora_mysql.errors import CheckpointBlockedError
from aurora_mysql.sql.context.session import SessionContext
from tests.support.engine_world import ITEMS, LINES, World, with_world


def test_the_session_is_named_until_its_transaction_ends(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(w: World) -> None:
        old = w.begin(SessionContext(4711, User("admin")))
        await start_snapshot(old)
        await w.create(LINES)
        later = w.begin()
        await start_snapshot(later)
        await w.put(ITEMS, (1, "a", 1))
        assert find_held_checkpoints(w.engine) is None
        with pytest.raises(CheckpointBlockedError):
            await w.engine.checkpoint()
        assert find_held_checkpoints(w.engine).connection_id == 4711
        await old.rollback()
        assert find_held_checkpoints(w.engine) is None

    monkeypatch.setattr(apply_queue, "_SHORT_READ_S", 0.0)
    with_world(tmp_path, work)
