"""Fire a table's triggers when its rows are inserted, updated or deleted."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator
from contextlib import contextmanager
from functools import partial

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.stored_programs import Trigger
from aurora_mysql.core.programs.routines import Site, TriggerEvent
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.routines.compiled import Link, get_runner
from aurora_mysql.sql.routines.invocation import Invocation
from aurora_mysql.sql.routines.program import Program, program_context, trigger_program, within_statement
from aurora_mysql.sql.routines.trigger_rows import TriggerRows

#: Limits the privilege checks cached per table. Most entries belong to older catalog versions.
_MAX_CACHED_CHECKS = 256


class TableTriggers:
    """The triggers of `table`, by timing and event."""

    def __init__(self, table: Table, plan_ctx: PlanContext, *, is_enabled: bool = True) -> None:
        self._table, self._services = table, plan_ctx.services
        self._by_event: dict[tuple[str, str], list[Trigger]] = {}
        if is_enabled and not table.temporary:
            for trigger in plan_ctx.catalog.triggers_of.get((table.database, table.name), ()):
                self._by_event.setdefault((trigger.timing, trigger.event), []).append(trigger)
        self._passed_checks: set[Hashable] = set()

    def __bool__(self) -> bool:
        return bool(self._by_event)

    def list_events(self) -> list[tuple[str, str]]:
        return list(self._by_event)

    def has(self, timing: str, event: str) -> bool:
        return (timing, event) in self._by_event

    async def fire(
        self, timing: str, event: str, old: Row | None, new: Row | None, ctx: SessionContext, tx: Transaction
    ) -> Row:
        """Run the triggers for one timing and event, and return `new` as the BEFORE triggers changed it.

        Rows hold values in storage format.

        Raises:
            ProgramError: any error of a trigger, which fails the statement.
        """
        values = {"old": list(old or ()), "new": list(new or ())}
        for trigger in self._by_event.get((timing, event), ()):
            program = trigger_program(trigger)
            with within_statement(ctx), self._enter(trigger, program, ctx) as rows:
                invocation = Invocation(get_runner(self._services), ctx, tx, program, rows)
                places = [
                    (number, values[name[0]], position)
                    for name, number in rows.numbers.items()
                    if (position := rows.find_position(name)) is not None
                ]
                for number, row, position in places:
                    invocation.frame.set(number, row[position])
                async for _ in invocation.run():
                    raise mysql_error(ER.SP_NO_RETSET, "trigger")
                for number, row, position in places if timing == "BEFORE" else ():
                    row[position] = invocation.frame.get(number)
        return tuple(values["new"])

    def link(self, ctx: SessionContext, events: Collection[str]) -> list[Link]:
        """Return the triggers of some events for the core. Raises the MySQLError that keeps one from running."""
        links = []
        for (timing, event), triggers in self._by_event.items():
            for trigger in triggers if event in events else ():
                program = trigger_program(trigger)
                site: Site = {"Trigger": TriggerEvent(self._table.id, timing, event)}
                with self._enter(trigger, program, ctx) as rows:
                    links.append(Link(site, (), get_runner(self._services).programs.find(ctx, program, rows)))
        return links

    @contextmanager
    def _enter(self, trigger: Trigger, program: Program, ctx: SessionContext) -> Iterator[TriggerRows]:
        key, busy = ("TRIGGER", trigger.database, trigger.name), [(self._table.database, self._table.name)]
        with program_context(ctx, self._services.engine.catalog, key, trigger.creation, busy=busy):
            self._check_privilege(ctx, "TRIGGER")
            yield TriggerRows(self._table, trigger, program.flow.columns, partial(self._check_privilege, ctx))

    def _check_privilege(self, ctx: SessionContext, privilege: str, column: str = "") -> None:
        """Raise 1142 or 1143 if the running trigger's definer lacks a privilege on the table or column.

        Running a trigger requires TRIGGER, reading a column of the row requires SELECT, and assigning one requires
        UPDATE.
        """
        catalog = self._services.engine.catalog
        key = (catalog.version, ctx.user.user, ctx.user.host, ctx.roles, privilege, column)
        if key in self._passed_checks:
            return
        required, table = RequiredPrivileges(), (self._table.database, self._table.name)
        if column:
            required.add_columns((privilege, *table), (column,))
        else:
            required.add(privilege, *table)
        privileges.check_required(catalog, ctx, required.collect())
        if len(self._passed_checks) >= _MAX_CACHED_CHECKS:
            self._passed_checks.clear()
        self._passed_checks.add(key)


def check_row_references(trigger: Trigger, table: Table) -> None:
    """Raise 1363 or 1054 if a new trigger's body refers to a row (NEW or OLD) or column that does not exist."""
    columns = trigger_program(trigger, is_new=True).flow.columns
    rows = TriggerRows(table, trigger, columns, check_privilege=lambda *_: None)
    for row, column in columns:
        rows.require_position(row, column)


def check_not_busy(table: Table, ctx: SessionContext) -> None:
    """Raise 1442 if a trigger or function writes a table that the invoking statement is using."""
    if ctx.call_stack.busy_tables and (table.database, table.name) in ctx.call_stack.busy_tables:
        raise mysql_error(ER.CANT_UPDATE_USED_TABLE_IN_SF_OR_TRG, table.name)
