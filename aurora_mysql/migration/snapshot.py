"""Read a server at one position of its binary log, with several sessions in parallel."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from aurora_mysql.errors import ER
from aurora_mysql.migration.client import ACCESS_DENIED, Client, MigrationError, Server, StatementError, TransientError
from aurora_mysql.migration.following import Position, read_position
from aurora_mysql.migration.inventory import Table, compute_digest
from aurora_mysql.migration.output import Progress

#: The application's writes queue behind a lock request, so it must not wait for long.
LOCK_WAIT_S = 3
_REFRESH_S = 0.2

#: Processes a table, given a session in the snapshot and a session on the other server.
TableJob = Callable[[Client, Client, Table], None]


def begin_snapshot(client: Client) -> None:
    client.run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
    client.run("START TRANSACTION WITH CONSISTENT SNAPSHOT")
    client.run("SAVEPOINT unlocked")


def _lock_tables(client: Client, tables: Sequence[Table]) -> None:
    if tables:
        client.run("LOCK TABLES " + ", ".join(f"{table.sql_name} READ" for table in tables))


class Snapshot:
    """Pairs of sessions: a reader on `origin` and a peer on `other`. `stack` closes them."""

    def __init__(self, stack: ExitStack, origin: Server, other: Server, tables: Sequence[Table], jobs: int) -> None:
        self._tables = sorted(tables, key=lambda table: -table.size_bytes)
        self._locked_tables = [table for table in self._tables if not table.has_snapshots]
        self._server_lock, self._table_lock = (stack.enter_context(Client(origin)) for _ in range(2))
        self._readers = [stack.enter_context(Client(origin)) for _ in range(min(jobs, len(tables)))]
        self.peers = [stack.enter_context(Client(other)) for _ in self._readers]

    @contextmanager
    def take(self) -> Iterator[Position]:
        """Start the readers' transactions and yield their position. Writes wait until the block ends."""
        try:
            self._block_writes()
        except StatementError as error:
            if error.errno != ER.LOCK_WAIT_TIMEOUT:
                raise
            raise TransientError(
                f"a long statement or a lock on {self._server_lock.server.label} prevents a snapshot"
            ) from error
        with self._server_lock:
            for reader in self._readers:
                begin_snapshot(reader)
            yield read_position(self._server_lock)

    def _block_writes(self) -> None:
        for client in (self._server_lock, self._table_lock):
            client.run(f"SET lock_wait_timeout = {LOCK_WAIT_S}")
        try:
            self._server_lock.run("FLUSH TABLES WITH READ LOCK")
        except StatementError as error:
            if error.errno not in ACCESS_DENIED:
                raise
            # Managed services don't allow the global lock.
            _lock_tables(self._server_lock, [table for table in self._tables if table.has_snapshots])
        _lock_tables(self._table_lock, self._locked_tables)

    def process_tables(self, job: TableJob, progress: Progress) -> None:
        """Run `job` for every table. Tables without snapshots come first, because they are locked until then."""
        try:
            self._run_in_threads(job, self._locked_tables, progress)
            self._table_lock.run("UNLOCK TABLES")
            self._run_in_threads(job, [table for table in self._tables if table.has_snapshots], progress)
        finally:
            progress.clear()

    def _run_in_threads(self, job: TableJob, tables: Sequence[Table], progress: Progress) -> None:
        """Raise the first failure at once. The other threads end when their sessions are closed."""
        remaining = iter(tables)
        outcomes = queue.SimpleQueue[Exception | None]()

        def work(reader: Client, peer: Client) -> None:
            try:
                for table in remaining:
                    _process_table(job, reader, peer, table)
                    outcomes.put(None)
            except Exception as error:
                outcomes.put(error)

        for pair in zip(self._readers, self.peers, strict=True):
            threading.Thread(target=work, args=pair, daemon=True).start()
        finished = 0
        while finished < len(tables):
            progress.show()
            try:
                failure = outcomes.get(timeout=_REFRESH_S)
            except queue.Empty:
                continue
            if failure is not None:
                raise failure
            finished += 1


def _process_table(job: TableJob, reader: Client, peer: Client, table: Table) -> None:
    if not _lock_definition(reader, table):
        raise TransientError(f"{table} was altered on {reader.server.label}")
    try:
        job(reader, peer, table)
    except TransientError:
        raise
    except MigrationError as error:
        raise MigrationError(f"{table}: {error}") from error
    reader.run("ROLLBACK TO unlocked")  # lets schema changes of this table proceed


def _lock_definition(reader: Client, table: Table) -> bool:
    """Take the table's metadata lock. Return False if it has changed, since snapshots don't cover definitions."""
    try:
        reader.run(f"SELECT 1 FROM {table.sql_name} LIMIT 1")
    except StatementError as error:
        if error.errno not in (ER.TABLE_DEF_CHANGED, ER.NO_SUCH_TABLE, ER.BAD_DB_ERROR):
            raise
        return False
    return compute_digest(reader.run(f"SHOW CREATE TABLE {table.sql_name}")[0][1]) == table.digest
