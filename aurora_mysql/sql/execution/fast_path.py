"""Statements that are answered in the turn in which they arrive: known text, plan compiled once, rows in memory. Writes
are carried out in that turn, as far as the commit log; their answer comes when they are durable.

Sessions that are alike (user, settings, schema) share one table of shortcuts. It holds as long as
:meth:`Shortcuts.hold` says so and the session has run nothing else in between: what may change a session's settings
takes the long way, or says so (:attr:`Action.changes_session`). A shortcut that can't answer has done nothing, so that
the long way begins anew.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol

from aurora_mysql.engine.fast_reads import PLAIN_LEVELS
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.plan import EncoderFactory, FastRead, FastWrite, Later, ResultCallback
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.statement_record import FastPathFacts
from aurora_mysql.sql.execution.native_statements import NativeStatements, ResultFormat
from aurora_mysql.sql.execution.planning import Planning
from aurora_mysql.sql.execution.text_cache import KnownStatement, KnownStatements
from aurora_mysql.sql.result import Ok, ResultColumn, Value
from aurora_mysql.sql.syntax.column_names import ColumnNameTemplates
from aurora_mysql.sql.transactions import statements

if TYPE_CHECKING:
    from aurora_mysql.catalog.model import Catalog
    from aurora_mysql.sql.context.prepared_statement import Prepared
    from aurora_mysql.sql.context.session import SessionContext

#: What a shortcut takes beside its text, roughly, and whatever else such sessions share of a statement.
_SHORTCUT_BYTES = 6000
#: Tables of shortcuts; each holds for one kind of session.
_MAX_TABLES = 256


@dataclass(frozen=True, slots=True)
class Shortcut:
    """`run` gives the encoded rows, None for the long way. `counter`: the statement's status variable. `headings`: of
    columns that are headed by literals."""

    run: FastRead
    columns: list[ResultColumn]
    counter: str
    facts: FastPathFacts
    headings: ColumnNameTemplates = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Action:
    """A statement without rows. With `changes_session`, the session looks for another table of shortcuts afterwards."""

    write: FastWrite
    services: InstanceServices
    counter: str
    facts: FastPathFacts
    changes_session: bool = False
    writes: bool = False

    def run(self, ctx: SessionContext, params: Sequence[Value], told: ResultCallback) -> Ok | Later | None:
        """See :data:`aurora_mysql.sql.context.plan.FastWrite`."""
        if self.writes and statements.read_only_of(self.services, ctx):
            return None
        return self.write(ctx, params, statements.isolation_of(self.services, ctx), told)


class Encoding(ResultFormat, Protocol):
    """How a kind of session wants rows; equal ones are one (it is part of a key)."""

    def __hash__(self) -> int: ...

    def encoder_of(self, columns: Sequence[ResultColumn]) -> EncoderFactory: ...

    def finish(self, shortcut: Shortcut) -> Any:
        """What the table keeps of a shortcut: whatever the session layer makes of it."""
        ...


class Shortcuts:
    """The shortcuts of sessions that are alike, found by the key of a text (:func:`known_statements.cut`)."""

    def __init__(self, owner: ShortcutTables, environment: Hashable, encoding: Encoding) -> None:
        self._services, self._planning, self._text_cache = owner.services, owner.planning, owner.text_cache
        self._engine = owner.services.engine
        self._variables = owner.services.variables
        self._version = self._variables.version
        self._catalog: Catalog = self._engine.catalog
        self.environment = environment
        self.encoding = encoding
        self.native = NativeStatements(owner.planning, owner.text_cache, environment, encoding)
        self._found: dict[Hashable, Any] = {}
        #: What the session layer keeps of statements that such sessions have prepared, by their texts.
        self.texts: dict[str, Any] = {}
        self.executions: dict[Hashable, Any] = {}

    def hold(self) -> bool:
        """Neither the catalog (schema, grants) nor a global variable has changed."""
        return self._engine.catalog is self._catalog and self._variables.version == self._version

    @property
    def has_current_variables(self) -> bool:
        return self._variables.version == self._version

    def of_text(self, ctx: SessionContext, key: tuple[str, ...]) -> Any:
        """The shortcut of a text, None when it has none (yet)."""
        found = self._found.get(key)
        if found is None:
            known = self._text_cache.get(key, self.environment)
            if known is None:
                return None
            found = self._make(ctx, known)
            self.keep(self._found, key, found, len(key[0]))
        return found or None

    def of_prepared(self, ctx: SessionContext, prepared: Prepared, kinds: tuple[str, ...]) -> Any:
        """The shortcut of a prepared statement for values of these kinds, None when it has none (yet)."""
        known = self._text_cache.get(prepared.make_key(kinds), self.environment)
        return None if known is None else self._make(ctx, known) or None

    def keep(self, cache: dict[Any, Any], key: Hashable, value: object, text_bytes: int) -> None:
        """Add to one of the caches here."""
        self._planning.memory.add(_SHORTCUT_BYTES + text_bytes)
        cache[key] = value

    def clear(self) -> None:
        """Forget all of it: sessions that have this table at hand go on with it."""
        for cache in (self._found, self.texts, self.executions):
            cache.clear()
        self.native.clear()
        self._services.statements.flush()  # uncollected totals keep native plans alive

    def _make(self, ctx: SessionContext, known: KnownStatement) -> Any:
        """False when there is none."""
        if known.warnings:
            return False
        facts = known.facts
        if known.found is None:
            assert known.statement is not None
            act = statements.get_fast_path(self._services, known.statement)
            return False if act is None else Action(act, self._services, known.counter, facts)
        plan: Any = known.found.plan
        write: FastWrite | None = getattr(plan, "at_once", None)
        make: Any = getattr(plan, "reader", None)
        if write is None and (make is None or plan.columns is None or known.nulls):
            return False
        try:
            self._planning.check_privileges(ctx, known.found)
        except MySQLError:
            return False  # the long way tells
        if write is not None:
            changes_session = getattr(plan, "changes_session", False)
            write = _with_nulls(known, write) if known.nulls else write
            return Action(write, self._services, known.counter, facts, changes_session, plan.writes)
        read: FastRead | None = make(self._engine, self.encoding.encoder_of(plan.columns))
        if read is None:
            return False
        if known.columns is not None:
            return self.encoding.finish(Shortcut(read, known.columns, known.counter, facts))
        return self.encoding.finish(Shortcut(read, plan.columns, known.counter, facts, known.found.headings))


def _with_nulls(known: KnownStatement, write: FastWrite) -> FastWrite:
    return lambda ctx, literals, isolation, told: write(ctx, known.params(literals), isolation, told)


class ShortcutTables:
    """The tables of shortcuts of an instance, by kind of session."""

    def __init__(self, services: InstanceServices, planning: Planning, text_cache: KnownStatements) -> None:
        self.services, self.planning, self.text_cache = services, planning, text_cache
        planning.memory.register(self)
        self._tables: dict[Hashable, Shortcuts] = {}

    def rotate(self) -> None:
        """Drop all entries when the cache budget starts a new generation. Hot ones are cheap to rebuild."""
        for table in self._tables.values():
            table.clear()

    def evict(self, words: Sequence[str]) -> None:
        """The tables don't hold any more (:meth:`Shortcuts.hold`); they are replaced when they are asked for."""

    def of(self, ctx: SessionContext, encoding: Encoding) -> Shortcuts | None:
        """The table for the session as it is now; None when it can't have one."""
        transaction = ctx.transaction
        isolation = statements.isolation_of(self.services, ctx)
        if (
            ctx.table_locks
            or ctx.temporary.tables
            or ctx.programs
            or ctx.xa is not None
            or ctx.next_isolation is not None
            or ctx.next_read_only is not None
            or isolation not in PLAIN_LEVELS
            or (transaction is not None and transaction.isolation not in PLAIN_LEVELS)
        ):
            return None
        environment = self.planning.environment(ctx)
        key = (environment, ctx.user.user, ctx.user.host, ctx.roles, encoding)
        table = self._tables.get(key)
        if table is None or not table.hold():
            table = self._replace(key, Shortcuts(self, environment, encoding), ctx)
        return table

    def _replace(self, key: Hashable, table: Shortcuts, ctx: SessionContext) -> Shortcuts:
        """Add a table, with the compiled statements of its predecessor that a change of the catalog has left valid."""
        older = self._tables.pop(key, None)
        if older is not None:
            if older.has_current_variables:
                table.native.inherit(ctx, older.native)
            older.clear()
        # An outdated table stays only for its compiled statements, until a session of its kind returns.
        stale = [kind for kind, other in self._tables.items() if not other.hold()]
        gone = [
            kind
            for kind in stale
            if not self._tables[kind].has_current_variables or not self._tables[kind].native.compiled
        ]
        if len(self._tables) - len(gone) >= _MAX_TABLES:
            gone = stale or list(self._tables)
        for kind in gone:
            self._tables.pop(kind).clear()
        self._tables[key] = table
        return table


def done(shortcut: Shortcut, ctx: SessionContext, status: dict[str, int]) -> None:
    """Afterwards, what surrounds every statement: as the executor does it on the long way."""
    begun(shortcut, ctx, status)
    ctx.row_count = -1


def begun(statement: Shortcut | Action, ctx: SessionContext, status: dict[str, int]) -> None:
    """As :func:`done`, of a statement whose answer comes later; :func:`ended` tells how it went."""
    ctx.kill_query = False
    if ctx.warnings:
        ctx.warnings.clear()
    status[statement.counter] += 1


def ended(ctx: SessionContext, ok: Ok, error: Exception | None) -> None:
    """Record the end of an action in the session. KILL doesn't change the error of a commit, which may yet succeed."""
    if error is None:
        ctx.row_count = ok.affected_rows
    elif isinstance(error, MySQLError):
        ctx.warn("Error", error.errno, error.message)
        ctx.row_count = -1
