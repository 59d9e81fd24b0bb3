"""Run DDL and SHOW statements on an engine with an in-memory volume."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.transaction.cardinality import Cardinalities
from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.context.cluster_view import ReplicaStatus
from aurora_mysql.sql.context.login_controls import LoginControls
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.services import InstanceServices, StatusCounters
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.shape_list import ShapeList
from aurora_mysql.sql.context.statistics.connection_events import ConnectionEvents
from aurora_mysql.sql.context.statistics.digest_summary import DigestSummary
from aurora_mysql.sql.context.statistics.planning_counters import PlanningCounters
from aurora_mysql.sql.context.statistics.statement_recorder import StatementRecorder
from aurora_mysql.sql.context.statistics.statement_stats import StatementTimes
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.statements.ddl.statements import plan_schema_change
from aurora_mysql.sql.statements.dispatch.planners import plan_text
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from tests.support.engine_world import MemoryVolume


class Cluster:
    server_id, cluster_id, hostname, port, started_s = "instance-1", "c", "localhost", 3306, 0.0

    def is_writer(self) -> bool:
        return True

    def replica_host_status(self) -> list[ReplicaStatus]:
        return [ReplicaStatus("instance-1", "MASTER_SESSION_ID", 1.0, 0.0, 1_700_000_000_000_000)]

    def list_regions(self) -> list[Any]:
        return []

    def status_counters(self) -> dict[str, Any]:
        return {}

    def reset_status(self) -> None:
        return None

    def volume_status(self) -> None:
        return None


class Variables:
    def all(self, scope: str, ctx: SessionContext) -> Iterator[tuple[str, Any]]:
        found = {"autocommit": True, "version_comment": "Aurora", "aurora_version": "3.0.0", "regexp_time_limit": 32}
        return iter((found | {"information_schema_stats_expiry": 0}).items())

    def get(self, name: str, ctx: SessionContext) -> Any:
        return dict(self.all("SESSION", ctx)).get(name)

    def session_value(self, name: str, ctx: SessionContext) -> Any:
        return {"transaction_isolation": "REPEATABLE-READ"}[name]

    def global_value(self, name: str) -> Any:
        return {
            "performance_schema": True,
            "innodb_online_alter_log_max_size": 1 << 20,
            "aurora_enable_validate_password_component": False,
        }[name]


class Services(InstanceServices):
    def __init__(self, engine: Engine) -> None:
        self.engine, self.cluster, self.processes = engine, Cluster(), ProcessList()
        self.variables, self.status, self.times = Variables(), StatusCounters(), StatementTimes()
        self.system_tables_by_version = SYSTEM_TABLES
        self.statements = StatementRecorder()
        self.connection_events, self.digests = ConnectionEvents(), DigestSummary()
        self.logins = LoginControls(lambda _: 0)
        self.analyses, self.cardinalities = {}, Cardinalities()
        self.planning_counters = PlanningCounters()
        self.shapes = ShapeList()
        self.read_offloader = None  # no readers to offload to


class SchemaSession:
    """A session whose `run(sql)` returns the rows of a SHOW statement, or None for DDL."""

    def __init__(self, engine: Engine, volume: MemoryVolume) -> None:
        self.engine, self.volume = engine, volume
        self.ctx = SessionContext(1, User("admin"), database="d")
        self.services: Any = Services(engine)
        self.headings: list[str] = []

    async def run(self, sql: str) -> list[tuple[Any, ...]] | None:
        self.ctx.warnings.clear() if not sql.startswith("SHOW WARN") else None
        plan_ctx = PlanContext(
            self.engine.catalog,
            self.ctx.database,
            self.ctx,
            self.engine,
            self.services,
            sql,
            needs=RequiredPrivileges(),
        )
        show = sql.split()[0].upper() in ("SHOW", "DESC", "DESCRIBE", "EXPLAIN")
        plan = plan_text(split(sql)[0], plan_ctx) if show else plan_schema_change(sql, plan_ctx)
        result: Any = await plan.run(self.ctx, None, ())
        if not show:
            return None
        self.headings = [c.name for c in result.columns]
        return [tuple(r) for r in result.rows]

    async def rows(self, table: str, rows: Sequence[tuple[Any, ...]]) -> None:
        """Insert storage rows (hidden key included)."""
        definition = self.engine.catalog.tables["d", table]
        tx = self.engine.begin(self.ctx)
        await lock_table(tx, definition, "X")
        for row in rows:
            tx.insert(definition, row)
        await tx.commit()

    async def read(self, table: str) -> list[tuple[Any, ...]]:
        definition = self.engine.catalog.tables["d", table]
        tx = self.engine.begin(self.ctx)
        result = await run_query(tx, f"SELECT * FROM {definition.physical_name} ORDER BY 1", tables=[definition])
        await tx.rollback()
        width = len(definition.columns)
        return [tuple(r[:width]) for r in result.rows]


async def open_session(
    path: Path, *, engine_version: str = "8.0", lower_case_table_names: bool = False, memory_mib: int = 256
) -> SchemaSession:
    """Return a session on a fresh engine that has the database ``d``. The caller closes the engine."""
    options = EngineOptions(memory_limit_bytes=memory_mib << 20, core_threads=2)
    engine = await Engine.open(path, instance_id="instance-1", options=options, bootstrap=bootstrap)
    volume = MemoryVolume()
    volume.attach(engine)
    session = SchemaSession(engine, volume)
    try:
        choices = CatalogDelta.for_new_cluster(
            ENGINE_VERSIONS[engine_version], lower_case_table_names=lower_case_table_names
        )
        if choices != CatalogDelta():
            await engine.schema.commit(session.ctx, choices, ())
        grant = Grant("admin", "%", "", "", frozenset({"ALL PRIVILEGES"}), True)
        delta = CatalogDelta(users={("admin", "%"): User("admin")}, grants={("admin", "%", "", ""): grant})
        await engine.schema.commit(session.ctx, delta, ())
        await session.run("CREATE DATABASE d")
    except BaseException:
        await engine.close()
        raise
    return session


def with_session(path: Path, work: Any, **choices: Any) -> Any:
    """Run ``await work(session)`` on a fresh engine that has the database ``d``. `choices` go to `open_session`."""

    async def main() -> Any:
        session = await open_session(path, **choices)
        try:
            return await work(session)
        finally:
            await session.engine.close()

    return asyncio.run(main())
