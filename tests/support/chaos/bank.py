"""The tables of the transfers, and the statements that write and check them."""

from __future__ import annotations

import random
from collections.abc import Sequence

import pymysql
from pymysql.constants import ER

from aurora_mysql.sql.statements.ddl.rows.batches import BATCH_ROWS
from tests.support.chaos import items
from tests.support.chaos.history import ACCOUNTS, CLIENT_KINDS, OPENING_BALANCE, History, State
from tests.support.local_server import in_duckdb, query

#: The core leaves a commit of this many rows to Python.
_BULK_ROWS = 1500
_AUTOCOMMIT_CLIENTS = [client for client, kind in enumerate(CLIENT_KINDS) if kind == "autocommit"]
_STATE = " UNION ALL ".join(
    [
        f"SELECT 0, id, balance FROM bank.account WHERE id BETWEEN 0 AND {ACCOUNTS - 1}",
        "SELECT 1, client, n FROM bank.progress",
        *(f"SELECT 1, {one}, MAX(n) FROM bank.journal WHERE client = {one}" for one in _AUTOCOMMIT_CLIENTS),
    ]
)
SCHEMA_CHANGES = (
    "ALTER TABLE bank.account ADD extra INT DEFAULT 7",
    "CREATE INDEX by_amount ON bank.journal (amount) LOCK = NONE",
    "CREATE INDEX by_balance ON bank.account (balance) LOCK = NONE",
    "ALTER TABLE bank.journal MODIFY amount BIGINT",
    "ALTER TABLE bank.account FORCE, LOCK = NONE",
    "DROP INDEX by_amount ON bank.journal",
    "ALTER TABLE bank.progress FORCE",
    "ALTER TABLE bank.account DROP extra",
    "ALTER TABLE bank.journal MODIFY amount INT",
    "DROP INDEX by_balance ON bank.account",
)


def create_tables(session: pymysql.Connection) -> None:
    query(session, "CREATE DATABASE bank")
    query(
        session,
        "CREATE TABLE bank.journal (id BIGINT AUTO_INCREMENT PRIMARY KEY, client INT NOT NULL, n INT NOT NULL,"
        " source INT, target INT, amount INT, UNIQUE (client, n))",
    )
    clients = [client for client in range(len(CLIENT_KINDS)) if client not in _AUTOCOMMIT_CLIENTS]
    for table, columns, keys, value in (
        ("account", "id INT PRIMARY KEY, balance BIGINT", range(ACCOUNTS), OPENING_BALANCE),
        ("progress", "client INT PRIMARY KEY, n BIGINT", clients, 0),
        ("bulk", "id INT PRIMARY KEY, n BIGINT", range(_BULK_ROWS), 0),
    ):
        query(session, f"CREATE TABLE bank.{table} ({columns})")
        query(session, f"INSERT INTO bank.{table} VALUES " + ", ".join(f"({key}, {value})" for key in keys))


def add_unused_rows(session: pymysql.Connection) -> None:
    """Add rows with negative numbers, because only larger tables are changed online."""
    numbers = f"FROM bank.bulk a JOIN bank.bulk b WHERE a.id <= {BATCH_ROWS // _BULK_ROWS}"
    query(session, f"INSERT INTO bank.account SELECT -1 - a.id * {_BULK_ROWS} - b.id, 0 {numbers}")
    query(session, "INSERT INTO bank.journal (client, n) SELECT -1, id FROM bank.account WHERE id < 0")


def transfer(session: pymysql.Connection, history: History, client: int, *, commits: bool = True) -> None:
    """Run the client's next transfer as a transaction."""
    minimum = history.get_durable()[client]
    query(session, "BEGIN")
    # The lock also waits for the outcome of a commit whose answer the client has not received.
    ((position,),) = query(session, f"SELECT n FROM bank.progress WHERE client = {client} FOR UPDATE")
    history.record_position(client, position, minimum)
    position += 1
    query(session, f"UPDATE bank.progress SET n = n + 1 WHERE client = {client}")
    if CLIENT_KINDS[client] == "large":
        query(session, "UPDATE bank.bulk SET n = n + 1")
    source, target, amount = history.get_transfer(client, position)
    query(session, f"UPDATE bank.account SET balance = balance - {amount} WHERE id = {source}")
    query(session, f"UPDATE bank.account SET balance = balance + {amount} WHERE id = {target}")
    query(session, _build_journal_insert(history, client, position))
    if history.has_items:
        query(session, items.build_update(client, position))
    if not commits:
        query(session, "ROLLBACK")
        return
    history.attempted[client] = position
    query(session, "COMMIT")
    history.record_position(client, position)


