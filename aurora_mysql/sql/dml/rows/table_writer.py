"""Per-table write logic: type conversion, defaults, generated columns, CHECK constraints and unique conflicts."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import partial

import sqlglot
from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Index, Table
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.catalog.values.converters import Converter, converter, render_key
from aurora_mysql.catalog.values.implicit_default import implicit_default, replace_null
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_unique
from aurora_mysql.errors import MySQLError, ProgramError, mysql_error
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.dml.rows.multi_valued_keys import multi_valued_keys
from aurora_mysql.sql.dml.rows.row_expression import RowExpression
from aurora_mysql.sql.expressions.literals import literal_bytes
from aurora_mysql.sql.expressions.parameters import statement_time, to_session_time
from aurora_mysql.sql.expressions.tree import RestartInDuckDB
from aurora_mysql.sql.expressions.truth import is_true
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.functions.scalar.regexps import allow_old_syntax
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.triggers import TableTriggers

#: IGNORE turns these into warnings and skips the row (or, for conversions, stores the nearest value).
IGNORABLE = frozenset((1048, 1062, 1216, 1217, 1364, 1369, 1451, 1452, 1526, 1748, 3819))


def is_ignorable(error: MySQLError) -> bool:
    """Return True if IGNORE downgrades `error` to a warning."""
    return error.errno in IGNORABLE and not isinstance(error, ProgramError)


def is_strict(ctx: SessionContext) -> bool:
    return ctx.settings.strict


class TableWriter:
    """Prepares and checks rows for one table. Each plan has its own, with converters cached by session settings."""

    def __init__(self, table: Table, plan_ctx: PlanContext) -> None:
        self.table = table
        self.engine = plan_ctx.engine
        self.triggers = TableTriggers(table, plan_ctx)
        self.columns = tuple(c for c in table.columns if c.name != HIDDEN_KEY)
        self.auto = table.auto_increment_column
        self.auto_position = None if self.auto is None else table.position[self.auto.name.lower()]
        self.unique = table.unique_indexes
        self.multi_valued = multi_valued_keys(table)
        self._positions = {
            i.name: [table.position[c.lower()] for c in i.columns]
            for i in (*table.indexes, *self.unique)
            if i.declared_unique
        }
        #: Keyed by (settings, lenient).
        self._converters: dict[tuple[SessionSettings, bool], list[Converter]] = {}
        self._defaults: dict[str, Value] = {}
        self._default_expressions: dict[str, RowExpression] = {}
        #: CHECK constraints, and the CHECK OPTIONs (error 1369) of the views that the statement writes through.
        self.checks: list[tuple[str, int, RowExpression]] = [
            (check.name, 3819, RowExpression(parse_stored_expression(check.expression), table, plan_ctx))
            for check in table.checks_by_name
            if check.enforced
        ]
        #: The partitioning expression, whose value error 1526 reports when no partition matches.
        self.partition_value: RowExpression | None = None
        rule = None if table.partitioning is None else table.partitioning.row_condition()
        if table.partitioning is not None and rule is not None:
            self.checks.append(
                ("from column_list", 1526, RowExpression(parse_stored_expression(rule), table, plan_ctx))
            )
            if "COLUMNS" not in table.partitioning.method:
                self.partition_value = RowExpression(
                    parse_stored_expression(table.partitioning.expression), table, plan_ctx
                )
        self.generated = [
            (
                position,
                RowExpression(for_column(parse_stored_expression(column.generated), column, table), table, plan_ctx),
            )
            for position, column in enumerate(self.columns)
            if column.generated is not None
        ]
        for column in self.columns:
            if column.default is not None and column.default_is_expr:
                default = for_column(parse_stored_expression(column.default), column, table)
                self._default_expressions[column.name] = RowExpression(default, table, plan_ctx)
            elif column.default is not None:
                self._defaults[column.name] = parse_default_literal(column)

    def get_converters(self, ctx: SessionContext, *, lenient: bool = False) -> list[Converter]:
        key = (ctx.settings, lenient)
        converters = self._converters.get(key)
        if converters is None:
            strict, tz = ctx.settings.strict and not lenient, ctx.settings.tzinfo
            dates = ctx.settings.date_rules.with_callback(
                partial(self.engine.irregular_values.add, self.table.id, Irregular.DATES)
            )
            converters = [
                converter(column, strict=strict, zone=tz, table=self.table.name, dates=dates) for column in self.columns
            ]
            self._converters[key] = converters
        return converters

    async def compute_default(
        self, column: Column, row: Row, ctx: SessionContext, tx: Transaction, lenient: bool
    ) -> Value:
        """Return the value of an omitted column. `row` has storage values at :meth:`get_default_inputs`.

        Raises:
            MySQLError: 1364 in strict mode when the column has no default.
        """
        expression = self._default_expressions.get(column.name)
        if expression is not None:
            return await expression.evaluate(row, (), ctx, tx)
        if column.name in self._defaults:
            return self._defaults[column.name]
        if column.auto_increment:
            return 0
        if not self.is_required(column):
            return column.type.values[0] if column.type.name == "enum" and not column.nullable else None
        error = mysql_error(1364, column.name)
        if ctx.settings.strict and not lenient:
            raise error
        ctx.warn("Warning", 1364, error.message)
        return None if column.nullable else get_implicit_value(column)

    def get_default_inputs(self, column: Column) -> tuple[int, ...]:
        """Return the positions of the columns that the default of `column` reads."""
        expression = self._default_expressions.get(column.name)
        return () if expression is None else expression.reads

    def has_default_expression(self, column: Column) -> bool:
        return column.name in self._default_expressions

    def is_required(self, column: Column) -> bool:
        """Return True if omitting `column` is an error in strict mode."""
        has_default = column.name in self._defaults or column.name in self._default_expressions
        is_automatic = column.auto_increment or column.generated is not None or column.type.name == "enum"
        return not (has_default or is_automatic) and (column.default_dropped or not column.nullable)

    def get_constant_default(self, column: Column) -> list[Value] | None:
        """Return ``[value]`` if the column's default is a constant, otherwise None."""
        if column.name in self._default_expressions:
            return None
        if column.name in self._defaults:
            return [self._defaults[column.name]]
        return [None] if column.nullable and not self.is_required(column) else None

    def get_statement_default(self, column: Column, ctx: SessionContext) -> list[Value] | None:
        """Return ``[value]`` if the default is constant per statement, like CURRENT_TIMESTAMP, otherwise None."""
        expression = self._default_expressions.get(column.name)
        if expression is None:
            return self.get_constant_default(column)
        if not expression.is_statement_constant or expression.constant is None:
            return None
        try:
            return [expression.constant((), (), ctx)]
        except RestartInDuckDB:
            return None  # the row path reports the error

    def get_initial_value(self, column: Column) -> Value:
        """Return the value that a VALUES expression reads from a column that has not been assigned yet."""
        default = self.get_constant_default(column)
        return default[0] if default is not None else None if column.nullable else get_implicit_value(column)

    def get_default_function(self, column: Column) -> RowFunction | None:
        """Return the function for a default expression that reads no columns, such as CURRENT_TIMESTAMP."""
        expression = self._default_expressions.get(column.name)
        return None if expression is None else expression.constant

    def build_duplicate_error(self, index: Index, row: Row) -> MySQLError:
        return mysql_error(
            1062,
            render_key(index.truncate_to_prefixes(self.get_index_values(index, row))),
            f"{self.table.name}.{index.name.rstrip()}",
        )

    def get_index_values(self, index: Index, row: Row) -> list[Value]:
        return [row[p] for p in self._positions[index.name]]

    async def find_conflict(self, tx: Transaction, row: Row, *, shared: bool = False) -> tuple[Index, Row] | None:
        """Lock the row's unique values and return the first conflict. `shared` locks the existing row read-only."""
        for index in self.unique:
            values = self.get_index_values(index, row)
            existing = await find_unique(tx, self.table, index, values, for_insert=shared)
            if existing is not None:
                return index, existing
        for key in self.multi_valued:
            existing = await key.find_conflict(tx, row)
            if existing is not None:
                return key.index, existing
        return None

    def advance_counter(self, old: Row, new: Row) -> None:
        """Keep the AUTO_INCREMENT counter above the value of `new`, which was just written in place of `old`."""
        auto = self.auto_position
        if auto is not None and old[auto] != new[auto]:
            self.engine.auto_increment.bump(self.table, new[auto])

    async def check(self, row: Row, ctx: SessionContext, tx: Transaction) -> None:
        """Raise 3819 if a CHECK is false (NULL passes), 1369 if a view excludes the row, 1526 if no partition fits."""
        for name, errno, expression in self.checks:
            value = await expression.evaluate(row, (), ctx, tx)
            if not is_true(value) and (value is not None or errno == 1369):
                if errno == 1526 and self.partition_value is not None:
                    raise mysql_error(errno, await self.partition_value.evaluate(row, (), ctx, tx))
                raise mysql_error(errno, *([name] if name else []))

    def add_view_check(self, view: str, condition: exp.Expression, plan_ctx: PlanContext) -> None:
        """Require every written row to satisfy `condition`, the CHECK OPTION of `view` ("database.name")."""
        self.checks.append((view, 1369, RowExpression(condition.copy(), self.table, plan_ctx)))

    def add_partition_check(self, condition: exp.Expression, plan_ctx: PlanContext) -> None:
        """Require every written row to satisfy `condition`, which selects the partitions that the statement names."""
        self.checks.append(("", 1748, RowExpression(condition, self.table, plan_ctx)))

    def convert(
        self,
        values: Sequence[Value],
        converters: Sequence[Converter],
        number: int,
        ctx: SessionContext,
        lenient: bool,
        *,
        nulls: bool = False,
    ) -> Row:
        """Convert a full row, without the hidden key, to storage values.

        `lenient` replaces a forbidden NULL with the implicit default. `nulls` keeps NULLs, which a trigger may change.

        Raises:
            MySQLError: 1048 and conversion errors.
        """
        warn = ctx.warn
        try:
            row = [
                None if value is None else convert(value, number, warn)
                for convert, value in zip(converters, values, strict=True)
            ]
        except MySQLError:
            if not nulls:
                self._refuse_null_before(values, converters, number, ctx, lenient)
            raise
        return tuple(row) if nulls else self.enforce_not_null(row, ctx, lenient=lenient)

    def _refuse_null_before(
        self, values: Sequence[Value], converters: Sequence[Converter], number: int, ctx: SessionContext, lenient: bool
    ) -> None:
        """Raise 1048 for a NULL that precedes the unconvertible value, because handlers must see the first error."""
        for column, value, convert in zip(self.columns, values, converters, strict=True):
            if value is None and column.generated is None:
                self.resolve_null(column, ctx, lenient=lenient)
            elif value is not None:
                try:
                    convert(value, number, lambda *_: None)
                except MySQLError:
                    return

    def enforce_not_null(self, row: Sequence[Value], ctx: SessionContext, *, lenient: bool) -> Row:
        """Apply :meth:`resolve_null` to each NULL in a NOT NULL column. Raises 1048."""
        values: list[Value] | None = None
        for position, column in enumerate(self.columns):
            if row[position] is None and not column.nullable and column.generated is None:
                values = list(row) if values is None else values
                values[position] = self.resolve_null(column, ctx, lenient=lenient)
        return tuple(row) if values is None else tuple(values)

    async def generate(
        self,
        row: Row,
        ctx: SessionContext,
        tx: Transaction,
        *,
        number: int = 1,
        lenient: bool = False,
        nulls: bool = False,
    ) -> Row:
        """Compute the generated columns. Raises conversion errors, and 1048 unless `nulls` (a trigger follows)."""
        if not self.generated:
            return row
        values = list(row)
        converters = self.get_converters(ctx, lenient=lenient)
        for position, expression in self.generated:
            value = await expression.evaluate(tuple(values), (), ctx, tx)
            if value is None and not nulls and not self.columns[position].nullable:
                raise mysql_error(1048, self.columns[position].name)
            values[position] = None if value is None else converters[position](value, number, ctx.warn)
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
        error = mysql_error(1048, column.name)
        if not lenient:
            raise error
        if column.type.name in GEOMETRY_TYPES:
            raise mysql_error(3673, column.name)
        ctx.warn("Warning", 1048, error.message)
        return get_implicit_value(column, for_null=True)

    def apply_on_update(self, old: Row, new: Row, assigned: set[int], ctx: SessionContext) -> Row:
        """Return `new` with its ON UPDATE CURRENT_TIMESTAMP columns set, if it differs from `old`."""
        if is_same_row(old, new):
            return new
        row: list[Value] | None = None
        for position, now in self.iter_on_update_values(assigned, ctx):
            if row is None:
                row = list(new)
            row[position] = now
        return new if row is None else tuple(row)

    def iter_on_update_values(self, assigned: Collection[int], ctx: SessionContext) -> Iterator[tuple[int, Value]]:
        """Yield (position, value) for each ON UPDATE CURRENT_TIMESTAMP column that is not in `assigned`."""
        for position, column in enumerate(self.columns):
            if column.on_update is not None and position not in assigned:
                yield position, _current_time(column, ctx)


