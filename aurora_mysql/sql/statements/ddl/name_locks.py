"""The locks on the names of databases, and of the tables and views that statements are creating.

They make statements wait for each other as in MySQL, without stopping the schema changes of other names. They prove
nothing about the catalog: every statement still validates its change while it holds the DDL lock.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager

from aurora_mysql.core.lock_names import name_database_lock, name_new_table_lock
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.ddl_lock import holds_ddl_lock
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import ER, mysql_error


@asynccontextmanager
async def reserve_names(
    engine: Engine,
    ctx: ClientSession,
    databases: Collection[str],
    tables: Collection[tuple[str, str]] = (),
    *,
    database_mode: LockMode = "S",
) -> AsyncIterator[None]:
    """Lock `databases` and the databases of `tables` in `database_mode`, and then the names of `tables` exclusively.

    These locks precede all others of a schema change. A session that already has some of those takes none, because
    the holder of a name may be waiting for it.

    Raises:
        MySQLError: 1205, 1213, 1223, 1317, 1836.
    """
    if not engine.is_writer:
        raise mysql_error(ER.READ_ONLY_MODE)
    if ctx.table_locks or ctx.draft is not None or holds_ddl_lock(engine, ctx):
        yield
        return
    owner, timeout_s = engine.locks.create_owner(ctx), engine.get_metadata_timeout_s(ctx)
    try:
        await engine.global_read_lock.acquire_write_intent(owner, timeout_s)
        for database in sorted({*databases, *(database for database, _ in tables)}):
            await engine.locks.acquire(owner, name_database_lock(database), database_mode, timeout_s)
        for name in sorted(tables):
            await engine.locks.acquire(owner, name_new_table_lock(*name), "X", timeout_s)
        yield
    finally:
        engine.locks.release_all(owner)
