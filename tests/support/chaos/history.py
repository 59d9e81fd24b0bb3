"""The transfers of all clients, and the states that a server may show. This module has no I/O.

The seed determines each client's sequence of transfers, and a client repeats a transfer until it has committed. The
clients' *positions*, which are their numbers of committed transfers, therefore determine every balance.
"""

from __future__ import annotations

import random
import threading
from collections.abc import Sequence
from typing import NamedTuple

ACCOUNTS = 40
OPENING_BALANCE = 1000
#: How each client commits. An "autocommit" client only inserts journal rows, whose amount is zero.
CLIENT_KINDS = ("native",) * 4 + ("python",) * 2 + ("large",) + ("autocommit",) * 3
#: A sequence repeats after this many transfers, so that the balances at any position are cheap to compute.
_PERIOD = 499


class Transfer(NamedTuple):
    source: int
    target: int
    amount: int


class State(NamedTuple):
    balances: list[int]
    positions: list[int]


class History:
    """Knows how far each client has come. Any thread may use it, and its checks raise AssertionError."""

    def __init__(self, seed: int, *, has_items: bool = False) -> None:
        #: Each transfer also changes the large table of items.py.
        self.has_items = has_items
        rng = random.Random(seed)
        self._transfers = [[_choose_transfer(rng, kind) for _ in range(_PERIOD)] for kind in CLIENT_KINDS]
        self._changes = [_accumulate_changes(transfers) for transfers in self._transfers]
        self._lock = threading.Lock()
        self._durable = [0] * len(CLIENT_KINDS)
        #: The last position for which each client has sent a commit.
        self.attempted = [0] * len(CLIENT_KINDS)

    def get_transfer(self, client: int, position: int) -> Transfer:
        return self._transfers[client][(position - 1) % _PERIOD]

    def get_durable(self) -> list[int]:
        """Return the positions that must survive, because they were acknowledged or a read has shown them."""
        return self._durable.copy()

    def record_position(self, client: int, position: int, minimum: int = 0) -> None:
        assert position >= minimum, f"commits of client {client} are lost: it has {position}, and had {minimum}"
        assert position <= self.attempted[client], f"client {client} has never committed its transfer {position}"
        with self._lock:
            self._durable[client] = max(self._durable[client], position)

    def check_state(self, state: State, minimums: Sequence[int]) -> None:
        """Check that `state` follows from whole transfers, and that it has at least the positions `minimums`."""
        assert sum(state.balances) == ACCOUNTS * OPENING_BALANCE, f"the total is {sum(state.balances)}: {state}"
        assert len(state.positions) == len(CLIENT_KINDS), f"positions are missing or repeated: {state}"
        expected = [OPENING_BALANCE] * ACCOUNTS
        for client, position in enumerate(state.positions):
            self.record_position(client, position, minimums[client])
            periods, rest = divmod(position, _PERIOD)
            changes = self._changes[client]
            for account in range(ACCOUNTS):
                expected[account] += periods * changes[_PERIOD][account] + changes[rest][account]
        assert state.balances == expected, f"the balances don't follow from the transfers: {state}, not {expected}"


def _choose_transfer(rng: random.Random, kind: str) -> Transfer:
    return Transfer(*rng.sample(range(ACCOUNTS), 2), 0 if kind == "autocommit" else rng.randint(1, 99))


def _accumulate_changes(transfers: Sequence[Transfer]) -> list[list[int]]:
    """Return each account's net change after none, one, two and so on of the transfers."""
    changes = [[0] * ACCOUNTS]
    for source, target, amount in transfers:
        changes.append(changes[-1].copy())
        changes[-1][source] -= amount
        changes[-1][target] += amount
    return changes
