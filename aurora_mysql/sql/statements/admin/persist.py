"""Store global variables in the catalog, which takes them to every instance and through failovers and restarts."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from aurora_mysql.catalog.model import CatalogDelta, VariableValue
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.variable_definitions import SERVER_MODES


async def persist_variables(
    services: InstanceServices, ctx: SessionContext, values: Mapping[str, VariableValue], transient: Collection[str]
) -> None:
    """Store validated global values, which take effect on this instance before this returns. None removes a value.

    The `transient` values are removed again once they are in the log, so they reach only the running instances.

    Raises:
        MySQLError: 1836 on a reader, 1205 if running writes don't end, or an error of the commit.
    """
    engine = services.engine
    if not engine.is_writer:
        raise mysql_error(ER.READ_ONLY_MODE)
    stops_writes = any(
        values.get(name) and not services.variables.global_value(name) for name in ("read_only", "super_read_only")
    )
    # Backup and cutover scripts set the modes while they hold FLUSH TABLES WITH READ LOCK.
    ignores_read_lock = values.keys() <= set(SERVER_MODES)
    owner = engine.locks.create_owner(ctx)
    try:
        if stops_writes:  # Wait for schema changes, WRITE table locks and commits in flight.
            await engine.global_read_lock.acquire(owner, engine.get_metadata_timeout_s(ctx))
            await engine.commit_log.settled()
        async with engine.schema.with_internal_change(ctx, ignores_read_lock=ignores_read_lock or stops_writes):
            await engine.schema.commit(ctx, CatalogDelta(globals=dict(values)), ())
            if transient:
                await engine.schema.commit(ctx, CatalogDelta(globals=dict.fromkeys(transient)), ())
    finally:
        engine.locks.release_all(owner)
