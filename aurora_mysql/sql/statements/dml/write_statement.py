"""The base classes of the plans that change rows."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter

from aurora_mysql.core.programs.writes import Operation
from aurora_mysql.engine.transaction.write_input import WriteInput, read_distinct, sort_rows
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.statements.dml.stateful_write import StatefulWrite
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import RowWriter


class WriteStatement:
    """Has the attributes of a `Plan` that writes in a transaction and returns no rows."""

    writes = True
    is_ddl = False
    needs_transaction = True
    cacheable = False
    columns: list[ResultColumn] | None = None


@dataclass(eq=False)
class SearchedWrite(WriteStatement):
    """An UPDATE or DELETE. `query` finds the rows, and `targets` change those of each table.

    Each row is changed once although a join may find it several times. The row writer remembers the keys of a small
    input. A spool is sorted instead, which puts a row's matches side by side.
    """

    services: InstanceServices
    query: TargetQuery
    targets: list[WritePlan]
    stateful: StatefulWrite | None
    ignore: bool

    def __post_init__(self) -> None:
        self.cacheable = self.query.cacheable and (self.stateful is None or self.stateful.is_reusable)

    @property
    def program(self) -> RowProgram | None:
        """The program that finds and locks the rows, if the core can change them without Python."""
        return None if self.query.locks is None or self.stateful else self.query.locks.program

    def try_plan_distinct(self, rows: WriteInput) -> list[WritePlan] | None:
        """For a join's spool, return targets whose writers remember no keys, and must therefore get each row once."""
        if isinstance(rows, list) or not self.targets[0].has_repeated_rows:
            return None
        return [replace(target, has_repeated_rows=False) for target in self.targets]


async def write_each(writer: RowWriter, operation: Operation, matches: AsyncIterator[Row]) -> None:
    """Write each row before the next one is tested. In a spooled join, the matches of a row are adjacent."""
    get_key = itemgetter(*_list_key_positions(writer.plan))
    last_key = None
    async for row in matches:
        if (key := get_key(row)) != last_key or writer.plan.has_repeated_rows:
            await writer.run(operation, [row])
        last_key = key


async def write_distinct(writer: RowWriter, operation: Operation, rows: WriteInput, sorted_by: Sequence[int]) -> None:
    """Run `operation` for the first match of each of the writer's rows."""
    key = _list_key_positions(writer.plan)
    ordered = rows if key == sorted_by else await sort_rows(writer.tx, rows, key)
    async for batch in read_distinct(writer.tx, ordered, key):
        await writer.run(operation, batch)


def _list_key_positions(plan: WritePlan) -> list[int]:
    return [plan.start + at for at in plan.writer.table.key_positions]
