"""Portals: statements with their parameters, and the rows that a client has not fetched yet."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass, field

from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import HEADER, Field
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.statement import Outcome, RowBatch
from aurora_mysql.util.closing_stream import close

MAX_PORTALS = 1000
MAX_BUFFERED_BYTES = 256 << 20


@dataclass(slots=True)
class PreparedStatement:
    """A client's statement. Its tree and plan are in the statement cache."""

    sql: str
    declared_types: tuple[int, ...]
    param_types: tuple[int, ...]
    fields: tuple[Field, ...] | None

    def has_result_of(self, other: PreparedStatement) -> bool:
        own, others = ([(f.name, f.type_oid, f.typmod) for f in side.fields or ()] for side in (self, other))
        return own == others


@dataclass(eq=False, slots=True)
class Portal:
    """`tag` is None until the statement has run. `depth` is the number of savepoints when the portal was created.

    A cursor that `is_held` outlasts its transaction's commit, and then has the depth -1.
    """

    prepared: PreparedStatement
    params: Parameters
    formats: Sequence[int]
    depth: int = 0
    is_held: bool = False
    statement_name: str = ""
    tag: str | None = None
    stream: AsyncIterator[RowBatch] | None = None
    batches: deque[RowBatch] = field(default_factory=deque)
    demand: Demand = field(default_factory=Demand)
    #: Also set while the stream computes a batch.
    has_failed: bool = False
    #: The rows after `batches` were computed ahead, and have raised this error.
    later_error: PgError | None = None
    #: For a cursor of PL/pgSQL, the connection to the mirror that runs the code.
    owner: object = None
    #: The session had added this many portals before.
    number: int = 0

    @property
    def size_bytes(self) -> int:
        values = (self.prepared.sql, *self.params, *(batch.data for batch in self.batches))
        return sum(len(value) for value in values if value)

    def start(self, outcome: Outcome) -> None:
        self.tag = outcome.tag
        if isinstance(outcome.rows, RowBatch):
            self.batches.append(outcome.rows)
        else:
            self.stream = outcome.rows

    @property
    def is_deferred(self) -> bool:
        """True if the unread rows have yet to call their functions or to be locked."""
        return self.stream is not None and self.demand.is_deferred

    async def read_ahead(self, max_rows: int = 0) -> int:
        """Buffer the stream's next batch and return its size. Only a deferred stream respects `max_rows`."""
        assert self.stream is not None
        self.demand.next_rows, self.has_failed = max_rows, True
        batch = await anext(self.stream, None)
        self.has_failed = False
        if batch is None:
            await self.close_stream()
            return 0
        self.batches.append(batch)
        return len(batch.data)

    async def fetch(self, max_rows: int) -> RowBatch | None:
        """Return some rows, or None at the end. `max_rows` 0 means no limit."""
        if self.later_error is not None and not self.batches:
            raise self.later_error
        if self.has_failed:
            raise PgError("55000", "the cursor cannot be run after its error")
        if not self.batches and self.stream is not None:
            await self.read_ahead(max_rows)
        if not self.batches:
            return None
        batch = self.batches.popleft()
        if not 0 < max_rows < batch.row_count:
            return batch
        end = 0
        for _ in range(max_rows):
            end += 1 + HEADER.unpack_from(batch.data, end)[1]
        self.batches.appendleft(RowBatch(batch.data[end:], batch.row_count - max_rows))
        return RowBatch(batch.data[:end], max_rows)

    async def close_stream(self) -> None:
        stream, self.stream = self.stream, None
        await close(stream)


