"""Converts batches of old rows to an altered definition, with MySQL's errors and warnings."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

import duckdb
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.column_conversion import conversion_source, make_column_converter
from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import HIDDEN_KEY, Column, ColumnType
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES, INTEGER_BITS
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.implicit_default import implicit_default, replace_null
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate
from aurora_mysql.engine.auto_increment import AUTO_INCREMENT_LIMIT, max_auto_increment
from aurora_mysql.engine.columnstore.arrow_slots import register_table
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_range, arrow_type
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.statement_values import statement_time
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp, referenced_columns, unquote_keywords
from aurora_mysql.sql.parse.tokens.lexer import tokenize
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.foreign_keys import list_referencing_keys
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows.batches import build_batch, run_on_column_store, to_rows
from aurora_mysql.sql.statements.ddl.rows.classification import (
    list_computed_defaults,
    values_may_change,
    would_mysql_copy,
)
from aurora_mysql.sql.statements.ddl.rows.evaluation import evaluate
from aurora_mysql.util.gil import yield_gil

_MAX_NULL_WARNINGS = 1024
_VALUES_PER_YIELD = 256
_PLAIN_STRINGS = ("char", "varchar", "tinytext", "text", "mediumtext", "longtext")
_VALUES = "aurora_altered_values"


class RowConverter:
    """Takes the batches of one table in order.

    Attributes:
        rows: the number of converted rows.
        highest: the largest AUTO_INCREMENT value among them, or else the largest hidden key.
    """

    def __init__(self, run: DdlRun, altered: AlteredTable, *, renumbers_keys: bool = True) -> None:
        """With `renumbers_keys`, hidden keys start again at 1, which also repairs duplicate ones."""
        self._run, self._altered, self._renumbers_keys = run, altered, renumbers_keys
        old = altered.old
        self._now = statement_time(run.ctx)
        self._first_id = self._compute_first_id()
        self._constants: dict[str, StorageValue] = {}
        self.rows = self.highest = 0
        keys = [fk.columns for fk in old.foreign_keys if fk.name in {kept.name for kept in altered.table.foreign_keys}]
        keys += [fk.ref_columns for _, fk in list_referencing_keys(old, run.catalog)]
        #: These columns are converted strictly in every mode, because a cut value would break its foreign key.
        self._linked = {name.lower() for key in keys for name in key if run.foreign_key_checks}

    async def convert(self, batch: pa.Table) -> pa.Table:
        """Return the batch in the new columns."""
        new = self._altered.table
        converted = await run_on_column_store(self._run, partial(self._convert_columns, batch))
        if computations := _list_computations(self._altered):
            rows = await asyncio.to_thread(to_rows, new, converted)
            for position, expression in computations:
                values = await evaluate(self._run, new, rows, [expression], [new.columns[position]])
                await asyncio.to_thread(self._store_values, position, values, rows)
            converted = await asyncio.to_thread(build_batch, new, rows)
        self.rows += batch.num_rows
        if (counted := new.auto_increment_column or new.column(HIDDEN_KEY)) is not None:
            self.highest = max(self.highest, round(pc.max(converted.column(counted.name)).as_py() or 0))
        return converted

    async def convert_again(self, batch: pa.Table) -> pa.Table:
        """Return rows that were converted before, without counting them or repeating their warnings."""
        rows, warnings = self.rows, self._run.ctx.warnings
        warning_count = len(warnings)
        converted = await self.convert(batch)
        self.rows = rows
        del warnings[warning_count:]
        return converted

    def compute_counter(self, highest: int) -> int:
        """Return the altered table's next AUTO_INCREMENT value or hidden key. `highest` is the largest stored one."""
        altered = self._altered
        if altered.table.auto_increment_column is not None:
            highest = 0 if altered.old.has_sequence else highest  # the check before the first insert finds it again
            return min(max(highest + 1, self._compute_first_id()), AUTO_INCREMENT_LIMIT)
        return highest + 1 if HIDDEN_KEY in altered.table.position else altered.auto_increment or 1

    def _compute_first_id(self) -> int:
        """Return the first value that the altered table generates, given the old table's current counter."""
        altered = self._altered
        if altered.auto_increment is not None:
            return min(max(altered.auto_increment, 1), AUTO_INCREMENT_LIMIT)
        column = altered.old.auto_increment_column
        is_kept = column is not None and column.name in altered.origin.values()
        return self._run.engine.auto_increment.peek(altered.old) if is_kept else 1

    def _convert_columns(self, batch: pa.Table, cursor: duckdb.DuckDBPyConnection) -> pa.Table:
        columns = self._altered.table.columns
        if batch.num_rows:
            self.refuse_implicit_defaults()
        return pa.table([self._convert_column(c, batch, cursor) for c in columns], names=[c.name for c in columns])

    def _convert_column(self, column: Column, batch: pa.Table, cursor: duckdb.DuckDBPyConnection) -> pa.Array:
        source, kind = self._altered.find_origin(column.name), arrow_type(column.type)
        count = batch.num_rows
        if column.generated is not None:
            return pa.nulls(count, kind)
        if column.name == HIDDEN_KEY and (source is None or self._renumbers_keys):
            return arrow_range(count, self.rows + 1).cast(kind)
        if source is None and column.auto_increment:
            first = self._first_id + self.rows
            if count and first + count - 1 > max_auto_increment(column):
                raise mysql_error(ER.AUTOINC_READ_FAILED)
            return pa.array(range(first, first + count), pa.uint64()).cast(kind, safe=False)
        if source is None:
            return pa.repeat(arrow_array([self.get_added_value(column)], kind)[0], count)
        array = batch.column(self._altered.old.position[source.name.lower()])
        array = array.chunk(0) if array.num_chunks == 1 else array.combine_chunks()  # which copies even one chunk
        replaces_nulls = bool(array.null_count) and not column.nullable and not column.auto_increment
        if replaces_nulls and not self._turns_null_to_now(column):
            self._refuse_nulls(array, column)
        if _keeps_values(array, source, column):
            array = array.cast(kind)
        else:
            array = arrow_array(self._convert_values(array, source, column, cursor), kind)
        if replaces_nulls:
            value = self._get_timestamp(column) if self._turns_null_to_now(column) else replace_null(column)
            array = array.fill_null(arrow_array([value], kind)[0])
        if column.auto_increment and not source.auto_increment:
            first, keeps_zero = max(self._first_id, self.highest + 1), not self._run.ctx.settings.zero_generates_id
            array = pa.array(_fill_auto_increment(column, array.to_pylist(), first, keeps_zero=keeps_zero), kind)
        return array

    def _convert_values(
        self, array: pa.Array, source: Column, column: Column, cursor: duckdb.DuckDBPyConnection
    ) -> list[StorageValue]:
        run, name = self._run, quote(source.name)
        text_sql, text_type = conversion_source(source, column.type)
        stored = f'SELECT CAST(v AS {duckdb_type(source.type)}) AS {name}, n AS "row " FROM {_VALUES}'
        with register_table(cursor, _VALUES, pa.table({"v": array, "n": arrow_range(len(array))})):
            texts = cursor.sql(f'SELECT {text_sql} FROM ({stored}) ORDER BY "row "').to_arrow_table().column(0)
        today = self._now.astimezone(run.zone).date()
        strict = run.strict or source.name.lower() in self._linked
        convert = make_column_converter(
            text_type, column, run.ctx.settings.time_zone, strict=strict, today=today, dates=run.dates
        )
        values = []
        for number, text in enumerate(texts.to_pylist(), self.rows + 1):
            values.append(None if text is None else convert(text, number, run.ctx.warn))
            if not number % _VALUES_PER_YIELD:
                yield_gil()
        return values

    def _turns_null_to_now(self, column: Column) -> bool:
        """Return True if NULL becomes the current time in the newly NOT NULL `column`, as when MySQL copies rows."""
        if column.type.name != "timestamp" or column.name in self._altered.table.key_columns:
            return False
        return self._altered.requests_copy or would_mysql_copy(self._run, self._altered)

    def _refuse_nulls(self, array: pa.Array, column: Column) -> None:
        """Raise 1138 for the NULLs of a column that becomes NOT NULL. Without strict mode, warn instead."""
        if self._run.strict or column.type.name in GEOMETRY_TYPES:
            raise mysql_error(ER.INVALID_USE_OF_NULL)
        for position in pc.indices_nonzero(array.is_null())[:_MAX_NULL_WARNINGS].to_pylist():
            self._run.warn(ER.WARN_DATA_TRUNCATED, column.name, self.rows + position + 1)

    def refuse_implicit_defaults(self) -> None:
        """Raise 1292 if existing rows would get a zero date that sql_mode forbids, and 1138 if they need a geometry."""
        for source, column in self._altered.pair_columns():
            if source is not None or column.generated is not None or column.nullable or column.default is not None:
                continue
            if column.type.name in GEOMETRY_TYPES:
                raise mysql_error(ER.INVALID_USE_OF_NULL)
            # MySQL fills a new TIMESTAMP with zeros in every mode.
            is_checked = column.type.name in ("date", "datetime") and self._run.strict
            zero = implicit_default(column) if is_checked else None
            if isinstance(zero, ZeroDate) and not self._run.dates.allow(zero):
                text = f"Incorrect {column.type.name} value: '{zero}' for column '{column.name}' at row 1"
                raise MySQLError(ER.TRUNCATED_WRONG_VALUE, "22007", text)

    def measure_growth_bytes(self) -> int:
        """Return how much a row can grow through the constants of added columns and the padding of BINARY."""
        growth_bytes = 0
        for source, column in self._altered.pair_columns():
            if source is not None:
                growth_bytes += (column.type.length or 1) if column.type.name == "binary" else 0
            elif column.generated is None and column.name != HIDDEN_KEY:
                growth_bytes += arrow_array([self.get_added_value(column)], arrow_type(column.type)).nbytes
        return growth_bytes

    def get_added_value(self, column: Column) -> StorageValue:
        """Return the value that all rows have in an added column, or None if an expression computes it."""
        if column.name not in self._constants:
            self._constants[column.name] = self._compute_default(column)
        return self._constants[column.name]

    def _compute_default(self, column: Column) -> StorageValue:
        if column.default is None:
            return None if column.nullable else implicit_default(column)
        if column.default_is_expr:
            return self._get_timestamp(column) if is_current_timestamp(column.default) else None
        token = tokenize(column.default.lstrip("-"))[0]
        value = -token.value if column.default.startswith("-") else token.value
        return converter(column, strict=True, zone=self._run.zone, dates=ANY_DATE)(value, 1, self._run.ctx.warn)

    def _get_timestamp(self, column: Column) -> StorageValue:
        """Return the statement's time as `column` stores it. The fraction is truncated, not rounded."""
        unit = 10 ** (6 - (column.type.scale or 0))
        now = self._now.replace(microsecond=self._now.microsecond // unit * unit)
        return converter(column, strict=True, zone=self._run.zone)(now, 1, self._run.ctx.warn)

    def _store_values(self, position: int, values: Sequence[Row], rows: list[Row]) -> None:
        """Convert the `values` of an expression, and put them into one column of `rows`."""
        run, column = self._run, self._altered.table.columns[position]
        table_name = "" if column.generated is None else self._altered.table.name
        convert = converter(column, strict=run.strict, zone=run.zone, table=table_name, dates=run.dates)
        for at, (row, (value,)) in enumerate(zip(rows, values, strict=True)):
            stored = self._replace_null(column) if value is None else convert(value, self.rows + at + 1, run.ctx.warn)
            rows[at] = (*row[:position], stored, *row[position + 1 :])

    def _replace_null(self, column: Column) -> StorageValue:
        """Return the value to store when the expression of `column` gives NULL. Raises 1048."""
        if column.nullable:
            return None
        if self._run.strict or column.generated is not None or column.type.name in GEOMETRY_TYPES:
            raise mysql_error(ER.BAD_NULL_ERROR, column.name)
        self._run.warn(ER.BAD_NULL_ERROR, column.name)
        return implicit_default(column)


def _list_computations(altered: AlteredTable) -> list[tuple[int, str]]:
    """Return the position and expression of each computed default and generated column, in the order of evaluation.

    VIRTUAL and STORED columns are both physically stored, so reads need no special handling.
    """
    table = altered.table
    generated = {at: unquote_keywords(c.generated) for at, c in enumerate(table.columns) if c.generated is not None}
    computations = []
    for position in list_computed_defaults(altered):
        default = table.columns[position].default or "NULL"
        if any(table.position.get(name) in generated for name in referenced_columns(default)):
            computations += [(at, expression) for at, expression in generated.items() if at < position]
        computations.append((position, default))
    return [*computations, *generated.items()]


def _fill_auto_increment(
    column: Column, values: Sequence[float | None], first: int, *, keeps_zero: bool
) -> list[float]:
    """Return `values` with a number for each NULL or 0, as if they were inserted in order.

    For example, 0, 0, 10, NULL, 5 becomes 1, 2, 10, 11, 5. The caller checks the result for duplicates.
    """
    kind, largest = float if column.type.name in ("float", "double") else int, max_auto_increment(column)
    numbered, counter = [], first
    for value in values:
        number = kind(min(counter, largest)) if value is None or (value == 0 and not keeps_zero) else value
        counter = max(counter, round(number) + 1)
        numbered.append(number)
    return numbered


def _keeps_values(array: pa.Array, source: Column, column: Column) -> bool:
    """Return True if all values in `array` fit the new column as they are."""
    old, new = source.type, column.type
    if not values_may_change(source, replace(column, nullable=True)) and duckdb_type(old) == duckdb_type(new):
        return True
    if old.name in INTEGER_BITS and new.name in INTEGER_BITS:
        bounds, size = pc.min_max(array).as_py(), 1 << INTEGER_BITS[new.name]
        lowest = 0 if new.unsigned else -size // 2
        return bool(lowest <= (bounds["min"] or 0) and (bounds["max"] or 0) < lowest + size)
    if old.name == new.name == "decimal" and not is_wide(old) and not is_wide(new):
        before, after = arrow_type(old), arrow_type(new)
        has_digits = after.scale >= before.scale and after.precision - after.scale >= before.precision - before.scale
        return bool(has_digits and new.unsigned <= old.unsigned)
    return old.name in _PLAIN_STRINGS and new.name in _PLAIN_STRINGS and _fits_strings(array, old, new)


def _fits_strings(array: pa.Array, old: ColumnType, new: ColumnType) -> bool:
    if new.charset not in ("utf8mb4", "utf8mb3", "latin1", "ascii"):
        return False
    if new.charset not in ("utf8mb4", old.charset) and not pc.all(pc.string_is_ascii(array), min_count=0).as_py():
        return False
    if new.name == "char" and pc.any(pc.ends_with(array, " "), min_count=0).as_py():
        return False
    if new.name in ("char", "varchar"):
        return bool((pc.max(pc.utf8_length(array)).as_py() or 0) <= (1 if new.length is None else new.length))
    return bool((pc.max(pc.binary_length(array)).as_py() or 0) <= TEXT_BYTES[new.name])
