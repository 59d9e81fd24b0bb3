"""Keep the binary log in two internal tables, which makes it as durable, replicated and encrypted as the data."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence

from aurora_mysql.catalog.duckdb_schema import drop_table_statements
from aurora_mysql.catalog.model import BINLOG_STATE_KEY, CatalogDelta, Table
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.gtid_tags import read_tag_numbers
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.redo.record import Commit, Row, RowsBefore, TableChange
from aurora_mysql.replication.source import layout
from aurora_mysql.replication.source.layout import Chunk, LogFile, LogState, Progress
from aurora_mysql.replication.source.unlogged import UNLOGGED_ROWS
from aurora_mysql.util.lsn import ZERO_LSN

#: The newest chunks stay in memory, so that replicas that keep up need no query.
_CACHE_BYTES, _CACHE_CHUNKS = 16 << 20, 4096
#: A read returns the chunks of this many bytes of the log.
_READ_BYTES = 4 << 20
_DELETED_PER_COMMIT = 5000
#: A failover between regions skips this many numbers for each generation.
_FAILOVER_GTIDS, _FAILOVER_FILES = 10**10, 1000


class LogStore:
    """One log, from its start until it is discarded. Methods raise StalePlanError after that."""

    def __init__(self, engine: Engine, state: LogState, on_change: Callable[[], None]) -> None:
        self.state = state
        #: The LSN of this store's last commit.
        self.last_lsn = ZERO_LSN
        self._engine, self._on_change = engine, on_change
        self._state_table = engine.catalog.tables[BINLOG_STATE_KEY]
        self._table = engine.catalog.tables[layout.CHUNK_TABLE_KEY]
        self._cache: list[Chunk] = []
        self._cached_bytes = 0

    @property
    def is_current(self) -> bool:
        return self._engine.catalog.tables.get(layout.CHUNK_TABLE_KEY) is self._table

    def reset(self, state: LogState) -> None:
        """Continue from the stored state after a failure, which may have left unfinished chunks in the cache."""
        self.state, self._cache, self._cached_bytes = state, [], 0

    async def write(self, chunks: Sequence[Chunk], state: LogState) -> None:
        """Commit chunks together with a state. Clients don't see the chunks beyond the state's end."""
        rows = [layout.pack_state_row(layout.PROGRESS_ROW, layout.omit_defaults(state.progress))]
        if state.files != self.state.files:
            rows.append(layout.pack_state_row(layout.FILES_ROW, tuple(map(layout.omit_defaults, state.files))))
        inserts = [TableChange(self._table.id, [tuple(chunk) for chunk in chunks], (), RowsBefore())] if chunks else []
        await self._commit([*inserts, TableChange(self._state_table.id, rows)])
        self._cache += chunks
        self._cached_bytes += sum(len(chunk.data) for chunk in chunks)
        while self._cached_bytes > _CACHE_BYTES or len(self._cache) > _CACHE_CHUNKS:
            self._cached_bytes -= len(self._cache.pop(0).data)
        self.state = state
        self._on_change()

    async def delete_unfinished(self) -> None:
        """Delete the chunks of a transaction that an earlier encoder didn't finish."""
        while await self._delete_some("start_offset >= $1", self.state.progress.end_offset):
            pass

    async def delete_some_purged(self) -> bool:
        """Delete some chunks of purged files, and return True if there may be more."""
        return await self._delete_some("start_offset < $1", self.state.files[0].start_offset)

    async def _delete_some(self, condition: str, offset: int) -> bool:
        clauses = f"WHERE {condition} LIMIT {_DELETED_PER_COMMIT}"
        if keys := await _select(self._engine, self._table, "start_offset", clauses, offset):
            await self._commit([TableChange(self._table.id, (), keys)])
        return len(keys) == _DELETED_PER_COMMIT

    async def _commit(self, changes: Sequence[TableChange]) -> None:
        """Commit past the global read lock, whose holder may be waiting for the log's position."""
        engine = self._engine
        await engine.backpressure.wait_for_capacity(for_large=is_large(Commit(changes=changes)))
        lock_holder = engine.begin(NoSession(), isolation="READ-COMMITTED", autocommit=True)
        try:
            await lock_holder.use_table(self._table)
            log = engine.commit_log
        except BaseException:
            lock_holder.discard()
            raise
        self.last_lsn = await log.commit(Commit(changes=changes), lock_holder.discard, ignores_size_limit=True)

    async def read(self, offset: int, end_offset: int) -> list[Chunk]:
        """Return the first few chunks between two offsets. Purged chunks are missing."""
        end_offset = min(end_offset, offset + _READ_BYTES)
        if index := bisect_right(self._cache, offset, key=lambda chunk: chunk.start_offset):
            return [chunk for chunk in self._cache[index - 1 :] if chunk.start_offset < end_offset]
        clauses = "WHERE end_offset > $1 AND start_offset < $2"
        rows = await _select(self._engine, self._table, ", ".join(Chunk._fields), clauses, offset, end_offset)
        return sorted(Chunk(*row) for row in rows)

    async def find_offset_before(self, gtid: int) -> int:
        """Return the start of the last chunk that begins at or before the transaction `gtid`."""
        clauses, end_offset = "WHERE next_gtid <= $1 AND start_offset < $2", self.state.progress.end_offset
        rows = await _select(self._engine, self._table, "coalesce(max(start_offset), 0)", clauses, gtid, end_offset)
        return int(rows[0][0])


