"""Five incidents that make a cluster slow, each as a context manager that ends it.

`connect` opens a connection to the database that :func:`create_shop` has filled, and takes PyMySQL's options.
"""

from __future__ import annotations

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.support.cluster import wait_for


def create_shop(connect, orders=50_000):
    with connect(autocommit=True) as connection:
        connection.query("CREATE TABLE stock (id INT PRIMARY KEY, amount INT, note VARCHAR(100))")
        connection.query(f"INSERT INTO stock (id, amount) VALUES {', '.join(f'({i}, 0)' for i in range(100))}")
        connection.query("CREATE TABLE orders (id INT PRIMARY KEY, customer VARCHAR(40), total INT, note TEXT)")
        connection.query(
            "INSERT INTO orders SELECT i, CONCAT('customer ', i), i, ''"
            f" FROM (SELECT a.id * 10000 + b.id * 100 + c.id i FROM stock a, stock b, stock c) s WHERE i < {orders}"
        )


@contextmanager
def run_clients(connect, count, make_sql):
    """Have `count` clients repeat `make_sql(client, execution)` without a pause."""
    stopping = threading.Event()

    def run(client):
        with connect(autocommit=True, read_timeout=300) as connection:
            for execution in itertools.count():
                connection.query(make_sql(client, execution))
                if stopping.is_set():
                    return

    with ThreadPoolExecutor(count) as pool:
        clients = [pool.submit(run, client) for client in range(count)]
        try:
            yield stopping
        finally:
            stopping.set()
    for client in clients:
        client.result()


@contextmanager
def idle_blocker(connect, sql="UPDATE stock SET amount = 7 WHERE id = 1", warm_up=0):
    """An idle transaction holds a row that four clients update. Yields the blocker's connection id.

    After `warm_up` earlier transactions, the blocker's statement runs in the core.
    """
    with connect(autocommit=False) as blocker:
        for _ in range(warm_up):
            blocker.query(sql)
            blocker.commit()
        blocker.query(sql)
        with run_clients(connect, 4, lambda *_: "UPDATE stock SET amount = amount + 1 WHERE id = 1") as stopping:
            try:
                yield blocker.thread_id()
            finally:
                stopping.set()
                blocker.commit()


@contextmanager
def missing_index(connect):
    with run_clients(connect, 2, lambda _, n: f"SELECT id, total FROM orders WHERE customer = 'customer {n}'"):
        yield


@contextmanager
def metadata_lock(connect):
    """ALTER TABLE waits for an idle transaction, and three clients wait for it. Yields the two connection ids."""
    with connect(autocommit=False) as reader, connect(read_timeout=300) as altering, ThreadPoolExecutor(1) as pool:
        reader.query("SELECT COUNT(*) FROM stock")
        alter = pool.submit(altering.query, "ALTER TABLE stock COMMENT 'changed'")
        try:
            with connect(autocommit=True) as watcher:
                waiting = "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%metadata lock'"
                wait_for(lambda: watcher.query(waiting), 30, "ALTER TABLE to wait")
            with run_clients(connect, 3, lambda client, _: f"SELECT amount FROM stock WHERE id = {client}") as stopping:
                try:
                    yield reader.thread_id(), altering.thread_id()
                finally:
                    stopping.set()
                    reader.commit()
        finally:
            reader.rollback()
        alter.result()


@contextmanager
def slow_disk(connect, seconds):
    """Every write to a storage copy takes 150 to 250 ms, for `seconds` even if the block ends earlier."""
    with run_clients(connect, 4, lambda client, _: f"UPDATE stock SET amount = amount + 1 WHERE id = {10 + client}"):
        with connect() as connection:
            congestion = "100 PERCENT DISK CONGESTION BETWEEN 150 AND 250 MILLISECONDS"
            connection.query(f"ALTER SYSTEM SIMULATE {congestion} FOR INTERVAL {seconds} SECOND")
        yield


@contextmanager
def new_shapes(connect):
    """Each query selects other columns under other aliases, as a query builder's would."""

    def make_sql(client, execution):
        items = ", ".join(f"s.amount + o.total AS c{client}_{execution}_{i}" for i in range(1 + execution % 8))
        return f"SELECT {items} FROM stock s JOIN orders o ON o.id = s.id + 300 WHERE s.id = 5"

    with run_clients(connect, 4, make_sql):
        yield
