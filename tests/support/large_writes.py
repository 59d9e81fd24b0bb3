"""Makes statements on a few rows take the steps of very large ones."""

from __future__ import annotations

from collections import Counter

import pytest

from aurora_mysql.engine import options
from aurora_mysql.engine.rows import large_overlay
from aurora_mysql.engine.transaction import write_input
from aurora_mysql.redo import spilled_changes
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.executor import executor
from aurora_mysql.sql.statements.dml import insert, scanned_insert, update
from aurora_mysql.sql.statements.row_writer import locked_rows, requests


def treat_writes_as_large(monkeypatch: pytest.MonkeyPatch, *, batch_rows: int = 2) -> Counter[str]:
    """Spool every input, and have engines that start later spill every few rows.

    The result counts the spills, and the operations of the row writer whose rows were not Python objects.
    """
    used, run, spill_rows = Counter[str](), requests.RowWriter.run, requests.spill_rows

    async def count_run(writer, operation, inputs):
        used.update([] if isinstance(inputs, list | tuple) else [operation])
        return await run(writer, operation, inputs)

    async def count_spill(tx):
        used["spill"] += 1
        await spill_rows(tx)

    monkeypatch.setattr(requests.RowWriter, "run", count_run)
    monkeypatch.setattr(requests, "spill_rows", count_spill)
    monkeypatch.setattr(options, "_DEFAULT_UNCOMMITTED_BYTES", 250 * batch_rows)
    monkeypatch.setattr(write_input, "SPOOL_BYTES", 50 * batch_rows)
    monkeypatch.setattr(spilled_changes, "MEMORY_BYTES", 0)
    monkeypatch.setattr(large_overlay, "MEMORY_BYTES", 0)
    for module in (write_input, locked_rows, scanned_insert, update):
        monkeypatch.setattr(module, "BATCH_ROWS", batch_rows)
    for module in (requests, insert, update):
        monkeypatch.setattr(module, "MANY_ROWS", 1)
    monkeypatch.setattr(executor, "LONG_SQL_THRESHOLD", 40)
    monkeypatch.setattr(executor, "is_worth_folding", lambda sql: len(sql) > 40)
    monkeypatch.setattr(PlanContext, "uses_row_store", False)
    return used
