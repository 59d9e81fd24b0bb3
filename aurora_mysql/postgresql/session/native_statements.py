"""Compile the statements that repeat for the core, and keep them for each kind of session."""

from __future__ import annotations

from collections.abc import Hashable

from aurora_mysql.core import _native
from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.query.privileges import check_privileges
from aurora_mysql.postgresql.session.cache import CachedStatement
from aurora_mysql.postgresql.session.portals import PreparedStatement
from aurora_mysql.postgresql.statement import RowPlan, Session
from aurora_mysql.postgresql.tree import DELETE, INSERT, SELECT, UPDATE
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.statement_record import ROW_STORE, StatementFacts
from aurora_mysql.sql.context.statistics.native_statistics import StatementTag
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB

MAX_NATIVE_BYTES = 32 << 20
_CACHE_BYTES = 4096
_COMMAND_TAGS = {SELECT: "SELECT", INSERT: "INSERT 0", UPDATE: "UPDATE", DELETE: "DELETE"}
#: The action and the command tag of each statement that begins or ends a block.
_CONTROLS = {
    "BEGIN": ("BEGIN", "BEGIN"),
    "START": ("BEGIN", "START TRANSACTION"),
    **dict.fromkeys(("COMMIT", "END"), ("COMMIT", "COMMIT")),
    **dict.fromkeys(("ROLLBACK", "ABORT"), ("ROLLBACK", "ROLLBACK")),
}


class PreparedTag(StatementTag):
    """Also has the statement as a session knows it after the core has parsed it."""

    prepared: PreparedStatement


class NativeStatements:
    """The statements of sessions with one account, database and settings. None marks one that the core can't run."""

    def __init__(self) -> None:
        self.cache = _native.StatementCache()
        self.compiled: dict[CachedStatement, _native.Statement | None] = {}


class NativeCaches:
    """Drops all statements when the catalog or a global variable changes, or when they take too much memory."""

    def __init__(self, services: InstanceServices) -> None:
        self._services = services
        self._caches: dict[Hashable, NativeStatements] = {}
        self._catalog, self._version, self._size_bytes = services.engine.catalog, services.variables.version, 0

    def find(self, session: Session, settings_key: str) -> NativeStatements:
        services, ctx = self._services, session.ctx
        is_current = services.engine.catalog is self._catalog and services.variables.version == self._version
        if not is_current or self._size_bytes > MAX_NATIVE_BYTES:
            for older in self._caches.values():
                older.cache.clear()
            self._caches.clear()
            self._catalog, self._version, self._size_bytes = services.engine.catalog, services.variables.version, 0
            services.statements.flush()  # uncollected totals keep native plans alive
        key = session.database, settings_key, ctx.user.user, ctx.user.host, ctx.roles
        if (found := self._caches.get(key)) is None:
            found = self._caches[key] = NativeStatements()
            self._size_bytes += _CACHE_BYTES
        return found

    def add(self, statements: NativeStatements, session: Session, entry: CachedStatement) -> _native.Statement | None:
        """Return the compiled form of a statement that the session has just run on the current catalog."""
        if entry not in statements.compiled:
            compiled = statements.compiled[entry] = _compile(session, entry)
            self._size_bytes += entry.size_bytes
            if compiled is not None:
                statements.cache.add_postgresql(entry.text, entry.declared_types, compiled)
        return statements.compiled[entry]


def _compile(session: Session, entry: CachedStatement) -> _native.Statement | None:
    statement, plan = entry.statement, entry.plan
    action: _native.PostgresqlCommand | str | None
    if statement.tree is not None and isinstance(plan, RowPlan) and plan.is_short:
        try:
            action, command_tag = plan.build_command(session), _COMMAND_TAGS[statement.tree["commandType"]]
        except (NeedsDuckDB, RecursionError):
            return None
        check_privileges(session, plan.needs)
        privileges = frozenset(privilege for need in plan.needs.contexts for privilege in need.privileges)
    elif statement.keyword in _CONTROLS and all(one.keyword in ("WORK", "TRANSACTION") for one in statement.tokens[1:]):
        (action, command_tag), privileges = _CONTROLS[statement.keyword], frozenset()
    else:
        return None
    if action is None:
        return None
    facts = StatementFacts(entry.shape, ROW_STORE if entry.reads_tables else "", privileges)
    tag = PreparedTag(facts, counter_of(entry.shape.type), entry.text)
    tag.prepared = PreparedStatement(entry.text, entry.declared_types, statement.param_types, statement.fields)
    fields = None if statement.fields is None else list(map(messages.encode_field, statement.fields))
    parameters = messages.encode_ints(statement.param_types, 4)
    return _native.Statement.for_postgresql(action, tag, statement.sql.encode(), command_tag, parameters, fields)
