"""Rebuild a table for ALTER TABLE: validate its rows with MySQL's errors and warnings, then copy them."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, TypeVar

import duckdb

from aurora_mysql.catalog.column_conversion import build_conversion_sql, conversion_source, make_column_converter
from aurora_mysql.catalog.duckdb_schema import (
    collation_key_columns,
    duckdb_type,
    key_column_name,
    key_expression,
    needs_collation_key,
    prefix_expression,
    quote,
)
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, HIDDEN_KEY, Column, Index, Table
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.catalog.values.converters import converter, render_key
from aurora_mysql.catalog.values.implicit_default import implicit_default, replace_null
from aurora_mysql.catalog.values.wide_decimal import to_bignum
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate, encode_zero_date
from aurora_mysql.engine.auto_increment import AUTO_INCREMENT_LIMIT, max_auto_increment
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.ddl.alter_definition import AlteredTable
from aurora_mysql.sql.ddl.plan import DdlRun
from aurora_mysql.sql.ddl.rows.auto_increment import compute_first_id, fill_auto_increment
from aurora_mysql.sql.ddl.rows.generated import evaluate, fill_generated, list_generated_positions
from aurora_mysql.sql.ddl.table_builder import storage_bytes
from aurora_mysql.sql.lower_duckdb.parameters import statement_time
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp, referenced_columns
from aurora_mysql.sql.parse.tokens.lexer import tokenize

_T = TypeVar("_T")


async def run_on_column_store(run: DdlRun, work: Callable[[duckdb.DuckDBPyConnection], _T]) -> _T:
    """Run `work` on a column store cursor in a worker thread. The caller's table lock keeps the data stable."""
    duck = run.engine.column_store
    cursor = duck.borrow()
    try:
        return await asyncio.get_running_loop().run_in_executor(run.engine.executor, work, cursor)
    finally:
        duck.release(cursor, reusable=False)


def _get_layout(table: Table) -> list[tuple[str, str, str | None]]:
    return [(c.name, duckdb_type(c.type), c.type.collation) for c in table.columns]


def changes_auto_increment(old: Table, altered: AlteredTable) -> bool:
    """Return True if a retained column gains or loses AUTO_INCREMENT."""
    return any(
        previous.auto_increment != column.auto_increment
        for column in altered.table.columns
        if (previous := old.column(altered.origin.get(column.name.lower()) or "")) is not None
    )


def needs_rebuild(old: Table, altered: AlteredTable) -> bool:
    """Return True if stored data, key lookups or row identity change, so that a catalog change is not enough."""
    new = altered.table
    if changes_auto_increment(old, altered):
        return True
    if any(source is None or source.lower() != name for name, source in altered.origin.items()):
        return True  # swapped columns can leave the layout unchanged
    if [(c.name, c.generated) for c in old.columns] != [
        (altered.origin.get(c.name.lower()) or c.name, c.generated) for c in new.columns
    ] and (list_generated_positions(old) or list_generated_positions(new)):
        return True
    if _get_layout(old) != _get_layout(new) or old.key_columns != new.key_columns:
        return True
    uniques = [i.parts for i in old.indexes if i.declared_unique]
    if any(i.parts not in uniques for i in new.indexes if i.declared_unique):
        return True
    if collation_key_columns(old) != collation_key_columns(new) and [c.name for c in collation_key_columns(old)] != [
        c.name for c in collation_key_columns(new)
    ]:
        return True
    return any(
        values_may_change(previous, column)
        for column in new.columns
        if (previous := old.column(altered.origin.get(column.name.lower()) or column.name)) is not None
    )


#: Largest storage size of a string column whose length prefix is one byte.
_MAX_SHORT_STRING_BYTES = 256


