"""The interface between a session and the planners: an analysed statement, its plan, and the plan's result."""

from __future__ import annotations

import datetime as dt
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from types import MappingProxyType
from typing import NamedTuple, Protocol, TypedDict, Unpack, runtime_checkable

from aurora_mysql.catalog.model import Catalog, ForeignKey, Index, Table
from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import Token, tokenize
from aurora_mysql.postgresql.messages import Field
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.paging import Paging
from aurora_mysql.postgresql.sequences import SessionSequences
from aurora_mysql.postgresql.tree import ACL_INSERT, ACL_SELECT, RTE_SUBQUERY, Node, walk
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.required_privileges import ContextPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor


@dataclass(eq=False)
class Statement:
    """One statement whose syntax, names and types the mirror has accepted.

    Attributes:
        keyword: the first token, in upper case.
        tree: the QUERY node, or None for a utility statement, of which only the syntax has been checked.
        fields: the result columns, or None if the statement returns no rows.
        view_text: the queries of its views, which have taken their places in `tree`.
        type_names: those of the result columns, once a function has needed them.
        schema: the cache replaces it with a later one in which the statement's relations are the same.
    """

    sql: str
    keyword: str
    tree: Node | None
    param_types: tuple[int, ...]
    fields: tuple[Field, ...] | None
    schema: MirrorSchema
    view_text: str = ""
    type_names: Sequence[str] | None = None

    def embed_query(self, entry: Node, query: Node, sql: str) -> None:
        """Turn a range table entry into a subquery, whose tree has the text `sql`."""
        offset = len(self.sql.encode()) + len(self.view_text.encode()) + 1
        for node in walk(query):
            if node.get("location", -1) >= 0:
                node["location"] += offset
        self.view_text += f";{sql}"
        entry.update(rtekind=RTE_SUBQUERY, subquery=query)

    @cached_property
    def source(self) -> bytes:
        """The text that the locations in `tree` refer to."""
        return (self.sql + self.view_text).encode()

    @cached_property
    def paging(self) -> Paging:
        return Paging(self.tree, self.schema)

    @cached_property
    def tokens(self) -> list[Token]:
        return [token for token in tokenize(self.sql) if token.text != ";"]


class RowBatch(NamedTuple):
    """Complete DataRow messages, one after the other."""

    data: bytes
    row_count: int


@dataclass(slots=True)
class Outcome:
    """The result of a statement. The session appends the number of rows to the tag "SELECT", and closes a stream."""

    tag: str
    rows: RowBatch | AsyncIterator[RowBatch] | None = None


class Client(Protocol):
    """The client's connection, for COPY and notices."""

    def send(self, message: bytes) -> None: ...

    async def flush(self) -> None:
        """Write the messages, and wait while the client is slow to read them."""

    async def receive(self) -> tuple[bytes, bytes]:
        """Return the type and body of the next message."""

    def peek(self) -> bytes:
        """Return the type of the next message, or nothing if it has not arrived."""


class Mirrors(Protocol):
    """Chooses the mirror that shows the definitions which only this session sees."""

    @property
    def has_temporary_objects(self) -> bool: ...

    @property
    def search_path(self) -> str:
        """The setting for the mirror, which begins with the temporary schema if that has any objects."""

    async def acquire_complete_database(self) -> MirrorDatabase:
        """Return a mirror database that shows the session's catalog with the tables that the account can't see too.

        The caller releases it, and shows the client nothing of those tables.
        """

    async def follow_draft(self) -> None:
        """Switch the session's `mirror` and `database` to those that show its catalog."""

    def enter_code(
        self, settings: Mapping[str, str | None] | None, definer: tuple[str, str] | None = None
    ) -> AbstractAsyncContextManager[None]:
        """Return a context for the statements of code: with another connection, and the account `definer` if given.

        `settings` are those of the code, or None for the current ones.
        """


