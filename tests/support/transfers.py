"""Concurrent transfers between accounts, in which some statements run natively and others only in Python."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pymysql

from tests.support.local_server import in_duckdb, query

_ACCOUNTS = 12
_DEADLOCK = 1213
_UPDATES = (
    *["UPDATE accounts SET balance = balance {sign} {amount} WHERE id = {id}"] * 30,
    "UPDATE accounts SET balance = balance {sign} {amount} + 0 * LENGTH(MD5(id)) WHERE id = {id}",
    "UPDATE accounts SET balance = balance {sign} {amount} WHERE id BETWEEN {id} AND {id}",
)
_INTERRUPTIONS = (
    ("SELECT COUNT(*) FROM information_schema.innodb_trx",),
    ("SHOW PROCESSLIST",),
    ("LOCK TABLES accounts READ", "UNLOCK TABLES"),
    ("FLUSH TABLES WITH READ LOCK", "UNLOCK TABLES"),
    ("SET GLOBAL max_connections = 200",),
    (in_duckdb("SELECT STDDEV(balance) FROM accounts"),),
)

Connect = Callable[[], pymysql.Connection]


def run_transfers(connect: Connect, connect_reader: Connect, *, clients: int, rounds: int) -> None:
    """Check that every snapshot is consistent, and that exactly the acknowledged transfers are stored."""
    with connect() as admin, ThreadPoolExecutor(clients) as pool:
        query(admin, "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT, KEY (balance))")
        query(admin, "CREATE TABLE receipts (id INT AUTO_INCREMENT PRIMARY KEY, amount INT)")
        query(admin, "INSERT INTO accounts VALUES " + ", ".join(f"({id_}, 0)" for id_ in range(_ACCOUNTS)))
        results = pool.map(lambda seed: _run_client(connect, connect_reader, seed, rounds), range(clients))
        balances, receipts = Counter(dict.fromkeys(range(_ACCOUNTS), 0)), []
        for receipt, source, target, amount in (transfer for result in results for transfer in result):
            balances.update({source: -amount, target: amount})
            receipts.append((receipt, amount))
        assert dict(query(admin, "SELECT id, balance FROM accounts")) == balances
        assert query(admin, "SELECT id, amount FROM receipts ORDER BY id") == sorted(receipts)


def _run_client(connect: Connect, connect_reader: Connect, seed: int, rounds: int) -> list[tuple[int, ...]]:
    rng, committed = random.Random(seed), []
    with connect() as session, connect_reader() as reader:
        for number in range(rounds):
            try:
                committed += _transfer(session, rng)
                if rng.random() < 0.01:
                    for sql in rng.choice(_INTERRUPTIONS):
                        query(session, sql)
                if rng.random() < 0.01:
                    _check_no_phantoms(session)
                if number > rounds // 2 and rng.random() < 0.2:  # by then the reader has the tables
                    _check_snapshot(rng.choice((session, reader)))
            except pymysql.OperationalError as error:
                if error.args[0] != _DEADLOCK:
                    raise
    return committed


def _transfer(session: pymysql.Connection, rng: random.Random) -> list[tuple[int, ...]]:
    (source, target), amount = rng.sample(range(_ACCOUNTS), 2), rng.randrange(1, 100)
    query(session, "BEGIN")
    query(session, rng.choice(_UPDATES).format(sign="-", amount=amount, id=source))
    query(session, rng.choice(_UPDATES).format(sign="+", amount=amount, id=target))
    query(session, f"INSERT INTO receipts (amount) VALUES ({amount})")
    receipt, commits = session.insert_id(), rng.random() < 0.97
    query(session, "COMMIT" if commits else "ROLLBACK")
    assert query(session, f"SELECT amount FROM receipts WHERE id = {receipt}") == [(amount,)] * commits
    return [(receipt, source, target, amount)] * commits


def _check_snapshot(session: pymysql.Connection) -> None:
    query(session, "BEGIN")
    assert sum(query(session, f"SELECT balance FROM accounts WHERE id = {id_}")[0][0] for id_ in range(_ACCOUNTS)) == 0
    query(session, "COMMIT")


def _check_no_phantoms(session: pymysql.Connection) -> None:
    ((last,),) = query(session, "SELECT COALESCE(MAX(id), 0) FROM receipts")
    newer = f"SELECT id FROM receipts WHERE id > {last} ORDER BY id FOR UPDATE"
    query(session, "BEGIN")
    assert query(session, newer) == query(session, newer)
    query(session, "COMMIT")
