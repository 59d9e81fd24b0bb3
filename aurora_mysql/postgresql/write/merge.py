"""Run MERGE: join its source and target, and then take the first fitting action for each joined row.

As in PostgreSQL, only the rows that an action changes are locked. If such a row has a newer version, the join's
condition and the WHEN clauses are tested again, with the same row of the source.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import Any

from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import escalate_locks
from aurora_mysql.engine.transaction.locking import lock_keys, lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import read_batches
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.privileges import collect_privileges
from aurora_mysql.postgresql.rows.expressions import Readers
from aurora_mysql.postgresql.statement import Outcome, Session, get_view
from aurora_mysql.postgresql.write.events import EventRun, is_written, postpone_triggers, use_table
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.inserter import Inserter
from aurora_mysql.postgresql.write.merge_clauses import Action, Clause, JoinedExpressions, Match, choose_actions
from aurora_mysql.postgresql.write.merge_filter import plan_filter
from aurora_mysql.postgresql.write.merge_join import (
    JoinedColumns,
    Search,
    UnmatchedSearch,
    get_join_condition,
    make_join,
)
from aurora_mysql.postgresql.write.returning import ReturnedRows, plan_returning
from aurora_mysql.postgresql.write.row_expressions import Execution, make_column
from aurora_mysql.postgresql.write.row_order import Calls, find_calls, find_trigger_calls, needs_row_order
from aurora_mysql.postgresql.write.size_limit import check_postponed_size
from aurora_mysql.postgresql.write.target import Target
from aurora_mysql.postgresql.write.versions import lock_newest, may_have_changed
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT, RowWriter

#: A range table index and attribute number that no column has. It stands for merge_action().
_COMMAND_COLUMN = -3, 1


class MergePlan:
    """Without triggers and calls that could tell, the actions of many rows are chosen, locked and written together."""

    def __init__(self, target: Target) -> None:
        scope, tree = target.scope, target.scope.tree
        self.target, self._statement, self._needs = target, scope.statement, collect_privileges(scope.statement)
        columns = JoinedColumns(scope)
        self.clauses = [Clause(target, columns, node) for node in tree["mergeActionList"]]
        self.condition = JoinedExpressions(scope, columns, [get_join_condition(tree)])
        returned = columns.add(_replace_command([entry["expr"] for entry in tree["returningList"] or ()], 0))
        readers: Readers = {**columns.readers, _COMMAND_COLUMN: itemgetter(columns.width + len(columns.inputs))}
        returning_calls = find_calls(scope, returned)
        matches = {clause.match for clause in self.clauses if clause.command}
        self.join = Search(scope, make_join(tree), columns.inputs, plan_filter(scope))
        self.unmatched = UnmatchedSearch(scope, len(columns.inputs)) if Match.ONLY_TARGET in matches else None

        commands = {clause.command for clause in self.clauses}
        assignments = [clause.assignments for clause in self.clauses]
        names = [name for one in assignments for name in one.names]
        self.events = {name: target.describe_event(name, names) for name in ("UPDATE", "DELETE") if name in commands}
        self.inserts = "INSERT" in commands
        self.inserted = list(dict.fromkeys(codec for clause in self.clauses for codec in clause.inserted))
        self.update_mode = target.choose_lock_mode({at for one in assignments for at in one.positions})

        events = [*self.events.values(), *([target.insert_event] if self.inserts else [])]
        has_triggers = bool(target.triggers) or any(event.select("BEFORE", is_row=True) for event in events)
        calls = [returning_calls, *(part.calls for one in self.clauses for part in (one.condition, one.values))]
        defaults = [target.default_calls.get(codec, Calls()) for one in assignments for codec in one.defaulted]
        defaults += self._list_inserted_defaults()
        is_observed = has_triggers or needs_row_order(
            [*calls, *defaults, *(find_trigger_calls(scope, one) for one in events)]
        )
        #: The clauses must be evaluated only when the earlier rows are written.
        self.is_row_wise = is_observed and any(calls)
        self.writes_batches = not (is_observed or returned)
        self._returning = plan_returning(scope, returned, readers, is_row_wise=self.is_row_wise)
        #: No update can conflict with a new row or queue a trigger, so the insertions may wait for the batch's end.
        self.inserts_last = self.update_mode == "U" and not any(event.triggers for event in events)

    def _list_inserted_defaults(self) -> list[Calls]:
        insertions = [clause.inserted for clause in self.clauses if clause.command == "INSERT"]
        defaults = self.target.default_calls.items()
        return [calls for codec, calls in defaults if any(codec not in given for given in insertions)]

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_write(session, "MERGE", self._needs)
        execution = Execution(session, params)
        returned = None if self._statement.fields is None else _Returned(execution, self._returning, formats)
        async with postpone_triggers(session):
            with use_table(session, self.target.table):
                run = await run_write(session, self._statement.schema, partial(self._merge, execution, returned))
            outcome = Outcome(f"MERGE {run.row_count}", None if returned is None else await returned.finish())
            await run.end()
        return outcome

    async def _merge(self, execution: Execution, returned: _Returned | None, tx: Transaction) -> _MergeRun:
        await lock_table(tx, self.target.table, "IX")
        run = _MergeRun(self, execution, tx, returned)
        await run.merge()
        return run


def _replace_command(item: Any, depth: int) -> Any:
    if isinstance(item, list):
        return [_replace_command(member, depth) for member in item]
    if not isinstance(item, dict):
        return item
    if item["node"] == "MERGESUPPORTFUNC":
        return {**make_column(*_COMMAND_COLUMN, types.TEXT), "varlevelsup": depth}
    return {name: _replace_command(value, depth + (item["node"] == "QUERY")) for name, value in item.items()}


class _Returned(ReturnedRows):
    """RETURNING reads a written row in place of the target's part of the `action` that has written it."""

    action: Action
    width: int

    async def add(self, row: Row) -> None:
        await super().add((*row[: self.width], *self.action.row[self.width :], self.action.clause.command))


