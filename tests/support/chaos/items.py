"""A large table with random keys, in which each transfer stamps one row with its position.

The clients' positions therefore determine every row, and every entry of the index of the stamps.
"""

from __future__ import annotations

import hashlib
import random
from collections.abc import Sequence

import pymysql

from tests.support.chaos.history import CLIENT_KINDS
from tests.support.grown.tables import numbers
from tests.support.local_server import in_duckdb, query

_CLIENTS = [client for client, kind in enumerate(CLIENT_KINDS) if kind != "autocommit"]
#: A client stamps its rows in turn. The table's runs take about 50 MB.
_SLOTS = 40_000
_RECENT = 3


def create_table(session: pymysql.Connection) -> None:
    columns = "id CHAR(32) PRIMARY KEY, client INT, slot INT, stamp INT, note CHAR(192), KEY (client, stamp)"
    query(session, f"CREATE TABLE bank.item ({columns})")
    slots = f"(SELECT n - 1 AS n FROM {numbers(_SLOTS)} p)"
    for client in _CLIENTS:
        key = f"MD5(CONCAT({client}, '-', n))"
        note = f"CONCAT({', '.join(f'MD5(CONCAT({key}, {part}))' for part in range(6))})"
        query(session, f"INSERT INTO bank.item SELECT {key}, {client}, n, 0, {note} FROM {slots} q")


def build_update(client: int, position: int) -> str:
    return f"UPDATE bank.item SET stamp = {position} WHERE id = '{_make_key(client, position % _SLOTS)}'"


def check_some(session: pymysql.Connection, positions: Sequence[int], rng: random.Random) -> None:
    """Check a random row, the next one to be stamped, and the newest entries of the index, in an open snapshot."""
    client = rng.choice(_CLIENTS)
    position = positions[client]
    for slot in (rng.randrange(_SLOTS), (position + 1) % _SLOTS):
        rows = query(session, f"SELECT * FROM bank.item WHERE id = '{_make_key(client, slot)}'")
        assert rows == [_make_row(client, slot, position)], f"slot {slot} of client {client} at {position} has {rows}"
    first = max(position - _RECENT, 0) + 1
    rows = query(session, f"SELECT * FROM bank.item WHERE client = {client} AND stamp >= {first} ORDER BY stamp")
    expected = [_make_row(client, stamp % _SLOTS, position) for stamp in range(first, position + 1)]
    assert rows == expected, f"the newest items of client {client} at {position} are {rows}"


def check_all(session: pymysql.Connection, positions: Sequence[int]) -> None:
    """Check every stamp in DuckDB, and some rows in the row store."""
    for client in _CLIENTS:
        rows = query(session, in_duckdb(f"SELECT slot, stamp FROM bank.item WHERE client + 0 = {client} ORDER BY slot"))
        expected = [(slot, _find_stamp(slot, positions[client])) for slot in range(_SLOTS)]
        assert rows == expected, f"the items of client {client} are wrong at {positions[client]}"
    rng = random.Random(0)
    for _ in range(100):
        check_some(session, positions, rng)


def _hash(text: str) -> str:
    return hashlib.md5(text.encode()).hexdigest()


def _make_key(client: int, slot: int) -> str:
    return _hash(f"{client}-{slot}")


def _find_stamp(slot: int, position: int) -> int:
    return max(position - (position - slot) % _SLOTS, 0)


def _make_row(client: int, slot: int, position: int) -> tuple[str, int, int, int, str]:
    key = _make_key(client, slot)
    return key, client, slot, _find_stamp(slot, position), "".join(_hash(f"{key}{part}") for part in range(6))
