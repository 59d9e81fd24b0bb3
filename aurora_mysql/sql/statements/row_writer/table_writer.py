"""Holds a table's defaults, generated columns and checks, for the row writer."""

from __future__ import annotations

import datetime as dt
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Protocol

from aurora_mysql.catalog.model import HIDDEN_KEY, UNIQUE_MULTI_VALUED, Column, Index, Table
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.catalog.values.converters import Converter, converter, render_key
from aurora_mysql.catalog.values.implicit_default import implicit_default, replace_null
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate
from aurora_mysql.core import _native
from aurora_mysql.core.programs import writes
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, ProgramError, mysql_error
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.bind.clauses.from_clause import partition_condition
from aurora_mysql.sql.context.plan import PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_values import statement_time, to_session_time
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.functions.virtual_columns import find_computed_columns
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp
from aurora_mysql.sql.parse.trees import Node
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.triggers import TableTriggers
from aurora_mysql.sql.statements.row_expressions.row_expression import PYTHON_ONLY, RowExpression
from aurora_mysql.sql.statements.row_expressions.stored_expressions import (
    parse_default_literal,
    parse_stored_expression,
)
from aurora_mysql.sql.statements.row_writer.postgresql_columns import list_conditions
from aurora_mysql.sql.type_rules.truth import is_true

#: IGNORE turns these into warnings and skips the row (or, for conversions, stores the nearest value).
IGNORABLE = frozenset(
    (
        ER.BAD_NULL_ERROR,
        ER.DUP_ENTRY,
        ER.NO_REFERENCED_ROW,
        ER.ROW_IS_REFERENCED,
        ER.NO_DEFAULT_FOR_FIELD,
        ER.VIEW_CHECK_FAILED,
        ER.NO_DEFAULT_FOR_VIEW_FIELD,
        ER.ROW_IS_REFERENCED_2,
        ER.NO_REFERENCED_ROW_2,
        ER.NO_PARTITION_FOR_GIVEN_VALUE,
        ER.ROW_DOES_NOT_MATCH_GIVEN_PARTITION_SET,
        ER.CHECK_CONSTRAINT_VIOLATED,
    )
)
#: The errors for a row that is not in a view. Unlike a CHECK, the condition of a view must not be NULL.
VIEW_ERRORS = (ER.VIEW_CHECK_FAILED, ER.REPLACE_INACCESSIBLE_ROWS)


def is_ignorable(error: MySQLError) -> bool:
    """Return True if IGNORE downgrades `error` to a warning."""
    return error.errno in IGNORABLE and not isinstance(error, ProgramError)


class RowRule(Protocol):
    """A check or a generated column is a `RowExpression`, unless the PostgreSQL endpoint computes it."""

    def describe(self, programs: list[_native.Program]) -> writes.Expr: ...
    async def evaluate(self, row: Row, params: Sequence[Value], ctx: SessionContext, tx: Transaction, /) -> Value: ...


