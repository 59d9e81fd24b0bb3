"""LOCK TABLES, UNLOCK TABLES and FLUSH TABLES WITH READ LOCK.

A READ lock is an S lock on the table: all sessions may read it and none may write. A WRITE lock is an X lock on its
metadata: no other session may use the table or take the global read lock. Both belong to the session and don't block
its own transactions.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Catalog, CatalogDelta, Table, View
from aurora_mysql.core.lock_names import LockKind, Resource, name_metadata_lock, name_table_lock
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.locks.report import list_held
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.named_locks import session_owner
from aurora_mysql.sql.context.required_privileges import INVOKER, ContextPrivileges, Privilege, SecurityContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.parser import list_table_names
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

#: (database, table, READ or WRITE)
TableLockRequest = tuple[str, str, str]

_MAX_ATTEMPTS = 20


def parse_lock_tables(text: str, ctx: SessionContext, catalog: Catalog) -> list[TableLockRequest]:
    """Parse ``LOCK TABLES t [[AS] alias] {READ [LOCAL] | [LOW_PRIORITY] WRITE}, ...``. Raises 1064 or 1046."""
    cur = TokenCursor.from_sql(text, folds_names=catalog.lower_case_table_names)
    cur.expect_word("LOCK")
    cur.expect_any("TABLES", "TABLE")
    requests: list[TableLockRequest] = []
    while not requests or cur.accept_op(","):
        database, name = cur.expect_name()
        if not cur.peek_any("READ", "WRITE", "LOW_PRIORITY"):
            cur.accept_word("AS")
            cur.expect_ident()
        if cur.accept_word("READ"):
            cur.accept_word("LOCAL")
            mode = "READ"
        else:
            cur.accept_word("LOW_PRIORITY")
            cur.expect_word("WRITE")
            mode = "WRITE"
        if not database and not ctx.database:
            raise mysql_error(ER.NO_DB_ERROR)
        requests.append((database or ctx.database, name, mode))
    cur.expect_end()
    return list(dict.fromkeys(requests))


async def lock_tables(engine: Engine, ctx: SessionContext, requests: Sequence[TableLockRequest]) -> None:
    """Release the session's table locks, then lock the requested tables in id order to avoid deadlocks.

    The session may also use tables that are related to them by foreign keys.

    Raises:
        MySQLError: 1146, 1142/1044, 1205, 1213, 1317; for a WRITE lock, 1290 (read_only) or 1836 on a reader.
    """
    unlock_tables(engine, ctx)
    owner = session_owner(engine, ctx)
    timeout_s = engine.get_metadata_timeout_s(ctx)
    for _ in range(_MAX_ATTEMPTS):
        catalog = engine.catalog
        modes = _resolve_modes(catalog, ctx, requests)
        tables = [(catalog.tables[key], mode) for key, mode in modes.items()]
        for table, _ in tables:
            if table.id in engine.crashed:
                raise mysql_error(ER.CRASHED_ON_USAGE, table.name)
        if "WRITE" in modes.values() and not engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        acquired: list[Resource] = []
        try:
            if "WRITE" in modes.values():
                await engine.global_read_lock.acquire_write_intent(owner, timeout_s)
                engine.check_write(ctx)
            for table, mode in sorted(tables, key=lambda item: item[0].id):
                resources = _resources(table, mode)
                is_free = all(engine.locks.is_free(*resource) for resource in resources)
                engine.locks.table_locks_immediate += is_free
                engine.locks.table_locks_waited += not is_free
                for resource, lock_mode in resources:
                    await engine.locks.acquire(owner, resource, lock_mode, timeout_s)
                    acquired.append(resource)
        except BaseException:
            _release(engine, owner, acquired)
            raise
        if all(engine.is_current(table) for table, _ in tables):
            break
        _release(engine, owner, acquired)
    else:
        raise mysql_error(ER.TABLE_DEF_CHANGED)
    ctx.table_locks.update(modes)
    if "WRITE" in modes.values():
        engine.locks.set_table_locker(ctx.connection_id, True)
    for key in modes:
        for name in _related_tables(engine.catalog, engine.catalog.tables[key]):
            ctx.table_locks.setdefault(name, "RELATED")


def _release(engine: Engine, owner: LockOwner, acquired: Sequence[Resource]) -> None:
    for resource in acquired:
        engine.locks.release(owner, resource)
    engine.global_read_lock.release_write_intent(owner)


def _resources(table: Table, mode: str) -> list[tuple[Resource, LockMode]]:
    if mode == "WRITE":
        return [(name_metadata_lock(table.id), "X")]
    return [(name_metadata_lock(table.id), "S"), (name_table_lock(table.id), "S")]


def _resolve_modes(
    catalog: Catalog, ctx: SessionContext, requests: Sequence[TableLockRequest]
) -> dict[tuple[str, str], str]:
    """Check privileges and return the strongest requested mode for each base table. A view expands to its base tables,
    which either the session or the view's security context must be allowed to lock."""
    modes: dict[tuple[str, str], str] = {}
    for database, name, mode in requests:
        privileges.check(catalog, ctx, _required_privileges(database, name))
        if (database, name) in ctx.temporary.tables:
            continue  # no other session can use it
        relation = catalog.tables.get((database, name)) or catalog.views.get((database, name))
        if relation is None:
            raise mysql_error(ER.NO_SUCH_TABLE, database, name)
        keys = [(database, name)]
        if isinstance(relation, View):
            base_tables = _base_tables(catalog, relation, INVOKER)
            keys = [key for _, key in base_tables]
            others = [(security_ctx, key) for security_ctx, key in base_tables if not _may_lock(catalog, ctx, key)]
            needs = [ContextPrivileges(security_ctx, _required_privileges(*key), {}) for security_ctx, key in others]
            privileges.check_required(catalog, ctx, needs)
        for key in keys:
            if modes.get(key) != "WRITE":
                modes[key] = mode
    return modes


