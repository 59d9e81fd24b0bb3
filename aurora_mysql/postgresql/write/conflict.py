"""The ON CONFLICT clause of INSERT."""

from __future__ import annotations

from aurora_mysql.catalog.model import Index
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.locks.report import list_held
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.statement import Session, get_view
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.postgresql.write.events import Event, EventRun, is_written
from aurora_mysql.postgresql.write.row_expressions import Execution, RowExpressions, meets_conditions
from aurora_mysql.postgresql.write.row_order import Calls, find_calls, find_trigger_calls
from aurora_mysql.postgresql.write.row_values import RowValues
from aurora_mysql.postgresql.write.target import Assignments, Target
from aurora_mysql.postgresql.write.versions import require_visible
from aurora_mysql.postgresql.write.violations import is_exact
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.statements.row_writer.requests import RowWriter


class OnConflict:
    """Finds the row that a new one conflicts with, and updates it if the clause says DO UPDATE."""

    def __init__(self, target: Target, node: Node) -> None:
        self._target, self.arbiters, scope = target, _infer_arbiters(target, node), target.scope
        self.updates = bool(node["onConflictSet"])
        self.assignments = Assignments(target, node["onConflictSet"] or ())
        #: The lock on a row that is in the way.
        self.mode: LockMode = target.choose_lock_mode(self.assignments.positions) if self.updates else "S"
        self.event = target.describe_event("UPDATE", self.assignments.names) if self.updates else Event(target.table)
        excluded, where = scope.make_readers(node["exclRelIndex"], len(target.table.columns)), node["onConflictWhere"]
        self._conditions = [RowExpressions(scope, [where], excluded)] if where else []
        self._values = RowValues(scope, self.assignments.order_items(dict(enumerate(self.assignments.nodes))), excluded)
        #: What the clause does for each row.
        self.calls = [
            find_calls(scope, [where, self.assignments.nodes]),
            find_trigger_calls(scope, self.event),
            *(target.default_calls.get(codec, Calls()) for codec in self.assignments.defaulted),
        ]

    async def find(self, session: Session, writer: RowWriter, row: Row) -> Row | None:
        """Lock the new row's values in the arbiter indexes, and return the row that has one of them."""
        target, tx, (_, mark) = self._target, writer.tx, writer.tx.statement_mark()
        for index in self.arbiters:
            values = target.get_index_values(index, row)
            found = await writer.run("claim", [(target.unique.index(index), self.mode, *row)])
            if not found:
                continue
            (existing,) = found
            if values != target.get_index_values(index, existing) and not is_exact(target.table, index):
                hint = "The key ignores case, accents or the end of a value. Give it the collation utf8mb4_0900_bin."
                raise unsupported("ON CONFLICT between values that only MySQL takes as equal", hint)
            await require_visible(tx, target.table, existing)
            session.transaction.record_row(target.table, existing)
            if not self.updates:
                # DO NOTHING locks no row in PostgreSQL. Two transactions that update the row next would deadlock.
                for entry in list_held(tx.engine.locks, tx.id, mark):
                    tx.engine.locks.release(tx.owner, entry.resource)
            return existing
        return None

    async def update(
        self, execution: Execution, writer: RowWriter, events: EventRun, old: Row, proposed: Row
    ) -> Row | None:
        """Return the updated row, or None if the clause's condition is not true."""
        session, table = execution.session, self._target.table
        if get_view(session).find_writer(table, old) is not None:
            hint = "Ensure that no rows proposed for insertion have duplicate constrained values."
            raise PgError("21000", "ON CONFLICT DO UPDATE command cannot affect row a second time", hint=hint)
        if not await meets_conditions(execution, self._conditions, old + proposed):
            return None
        values = await self._values.evaluate(execution, old + proposed)
        if is_written(session, table, old):
            return None
        return await self.assignments.apply(session, writer, events, old, *values)


def _infer_arbiters(target: Target, node: Node) -> list[Index]:
    scope, elements = target.scope, node["arbiterElems"]
    if node["constraint"]:
        if node["constraint"] not in scope.relation.constraints:
            raise PgError("42809", "constraint in ON CONFLICT clause has no associated index")
        return [index for index in target.unique if index == scope.relation.constraints[node["constraint"]]]
    if not elements:
        return list(target.unique)
    if target.arbiter_names is not None:
        return [index for index in target.unique if scope.relation.index_names.get(index.name) in target.arbiter_names]
    if any(element["infercollid"] or element["inferopclass"] for element in elements):
        raise unsupported("a collation or operator class in ON CONFLICT", "Name only the columns.")
    codecs = [scope.codecs.get(element["expr"].get("varattno")) for element in elements]
    names = {codec and codec.column.name.lower() for codec in codecs}
    arbiters = [index for index in target.unique if set(map(str.lower, index.columns)) == names]
    if not arbiters:
        raise PgError("42P10", "there is no unique or exclusion constraint matching the ON CONFLICT specification")
    return arbiters