class TableWriter:
    """The rules for the rows of one table. Each plan has its own, which caches what depends on session settings."""

    #: False for a writer whose values PostgreSQL has already validated.
    checks_postgresql_types = True
    #: The view ("database.name") through which the statement inserts, or ''.
    view = ""
    #: That view lacks the AUTO_INCREMENT column, so the statement doesn't change LAST_INSERT_ID().
    hides_id = False
    #: The foreign keys, by child table id and name, whose actions a replication source carries out.
    logged_actions: Collection[tuple[int, str]] = ()

    def __init__(
        self, table: Table, plan_ctx: PlanContext, *, fires_triggers: bool = True, builds_rows: bool = True
    ) -> None:
        """Without `builds_rows`, the writer only deletes, and compiles expressions only for a trigger's row."""
        self.table, self.engine, self.services = table, plan_ctx.engine, plan_ctx.services
        self.dependencies = plan_ctx.dependencies
        self.triggers = TableTriggers(table, plan_ctx, is_enabled=fires_triggers)
        #: The tables that the descriptions name, and the writers of those that cascades have reached, by id.
        self.related: dict[int, Table] = {}
        self._children: dict[int, TableWriter] = {}
        #: The cache of `describe_table`.
        self.descriptions: dict[tuple[SessionSettings, bool, bool], Any] = {}
        self.columns = tuple([c for c in table.columns if c.name != HIDDEN_KEY])
        self.auto = table.auto_increment_column
        self.auto_position = None if self.auto is None else table.position[self.auto.name.lower()]
        self.unique = table.unique_indexes
        #: The indexes whose values the row writer claims, in the order of their numbers.
        self.claimed = (*self.unique, *[index for index in table.indexes if index.kind == UNIQUE_MULTI_VALUED])
        #: The day that SET TIMESTAMP has fixed and the converters for it, by (settings, lenient).
        self._converters: dict[tuple[SessionSettings, bool], tuple[dt.date | None, list[Converter]]] = {}
        self._defaults: dict[str, Value] = {}
        self._default_expressions: dict[str, RowExpression] = {}
        #: CHECK constraints, and the CHECK OPTIONs (error 1369) of the views that the statement writes through.
        self.checks: list[tuple[str, int, RowRule]] = []
        #: The partitioning expression, whose value error 1526 reports when no partition matches.
        self.partition_value: RowExpression | None = None
        self.generated: list[tuple[int, RowRule]] = []
        if builds_rows or (self.triggers and find_computed_columns(table, plan_ctx.settings)):
            self._compile_expressions(plan_ctx)

    def _compile_expressions(self, plan_ctx: PlanContext) -> None:
        table = self.table

        def compile_stored(text: str, column: Column | None = None) -> RowExpression:
            node = parse_stored_expression(text)
            return RowExpression(node if column is None else for_column(node, column, table), table, plan_ctx)

        self.checks += [
            (one.name, ER.CHECK_CONSTRAINT_VIOLATED, compile_stored(one.expression))
            for one in table.checks_by_name
            if one.enforced
        ]
        if self.checks_postgresql_types:
            conditions = list_conditions(table, plan_ctx.catalog)
            self.checks += [
                (name, ER.CHECK_CONSTRAINT_VIOLATED, compile_stored(condition)) for name, condition in conditions
            ]
        if table.partitioning is not None and (rule := table.partitioning.row_condition()) is not None:
            self.checks.append(("from column_list", ER.NO_PARTITION_FOR_GIVEN_VALUE, compile_stored(rule)))
            if "COLUMNS" not in table.partitioning.method:
                self.partition_value = compile_stored(table.partitioning.expression)
        self.generated += [
            (at, compile_stored(c.generated, c)) for at, c in enumerate(self.columns) if c.generated is not None
        ]
        for column in self.columns:
            if column.default is not None and column.default_is_expr:
                self._default_expressions[column.name] = compile_stored(column.default, column)
            elif column.default is not None:
                self._defaults[column.name] = parse_default_literal(column.default)

    def get_child(self, table_id: int, ctx: SessionContext) -> TableWriter:
        """Return the writer of a table that a cascade has reached."""
        if table_id not in self._children:
            plan_ctx = make_runtime_context(self.services, ctx, dependencies=self.dependencies)
            child = TableWriter(self.related[table_id], plan_ctx, fires_triggers=False)
            child.related, self._children[table_id] = self.related, child
        return self._children[table_id]

    def postpones_keys(self) -> bool:
        """Return True if the running statement applies the foreign keys later, so that its row writer ignores them."""
        return False

    async def require_visible(self, tx: Transaction, child: Table, row: Row) -> None:
        """Raise an error if a cascade must not change a row that the transaction's snapshot may lack.

        MySQL's statements change the newest rows, even in a trigger that a PostgreSQL session fires.
        """

    def describe_default(
        self, column: Column, settings: SessionSettings, programs: list[_native.Program]
    ) -> tuple[Value, writes.DefaultValue]:
        """Return the stored value that a column has before it is assigned, and the row writer's `DefaultValue`."""
        if column.name in self._defaults and not column.auto_increment:
            warnings: list[object] = []
            convert = converter(column, strict=True, zone=settings.tzinfo, dates=ANY_DATE)
            with suppress(MySQLError):  # each row that needs the default reports the error
                value = convert(self._defaults[column.name], 1, lambda *warning: warnings.append(warning))
                return value, {"Computed": PYTHON_ONLY} if warnings or isinstance(value, ZeroDate) else "Initial"
        has_value = column.auto_increment or not (column.nullable or column.type.name in GEOMETRY_TYPES)
        value = implicit_default(column) if has_value and column.generated is None else None
        if self.is_required(column):
            return value, "Missing"
        if column.default is None:
            return value, "Initial"
        expression = self._default_expressions.get(column.name)
        return value, {"Computed": PYTHON_ONLY if expression is None else expression.describe(programs)}

    def get_converters(self, ctx: SessionContext, *, lenient: bool = False) -> list[Converter]:
        key = (ctx.settings, lenient)
        today = to_session_time(statement_time(ctx), ctx).date() if ctx.variables.get("timestamp") else None
        day, converters = self._converters.get(key, (None, None))
        if converters is None or day != today:
            strict, tz = ctx.settings.strict and not lenient, ctx.settings.tzinfo
            dates = replace(ctx.settings.date_rules, today=today).with_callback(
                partial(self.engine.irregular_values.add, self.table.id, Irregular.DATES)
            )
            converters = [
                converter(column, strict=strict, zone=tz, table=self.table.name, dates=dates) for column in self.columns
            ]
            self._converters[key] = today, converters
        return converters

    async def compute_default(
        self, column: Column, row: Row, ctx: SessionContext, tx: Transaction, lenient: bool
    ) -> Value:
        """Return the value of an omitted column.

        Raises:
            MySQLError: 1364 in strict mode when the column has no default.
        """
        expression = self._default_expressions.get(column.name)
        if expression is not None and column.type.name == "timestamp" and is_current_timestamp(column.default):
            # The local time has `fold` set in the hour that is repeated, so the converter finds the same instant.
            return to_session_time(_current_time(column, ctx).replace(tzinfo=dt.UTC), ctx)
        if expression is not None:
            return await expression.evaluate(row, (), ctx, tx)
        if column.name in self._defaults:
            return self._defaults[column.name]
        if column.auto_increment:
            return 0
        if not self.is_required(column):
            return column.type.values[0] if column.type.name == "enum" and not column.nullable else None
        error = (
            mysql_error(ER.NO_DEFAULT_FOR_VIEW_FIELD, self.view)
            if self.view
            else mysql_error(ER.NO_DEFAULT_FOR_FIELD, column.name)
        )
        if ctx.settings.strict and not lenient:
            raise error
        ctx.warn("Warning", error.errno, error.message)
        return None if column.nullable else get_implicit_value(column)

    def is_required(self, column: Column) -> bool:
        """Return True if omitting `column` is an error in strict mode."""
        has_default = column.name in self._defaults or column.name in self._default_expressions
        is_automatic = column.auto_increment or column.generated is not None or column.type.name == "enum"
        return not (has_default or is_automatic) and (column.default_dropped or not column.nullable)

    def build_duplicate_error(self, index: Index, row: Row) -> MySQLError:
        return mysql_error(
            ER.DUP_ENTRY,
            render_key(index.truncate_to_prefixes(self.get_index_values(index, row))),
            f"{self.table.name}.{index.name.rstrip()}",
        )

    def get_index_values(self, index: Index, row: Row) -> list[Value]:
        return [row[self.table.position[name.lower()]] for name in index.columns]

    async def check(self, number: int, row: Row, ctx: SessionContext, tx: Transaction) -> None:
        """Raise 3819 if a CHECK is false (NULL passes), 1369 if a view excludes the row, 1526 if no partition fits."""
        name, errno, expression = self.checks[number]
        value = await expression.evaluate(row, (), ctx, tx)
        if not is_true(value) and (value is not None or errno in VIEW_ERRORS):
            if errno == ER.NO_PARTITION_FOR_GIVEN_VALUE and self.partition_value is not None:
                raise mysql_error(errno, await self.partition_value.evaluate(row, (), ctx, tx))
            raise mysql_error(errno, *([name] if name else []))

    def add_view_check(self, view: str, condition: Node, plan_ctx: PlanContext) -> None:
        """Require every written row to satisfy `condition`, the CHECK OPTION of `view` ("database.name")."""
        position = sum(errno == ER.VIEW_CHECK_FAILED for _, errno, _ in self.checks)  # the views come before the table
        self.checks.insert(position, (view, ER.VIEW_CHECK_FAILED, RowExpression(condition, self.table, plan_ctx)))

    def add_replace_check(self, condition: Node, plan_ctx: PlanContext) -> None:
        """Require every row that REPLACE deletes to satisfy `condition`, which selects the rows of a view."""
        self.checks.append(("", ER.REPLACE_INACCESSIBLE_ROWS, RowExpression(condition, self.table, plan_ctx)))

    def restrict_to_partitions(self, target: Node, plan_ctx: PlanContext) -> None:
        """Require every written row to be in the partitions that the statement's `target` names, if it names any."""
        if (partition := target.args.get("partition")) is not None:
            condition = RowExpression(partition_condition(self.table, partition), self.table, plan_ctx)
            self.checks.append(("", ER.ROW_DOES_NOT_MATCH_GIVEN_PARTITION_SET, condition))

    def enforce_not_null(self, row: Sequence[Value], ctx: SessionContext, *, lenient: bool) -> Row:
        """Apply :meth:`resolve_null` to each NULL in a NOT NULL column. Raises 1048."""
        values = list(row)
        for position, column in enumerate(self.columns):
            if row[position] is None and column.generated is None:
                values[position] = self.resolve_null(column, ctx, lenient=lenient)
        return tuple(values)

    def refuse_generated(self, column: Column) -> None:
        """Raise 3105 if `column`, which is being assigned, is a generated column."""
        if column.generated is not None:
            raise build_generated_error(column, self.table)

    @staticmethod
    def resolve_null(column: Column, ctx: SessionContext, *, lenient: bool) -> Value:
        """Return the value stored for NULL in `column`. Raises 1048 for a NOT NULL column, unless `lenient`."""
        if column.nullable:
            return None
        if column.type.name == "timestamp" and not ctx.variables.get("explicit_defaults_for_timestamp", True):
            return _current_time(column, ctx)
        error = mysql_error(ER.BAD_NULL_ERROR, column.name)
        if not lenient:
            raise error
        if column.type.name in GEOMETRY_TYPES:
            raise mysql_error(ER.BAD_NULL_ERROR_NOT_IGNORED, column.name)
        ctx.warn("Warning", ER.BAD_NULL_ERROR, error.message)
        return get_implicit_value(column, for_null=True)

    def apply_on_update(self, old: Row, new: Row, assigned: set[int], ctx: SessionContext) -> Row:
        """Return `new` with its ON UPDATE CURRENT_TIMESTAMP columns set, if it differs from `old`."""
        if is_same_row(old, new):
            return new
        row = list(new)
        for position, column in enumerate(self.columns):
            if column.on_update is not None and position not in assigned:
                row[position] = _current_time(column, ctx)
        return tuple(row)


def _current_time(column: Column, ctx: SessionContext) -> Value:
    """Return the statement's start time as a DATETIME or TIMESTAMP column stores it."""
    timestamp = statement_time(ctx)
    now = timestamp.replace(tzinfo=None) if column.type.name == "timestamp" else to_session_time(timestamp, ctx)
    unit = 10 ** (6 - (column.type.scale or 0))
    return now.replace(microsecond=now.microsecond // unit * unit)


def build_generated_error(column: Column, table: Table) -> MySQLError:
    """Return error 3105 for a value assigned to a generated column."""
    return mysql_error(ER.NON_DEFAULT_VALUE_FOR_GENERATED_COLUMN, column.name, table.name)


def get_implicit_value(column: Column, *, for_null: bool = False) -> Value:
    """Return MySQL's implicit default for a NOT NULL column. Raises 1364 for geometries, which have none."""
    if column.type.name in GEOMETRY_TYPES:
        raise mysql_error(ER.NO_DEFAULT_FOR_FIELD, column.name)
    value: Value = replace_null(column) if for_null else implicit_default(column)
    return value
