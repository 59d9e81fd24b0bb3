"""The state of one translation, and the passing of values between DuckDB and the mirror.

A query is translated for each execution, on a worker thread, because its SQL depends on the values of its constants.
"""

from __future__ import annotations

import enum
import itertools
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.postgresql.messages import TEXT
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.statement import Session, Statement
from aurora_mysql.postgresql.translate.values import (
    MAX_DIGITS,
    Digits,
    Value,
    compose,
    format_input,
    parse_text,
    remove_time_zone,
)
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery

CALL_FUNCTION = "pg_call"
#: The message with which generated SQL fails if it leaves out rows for which it may have called nextval().
EARLY_CALLS = "a function with effects in this part of a query that LIMIT or EXISTS ends early"
#: Tests set this variable to check that native functions are only an optimization.
MIRROR_ONLY_VARIABLE = "AURORA_MYSQL_POSTGRESQL_MIRROR_ONLY"
#: Tests set this variable to send the queries of small tables to DuckDB, as if they were large.
DUCKDB_ONLY_VARIABLE = "AURORA_MYSQL_POSTGRESQL_DUCKDB_ONLY"
_UTC_ZONES = ("UTC", "Etc/UTC", "GMT", "Etc/GMT")
_IDS = itertools.count()


class Precision(enum.IntEnum):
    """Sets the assumed size of numerics. If DuckDB overflows, the query is translated again at the next level."""

    #: As WIDE, and the arguments of aggregates fit 64 bits.
    NARROW = 0
    #: Numbers are finite and fit 38 digits, even if their types allow more.
    WIDE = 1
    EXACT = 2


class Call(NamedTuple):
    """A query that has one row for each element of the JSON array $1. `finish` converts the values that it returns."""

    sql: str
    result_format: int
    finish: Callable[[bytes], bytes] | None


