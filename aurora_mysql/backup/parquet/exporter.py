"""Write the tables of a restored file to an export's folder."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from typing import TypedDict

import pyarrow as pa

from aurora_mysql.backup.materialise import RestoredFile
from aurora_mysql.backup.parquet.columns import DATE_TYPES, ExportedColumn, build_zero_date_condition, plan_column
from aurora_mysql.backup.parquet.folders import open_folder
from aurora_mysql.backup.parquet.job import Job, Report
from aurora_mysql.backup.parquet.layout import (
    format_info_key,
    format_part_key,
    format_tables_info_key,
    is_info_key,
    is_part_of,
    select_tables,
)
from aurora_mysql.backup.parquet.parts import encode_parts
from aurora_mysql.backup.parquet.table_status import TableStatus, describe_table
from aurora_mysql.backup.restored_runs import RestoredRuns
from aurora_mysql.backup.times import format_instant
from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import ConfigError

_MAX_LISTED_KEYS = 100_000
_MAX_WARNING_CHARS = 1000

type _Restored = RestoredFile | RestoredRuns


class _TableInfo(TypedDict):
    database: str
    table: str
    rows: int
    columns: list[dict[str, str]]
    files: list[str]


class Exporter:
    """One attempt at an export. It calls `on_progress` after each batch. Methods raise AuroraError or OSError."""

    def __init__(self, job: Job, on_progress: Callable[[Report], None]) -> None:
        self._job, self._on_progress = job, on_progress
        self._folder, self._info_key = open_folder(job.target), format_info_key(job.target.path)
        self._report = Report()
        self._warnings: list[str] = []
        self._statuses: list[TableStatus] = []

    def prepare_folder(self) -> None:
        """Remove the files of earlier attempts, and refuse a folder that has any others."""
        job = self._job
        while keys := self._folder.list_keys(_MAX_LISTED_KEYS):
            is_own = all(is_info_key(key, job.target.path) or is_part_of(key, job.export_id) for key in keys)
            if job.attempt == 1 or not is_own:
                raise ConfigError(f"{job.target} is not empty")
            # The descriptions go first, because they mark a complete export.
            for key in sorted(keys, key=lambda key: (key != self._info_key, is_part_of(key, job.export_id))):
                self._folder.remove(key)
            if len(keys) < _MAX_LISTED_KEYS:
                return

    def write_tables(self, restored: _Restored, time_us: int) -> Report:
        """Write the selected tables and then the list of contents. Return the last report."""
        only, report = self._job.only, self._report
        tables, unknown = select_tables(restored.catalog(), only)
        if unknown:
            message = f"there is no database or table {', '.join(unknown)}"
            if len(unknown) == len(only):
                raise ConfigError(message)
            self._warnings.append(message)
        report.tables, report.total_rows = len(tables), sum(map(restored.count_rows, tables))
        self._on_progress(report)
        written = [self._write_table(restored, table) for table in tables]
        statuses = json.dumps({"perTableStatus": self._statuses}, indent=2)
        self._folder.write(format_tables_info_key(self._job.target.path, len(tables)), statuses.encode())
        info = {"lastCommitTime": format_instant(time_us), "warnings": self._warnings, "tables": written}
        self._folder.write(self._info_key, json.dumps(info, indent=2).encode())
        report.warning, report.is_complete = "; ".join(self._warnings)[:_MAX_WARNING_CHARS], True
        return report

    def _write_table(self, restored: _Restored, table: Table) -> _TableInfo:
        columns, rows_before = self._plan_columns(restored, table), self._report.rows
        schema, keys = pa.schema([column.field for column in columns]), list[str]()
        bytes_before = self._report.data_bytes
        for data in encode_parts(schema, self._read_batches(restored, table, columns, schema)):
            keys.append(format_part_key(table, len(keys), self._job.export_id, self._job.attempt))
            self._folder.write(keys[-1], data)
            del data  # the next file is built before this name is bound again
        self._statuses.append(describe_table(table, schema, self._report.data_bytes - bytes_before))
        return {
            "database": table.database,
            "table": table.name,
            "rows": self._report.rows - rows_before,
            "columns": [
                {"name": column.name, "originalType": column.type.name, "exportType": str(field.type)}
                for column, field in zip(table.user_columns, schema, strict=True)
            ],
            "files": keys,
        }

    def _plan_columns(self, restored: _Restored, table: Table) -> list[ExportedColumn]:
        planned = []
        for column in table.user_columns:
            is_text = column.type.name in DATE_TYPES and restored.has_row(table, build_zero_date_condition(column))
            if is_text:
                name = f"{table.database}.{table.name}.{column.name}"
                self._warnings.append(f"{name} is exported as text, because it has zero or invalid dates")
            planned.append(plan_column(column, has_zero_dates=is_text))
        return planned

    def _read_batches(
        self, restored: _Restored, table: Table, columns: Sequence[ExportedColumn], schema: pa.Schema
    ) -> Iterator[pa.RecordBatch]:
        for stored in restored.read_batches(table, [column.expression for column in columns]):
            arrays = [column.build_array(values) for column, values in zip(columns, stored.columns, strict=True)]
            batch = pa.RecordBatch.from_arrays(arrays, schema=schema)
            yield batch
            self._report.rows += batch.num_rows
            self._report.data_bytes += batch.nbytes
            self._on_progress(self._report)