def would_mysql_copy(old: Table, altered: AlteredTable, *, strict: bool, foreign_key_checks: bool) -> bool:
    """Return True if MySQL would use ALGORITHM=COPY and so report the rows as affected, whatever is rebuilt here."""
    new = altered.table
    if (old.primary is not None and new.primary is None) or changes_auto_increment(old, altered):
        return True
    if altered.new_checks or (altered.new_foreign_keys and foreign_key_checks):
        return True  # the rows must be validated
    for column in new.columns:
        name = altered.origin.get(column.name.lower()) or column.name
        previous = None if altered.origin.get(column.name.lower(), name) is None else old.column(name)
        if previous is not None and previous.nullable and not column.nullable and not strict:
            return True
        if previous is None:
            computed = column.default_is_expr and not is_current_timestamp(column.default)
            if computed or (column.generated is not None and column.generated_stored):
                return True
        elif (
            values_may_change(replace(previous, nullable=column.nullable), column)
            or previous.generated != column.generated
        ):
            return True
        elif (storage_bytes(previous) > _MAX_SHORT_STRING_BYTES) != (storage_bytes(column) > _MAX_SHORT_STRING_BYTES):
            return True  # the size of the length prefix changes
    return False


def values_may_change(old: Column, new: Column) -> bool:
    """Return True if a value stored in `old` may be altered or rejected by `new`."""
    if old.nullable and not new.nullable:
        return True
    a, b = replace(old.type, zerofill=False), replace(new.type, zerofill=False)
    if a == b:
        return False
    if a.name == b.name and a.collation == b.collation and a.charset == b.charset:
        if a.name in ("varchar", "varbinary"):
            return (b.length or 0) < (a.length or 0)
        if a.name in ("tinyint", "smallint", "mediumint", "int", "bigint") and a.unsigned == b.unsigned:
            return False
        if a.name in ("enum", "set"):
            return b.values[: len(a.values)] != a.values
    return True


_DATES = ("date", "datetime", "timestamp")


