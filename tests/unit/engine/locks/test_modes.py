"""Test the table of lock modes, and what Python derives from it."""

from __future__ import annotations

import itertools
from typing import get_args

from aurora_mysql.core._native import list_lock_modes
from aurora_mysql.core.types import STORED_MODES, WRITE_MODES, LockMode
from aurora_mysql.engine.locks.manager import LockManager
from tests.support.engine_world import owner
from tests.support.standalone_core import row_lock, with_locks

#: What every release understands in the record of a prepared XA transaction.
RELEASED_MODES = {"IS", "IX", "S", "X"}


def test_python_lists_the_modes_of_the_core() -> None:
    assert list(get_args(LockMode)) == [mode for mode, _, _ in list_lock_modes()]


def test_writes_and_reads_have_their_intention_locks() -> None:
    assert {"IX", "U", "X"} <= WRITE_MODES
    assert WRITE_MODES.isdisjoint({"IS", "KS", "S"})


def test_modes_are_stored_in_forms_that_every_release_knows() -> None:
    assert set(STORED_MODES.values()) == RELEASED_MODES
    assert STORED_MODES.items() >= {(mode, mode) for mode in RELEASED_MODES} | {("KS", "IS"), ("U", "IX")}


def test_conflicts_are_mutual() -> None:
    async def work(locks: LockManager) -> None:
        holder, row, conflicts = owner(locks, 1), row_lock("a"), set[tuple[str, str]]()
        for held, wanted in itertools.product(get_args(LockMode), repeat=2):
            assert locks.try_acquire(holder, row, held)
            if not locks.is_free(row, wanted):
                conflicts.add((held, wanted))
            locks.release_all(holder)
        assert conflicts == {(wanted, held) for held, wanted in conflicts}
        assert {wanted for held, wanted in conflicts if held == "X"} == set(get_args(LockMode))

    with_locks(work)
