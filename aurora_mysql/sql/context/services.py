"""The instance-wide services that statements use: engine, cluster view, sessions, variables and system tables."""

from __future__ import annotations

import asyncio
import datetime as dt
import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Protocol

from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.catalog.engine_versions import EngineVersion
from aurora_mysql.catalog.model import Catalog, ColumnType, Table
from aurora_mysql.catalog.name_case import FOLDED_NAME_COLLATION
from aurora_mysql.catalog.passwords import PASSWORD_PLUGINS
from aurora_mysql.engine.transaction.cardinality import Cardinalities
from aurora_mysql.load_history.summary import Histories
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.cluster_view import ClusterView
from aurora_mysql.sql.context.login_controls import LoginControls
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.shape_list import ShapeList
from aurora_mysql.sql.context.statistics.connection_events import ConnectionEvents
from aurora_mysql.sql.context.statistics.digest_summary import DigestSummary
from aurora_mysql.sql.context.statistics.native_statistics import NativeStatistics
from aurora_mysql.sql.context.statistics.planning_counters import PlanningCounters
from aurora_mysql.sql.context.statistics.statement_recorder import StatementRecorder
from aurora_mysql.sql.context.statistics.statement_stats import StatementTimes
from aurora_mysql.sql.parse.trees import Node
from aurora_mysql.storage.buckets.access import BucketAccess

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.sql.context.binary_log import BinaryLog
    from aurora_mysql.sql.context.read_offload import ReadOffloader
    from aurora_mysql.sql.context.replica_control import ReplicaControl
    from aurora_mysql.sql.context.session import RowFunction, SessionContext
    from aurora_mysql.sql.context.system_variables import SystemVariables
    from aurora_mysql.sql.context.variables.tls_policy import TlsPolicy
    from aurora_mysql.sql.parse.tokens.statement import Statement
    from aurora_mysql.sql.result import Result, Value


class RunInner(Protocol):
    """Runs a statement of a stored program. With `tx` it runs atomically inside that transaction."""

    services: InstanceServices

    async def __call__(self, ctx: SessionContext, statement: Statement, tx: Transaction | None) -> Result: ...

    @property
    def compile_function(self) -> Callable[[Node, Table, SessionContext], RowFunction | None]:
        """Compiles an expression over a row of a table, or returns None if only a query can evaluate it."""
        ...


class Certificate(Protocol):
    """The instance's TLS certificate. `context` is None when TLS is off; `validity` is (not before, not after)."""

    validity: tuple[dt.datetime, dt.datetime] | None

    @property
    def context(self) -> object | None: ...

    def restrict(self, policy: TlsPolicy) -> None:
        """Apply a policy to new connections."""
        ...

    async def reload(self) -> None:
        """Read the certificate's files again. Raises ConfigError if they cannot be used."""
        ...


class LogControl(Protocol):
    """The instance's audit, slow and general logs."""

    async def flush(self, names: Collection[str], *, rotate: bool = False) -> bool:
        """Write the queued entries, then reopen or rotate the logs `names`. Return False after a timeout."""
        ...


class StatusCounters(dict[str, int]):
    """Status counters that default to 0. Every statement increments several, and collections.Counter is slower."""

    def __missing__(self, name: str) -> int:
        return 0


Rows = Callable[["SessionContext", "InstanceServices"], list[Row]]


@dataclass(frozen=True)
class ObjectFilter:
    """Restricts a system table scan to some databases and tables, whose names are lower-case ASCII. None matches any.

    The filter is conservative: it accepts names that only a collation could tell apart.
    """

    databases: frozenset[str] | None = None
    tables: frozenset[str] | None = None

    def may_match_database(self, name: str) -> bool:
        return _may_contain(self.databases, name)

    def may_match(self, database: str, table: str) -> bool:
        return _may_contain(self.databases, database) and _may_contain(self.tables, table)


def _may_contain(requested: frozenset[str] | None, name: str) -> bool:
    return requested is None or name.lower() in requested or not name.isascii()


NO_FILTER = ObjectFilter()
Refresh = Callable[["SessionContext", "InstanceServices", ObjectFilter], Awaitable[None]]


@dataclass(frozen=True)
class SystemTable:
    """A generated table. `rows` returns tuples of storage values in the order of `columns`. The optional
    `filtered_rows` returns at least the rows that match a filter."""

    columns: list[tuple[str, ColumnType]]
    rows: Rows
    filtered_rows: Callable[[SessionContext, InstanceServices, ObjectFilter], list[Row]] | None = None
    #: By lower-case name, the columns with cached values, and what must run before a query that may read them.
    refreshes: Mapping[str, Refresh] = field(default_factory=dict)
    #: Replaces `rows` for a table whose rows come from a disk.
    load: Callable[[SessionContext, InstanceServices], Awaitable[Sequence[Sequence[Value]]]] | None = None
    #: The columns that ignore case, but not accents, if lower_case_table_names is 1.
    name_columns: frozenset[str] = frozenset()

    def list_columns(self, catalog: Catalog) -> list[tuple[str, ColumnType]]:
        """Return `columns` with the collations that they have in the cluster of `catalog`."""
        if not catalog.lower_case_table_names:
            return self.columns
        return [
            (name, replace(kind, collation=FOLDED_NAME_COLLATION) if name in self.name_columns else kind)
            for name, kind in self.columns
        ]

    def scan(self, ctx: SessionContext, services: InstanceServices, object_filter: ObjectFilter) -> list[Row]:
        """Return all rows that match the filter, and possibly others."""
        if self.filtered_rows is None:
            return self.rows(ctx, services)
        return self.filtered_rows(ctx, services, object_filter)