class Portals:
    """The portals of one session, which end with its transaction unless they are held."""

    def __init__(self) -> None:
        self._by_name: dict[str, Portal] = {}
        self.added_count = 0

    def get(self, name: str, kind: str = "portal") -> Portal:
        if name not in self._by_name:
            raise PgError("34000", f'{kind} "{name}" does not exist')
        return self._by_name[name]

    async def fetch(self, portal: Portal, max_rows: int) -> RowBatch | None:
        if portal.is_deferred and portal.owner is None:
            await self.buffer_streams()
        return await portal.fetch(max_rows)

    async def start(self, name: str) -> None:
        """Buffer the first rows of a portal, unless it has some, or has ended."""
        portal = self._by_name.get(name)
        if portal is not None and portal.stream is not None and not (portal.batches or portal.has_failed):
            await portal.read_ahead()

    async def add(self, name: str, portal: Portal) -> None:
        if not name:
            await self.close(name)
        elif name in self._by_name:
            raise PgError("42P03", f'cursor "{name}" already exists')
        elif len(self._by_name) >= MAX_PORTALS:
            raise PgError("54000", f"a session may have {MAX_PORTALS} portals at most")
        else:
            _check_size(self._measure())
        self._by_name[name], portal.number = portal, self.added_count
        self.added_count += 1

    async def close(self, name: str) -> None:
        if (portal := self._by_name.pop(name, None)) is not None and portal.stream is not None:
            await portal.close_stream()

    async def close_all(self, min_depth: int = 0) -> None:
        for name in [name for name, portal in self._by_name.items() if portal.depth >= min_depth]:
            await self.close(name)

    async def close_code_cursors(self, owner: object = None, kept: Collection[str] = ()) -> None:
        """Close the cursors of PL/pgSQL, or only those of `owner`, unless their names are among `kept`."""
        for name, portal in list(self._by_name.items()):
            if portal.owner is not None and owner in (None, portal.owner) and name not in kept:
                await self.close(name)

    async def close_code_cursors_since(self, added_count: int) -> None:
        """Close the cursors of a block that has failed. Their locks would keep the mirror from undoing its DDL."""
        await self.close_code_cursors(kept={name for name, one in self._by_name.items() if one.number < added_count})

    async def prepare_commit(self) -> None:
        """Close the portals that are not held, and read the rest of the others."""
        for name in [name for name, portal in self._by_name.items() if not portal.is_held]:
            await self.close(name)
        await self.buffer_streams()
        for portal in list(self._by_name.values()):
            await self._buffer(portal)

    @property
    def has_streams(self) -> bool:
        return any(portal.stream is not None for portal in self._by_name.values())

    def drop_unnamed(self) -> bool:
        """Drop the unnamed portal, which must have no stream. Return whether there are other portals."""
        self._by_name.pop("", None)
        return bool(self._by_name)

    def find_fields(self, name: str) -> tuple[Field, ...] | None:
        return self._by_name[name].prepared.fields if name in self._by_name else None

    def release_savepoints(self, depth: int) -> None:
        """Pass the portals of released savepoints to the enclosing level."""
        for portal in self._by_name.values():
            portal.depth = min(portal.depth, depth)

    async def buffer_streams(self) -> None:
        """Read the rest of any stream of the engine, because its transaction runs one statement at a time."""
        for portal in self._by_name.values():
            if not portal.is_deferred:
                await self._buffer(portal)

    async def buffer_catalog_queries(self, database: object) -> None:
        """Read the rest of the paused queries of a mirror's catalogs. The code may never fetch a row that fails."""
        for portal in [one for one in self._by_name.values() if one.demand.catalog_source is database]:
            try:
                await self._buffer(portal)
            except PgError as error:
                if error.is_fatal or error.sqlstate == "57014":
                    raise
                portal.later_error, portal.has_failed = error, False
                await portal.close_stream()

    async def _buffer(self, portal: Portal) -> None:
        size_bytes = 0 if portal.stream is None else self._measure()
        while portal.stream is not None and not portal.has_failed:
            size_bytes += await portal.read_ahead()
            _check_size(size_bytes)

    def _measure(self) -> int:
        return sum(portal.size_bytes for portal in self._by_name.values())


def _check_size(size_bytes: int) -> None:
    if size_bytes > MAX_BUFFERED_BYTES:
        message = f"the unread rows of open cursors exceed {MAX_BUFFERED_BYTES >> 20} MiB"
        raise PgError("54000", message, hint="Read or close a cursor before you run another statement.")