class Rebuild:
    """Copies the rows of `old` into the altered definition: validation first, then one INSERT ... SELECT."""

    def __init__(self, run: DdlRun, old: Table, altered: AlteredTable, *, source: str = "") -> None:
        """`source` is the relation that holds the old rows, by default the physical table."""
        self._run, self._old, self._altered = run, old, altered
        self._from = source or f"vol.main.{old.physical_name}"
        self._zone = run.ctx.settings.time_zone
        self._now = statement_time(run.ctx)
        self._today = self._now.astimezone(run.zone).date()
        self._keeps_zero = not run.ctx.settings.zero_generates_id
        self._first_number = compute_first_id(old, altered, run.engine.auto_increment.peek(old))
        #: True if a column becomes AUTO_INCREMENT and some rows need a value. Set by :meth:`inspect`.
        self.fills_numbers = False
        self._has_duplicate_keys = False

    def inspect(self, cursor: duckdb.DuckDBPyConnection) -> None:
        """Query the facts about the old rows on which :attr:`needs_python` depends."""
        column = self._altered.table.auto_increment_column
        source = None if column is None else self._find_source(column)
        if column is not None and source is not None and not source.auto_increment:
            item = self.build_value_sql(column)
            missing = f"{item} IS NULL" if self._keeps_zero else f"coalesce({item}, 0) = 0"
            self.fills_numbers = bool(cursor.execute(f"SELECT 1 FROM {self._from} WHERE {missing} LIMIT 1").fetchall())
        if HIDDEN_KEY in self._altered.table.position or (column is not None and source is None):
            repeated = f"SELECT 1 FROM {self._from} GROUP BY {self._order} HAVING count(*) > 1 LIMIT 1"
            self._has_duplicate_keys = bool(cursor.execute(repeated).fetchall())

    def compute_counter(self, cursor: duckdb.DuckDBPyConnection, rows: Sequence[Row] | None) -> int:
        """Return the new table's counter. `rows` are its rows, if the session has computed them.

        Raises:
            MySQLError: 1467 if the values for an added AUTO_INCREMENT column exceed its type.
        """
        old, new = self._old, self._altered.table
        column = new.auto_increment_column or new.column(HIDDEN_KEY)
        if column is None:
            return self._altered.auto_increment or 1
        source = old.column(HIDDEN_KEY) if column.name == HIDDEN_KEY else self._find_source(column)
        if rows is not None:
            position = new.position[column.name.lower()]
            highest = max((row[position] or 0 for row in rows), default=0)
        elif source is None:
            highest = self.count_rows(cursor) + (self._first_number - 1 if column.auto_increment else 0)
        else:
            item = self.build_value_sql(column) if column.auto_increment else quote(HIDDEN_KEY)
            highest = cursor.execute(f"SELECT max({item}) FROM {self._from}").fetchall()[0][0] or 0
        if (
            column.auto_increment
            and source is None
            and highest > max_auto_increment(column)
            and self.count_rows(cursor)
        ):
            raise mysql_error(1467)
        if not column.auto_increment:
            # A copy numbers the hidden keys from 1.
            return max(int(highest), self.count_rows(cursor)) + 1
        return min(max(round(highest) + 1, self._first_number), AUTO_INCREMENT_LIMIT)

    def count_rows(self, cursor: duckdb.DuckDBPyConnection) -> int:
        return int(cursor.execute(f"SELECT count(*) FROM {self._from}").fetchall()[0][0])

    @property
    def needs_python(self) -> bool:
        """True if the session must compute the new rows, because appliers cannot evaluate expressions.

        The session also numbers rows that have equal keys, which each applier could order differently.
        """
        if self.fills_numbers or self._has_duplicate_keys:
            return True
        return bool(list_generated_positions(self._altered.table)) or bool(self._expression_defaults)

    @property
    def _expression_defaults(self) -> list[int]:
        """Positions of added columns whose default is an expression other than CURRENT_TIMESTAMP."""
        return [
            position
            for position, column in enumerate(self._altered.table.columns)
            if column.default_is_expr and self._find_source(column) is None and not is_current_timestamp(column.default)
        ]

    def fetch(self, cursor: duckdb.DuckDBPyConnection) -> list[Row]:
        """Return all rows as storage rows of the new table, with generated columns and expression defaults NULL."""
        rows: list[Row] = fetch_all(cursor.execute(f"{self.build_select()} AS old ORDER BY {self._qualified_order}"))
        if self.fills_numbers:
            return fill_auto_increment(self._altered.table, rows, self._first_number, keeps_zero=self._keeps_zero)
        return rows

    async def compute_rows(self) -> list[Row]:
        """Return all rows of the new table, including expression defaults."""
        return await self.fill_defaults(await run_on_column_store(self._run, self.fetch))

    async def fill_defaults(self, rows: list[Row]) -> list[Row]:
        """Return `rows` with the expression defaults of added columns filled in."""
        run, new = self._run, self._altered.table
        for position in self._expression_defaults:
            column = new.columns[position]
            generated = {new.columns[at].name.lower() for at in list_generated_positions(new)}
            if generated & referenced_columns(column.default or ""):
                rows = await fill_generated(run, new, rows, before=position)
            values = await evaluate(run, new, rows, [column.default or "NULL"], [column])
            rows = await asyncio.to_thread(self._store_defaults, position, values, rows)
        return rows

    def _store_defaults(self, position: int, values: list[Row], rows: list[Row]) -> list[Row]:
        run, column = self._run, self._altered.table.columns[position]
        convert = converter(column, strict=run.strict, zone=run.zone, dates=run.dates)
        filled = []
        for number, (row, (value,)) in enumerate(zip(rows, values, strict=True), 1):
            stored = self._replace_null(column) if value is None else convert(value, number, run.ctx.warn)
            filled.append((*row[:position], stored, *row[position + 1 :]))
        return filled

    def _replace_null(self, column: Column) -> Any:
        """Return the value to store when the default expression of `column` gives NULL. Raises 1048."""
        if column.nullable:
            return None
        error = mysql_error(1048, column.name)
        if self._run.strict or column.type.name in GEOMETRY_TYPES:
            raise error
        self._run.ctx.warn("Warning", error.errno, error.message)
        return implicit_default(column)

    @property
    def _order(self) -> str:
        return ", ".join(quote(key_column_name(self._old, c)) for c in self._old.key_columns)

    @property
    def _qualified_order(self) -> str:
        """:attr:`_order`, qualified so that a new column of the same name cannot shadow it."""
        return ", ".join(f"old.{quote(key_column_name(self._old, c))}" for c in self._old.key_columns)

    def _find_source(self, column: Column) -> Column | None:
        name = self._altered.origin.get(column.name.lower())
        return None if name is None else self._old.column(name)

    def validate(self, cursor: duckdb.DuckDBPyConnection) -> None:
        """Raise MySQL's error if a value does not fit its new column, and 1062 for a duplicate key."""
        run, name = self._run, self._from
        self.refuse_implicit_defaults(cursor)
        for column in self._altered.table.columns:
            source = self._find_source(column)
            if source is None or column.generated is not None:
                continue
            if source.nullable and not column.nullable and not column.auto_increment:
                self._refuse_nulls(cursor, source, column)
            if source.type == column.type:
                continue
            source_sql, source_type = conversion_source(source, column.type)
            convert = make_column_converter(
                source_type, column, self._zone, strict=run.strict, today=self._today, dates=run.dates
            )
            cursor.execute(f"SELECT {source_sql} FROM {name} ORDER BY {self._order}")
            row = 0
            while batch := cursor.fetchmany(10000):
                for (text,) in batch:
                    row += 1
                    if text is not None:
                        convert(text, row, run.ctx.warn)
        self.inspect(cursor)
        for index in self._altered.table.indexes:
            if index.unique and not self.needs_python:
                self._refuse_duplicates(cursor, index)

    def refuse_implicit_defaults(self, cursor: duckdb.DuckDBPyConnection) -> None:
        """Raise 1292 if existing rows would get a zero date that sql_mode forbids, and 1138 if they need a geometry."""
        for column in self._altered.table.columns:
            added = self._find_source(column) is None and column.generated is None
            if not added or column.nullable or column.default is not None:
                continue
            if column.type.name in GEOMETRY_TYPES and self.count_rows(cursor):
                raise mysql_error(1138)
            if column.type.name not in _DATES:
                continue
            if column.type.name == "timestamp":
                continue  # MySQL fills a new TIMESTAMP with zeros in every mode.
            zero = implicit_default(column)
            if self._run.strict and not self._run.dates.allow(zero) and self.count_rows(cursor):
                text = f"Incorrect {column.type.name} value: '{zero}' for column '{column.name}' at row 1"
                raise MySQLError(1292, "22007", text)

    def _turns_null_to_now(self, column: Column) -> bool:
        """Return True if NULL becomes the current time in the newly NOT NULL `column`, in every mode."""
        return column.type.name == "timestamp" and column.name not in self._altered.table.key_columns

    def _refuse_nulls(self, cursor: duckdb.DuckDBPyConnection, source: Column, column: Column) -> None:
        """Raise 1138 if a column that becomes NOT NULL holds NULL. Without strict mode, warn instead."""
        if self._turns_null_to_now(column):
            return
        rows = cursor.execute(
            f"SELECT n FROM (SELECT row_number() OVER (ORDER BY {self._order}) AS n, {quote(source.name)} AS v "
            f"FROM {self._from}) WHERE v IS NULL ORDER BY n LIMIT 1024"
        ).fetchall()
        if rows and (self._run.strict or column.type.name in GEOMETRY_TYPES):
            raise mysql_error(1138)
        for (number,) in rows:
            self._run.ctx.warn("Warning", 1265, mysql_error(1265, column.name, number).message)

    def _refuse_duplicates(self, cursor: duckdb.DuckDBPyConnection, index: Index) -> None:
        new = self._altered.table
        keys = []
        for number, part in enumerate(index.parts):
            column = new.column(part.column)
            assert column is not None, "an index has columns of its table"
            expression = quote(column.name) if part.length is None else prefix_expression(column, part.length)
            if needs_collation_key(column):
                expression = key_expression(new, column, expression)
            keys.append(f"{quote(column.name)} AS v{number}, {expression} AS k{number}")
        samples = ", ".join(f"any_value(v{n})" for n in range(len(keys)))
        groups = ", ".join(f"k{n}" for n in range(len(keys)))
        present = " AND ".join(f"k{n} IS NOT NULL" for n in range(len(keys)))
        result = cursor.execute(
            f"SELECT {samples} FROM (SELECT {', '.join(keys)} FROM ({self.build_select()})) WHERE {present} "
            f"GROUP BY {groups} HAVING count(*) > 1 ORDER BY {groups} LIMIT 1"
        )
        duplicates = fetch_all(result)
        if duplicates:
            raise mysql_error(1062, render_key(index.truncate_to_prefixes(duplicates[0])), f"{new.name}.{index.name}")

    def build_select(self, *, keeps_generated: bool = False) -> str:
        """Return a query for the old rows in the new columns. Generated ones are NULL unless `keeps_generated`."""
        items = []
        for column in self._altered.table.columns:
            source = self._find_source(column) if keeps_generated and column.generated is not None else None
            items.append(
                f"{self._build_item(column) if source is None else quote(source.name)} AS {quote(column.name)}"
            )
        return f"SELECT {', '.join(items)} FROM {self._from}"

    def _build_item(self, column: Column) -> str:
        source = self._find_source(column)
        item = self.build_value_sql(column)
        is_computed = column.generated is not None or column.auto_increment
        if source is not None and source.nullable and not column.nullable and not is_computed:
            value = self._current_timestamp(column) if self._turns_null_to_now(column) else replace_null(column)
            item = f"coalesce({item}, {format_literal(value, duckdb_type(column.type))})"
        return item

    def build_value_sql(self, column: Column) -> str:
        """Return the DuckDB expression that computes `column` from a row of the old table."""
        if column.name == HIDDEN_KEY:
            return f"row_number() OVER (ORDER BY {self._order})"
        source = self._find_source(column)
        if column.generated is not None:
            return f"CAST(NULL AS {duckdb_type(column.type)})"
        if source is None:
            if column.auto_increment:
                number = f"CAST(row_number() OVER (ORDER BY {self._order}) AS HUGEINT) + {self._first_number - 1}"
                return f"TRY_CAST({number} AS {duckdb_type(column.type)})"
            return format_literal(self._default_value(column), duckdb_type(column.type))
        if source.type == column.type or (
            not values_may_change(source, replace(column, nullable=True))
            and duckdb_type(source.type) == duckdb_type(column.type)
        ):
            return quote(source.name)
        return build_conversion_sql(source, column, self._zone, self._today)

    def _default_value(self, column: Column) -> Any:
        if column.default is None:
            return None if column.nullable else implicit_default(column)
        if column.default_is_expr:
            return self._current_timestamp(column) if is_current_timestamp(column.default) else None
        token = tokenize(column.default.lstrip("-"))[0]
        value = -token.value if column.default.startswith("-") else token.value
        convert = converter(column, strict=True, zone=self._run.zone, dates=ANY_DATE)
        return convert(value, 1, self._run.ctx.warn)

    def _current_timestamp(self, column: Column) -> Any:
        """Return the statement's time as `column` stores it. The fraction is truncated, not rounded."""
        unit = 10 ** (6 - (column.type.scale or 0))
        now = self._now.replace(microsecond=self._now.microsecond // unit * unit)
        return converter(column, strict=True, zone=self._run.zone)(now, 1, self._run.ctx.warn)

    def build_copy_statement(self, new: Table) -> str:
        """Return the applier's statement that fills `new`."""
        hidden = collation_key_columns(new)
        columns = [quote(c.name) for c in new.columns]
        names = columns + [quote(COLLATION_KEY_PREFIX + c.name) for c in hidden]
        items = columns + [key_expression(new, c, quote(c.name)) for c in hidden]
        return (
            f"INSERT INTO vol.main.{new.physical_name} ({', '.join(names)}) "
            f"SELECT {', '.join(items)} FROM ({self.build_select()})"
        )


def format_literal(value: Any, kind: str) -> str:
    """Format `value` as a DuckDB literal of type `kind`."""
    if value is None:
        return f"CAST(NULL AS {kind})"
    if isinstance(value, bytes):
        return f"unhex('{value.hex()}')"
    if kind == "BIGNUM":
        return f"CAST('{to_bignum(value)}' AS BIGNUM)"
    if kind == "INTERVAL":
        return f"to_microseconds({value // dt.timedelta(microseconds=1)})"
    text = (
        repr(value)
        if isinstance(value, float)
        else encode_zero_date(value)
        if isinstance(value, ZeroDate)
        else str(value)
    )
    return f"CAST('{text.replace(chr(39), chr(39) * 2)}' AS {kind})"
