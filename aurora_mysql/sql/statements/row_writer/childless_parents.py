"""Finds with one query the rows of a large DELETE that have no children in a table outside the row store."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import ForeignKey, Table
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_type
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import get_last_lsn
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.plan import WritePlan


@dataclass(frozen=True, slots=True)
class ChildlessParents:
    """No row of `child` references one of `values`, until a commit after `lsn` or the transaction itself writes one."""

    child: Table
    lsn: int
    values: set[Row]

    def includes(self, tx: Transaction, values: Row) -> bool:
        return values in self.values and get_last_lsn(tx, self.child) == self.lsn


async def find_childless(
    tx: Transaction, plan: WritePlan, child: Table, key: ForeignKey, rows: Sequence[Sequence[Value]]
) -> ChildlessParents:
    """Search for the children of `rows`. The result is empty unless the key has only integers. Raises 1317."""
    parent = plan.writer.table
    lsn, positions = get_last_lsn(tx, child), [parent.position[name.lower()] for name in key.ref_columns]
    types = [parent.columns[at].type for at in positions]
    child_types = [child.columns[child.position[name.lower()]].type for name in key.columns]
    if not all((one.name, one.unsigned) in INTEGER_RANGES for one in (*types, *child_types)):
        return ChildlessParents(child, lsn, set())
    wanted, time_slice = list[Row](), TimeSlice(tx.ctx)
    for row in map(rows.__getitem__, range(len(rows))):
        if time_slice.is_over():
            await time_slice.yield_now()
        wanted.append(tuple([row[plan.start + at] for at in positions]))
    arrays = {f"k{n}": arrow_array([values[n] for values in wanted], arrow_type(one)) for n, one in enumerate(types)}
    condition = " AND ".join(f"c.{quote(name)} = p.k{n}" for n, name in enumerate(key.columns))
    sql = f"SELECT p.* FROM aurora_parents p ANTI JOIN {child.physical_name} c ON {condition}"
    result = await run_query(tx, sql, tables=[child], latest=True, relations={"aurora_parents": pa.table(arrays)})
    return ChildlessParents(child, lsn, set(result.rows))