def append_to_journal(session: pymysql.Connection, history: History, client: int) -> None:
    """Insert the client's next row with autocommit."""
    position = history.get_durable()[client] + 1
    is_retry = history.attempted[client] == position
    history.attempted[client] = position
    try:
        query(session, _build_journal_insert(history, client, position))
    except pymysql.IntegrityError as error:
        if not (is_retry and error.args[0] == ER.DUP_ENTRY and f"'{client}-{position}'" in error.args[1]):
            raise
    history.record_position(client, position)


def _build_journal_insert(history: History, client: int, position: int) -> str:
    row = (client, position, *history.get_transfer(client, position))
    return f"INSERT INTO bank.journal (client, n, source, target, amount) VALUES {row}"


def read_state(session: pymysql.Connection, *, uses_duckdb: bool = False) -> State:
    """Read three tables in one statement."""
    state = State([], [])
    for part, _, value in sorted(query(session, in_duckdb(_STATE) if uses_duckdb else _STATE)):
        state[part].append(value or 0)
    return state


def read_snapshot(session: pymysql.Connection) -> State:
    """Read the state in a transaction, and check that both executors and all tables agree on it."""
    query(session, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
    state = read_state(session)
    scanned = read_state(session, uses_duckdb=True)
    assert scanned == state, f"in one snapshot, DuckDB has {scanned}, and the row store {state}"
    sql = "SELECT client, COUNT(*), MAX(n) FROM bank.journal WHERE client >= 0 GROUP BY client ORDER BY client"
    counts = query(session, in_duckdb(sql))
    expected = [(client, position, position) for client, position in enumerate(state.positions) if position]
    assert counts == expected, f"the journal has {counts} at the positions {state.positions}"
    bulk = query(session, "SELECT n, COUNT(*) FROM bank.bulk GROUP BY n")
    assert bulk == [(state.positions[CLIENT_KINDS.index("large")], _BULK_ROWS)], f"bulk has {bulk} in {state}"
    balances = [query(session, f"SELECT balance FROM bank.account WHERE id = {id_}")[0][0] for id_ in range(ACCOUNTS)]
    assert balances == state.balances, f"a snapshot has changed from {state.balances} to {balances}"
    query(session, "COMMIT")
    return state


def read_items(session: pymysql.Connection, rng: random.Random) -> State:
    """Read the state in a transaction, and check that some items agree with it."""
    query(session, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
    state = read_state(session)
    items.check_some(session, state.positions, rng)
    query(session, "COMMIT")
    return state


def check_all_rows(session: pymysql.Connection, history: History, minimums: Sequence[int]) -> tuple[State, int]:
    """Check every row of a server that nobody writes to. Return its state, and a hash of the generated ids."""
    state = read_snapshot(session)
    history.check_state(state, minimums)
    if history.has_items:
        items.check_all(session, state.positions)
    ids = []
    for client, position in enumerate(state.positions):
        # Short ranges are read from the row store's index, which the count of the snapshot has not covered.
        for first in range(1, position + 1, 1000):
            where = f"client = {client} AND n BETWEEN {first} AND {first + 999}"
            rows = query(session, f"SELECT id, n, source, target, amount FROM bank.journal WHERE {where} ORDER BY n")
            expected = [(n, *history.get_transfer(client, n)) for n in range(first, min(first + 1000, position + 1))]
            assert [row[1:] for row in rows] == expected, f"the journal has wrong rows where {where}"
            ids += [row[0] for row in rows]
    assert len(set(ids)) == len(ids), "the journal has an id twice"
    return state, hash(tuple(ids))
