"""The plan of UPDATE and DELETE."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import islice

from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import RowCollector, WriteInput, read_batches
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.privileges import collect_privileges
from aurora_mysql.postgresql.rows.expressions import Expressions, Scope, Texts, map_rows
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Outcome, Session, get_view
from aurora_mysql.postgresql.translate.call_counts import has_counted_calls
from aurora_mysql.postgresql.tree import UPDATE, Node, is_row_independent
from aurora_mysql.postgresql.write.command import build_change
from aurora_mysql.postgresql.write.events import EventRun, is_written, postpone_triggers, use_table
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.initial_values import compute_initial_values, plan_initial_values
from aurora_mysql.postgresql.write.matches import Found, MatchFinder
from aurora_mysql.postgresql.write.next_values import NextValues
from aurora_mysql.postgresql.write.returning import ReturnedRows, plan_returning
from aurora_mysql.postgresql.write.row_expressions import Execution, RowExpressions, SearchedColumns, meets_conditions
from aurora_mysql.postgresql.write.row_order import (
    Calls,
    can_pass_inputs,
    find_calls,
    find_trigger_calls,
    needs_row_order,
    split_condition,
)
from aurora_mysql.postgresql.write.row_values import RowValues
from aurora_mysql.postgresql.write.size_limit import check_postponed_size
from aurora_mysql.postgresql.write.target import Assignments, Target
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.requests import RowWriter


class ChangePlan:
    """Changes the matching rows. With a join or subquery, the query that finds them also computes the new values.

    If a trigger or a call could tell, the search leaves out the conditions and values with calls, and takes no locks.
    Each row then goes through PostgreSQL's steps before the next: condition, values, lock, triggers, write, RETURNING.
    """

    def __init__(self, target: Target) -> None:
        scope, tree = target.scope, target.scope.tree
        self._target, self._statement, self.needs = target, scope.statement, collect_privileges(scope.statement)
        self._command = "UPDATE" if tree["commandType"] == UPDATE else "DELETE"
        self._assignments = assignments = Assignments(target, tree["targetList"] or ())
        self._event = target.describe_event(self._command, assignments.names)
        self._width, self._has_join = len(target.table.columns), len(tree["rtable"]) > 1
        self._initial_queries = plan_initial_values(scope, assignments)
        nodes = {at: node for at, node in enumerate(assignments.nodes) if at not in self._initial_queries}
        self._constants = Expressions(scope, [one for one in nodes.values() if _is_constant(scope, one)])
        returned = [entry["expr"] for entry in tree["returningList"] or ()]
        search, conditions = split_condition(scope, tree)
        steps = [
            find_trigger_calls(scope, self._event),
            *(find_calls(scope, part) for part in (list(nodes.values()), returned)),
            *(target.default_calls.get(codec, Calls()) for codec in assignments.defaulted),
        ]
        if not (
            has_counted_calls(conditions, scope.builtins) or any(one.is_volatile or one.sequences for one in steps)
        ):
            search, conditions = tree, []  # They only read sequences, which nothing advances.
        # A row takes a sequence's value before a wait for its lock, and again afterwards. Numbering a whole table or
        # the rows of a join stays a batch, since only the gaps between the values could differ.
        takes_values = any(one.sequences for one in steps) and tree["jointree"]["quals"] and len(tree["rtable"]) == 1
        is_observed = bool(conditions or self._initial_queries) or needs_row_order(steps)
        has_order, has_triggers = is_observed or bool(takes_values), bool(self._event.select("BEFORE", is_row=True))
        self._is_row_wise = has_order or has_triggers
        # A value must not fail for a row that a later condition rejects.
        self._late = [
            at
            for at, node in nodes.items()
            if has_order and (conditions or find_calls(scope, node)) and can_pass_inputs(node)
        ]
        self._early = [at for at in nodes if at not in self._late]
        columns = SearchedColumns(self._width, scope.index)
        columns.add_columns(returned)
        conditions, late = columns.take(conditions), columns.take([nodes[at] for at in self._late])
        columns.add_columns([entry for entry in tree["targetList"] or () if entry["resjunk"] and late])
        self._conditions = [RowExpressions(scope, [one], columns.readers) for one in conditions]
        items = assignments.order_items(dict(zip(self._late, late, strict=True))) if has_order else []
        self._late_values = RowValues(scope, items, columns.readers)
        # If only a wait could tell, the mirror computes the values of all rows before that wait in one request.
        is_batch = not (is_observed or has_triggers or tree["hasSubLinks"]) and len(items) == len(late)
        is_batch &= self._late_values.needs_mirror
        self._batch_values = Expressions(scope, late, columns.readers) if is_batch else None
        self._next_values = NextValues.try_build(scope, late, columns.readers) if is_batch else None
        self._returning = plan_returning(scope, returned, columns.readers, is_row_wise=has_order)
        self._values_start = self._width + len(columns.nodes)
        early, reads_other_rows = [nodes[at] for at in self._early], tree["hasSubLinks"] or len(tree["rtable"]) > 1
        self._early_values = None if reads_other_rows else Expressions(scope, early)
        self._mode = mode = target.choose_lock_mode(assignments.positions) if self._command == "UPDATE" else "X"
        self._finder = MatchFinder(target, [*columns.nodes, *(early if reads_other_rows else ())], mode, search)
        self.is_short = self._finder.rows is not None

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_write(session, self._command, self.needs)
        execution, events = Execution(session, params), EventRun(session, self._event)
        returned = None if self._statement.fields is None else ReturnedRows(execution, self._returning, formats)

        async def change(tx: Transaction) -> int:
            if self._event.triggers:
                await lock_table(tx, self._target.table, "IX")  # a stale plan must be noticed before a trigger fires
            await events.begin()
            run = _Run(execution, RowWriter(self._target.get_plan(), session.ctx, tx), events, returned)
            if self._is_row_wise:
                return await self._change_singly(run)
            return await (self._update_all if self._command == "UPDATE" else self._delete_all)(run)

        async with postpone_triggers(session):
            with use_table(session, self._target.table):
                outcome = Outcome(f"{self._command} {await run_write(session, self._statement.schema, change)}")
            if returned is not None:
                outcome.rows = await returned.finish()
            await events.end()
        return outcome

    def build_command(self, session: Session) -> PostgresqlCommand:
        if self._is_row_wise:
            raise NeedsDuckDB
        return build_change(session, self._target, self._assignments if self._command == "UPDATE" else None, self._mode)

    async def _change_singly(self, run: _Run) -> int:
        execution, target, tx = run.execution, self._target, run.writer.tx
        found = await self._finder.find(execution.session, tx, execution.params, is_distinct=False)
        count, deleted, view = 0, RowCollector(tx.engine), get_view(execution.session)
        async for encoded in read_batches(found.matches):
            batch = list(encoded)
            for at, early in enumerate(await self._compute_early(execution, batch)):
                if self._batch_values is not None and not run.late:
                    locked = await self._finder.lock_unchanged(view, found, islice(batch, at, None))
                    late = await self._next_values.evaluate_all(execution, locked) if self._next_values else None
                    run.late += late or await self._batch_values.evaluate(execution.session, execution.params, locked)
                if (row := await self._change_row(run, found, batch[at], early)) is not None:
                    count += 1
                    if self._command == "DELETE" and target.is_referenced:
                        await deleted.add([row])
            check_postponed_size(execution.session.ctx)
        if not found.matches:
            await self._constants.evaluate(execution.session, execution.params, [()])
        await target.finish_deletions(run.writer, await deleted.finish())
        return count

    async def _change_row(self, run: _Run, found: Found, match: Row, early: Texts) -> Row | None:
        """Return the updated or deleted row, or None if the row is skipped."""
        execution, session = run.execution, run.execution.session
        if not await meets_conditions(execution, self._conditions, match):
            return None
        values = await self._compute(run, match, early)
        locked = await self._finder.lock(session, run.writer.tx, execution.params, found, match)
        # Only the lock tells the row's key, which another transaction may have changed.
        if locked is None or is_written(session, self._target.table, locked[: self._width]):
            return None
        if locked is not match:
            if not await meets_conditions(execution, self._conditions, locked):
                return None
            values = await self._compute(run, locked, *await self._compute_early(execution, [locked]))
        old = locked[: self._width]
        if self._command == "UPDATE":
            row = await self._assignments.apply(session, run.writer, run.events, old, *values)
        else:
            row = old if await self._target.delete_row(run.writer, run.events, old) else None
        if row is not None:
            self._record_change(session, old)
        if row is not None and run.returned is not None:
            await run.returned.add(row + locked[self._width : self._values_start])
        return row

    def _record_change(self, session: Session, old: Row) -> None:
        """Remember a row that a join or another part of the statement may find after a function has changed it too."""
        postponed = session.write_context.postponed
        if (self._is_row_wise and self._has_join) or (postponed is not None and postponed.is_for_part):
            get_view(session).record_change(self._target.table, old)

    async def _compute_early(self, execution: Execution, matches: list[Row]) -> list[Texts]:
        if self._early_values is None:
            part = slice(self._values_start, self._finder.width)
            return await map_rows(execution.session, lambda match: list(match[part]), matches)
        if not self._early:
            return [[] for _ in matches]
        return await self._early_values.evaluate(execution.session, execution.params, matches)

    async def _compute(self, run: _Run, match: Row, early: Texts) -> tuple[Texts, dict[ColumnCodec, Value]]:
        """Return the texts of all assignments, and the defaults that had to be computed between them."""
        execution = run.execution
        if self._initial_queries and not run.initial:
            run.initial = await compute_initial_values(
                execution.session, self._statement, self._initial_queries, execution.params
            )
        late, defaults = (run.late.popleft(), {}) if run.late else await self._late_values.evaluate(execution, match)
        texts = dict(zip([*self._early, *self._late], [*early, *late], strict=True)) | run.initial
        return [texts[at] for at in range(len(texts))], defaults

    async def _lock_all(self, run: _Run) -> WriteInput:
        """Return the locked matches, without the rows that an earlier part of the statement has written."""
        session, tx, table = run.execution.session, run.writer.tx, self._target.table
        matches = await self._finder.find_and_lock(session, tx, run.execution.params)
        if not get_view(session).has_later_writes:
            return matches
        kept = RowCollector(tx.engine)
        async for batch in read_batches(matches):
            await kept.add([match for match in batch if not is_written(session, table, match[: self._width])])
        return await kept.finish()

    async def _update_all(self, run: _Run) -> int:
        execution, session, target = run.execution, run.execution.session, self._target
        if not (matches := await self._lock_all(run)):
            await self._constants.evaluate(session, execution.params, [()])
        # The row writer's cascades or MySQL's triggers for one row may change a later one.
        may_change = len(matches) > 1 and (target.is_referenced or target.triggers)
        count = 0
        async for encoded in read_batches(matches):
            batch = list(encoded)
            for match, early in zip(batch, await self._compute_early(execution, batch), strict=True):
                old = self._get_current(run.writer.tx, match) if may_change else match[: self._width]
                if old and (row := await self._assignments.apply(session, run.writer, run.events, old, early)):
                    count += 1
                    self._record_change(session, old)
                    if run.returned is not None:
                        await run.returned.add(row + match[self._width : self._values_start])
            check_postponed_size(session.ctx)
        return count

    async def _delete_all(self, run: _Run) -> int:
        target, matches = self._target, await self._lock_all(run)
        await run.writer.run_all("delete" if target.has_delete_triggers else "remove", matches)
        await target.finish_deletions(run.writer, matches)
        async for batch in read_batches(matches if run.events.needs_rows else []):
            for match in list(batch):
                await run.events.add(match[: self._width], ())
        if run.returned is not None:
            await run.returned.add_all(matches)
        return len(matches)

    def _get_current(self, tx: Transaction, match: Row) -> Row | None:
        table = self._target.table
        is_written, row = tx.own_rows(table).find(tx.engine.keys_of(table).row_key(match))
        return row if is_written else match[: self._width]


@dataclass
class _Run:
    """One execution. `initial` has the values of the plan's initial queries, once a row has needed them."""

    execution: Execution
    writer: RowWriter
    events: EventRun
    returned: ReturnedRows | None
    initial: dict[int, str | None] = field(default_factory=dict)
    #: The late values of the next rows, which are locked and unchanged.
    late: deque[Texts] = field(default_factory=deque)


def _is_constant(scope: Scope, node: Node) -> bool:
    """Return True if PostgreSQL computes a value while it plans, and so reports its error even if no row matches."""
    return is_row_independent(node) and not find_calls(scope, node)