@dataclass
class Batch:
    """A volatile function expects to see the earlier rows of the write that calls it, which a batch can't show.

    Nor can it show what the triggers, defaults and RETURNING of those rows have done.

    Attributes:
        view: the write's own. The STABLE functions that read through it can't tell.
        uses: for each table's id, the privileges that the functions have needed for it.
        is_computed: all rows are computed, and the write is storing them.
    """

    table: Table
    view: StatementView | None
    uses: dict[int, set[int]] = field(default_factory=dict)
    is_computed: bool = False

    def note_access(self, table: Table, privileges: int) -> None:
        """Note that a statement of code uses a table. `privileges` has PostgreSQL's bits."""
        if not self.is_computed:
            self.uses.setdefault(table.id, set()).add(privileges)
        elif table.id in self.uses and {privileges, *self.uses[table.id]} not in ({ACL_INSERT}, {ACL_SELECT}):
            feature = f'a volatile function in this part of the query of INSERT, whose rows also use "{table.name}",'
            raise unsupported(feature, "Call it in the outermost select list of a query without OFFSET.")

    def check(self, row_count: int) -> None:
        if self.table.id in self.uses and row_count > 1:
            feature = "a volatile function that uses the target, beside a query, a join or a stable function,"
            raise unsupported(feature, "Write one row at a time, or declare the function STABLE if it only reads.")


@dataclass
class EventGroup:
    """The parts of a statement that have one event on one table share transition tables, until a trigger reads those.

    Attributes:
        begun: the names of the BEFORE triggers of the statement that have fired.
        last_parts: for the name of each AFTER trigger of the statement, the only part that fires it.
    """

    changes: list[tuple[Row, Row]] = field(default_factory=list)
    begun: set[str] = field(default_factory=set)
    last_parts: dict[str, object] = field(default_factory=dict)
    is_closed: bool = False


@dataclass
class Postponed:
    """The `work` follows the outermost statement.

    Attributes:
        groups: the newest group, by the table's id and the event.
        is_for_part: the running write is a part or an action of the statement. This copy shares the queue.
    """

    work: list[Callable[[], Awaitable[None]]] = field(default_factory=list)
    groups: dict[tuple[int, str], EventGroup] = field(default_factory=dict)
    is_for_part: bool = False


class WriteContext(NamedTuple):
    """The enclosing statements ask this of a write. The statements of a function begin with an empty context.

    Attributes:
        view: queries read through it. If it is None, the next statement opens a view of its own.
        outer_view: the innermost view that is open, which learns what such a statement has written.
        transition_tables: the query and the JSON parameter of each, for the statements of the running trigger.
        postponed: if set, a write adds its AFTER triggers here, because they fire at the end of the whole statement.
        busy_tables: a running statement is writing these tables, so their definitions must stay.
        is_in_query: a query is calling a function, perhaps not once for each row, so that function must not write.
        is_ahead: a paused query is computing rows that its code may never read, so functions must have no effects.
        is_refresh: the write may change a materialized view.
        demand: says how a cursor or a function reads its query.
        batch: a write is computing all its rows before it stores the first.
        is_atomic: False for a client's DO or CALL outside a transaction block, which PostgreSQL would allow to commit.
    """

    view: StatementView | None = None
    outer_view: StatementView | None = None
    transition_tables: Mapping[str, tuple[str, str]] = MappingProxyType({})
    postponed: Postponed | None = None
    busy_tables: tuple[Table, ...] = ()
    is_in_query: bool = False
    is_ahead: bool = False
    is_refresh: bool = False
    demand: Demand | None = None
    batch: Batch | None = None
    trigger_depth: int = 0
    is_atomic: bool = True


class _Changes(TypedDict, total=False):
    view: StatementView | None
    outer_view: StatementView | None
    transition_tables: Mapping[str, tuple[str, str]]
    postponed: Postponed | None
    busy_tables: tuple[Table, ...]
    is_in_query: bool
    is_ahead: bool
    is_refresh: bool
    demand: Demand | None
    batch: Batch | None
    trigger_depth: int
    is_atomic: bool


def get_demand(session: Session, statement: Statement) -> Demand:
    demand = session.write_context.demand
    return demand if demand is not None and demand.sql == statement.sql else Demand()


@contextmanager
def change_write_context(session: Session, **changes: Unpack[_Changes]) -> Iterator[None]:
    outer = session.write_context
    session.write_context = outer._replace(**changes)
    try:
        yield
    finally:
        session.write_context = outer


def get_view(session: Session) -> StatementView:
    """Return the read view of the running query or write."""
    assert session.write_context.view is not None
    return session.write_context.view


def leave_view(session: Session) -> AbstractContextManager[None]:
    """Give each statement in the block a new read view, which has what the running statement has written."""
    return change_write_context(session, view=None)


