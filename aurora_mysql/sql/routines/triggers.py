"""Fire a table's triggers when its rows are inserted, updated or deleted."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Hashable
from functools import partial

from aurora_mysql.catalog.model import HIDDEN_KEY, ColumnType, Table, Trigger
from aurora_mysql.catalog.values.converters import Converter, converter
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, ProgramError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.mode_rewrite import escape_backslashes
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode, parse_sql_mode
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.interpreter import Interpreter
from aurora_mysql.sql.routines.local_expressions import referenced_names
from aurora_mysql.sql.routines.program import program_context, trigger_program
from aurora_mysql.sql.routines.variables import RowAccess

_MAX_CONVERTERS = 256
#: Limits the privilege checks cached per table. Most entries belong to older catalog versions.
_MAX_CACHED_CHECKS = 256


class TableTriggers:
    """The triggers of `table`, by timing and event."""

    def __init__(self, table: Table, plan_ctx: PlanContext, *, is_enabled: bool = True) -> None:
        self._table, self._services = table, plan_ctx.services
        triggers = (
            ()
            if table.temporary or not is_enabled
            else plan_ctx.catalog.triggers_of.get((table.database, table.name), ())
        )
        self._by_event: dict[tuple[str, str], list[Trigger]] = {}
        for trigger in triggers:
            self._by_event.setdefault((trigger.timing, trigger.event), []).append(trigger)
        #: Converters for the columns that triggers assign, keyed by position and session settings.
        self._converters: dict[Hashable, Converter] = {}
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
        check_privilege = partial(self._check_privilege, ctx)
        rows = _TriggerRows(self._table, old, new, timing, event, ctx, self._converters, check_privilege)
        for trigger in self._by_event.get((timing, event), ()):
            program = trigger_program(trigger)
            services = self._services
            assert services.run_inner is not None
            interpreter = Interpreter(services.run_inner, ctx, tx, {}, rows)
            key = ("TRIGGER", trigger.database, trigger.name)
            table = (self._table.database, self._table.name)
            # A trigger's statements must not change what the client sees for its own statement.
            saved = ctx.last_insert_id, ctx.row_count, ctx.found_rows, ctx.id_from_function, list(ctx.warnings)
            ctx.busy_tables.append(table)
            try:
                with program_context(ctx, services.engine.catalog, key, trigger.creation):
                    check_privilege("TRIGGER")
                    async for _ in interpreter.run(program.body):
                        raise mysql_error(1415, "trigger")
            except MySQLError as error:
                raise ProgramError(error.errno, error.sqlstate, error.message) from None
            finally:
                ctx.busy_tables.pop()
                ctx.last_insert_id, ctx.row_count, ctx.found_rows, ctx.id_from_function, ctx.warnings[:] = saved
        return rows.new_row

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
    missing = {"INSERT": "old", "DELETE": "new"}.get(trigger.event)
    mode = parse_sql_mode(trigger.creation.sql_mode)
    for row, column in referenced_names(escape_backslashes(trigger.body, mode), SqlMode.ANSI_QUOTES in mode):
        if row and row == missing:
            raise mysql_error(1363, row.upper(), f"on {trigger.event}")
        if row and (column not in table.position or column == HIDDEN_KEY):
            raise mysql_error(1054, column, row.upper())


def check_not_busy(table: Table, ctx: SessionContext) -> None:
    """Raise 1442 if a trigger or function writes a table that the invoking statement is using."""
    if ctx.busy_tables and (table.database, table.name) in ctx.busy_tables:
        raise mysql_error(1442, table.name)


class _TriggerRows(RowAccess):
    def __init__(
        self,
        table: Table,
        old: Row | None,
        new: Row | None,
        timing: str,
        event: str,
        ctx: SessionContext,
        converters: dict[Hashable, Converter],
        check_privilege: Callable[[str, str], None],
    ) -> None:
        self._converters, self._check_privilege = converters, check_privilege
        self._table, self._timing, self._event, self._ctx = table, timing, event, ctx
        self._old = old
        self._new = None if new is None else list(new)
        self._zone = ctx.settings.tzinfo

    @property
    def new_row(self) -> Row:
        return () if self._new is None else tuple(self._new)

    def _position(self, row: str, column: str) -> int:
        position = self._table.position.get(column.lower())
        if position is None or self._table.columns[position].name == HIDDEN_KEY:
            raise mysql_error(1054, column, row.upper())
        return position

    @property
    def is_new_writable(self) -> bool:
        return self._new is not None and self._timing == "BEFORE"

    def get(self, row: str, column: str) -> Value:
        values = self._old if row == "old" else self._new
        if values is None:
            raise mysql_error(1363, row.upper(), f"on {self._event}")
        position = self._position(row, column)
        self._check_privilege("SELECT", column)
        value = values[position]
        if self._table.columns[position].type.name == "timestamp" and isinstance(value, dt.datetime):
            return _to_local_time(value, self._zone)
        return value

    def column_type(self, row: str, column: str) -> ColumnType | None:
        position = self._table.position.get(column)
        if (self._old if row == "old" else self._new) is None or position is None:
            return None
        definition = self._table.columns[position]
        return None if definition.name == HIDDEN_KEY else definition.type

    async def set_new(self, column: str, value: Value) -> None:
        if self._new is None:
            raise mysql_error(1363, "NEW", f"on {self._event}")
        if self._timing != "BEFORE":
            raise mysql_error(1362, "NEW", "after ")
        position = self._position("new", column)
        self._check_privilege("UPDATE", column)
        settings = self._ctx.settings
        key = (position, settings, self._zone)
        convert = self._converters.get(key)
        if convert is None:
            if len(self._converters) >= _MAX_CONVERTERS:
                self._converters.clear()
            convert = self._converters[key] = converter(
                self._table.columns[position],
                strict=settings.strict,
                zone=self._zone,
                table=self._table.name,
                dates=settings.date_rules,
            )
        self._new[position] = None if value is None else convert(value, 1, self._ctx.warn)


def _to_local_time(value: dt.datetime, to: dt.tzinfo | None) -> dt.datetime:
    return value if to is None else value.replace(tzinfo=dt.UTC).astimezone(to).replace(tzinfo=None)