@dataclass(frozen=True, eq=False)
class SystemTables:
    """All system tables. :mod:`aurora_mysql.sql.statements.show.information_schema.relations` defines them."""

    #: The tables, keyed by database and then by lower-case table name.
    by_database: Mapping[str, Mapping[str, SystemTable]]
    #: The information_schema tables that describe the catalog rather than session activity.
    catalog_tables: Mapping[str, SystemTable]

    def find(self, database: str, name: str) -> SystemTable | None:
        """Return the system table ``database.name`` (case-insensitive), or None."""
        tables = self.by_database.get(database.lower())
        return None if tables is None else tables.get(name.lower())

    def list_names(self, database: str) -> Sequence[str]:
        """Return the table names of a system database, in the letter case that MySQL shows."""
        names = sorted(self.by_database.get(database.lower(), {}))
        return [n.upper() for n in names] if database.lower() == "information_schema" else names


@dataclass(frozen=True, slots=True)
class TableAnalysis:
    """The result of ANALYZE TABLE.

    Attributes:
        rows: the exact number of rows.
        stored_rows: the column store's row count at that time, which includes deleted rows.
    """

    rows: int
    stored_rows: int
    time_us: int


@dataclass
class InstanceServices:
    """The services of one instance, created at startup.

    The executor registers itself as `run_inner`. `event_runs` maps each event to its last run on this instance (Unix
    microseconds). `read_offloader` runs the writer's queries on readers. `statements` produces a record of each
    statement for the logs and the digests.
    """

    engine: Engine
    cluster: ClusterView
    processes: ProcessList
    variables: SystemVariables
    system_tables_by_version: Mapping[EngineVersion, SystemTables]
    status: StatusCounters = field(default_factory=StatusCounters)
    times: StatementTimes = field(default_factory=StatementTimes)
    statements: StatementRecorder = field(default_factory=StatementRecorder)
    digests: DigestSummary = field(default_factory=DigestSummary)
    planning_counters: PlanningCounters = field(default_factory=PlanningCounters)
    shapes: ShapeList = field(default_factory=ShapeList)
    run_inner: RunInner | None = None
    read_offloader: ReadOffloader | None = None
    event_runs: dict[tuple[str, str], int] = field(default_factory=dict)
    #: The last ANALYZE TABLE on this instance, by table id.
    analyses: dict[int, TableAnalysis] = field(default_factory=dict)
    cardinalities: Cardinalities = field(default_factory=Cardinalities)
    #: The names of read_only and the other modes that are on. Unlike the variables, any thread may read it.
    active_modes: tuple[str, ...] = ()
    certificate: Certificate | None = None
    connection_events: ConnectionEvents = field(default_factory=ConnectionEvents)
    query_logs: LogControl | None = None
    #: The histories of load of this machine's instances, and a lock for the queries that read them.
    load_histories: Histories | None = None
    load_read_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    binlog: BinaryLog | None = None
    replica: ReplicaControl | None = None
    #: The rows of mysql.rds_topology, which the manager supplies during a blue/green deployment.
    deployment_rows: Sequence[Sequence[str | int]] = ()
    buckets: BucketAccess = field(default_factory=BucketAccess)
    #: The names of the authentication plugins. The server replaces the default with those of its registry.
    auth_plugins: Collection[str] = PASSWORD_PLUGINS

    def __post_init__(self) -> None:
        self.logins = LoginControls(self.variables.global_value)
        self.processes.get_engine_version = lambda: self.engine.catalog.engine_version
        self.native_statistics = NativeStatistics(
            self.engine, self.status, self.times, self.statements, self.digests, self.shapes
        )
        self.statements.before_flush = self.native_statistics.collect
        self.engine.core_notices.on_records = self.native_statistics.collect_records
        self.processes.refresh = self.engine.native.refresh_activity
        self.variables.watch(self._switch_digests)
        self._switch_digests()

    def count_deprecated_use(self, feature: str) -> None:
        """Update the two status variables that MySQL 8.4 has for a deprecated feature."""
        self.status[f"Deprecated_use_{feature}_count"] += 1
        self.status[f"Deprecated_use_{feature}_last_timestamp"] = time.time_ns() // 1000

    @property
    def system_tables(self) -> SystemTables:
        return self.system_tables_by_version[self.engine.catalog.engine_version]

    @property
    def active_binlog(self) -> BinaryLog | None:
        return self.binlog if self.binlog is not None and self.binlog.is_active else None

    def add_replicated_gtids(self, own: str) -> str:
        """Return a set of this cluster's GTIDs together with those that it has applied from a source."""
        replicated = "" if self.replica is None else self.replica.executed_gtids()
        return str(GtidSet.parse(f"{own},{replicated}")) if own and replicated else own or replicated

    def flush_digests(self) -> DigestSummary:
        """Return the digests, after adding all statements that have ended."""
        self.statements.flush()
        return self.digests

    def _switch_digests(self) -> None:
        if self.variables.global_value("performance_schema"):
            self.statements.subscribe_batched(self.digests.add)
        else:
            self.statements.unsubscribe_batched(self.digests.add)

    @property
    def engine_version(self) -> EngineVersion:
        return self.engine.catalog.engine_version