class _MergeRun:
    """One execution. If the plan `writes_batches`, consecutive insertions or deletions are stored together."""

    def __init__(self, plan: MergePlan, execution: Execution, tx: Transaction, returned: _Returned | None) -> None:
        self._plan, self._target, self._execution, self._tx, self._returned = plan, plan.target, execution, tx, returned
        self._session = session = execution.session
        self._view, self._width = get_view(session), len(plan.target.table.columns)
        self._writer = RowWriter(plan.target.get_plan(), session.ctx, tx)
        self._inserter = (
            Inserter(session, tx, plan.target, plan.inserted, returned=returned, is_row_wise=plan.is_row_wise)
            if plan.inserts
            else None
        )
        self._events: dict[str, EventRun] = {name: EventRun(session, event) for name, event in plan.events.items()}
        self._changed_count = 0
        self._new_rows: list[list[Value]] = []
        self._deleted: dict[KeyValues, Row] = {}

    @property
    def row_count(self) -> int:
        return self._changed_count + (0 if self._inserter is None else self._inserter.affected)

    async def merge(self) -> None:
        plan, session, tx, params = self._plan, self._session, self._tx, self._execution.params
        if self._inserter is not None:
            await self._inserter.begin()
        for events in self._events.values():
            await events.begin()
        joined = await plan.join.run(session, tx, params)
        first_key = self._target.table.key_positions[0]
        async for batch in read_batches(joined):
            rows = list(batch)
            await self._merge_rows(rows, [Match.ONLY_SOURCE if row[first_key] is None else Match.BOTH for row in rows])
        if plan.unmatched is not None:
            async for rows in plan.unmatched.run(session, tx, params, joined):
                await self._merge_rows(rows, [Match.ONLY_TARGET] * len(rows))
        if self._inserter is not None:
            await self._inserter.finish()

    async def end(self) -> None:
        """Queue the AFTER triggers of the statement."""
        for events in reversed(self._events.values()):
            await events.end()
        if self._inserter is not None:
            await self._inserter.end()

    async def _merge_rows(self, rows: Sequence[Row], matches: Sequence[Match]) -> None:
        plan, time_slice = self._plan, TimeSlice(self._session.ctx)
        size = 1 if plan.is_row_wise else len(rows) or 1
        for start in range(0, len(rows), size):
            part = slice(start, start + size)
            actions = await choose_actions(self._execution, plan.clauses, rows[part], matches[part])
            is_current = plan.writes_batches and await self._lock_all(actions)
            for action in actions:
                await self._act(action, is_current=is_current)
                if time_slice.is_over():
                    await time_slice.yield_now()
            await self._store_deletions()
            await self._store_insertions()
            check_postponed_size(self._session.ctx)
        await escalate_locks(self._tx, self._target.table)

    def _get_mode(self, command: str) -> LockMode:
        return self._plan.update_mode if command == "UPDATE" else "X"

    async def _lock_all(self, actions: Sequence[Action]) -> bool:
        """Lock the rows that the actions change. Return True if those are known to have no newer versions."""
        changes = (action for action in actions if action.clause.command != "INSERT")
        for mode, group in groupby(changes, lambda action: self._get_mode(action.clause.command)):
            await lock_keys(self._tx, self._target.table, [self._target.get_key(one.row) for one in group], mode=mode)
        return not may_have_changed(self._tx, self._target.table, self._view.lsn)

    async def _act(self, action: Action, *, is_current: bool) -> None:
        command, old = action.clause.command, action.row[: self._width]
        if command == "INSERT":
            await self._insert(action)
            return
        mode = self._get_mode(command)
        newest = old if is_current else await lock_newest(self._tx, self._target.table, old, self._view.lsn, mode)
        if newest is not None:
            self._refuse_second_change(newest)
        if newest == old and (is_current or not self._view.has_newer_version(self._target.table, old)):
            await self._change(action)
            return
        for again in await self._choose_again(action, newest):
            if again.clause.command == "INSERT":
                await self._insert(again)
            else:
                key = self._target.get_key(again.row)
                await lock_keys(self._tx, self._target.table, [key], mode=self._get_mode(again.clause.command))
                await self._change(again)

    async def _choose_again(self, action: Action, newest: Row | None) -> list[Action]:
        """Return the actions for a row that another transaction has changed, or deleted if `newest` is None."""
        inputs, pairs = action.row[self._width :], list[tuple[Row, Match]]()
        has_source = action.clause.match is Match.BOTH
        if newest and has_source and await self._plan.condition.evaluate(self._execution, [newest + inputs]) == [["t"]]:
            pairs.append((newest + inputs, Match.BOTH))
        else:
            pairs += [(newest + (None,) * len(inputs), Match.ONLY_TARGET)] if newest else []
            pairs += [((None,) * self._width + inputs, Match.ONLY_SOURCE)] if has_source else []
        rows, matches = [row for row, _ in pairs], [match for _, match in pairs]
        return await choose_actions(self._execution, self._plan.clauses, rows, matches)

    def _refuse_second_change(self, row: Row) -> None:
        target = self._target
        if is_written(self._session, target.table, row) or (self._deleted and target.get_key(row) in self._deleted):
            hint = "Ensure that not more than one source row matches any one target row."
            raise PgError("21000", "MERGE command cannot affect row a second time", hint=hint)

    async def _insert(self, action: Action) -> None:
        await self._store_deletions()
        given = dict(zip(action.clause.inserted, action.texts, strict=True))
        self._new_rows.append([one.parse(given[one]) if one in given else DEFAULT for one in self._plan.inserted])
        if not self._plan.writes_batches:
            self._expect_returned(action)
            await self._store_insertions()

    async def _change(self, action: Action) -> None:
        plan, command, old = self._plan, action.clause.command, action.row[: self._width]
        events, row = self._events[command], None
        if command == "DELETE" or not plan.inserts_last:
            await self._store_insertions()
        if command == "UPDATE":
            await self._store_deletions()
            row = await action.clause.assignments.apply(self._session, self._writer, events, old, action.texts)
        elif plan.writes_batches:
            row = self._deleted[self._target.get_key(old)] = old
        elif await self._target.delete_row(self._writer, events, old):
            row = old
        self._changed_count += row is not None
        if row is not None and not plan.writes_batches:
            get_view(self._session).record_change(self._target.table, old)
        if self._returned is not None and row is not None:
            self._expect_returned(action)
            await self._returned.add(row)

    def _expect_returned(self, action: Action) -> None:
        if self._returned is not None:
            self._returned.action, self._returned.width = action, self._width

    async def _store_insertions(self) -> None:
        if self._new_rows and self._inserter is not None:
            rows, self._new_rows = self._new_rows, []
            await self._inserter.add_rows(rows)

    async def _store_deletions(self) -> None:
        if self._deleted:
            rows, self._deleted, events = list(self._deleted.values()), {}, self._events["DELETE"]
            await self._writer.run("remove", rows)
            for row in rows if events.needs_rows else ():
                await events.add(row, ())