#: Raises 23503 if one of the violations remains.
CheckKeys = Callable[[Sequence[PostponedKey]], Awaitable[None]]


class DeferredTrigger(NamedTuple):
    """A constraint trigger has rows for which it fires at the commit, unless SET CONSTRAINTS says otherwise.

    The triggers of the same rows share `fire`, which takes those that are due, and fires them row by row. In between,
    it checks the violations of foreign keys by those rows. Those up to `last_violation` are from earlier statements.
    """

    table: Table
    name: str
    is_initially_deferred: bool
    last_violation: int
    fire: Callable[[Sequence[DeferredTrigger], CheckKeys], Awaitable[None]]


class Transaction(Protocol):
    """Plans use this part of the session's transaction."""

    deferred_triggers: list[DeferredTrigger]
    postponed_keys: list[PostponedKey]
    #: The ids of the tables whose snapshot TRUNCATE has emptied.
    truncated_tables: frozenset[int]

    def defers(self, trigger: DeferredTrigger) -> bool: ...

    def is_deferred(self, child: Table, key: ForeignKey) -> bool: ...

    def record_update(self, table: Table) -> None:
        """Note that a statement may update rows whose foreign keys have yet to be checked."""

    def record_reads(self, needs: Needs) -> None:
        """Note the tables that a statement reads, if the transaction is SERIALIZABLE."""

    def record_row(self, table: Table, row: Row) -> None:
        """Note a row that ON CONFLICT has found."""

    def record_duplicate(self, table: Table, index: Index, row: Row) -> None:
        """Note that another row has the values of `row` in a unique index. Raises 40001 if a search has missed it."""

    def record_violation(self, child: Table, key: ForeignKey) -> None:
        """Note the tables whose rows the error of a foreign key has told about."""

    def list_pending_keys(self) -> list[PostponedKey]: ...


class Session(Protocol):
    """The part of a session that planners and plans use."""

    executor: Executor
    ctx: SessionContext
    client: Client
    sequences: SessionSequences
    write_context: WriteContext
    #: Counts the writes, locks and notifications of functions, and their calls of setval().
    effect_count: int

    @property
    def mirror(self) -> MirrorConnection: ...

    @property
    def database(self) -> MirrorDatabase: ...

    @property
    def mirrors(self) -> Mirrors: ...

    @property
    def transaction(self) -> Transaction: ...

    @property
    def catalog(self) -> Catalog:
        """The catalog with the transaction's own schema changes."""

    @property
    def is_only_statement(self) -> bool:
        """True if the running statement is a transaction by itself."""

    @property
    def now(self) -> dt.datetime:
        """The start of the transaction, in UTC."""

    async def enter_draft(self, command: str) -> SchemaDraft:
        """Make the transaction's schema changes private until it commits."""

    @property
    def settings(self) -> Mapping[str, str]:
        """The values of TimeZone, DateStyle, IntervalStyle and search_path, among others."""

    async def analyse(self, sql: str, param_types: Sequence[int] = ()) -> Statement: ...

    async def plan(self, statement: Statement) -> Plan:
        """Return a plan that no other session shares."""

    async def execute(self, statement: Statement, params: Parameters, formats: Sequence[int]) -> Outcome:
        """Plan and run a statement as a part of the current one."""


class Plan(Protocol):
    """An executable statement, which sessions with the same schema and settings share.

    `ctx.transaction` is open while the plan runs, and the session rolls it back after an error.
    """

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        """Check the privileges and run the statement.

        `params` are as the client sent them: `str` in text format, `bytes` in binary. `formats` has one per column.

        Raises:
            StalePlanError: a table has changed and nothing was done. The session analyses the statement again.
        """


@dataclass(slots=True)
class Needs:
    """The privileges that a plan requires, and the account and catalog for which they were last found to be granted."""

    contexts: Sequence[ContextPrivileges]
    allowed_for: object = None


@runtime_checkable
class RowPlan(Plan, Protocol):
    """The plan of a query or a write. If it `is_short`, it uses the row executor, and suits any literals."""

    needs: Needs
    is_short: bool

    def build_command(self, session: Session) -> PostgresqlCommand | None:
        """Return the statement for the core. Returns None or raises NeedsDuckDB if the core can't run it."""
