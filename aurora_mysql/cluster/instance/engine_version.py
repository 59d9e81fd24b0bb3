"""Store a new cluster's engine version and lower_case_table_names, and upgrade the version of an existing cluster."""

from __future__ import annotations

import logging

from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.formats import Format

log = logging.getLogger(__name__)

#: This is shorter than the supervisor's wait for the response, so that a request that has failed can't succeed later.
_LOCK_TIMEOUT_S = 5


async def store_initial_settings(engine: Engine, config: ClusterConfig, state: ClusterState) -> None:
    """Make the first commit of a new cluster. The choices of `init` take precedence over those of the first start."""
    version = state.initial_settings.get("engine_version", config.engine_version)
    lower_case = state.initial_settings.get("lower_case_table_names", config.lower_case_table_names)
    delta = CatalogDelta.for_new_cluster(ENGINE_VERSIONS[version], lower_case_table_names=bool(lower_case))
    if engine.catalog.version == 0 and delta != CatalogDelta():
        await engine.schema.commit(SessionContext(0, INTERNAL_USER), delta, ())


async def upgrade_engine(engine: Engine, major_version: str) -> bool:
    """Commit a later engine version, even if `read_only` is set. Return False if the cluster has it already.

    Raises:
        ControlError: the version is unknown, or earlier than the cluster's.
        ConfigError: a process of an earlier release may still run.
        MySQLError: the commit failed, or waited too long for another schema change.
    """
    if (wanted := ENGINE_VERSIONS.get(major_version)) is None:
        raise ControlError(f"the writer's release has no engine version {major_version}")
    ctx = SessionContext(0, INTERNAL_USER)
    ctx.set_variables({"lock_wait_timeout": _LOCK_TIMEOUT_S})
    async with engine.schema.with_internal_change(ctx):
        current = engine.catalog.engine_version
        if wanted == current:
            return False
        if wanted < current:
            raise ControlError(f"the cluster has engine version {current.major}, and can't go back to {wanted.major}")
        engine.options.formats.require(Format.ENGINE_VERSION, f"engine version {wanted.major}")
        await engine.schema.commit(ctx, CatalogDelta(major_version=wanted.major), ())
    log.info("upgraded the engine version from %s to %s", current.major, wanted.major)
    return True
