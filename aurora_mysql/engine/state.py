"""The protocol through which transactions and the engine's other parts see the engine."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import Throttle
from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.engine.backpressure import Backpressure
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.columnar_copies import ColumnarCopies
from aurora_mysql.engine.columnstore.abandoned_queries import AbandonedQueries
from aurora_mysql.engine.columnstore.admission import AdmissionControl
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.local_indexes import LocalIndexes
from aurora_mysql.engine.columnstore.table_sizes import TableSizes
from aurora_mysql.engine.commit_log import CommitLog
from aurora_mysql.engine.ingested_schema import IngestedSchemaChanges
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.locks.global_read_lock import GlobalReadLock
from aurora_mysql.engine.locks.manager import LockManager
from aurora_mysql.engine.native_sessions import NativeSessions
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.read_views import ReadViews
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.case_stats import CaseStats
from aurora_mysql.engine.rows.irregular_values import IrregularValues
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.rowstore.run_source import RunScans
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.threads import ThreadPool


class EngineState(Protocol):
    """The components and the visible state of an engine. `Engine` implements and documents them."""

    options: EngineOptions
    directory: Path
    catalog: Catalog
    crashed: frozenset[int]
    write_guard: Callable[[ClientSession], None] | None

    column_store: ColumnStore
    columnar_copies: ColumnarCopies
    apply_queue: ApplyQueue
    local_indexes: LocalIndexes
    table_sizes: TableSizes
    irregular_values: IrregularValues
    case_stats: CaseStats
    executor: ThreadPool
    admission: AdmissionControl
    abandoned_queries: AbandonedQueries

    collector: Collector
    row_store: RowStore
    run_scans: RunScans
    read_views: ReadViews
    ingested_schema: IngestedSchemaChanges
    auto_increment: AutoIncrement
    native: NativeSessions
    locks: LockManager
    global_read_lock: GlobalReadLock
    throttle: Throttle
    backpressure: Backpressure

    @property
    def visible_lsn(self) -> Lsn: ...
    @property
    def applied_lsn(self) -> Lsn: ...
    @property
    def is_writer(self) -> bool: ...
    @property
    def commit_log(self) -> CommitLog: ...
    @property
    def log(self) -> CommitLog | None: ...
    def check_write(self, ctx: ClientSession) -> None: ...
    def catalog_of(self, ctx: ClientSession) -> Catalog: ...
    def keys_of(self, table: Table) -> TableKeys: ...
    def layout_of(self, table: Table) -> ArrowLayout: ...
    def is_current(self, table: Table) -> bool: ...
    def get_lock_timeout_s(self, ctx: ClientSession) -> float: ...
    def get_metadata_timeout_s(self, ctx: ClientSession) -> float: ...
