"""Keeps out the tables that don't fit in the store's file, until there is a reason to expect that they do."""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import astuple
from typing import TypedDict

from aurora_mysql.core._native import StoreError
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.load_policy import FailedFit
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.util.durable_files import write_durably

log = logging.getLogger(__name__)

_REVIEW_INTERVAL_S = 10.0
#: A table is tried again when the limit has grown by this factor, or it or the other tables have shrunk by it.
_RETRY_FACTOR = 1.25
#: The report is part of a heartbeat, which is one datagram.
_MAX_REPORTED = 10


class _StoredList(TypedDict):
    """The list is valid only with the same `settings`. `tables` has each table's id and its `FailedFit`."""

    settings: list[int]
    tables: list[tuple[int, tuple[str, int, int, int]]]


class UnfitTables:
    """Belongs to the event loop, but any thread may read `report`, which has each table's name and limit."""

    def __init__(
        self,
        file: StoreFile,
        options: EngineOptions,
        tables: Mapping[int, TableRows],
        estimate_rows: Callable[[TableRows], int],
    ) -> None:
        self._file = file
        self._tables = tables
        self._estimate_rows = estimate_rows
        self._has_tables = asyncio.Event()
        self.report: list[tuple[str, str]] = []
        self._path = file.path.with_name("unfit-tables.json")
        memory_bytes = options.row_store_bytes if options.row_file_bytes < options.row_store_bytes else 0
        self._settings = [options.row_file_bytes, memory_bytes]
        self._stored: _StoredList = {"settings": self._settings, "tables": []}

    async def restore(self, find_table: Callable[[int], TableRows | None]) -> None:
        """Keep out the previous process's tables, because their loads would fill the file and discard the others."""
        try:
            self._stored = json.loads(await asyncio.to_thread(self._path.read_bytes))
            for table_id, fields in self._stored["tables"] if self._stored["settings"] == self._settings else ():
                if (stored := find_table(table_id)) is not None:
                    self._record(stored, FailedFit(*fields))
        except FileNotFoundError:
            return
        except (OSError, ValueError, KeyError, TypeError) as error:
            log.warning("the list of the tables that don't fit in the row store is ignored: %s", error)
        self._has_tables.set()  # the next review replaces an outdated list

    def find_cause(self, error: Exception) -> TableRows | None:
        """Return the table whose load has made the store fail with `error`, if that is for lack of room."""
        table_id = self._file.unsaved_table_id
        stored = self._tables.get(table_id) if table_id is not None and "its size limit" in str(error) else None
        return stored if stored is not None and stored.copy is not None else None

    def exclude(self, stored: TableRows) -> None:
        """Unload a table whose load has run out of room, and don't load it again."""
        file, earlier = self._file, stored.policy.failed_fit
        # A load's temporary file lowers a limit that is set by the free space, so the limit before it counts too.
        limit_bytes = max(file.limit_bytes, 0 if earlier is None else earlier.limit_bytes)
        # The load may have read rows that are deleted by now, and the table may fit without them.
        rows = max(self._estimate_rows(stored), stored.policy.rows)
        stored.unload()
        self._record(stored, FailedFit(file.limit_name, limit_bytes, rows, self._count_other_rows(stored)))

    def _record(self, stored: TableRows, failed: FailedFit) -> None:
        if (earlier := stored.policy.failed_fit) is None or earlier.limit_name != failed.limit_name:
            text = "%r is served by DuckDB, because it doesn't fit in the row store: increase %s"
            log.warning(text, _format_name(stored), failed.limit_name)
        stored.policy.record_unfit(failed)
        self._update_report()

    async def review_regularly(self) -> None:
        while True:
            await self._has_tables.wait()
            await asyncio.sleep(_REVIEW_INTERVAL_S)
            try:
                limit_bytes = await asyncio.to_thread(self._file.measure_limit)
            except (StoreError, OSError) as error:
                log.debug("the row store has no room: %s", error)
            else:
                for stored, failed in self._list_unfit():
                    self._review(stored, failed, limit_bytes)
            self._update_report()
            await self._store_list()

    async def _store_list(self) -> None:
        tables = [(stored.keys.table.id, astuple(failed)) for stored, failed in self._list_unfit()]
        listed: _StoredList = {"settings": self._settings, "tables": tables}
        if listed != self._stored:
            self._stored = listed
            try:
                await asyncio.to_thread(write_durably, self._path, json.dumps(listed).encode(), make_parents=False)
            except OSError as error:
                log.warning("the next start will try the tables that don't fit in the row store again: %s", error)

    def _review(self, stored: TableRows, failed: FailedFit, limit_bytes: int) -> None:
        if (
            limit_bytes > _RETRY_FACTOR * failed.limit_bytes
            or _RETRY_FACTOR * self._estimate_rows(stored) < failed.rows
            or _RETRY_FACTOR * self._count_other_rows(stored) < failed.other_rows
        ):
            failed.limit_bytes = limit_bytes
            stored.policy.is_unfit = False

    def _count_other_rows(self, stored: TableRows) -> int:
        others = [one for one in self._tables.values() if one is not stored and one.policy.is_permanent]
        return sum([self._estimate_rows(one) for one in others if not one.policy.is_unfit])

    def _list_unfit(self) -> list[tuple[TableRows, FailedFit]]:
        unfit = [one for one in self._tables.values() if one.policy.is_unfit]
        return [(one, one.policy.failed_fit) for one in unfit if one.policy.failed_fit is not None]

    def _update_report(self) -> None:
        unfit = self._list_unfit()
        report = [(_format_name(one), failed.limit_name) for one, failed in unfit if not one.keys.table.is_rebuild]
        self.report = report[:_MAX_REPORTED]
        if unfit:
            self._has_tables.set()
        else:
            self._has_tables.clear()


def _format_name(stored: TableRows) -> str:
    return f"{stored.keys.table.database}.{stored.keys.table.name}"