async def wait_for_earlier_commits(engine: Engine) -> None:
    """Wait until the commits that have a place in the log are decided, even if their clients have timed out.

    A commit that is still being encoded, or whose group is still open, may follow. It is numbered when it gets a place.
    """
    await engine.commit_log.commit(Commit())


async def load_state(engine: Engine) -> LogState | None:
    """Return the state of the current or last log, or None if there never was one."""
    table = engine.catalog.tables.get(BINLOG_STATE_KEY)
    rows = [] if table is None else await _select(engine, table, "id, data", "")
    values = {row[0]: layout.unpack_state_row(row) for row in rows}
    if layout.PROGRESS_ROW not in values:
        return None
    return LogState(Progress(*values[layout.PROGRESS_ROW]), tuple(LogFile(*file) for file in values[layout.FILES_ROW]))


async def load_unlogged(engine: Engine) -> dict[str, str]:
    """Return, by kind, the description of the last commit that the log has omitted (see unlogged.py)."""
    table, kinds = engine.catalog.tables[BINLOG_STATE_KEY], {key: kind for kind, key in UNLOGGED_ROWS.items()}
    rows = await _select(engine, table, "id, data", "WHERE id >= $1", min(kinds))
    return {kinds[row[0]]: layout.unpack_state_row(row)[0] for row in rows if row[0] in kinds}


async def create_log(engine: Engine, cluster_id: str) -> None:
    """Start an empty log. The caller must begin to capture commits before it awaits anything."""
    session = NoSession()
    table = await engine.schema.create_internal_table(session, BINLOG_STATE_KEY, layout.define_state_table)
    await wait_for_earlier_commits(engine)
    earlier = await load_state(engine)
    # A skipped GTID counts as purged, so the replicas of an earlier log get an error instead of missing changes.
    next_gtid = engine.auto_increment.peek(table) + (earlier is not None)
    file_number = 0 if earlier is None else earlier.progress.file_number
    if engine.catalog.failover_lsn > (0 if earlier is None else earlier.progress.lsn):
        # The old primary may have used any number of GTIDs and files for the commits that the failover has lost.
        generation = int(engine.catalog.primary_term[1])
        next_gtid, file_number = next_gtid + generation * _FAILOVER_GTIDS, file_number + generation * _FAILOVER_FILES
    lsn = await engine.commit_log.commit(Commit(counters={table.id: next_gtid}))
    tags = read_tag_numbers(engine.auto_increment.counters.get)
    progress = layout.omit_defaults(Progress(cluster_id, lsn, next_gtid, file_number, 0, tags))
    rows = [layout.pack_state_row(layout.PROGRESS_ROW, progress), layout.pack_state_row(layout.FILES_ROW, ())]
    session.ddl.row_changes = [TableChange(table.id, rows)]
    await engine.schema.create_internal_table(session, layout.CHUNK_TABLE_KEY, layout.define_chunk_table)


async def discard_log(engine: Engine) -> None:
    if (table := engine.catalog.tables.get(layout.CHUNK_TABLE_KEY)) is not None:
        delta = CatalogDelta(tables={layout.CHUNK_TABLE_KEY: None})
        # The last history has copies of users' rows, which nothing else would remove.
        history = TableChange(engine.catalog.tables[BINLOG_STATE_KEY].id, (), [(layout.HISTORY_ROW,)])
        await engine.schema.commit(NoSession(), delta, drop_table_statements([table]), lock=[table], changes=[history])


async def _select(engine: Engine, table: Table, columns: str, clauses: str, *params: int) -> Sequence[Row]:
    transaction = engine.begin(NoSession(), isolation="READ-COMMITTED", read_only=True, autocommit=True)
    try:
        sql = f"SELECT {columns} FROM {table.physical_name} {clauses}"
        return (await run_query(transaction, sql, params, tables=[table])).rows
    finally:
        await transaction.rollback()