def _required_privileges(database: str, table: str) -> frozenset[Privilege]:
    return frozenset((("LOCK TABLES", database, ""), ("SELECT", database, table)))


def _may_lock(catalog: Catalog, ctx: SessionContext, table: tuple[str, str]) -> bool:
    accounts = privileges.accounts_of(catalog, ctx)
    return all(privileges.has_privilege(catalog, accounts, *need) for need in _required_privileges(*table))


def _base_tables(catalog: Catalog, view: View, user: SecurityContext) -> list[tuple[SecurityContext, tuple[str, str]]]:
    """Return the base tables that `view` reads, including through other views, each with its security context."""
    security_ctx = user.enter_view(view)
    tables: list[tuple[SecurityContext, tuple[str, str]]] = []
    for database, name in list_table_names(view.definition, catalog):
        key = (database or view.database, name)
        inner = catalog.views.get(key)
        if inner is not None and inner is not view:
            tables += _base_tables(catalog, inner, security_ctx)
        elif key in catalog.tables:
            tables.append((security_ctx, key))
    return tables


def _related_tables(catalog: Catalog, table: Table) -> list[tuple[str, str]]:
    """Return the table's foreign key parents and children, which statements on it access implicitly."""
    parents = [(fk.ref_database, fk.ref_table) for fk in table.foreign_keys]
    children = catalog.referencing.get((table.database, table.name), ())
    return parents + [(child.database, child.name) for child, _ in children]


def follow_schema_change(engine: Engine, ctx: SessionContext, before: Catalog, delta: CatalogDelta) -> None:
    """Move the session's locks to the new names and ids of its tables. Dropping the last one ends LOCK TABLES."""
    owner, replaced = session_owner(engine, ctx), before.list_replaced(delta)
    modes = {table.id: mode for table in replaced if (mode := ctx.table_locks.get((table.database, table.name)))}
    retired = [table_id for table_id in modes if table_id not in engine.catalog.tables_by_id]
    locks = {name: mode for name, mode in ctx.table_locks.items() if name not in delta.tables}
    for table in delta.defined_tables:
        if table.id in modes:
            locks[table.database, table.name] = modes[table.id]
        elif retired and table.id >= before.next_table_id:
            is_locked = engine.locks.try_acquire(owner, name_metadata_lock(table.id), "X")
            locks[table.database, table.name] = "WRITE" if is_locked else "RELATED"
    if set(locks.values()) <= {"RELATED"}:
        unlock_tables(engine, ctx)
        return
    for table_id in retired:
        engine.locks.release(owner, name_metadata_lock(table_id))
    for table in delta.defined_tables:
        if locks.get((table.database, table.name)) == "WRITE":
            locks = dict.fromkeys(_related_tables(engine.catalog, table), "RELATED") | locks
    ctx.table_locks.clear()
    ctx.table_locks.update(locks)


def unlock_tables(engine: Engine, ctx: SessionContext) -> None:
    """Release the session's table locks, but not its global read lock."""
    if ctx.table_locks:
        owner = session_owner(engine, ctx)
        held = [one.resource for one in list_held(engine.locks, owner.id)]
        _release(engine, owner, [resource for resource in held if resource[0] in (LockKind.METADATA, LockKind.TABLE)])
        ctx.table_locks.clear()
        engine.locks.set_table_locker(ctx.connection_id, False)


async def acquire_global_read_lock(engine: Engine, ctx: SessionContext) -> None:
    """Take the global read lock (FLUSH TABLES WITH READ LOCK). No write becomes visible until UNLOCK TABLES.

    Raises:
        MySQLError: 1205, 1213, 1317.
    """
    await engine.global_read_lock.acquire(session_owner(engine, ctx), engine.get_metadata_timeout_s(ctx))
    if engine.is_writer:
        await engine.commit_log.settled()


def end_session(engine: Engine, ctx: SessionContext) -> None:
    """Release all locks that the session holds outside its transaction."""
    if ctx.lock_owner is not None:
        engine.locks.release_all(ctx.lock_owner)
    ctx.table_locks.clear()
    engine.locks.set_table_locker(ctx.connection_id, False)
    ctx.named_locks.clear()