def _current_time(column: Column, ctx: SessionContext) -> Value:
    """Return the statement's start time as a DATETIME or TIMESTAMP column stores it."""
    timestamp = statement_time(ctx)
    now = timestamp.replace(tzinfo=None) if column.type.name == "timestamp" else to_session_time(timestamp, ctx)
    unit = 10 ** (6 - (column.type.scale or 0))
    return now.replace(microsecond=now.microsecond // unit * unit)


def build_generated_error(column: Column, table: Table) -> MySQLError:
    """Return error 3105 for a value assigned to a generated column."""
    return mysql_error(3105, column.name, table.name)


def get_implicit_value(column: Column, *, for_null: bool = False) -> Value:
    """Return MySQL's implicit default for a NOT NULL column. Raises 1364 for geometries, which have none."""
    if column.type.name in GEOMETRY_TYPES:
        raise mysql_error(1364, column.name)
    value: Value = replace_null(column) if for_null else implicit_default(column)
    return value


def parse_stored_expression(text: str) -> exp.Expression:
    tree = sqlglot.parse_one(f"SELECT {text}", dialect="mysql")
    allow_old_syntax(tree)
    node: exp.Expression = tree.expressions[0]
    return node.pop()


def parse_default_literal(column: Column) -> Value:
    """Parse a literal default, which the catalog stores as SQL text: 'abc', 5, NULL, b'1'."""
    node = parse_stored_expression(column.default or "NULL")
    if isinstance(node, exp.Null):
        return None
    if isinstance(node, exp.Neg):
        return "-" + str(node.this.this)
    if isinstance(node, exp.HexString | exp.BitString):
        return literal_bytes(node)
    if isinstance(node, exp.Boolean):
        return int(node.this)
    return str(node.this) if isinstance(node, exp.Literal) else (column.default or "").strip("'")
