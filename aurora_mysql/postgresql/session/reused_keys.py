"""Fail the statements for which PostgreSQL would show two rows with one primary key.

A transaction with a snapshot may insert a key whose row another one has deleted since. PostgreSQL then shows the
deleted row as well. Here the transaction's own row hides it, so a statement that could find it gives 40001.
"""

from __future__ import annotations

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.own_rows import reporting_spill_errors
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.session.serial_order import HashedRow, Reads, hash_row
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.write.versions import find_hidden_row
from aurora_mysql.redo.record import Row

#: Beyond this many hidden rows in a table, every search of it fails.
_MAX_HIDDEN_ROWS = 2000


class HiddenRows:
    """The rows of one transaction's snapshot whose keys it has used again, or had before a rollback to a savepoint."""

    def __init__(self) -> None:
        self._by_table: dict[int, dict[Key, HashedRow]] = {}
        #: Written rows wait here, so that a cancelled statement loses none.
        self._unchecked: dict[int, list[Row]] = {}

    async def update(self, session: Session, tx: Transaction) -> bool:
        """Look at the rows that the transaction has written since the last call. Return True if any row is hidden."""
        for table_id in tx.handle.list_tables_with_reused_keys():
            if (table := _find_table(session, table_id)) is not None:
                await self._update_table(tx, table)
        return any(self._by_table.values())

    async def _update_table(self, tx: Transaction, table: Table) -> None:
        hidden, own, time_slice = self._by_table.setdefault(table.id, {}), tx.own_rows(table), TimeSlice(tx.ctx)
        unchecked, is_complete = self._unchecked.setdefault(table.id, []), False
        while len(hidden) <= _MAX_HIDDEN_ROWS and (unchecked or not is_complete):
            if time_slice.is_over():
                await time_slice.yield_now()
            if not unchecked:
                # An index is offered each written row once. This one takes none of them.
                with reporting_spill_errors():
                    is_complete = own.native.update_index("reused keys", unchecked.append)
                continue
            if (row := await find_hidden_row(tx, table, key := own.keys.row_key(unchecked[-1]))) is not None:
                hidden[key] = hash_row(row)
            unchecked.pop()

    def check(self, session: Session, tx: Transaction, reads: Reads) -> None:
        """Raise 40001 if one of a statement's searches finds a row that is hidden in the statement's view."""
        # The tables of a MySQL view are not known here.
        reads_view = any(name in session.catalog.views for name in reads.searches)
        for table_id, hidden in self._by_table.items():
            if (table := _find_table(session, table_id)) is None:
                continue
            if not reads_view and (table.database, table.name) not in reads.searches:
                continue
            own = (session.write_context.view or tx).own_rows(table)
            found = (key for key, row in hidden.items() if reads_view or reads.finds(table, row))
            if len(hidden) > _MAX_HIDDEN_ROWS or any(key in own for key in found):
                detail = "This transaction has reused the key of a row that another one has deleted since its snapshot."
                message = "could not serialize access due to concurrent delete"
                raise PgError("40001", message, hint="The transaction might succeed if retried.", fields={"D": detail})


def _find_table(session: Session, table_id: int) -> Table | None:
    """Return None if the transaction has removed the table's old rows, by dropping or truncating it."""
    return None if table_id in session.transaction.truncated_tables else session.catalog.tables_by_id.get(table_id)