class Translation:
    """Collects what the generated SQL refers to: tables, Arrow relations and calls of the mirror."""

    def __init__(self, session: Session, statement: Statement, builtins: Builtins, precision: Precision) -> None:
        self.id = next(_IDS)
        self.ctx, self.mirror = session.ctx, session.mirror
        self.statement, self.builtins, self.precision = statement, builtins, precision
        self.source = statement.source
        self.is_utc = session.settings["TimeZone"] in _UTC_ZONES
        self.uses_duckdb = True
        #: Whether subqueries get the conditions of the CASE, COALESCE, AND or OR around them, which makes them slower.
        self.guards_subqueries = False
        #: Set while the translated rows have calls with effects that no enclosing LIMIT would stop in time.
        self.has_early_calls = False
        self.uses_native_functions = not os.environ.get(MIRROR_ONLY_VARIABLE)
        self.params: Sequence[Value] = ()
        #: For each view's object id, its query and the attribute numbers of that query's columns.
        self.views: Mapping[int, tuple[CompiledQuery, Sequence[int]]] = {}
        self.tables: dict[int, Table] = {}
        self.relations: dict[str, pa.Table] = {}
        self.calls: dict[Call, int] = {}
        #: The error of the last call that failed. DuckDB passes on only its text.
        self.failure: Exception | None = None
        #: DuckDB's threads call the mirror one at a time.
        self.scan_lock = threading.Lock()
        self._constants: dict[Value, Value] = {}
        self._names = itertools.count()

    def make_name(self) -> str:
        return f"r{next(self._names)}"

    def add_relation(self, columns: Sequence[Sequence[str | None]]) -> str:
        """Return the name of a new relation with the text columns c0, c1, ..."""
        name = f"pg_{self.make_name()}"
        self.relations[name] = pa.table({f"c{at}": pa.array(texts, pa.string()) for at, texts in enumerate(columns)})
        return name

    def ask_mirror(self, sql: str) -> list[str | None]:
        """Return the first column of a query."""
        return [row[0] for row in self.mirror.query_blocking(sql).decode_rows()]

    def name_type(self, type_oid: int, typmod: int = -1) -> str:
        if typmod >= 0:
            return str(self.ask_mirror(f"SELECT pg_catalog.format_type({type_oid}, {typmod})")[0])
        return self.builtins.get_type(type_oid).sql

    def fit_digits(self, whole: int, scale: int) -> Digits | None:
        """Return the bounds with which DuckDB can hold such numbers, or None if they have to be carried."""
        if Digits(whole, scale).precision <= MAX_DIGITS:
            return Digits(whole, scale)
        return (
            Digits(MAX_DIGITS - scale, scale) if self.precision < Precision.EXACT and scale < MAX_DIGITS - 8 else None
        )

    def can_run_natively(self, operands: Sequence[Value]) -> bool:
        """Return False if an operation is left to the mirror, whatever the types of its operands."""
        if not self.uses_native_functions or any(operand.is_volatile for operand in operands):
            return False
        return not all(operand.is_constant for operand in operands)

    def make_constant(self, type_oid: int, text: str | None) -> Value:
        """Return the constant that PostgreSQL prints as `text`."""
        cast = "" if type_oid == types.UNKNOWN else f"::{self.name_type(type_oid)}"
        value = compose(type_oid, quote_literal(text), cast)
        return value if type_oid == types.TIMESTAMPTZ else _attach_text(value, text)

    def fold(self, value: Value) -> Value:
        """Compute `value` now if it is a constant."""
        if value.sql or not value.is_constant:
            return value
        if value not in self._constants:
            (text,) = self.ask_mirror(f"SELECT {remove_time_zone(value).parts[0]}")
            self._constants[value] = _attach_text(value, text)
        return self._constants[value]

    def to_duckdb(self, value: Value) -> Value:
        """Return the value with its DuckDB SQL."""
        if not value.needs_mirror:
            return self.fold(value)
        return value.with_sql(parse_text(value, f"decode({self.call_mirror(remove_time_zone(value))})"))

    def to_sql(self, value: Value) -> str:
        return self.to_duckdb(value).sql

    def call_mirror(
        self, value: Value, result_format: int = TEXT, finish: Callable[[bytes], bytes] | None = None
    ) -> str:
        """Return DuckDB SQL for the bytes that the mirror returns for `value`."""
        expression, inputs = self.bind_inputs(value, "input")
        call = Call(f"SELECT {expression} FROM pg_catalog.jsonb_array_elements($1) input", result_format, finish)
        return f"{CALL_FUNCTION}({self.id}, {self.calls.setdefault(call, len(self.calls))}, {inputs})"

    def bind_inputs(self, value: Value, name: str) -> tuple[str, str]:
        """Return the mirror's SQL for `value`, which reads the JSON array `name`, and DuckDB's SQL for that array."""
        inputs: dict[str, int] = {}

        def read_input(operand: Value) -> str:
            text = f"({name}->>{inputs.setdefault(format_input(operand), len(inputs))})"
            if operand.type_oid == types.TIMESTAMPTZ:
                return f"({text}::timestamp AT TIME ZONE 'UTC')"
            return f"({text}::{self.name_type(operand.type_oid)})"

        expression = value.render(read_input)
        return expression, f"CAST(json_array({', '.join(inputs)}) AS VARCHAR)"

    def unify(self, values: Sequence[Value]) -> list[Value]:
        """Return values of one type as DuckDB expressions with one representation."""
        values = [self.to_duckdb(value) for value in values]
        present = [value for value in values if not value.is_null] or values
        common = Value(values[0].type_oid, width=present[0].width if len({v.width for v in present}) == 1 else None)
        bounds = [value.digits for value in present if value.digits]
        if len(bounds) == len(present):
            wholes, scales = zip(*bounds, strict=True)
            is_mixed = len(set(scales)) > 1 or any(value.has_mixed_scales for value in present)
            common = replace(common, digits=self.fit_digits(max(wholes), max(scales)), has_mixed_scales=is_mixed)
        return [convert_representation(value, common) for value in values]


def convert_representation(value: Value, model: Value) -> Value:
    """Return a DuckDB expression in the representation of `model`, which must be able to hold it."""
    return model.with_sql(format_input(value) if model.is_carried else f"CAST({value.sql} AS {model.duckdb_type})")


def _attach_text(value: Value, text: str | None) -> Value:
    digits = None
    if value.type_oid == types.NUMERIC and (text is None or text[-1].isdigit()):
        whole, _, fraction = (text or "0").lstrip("-").partition(".")
        digits = Digits(len(whole), len(fraction)) if len(whole + fraction) <= MAX_DIGITS else None
    value = Value(value.type_oid, parts=value.parts, text=text, digits=digits)
    return replace(value, sql=parse_text(value, quote_literal(text)))
