"""Collects the parameters of one statement's DuckDB SQL, and the assumptions that the SQL rests on."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_values import Now, SessionSource, warning_token
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.parameters import MISSING_UNITS, ConvertedParam, ParamSource, UnitValues
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.type_rules import types

#: A parameter, or else a mark that leaves no SQL (see `facts`).
_PLACEHOLDER = re.compile("\x01(?:(\\d+|[WDS])|T[\\d ]*)\x01")

#: The parameter sources behind the placeholders in `WARN`, `TODAY` and `SESSION`.
_MARKERS: dict[str, ParamSource] = {"W": warning_token, "D": Now(0, False), "S": warning_token}


@dataclass
class Builder:
    """The state of lowering one statement."""

    settings: SessionSettings
    services: InstanceServices
    #: Allow fast forms that may need a retry: 64-bit products in sums, and bytewise string comparison.
    optimistic: bool = False
    #: The source of each bound parameter.
    sources: list[ParamSource] = field(default_factory=list)
    #: Some decimal arithmetic uses fewer digits than its type and may overflow.
    narrowed: bool = False
    #: The columns that the SQL assumes to have letters of one case.
    assumed: set[SingleCase] = field(default_factory=set)
    #: While a window's ORDER BY is lowered, the expressions that identify its rows.
    row_identity: list[str] | None = None
    #: The 0-based number of the current row, which selects the value of RAND(seed). If the clause has none, the
    #: expressions that identify the row.
    row_number: str | list[str] = "row_number() OVER () - 1"
    #: The type of each literal that differs between the units of a sample, by its index.
    repeated_types: dict[int, types.SqlType] = field(default_factory=dict)
    #: The SQL computes only those units of a repetition that the sample has.
    lacks_units: bool = False

    def __post_init__(self) -> None:
        self._aliases = itertools.count(1)
        #: The index of each source in `sources`.
        self._numbers: dict[ParamSource, int] = {}

    def alias(self, prefix: str = "r") -> str:
        return f"{prefix}{next(self._aliases)}"

    @contextmanager
    def numbering_rows(self, number: str | list[str]) -> Iterator[None]:
        outer, self.row_number = self.row_number, number
        try:
            yield
        finally:
            self.row_number = outer

    def param(self, source: ParamSource) -> str:
        """Register a bound value and return its placeholder."""
        number = None if callable(source) else self._numbers.get(source)
        if number is None:
            number = len(self.sources)
            self.sources.append(source)
            if not callable(source):
                self._numbers[source] = number
        return f"\x01{number}\x01"

    def replace_literals(self, sql: str, repetition: Repetition, form: int, name: str) -> tuple[str, list[str]]:
        """Replace the literals of a form with `name`, formatted with a number from 1. Also return the list of each."""
        numbers: dict[UnitValues, int] = {}

        def rename(match: re.Match[str]) -> str:
            source = self.sources[int(match[1])] if match[1] and match[1].isdigit() else None
            if isinstance(source, int | ConvertedParam) and _get_index(source) in repetition.forms[form]:
                is_integer = isinstance(source, int) and self.repeated_types[source].kind == "int"
                source = UnitValues(repetition, form, source, is_integer)
            return (
                name.format(numbers.setdefault(source, len(numbers) + 1))
                if isinstance(source, UnitValues)
                else match[0]
            )

        sql = _PLACEHOLDER.sub(rename, sql)
        return sql, [f"CAST({self.param(one)} AS {'BIGINT' if one.is_integer else 'VARCHAR'}[])" for one in numbers]

    def bind_session_value(self, source: SessionSource, t: types.SqlType) -> str:
        """Return the SQL of the value that `source` reads in each execution."""
        return f"CAST({self.param(source)} AS {types.duckdb_type(t)})"

    def sum_argument(self, n: TypedSql) -> str:
        """Return the SQL of `n` as the argument of a sum, in 64-bit arithmetic if the lowering is optimistic."""
        if not (self.optimistic and n.narrow_sql):
            return n.sql
        self.narrowed = True
        return n.narrow_sql

    def comparison_operand(self, e: TypedSql) -> TypedSql:
        """Return the result of a scalar subquery that is only compared, as a 38-digit DECIMAL if optimistic."""
        if not (self.optimistic and e.fitted_sql):
            return e
        self.narrowed = True
        return replace(e, sql=e.fitted_sql, type=types.decimal(types.MAX_DIGITS, e.type.scale), fitted_sql="")

    def assume(self, *one_case: SingleCase | None) -> None:
        """Record that the query compares these single-case columns bytewise."""
        self.assumed.update(case for case in one_case if case is not None)

    def finish(self, sql: str) -> tuple[str, list[ParamSource]]:
        """Replace the placeholders with $1..$n in order of appearance. Return the SQL and the sources in that order."""
        order: dict[str, str] = {}

        def number(match: re.Match[str]) -> str:
            return order.setdefault(match[1], f"${len(order) + 1}") if match[1] else ""

        text = _PLACEHOLDER.sub(number, sql)
        sources = [_MARKERS[n] if n in _MARKERS else self.sources[int(n)] for n in order]
        has_sample_literal = self.repeated_types and any(_get_index(one) in self.repeated_types for one in sources)
        return text, [MISSING_UNITS] if self.lacks_units or has_sample_literal else sources


def _get_index(source: ParamSource) -> int | None:
    """Return the index of the literal that a source reads, if it reads one."""
    return source if isinstance(source, int) else source.index if isinstance(source, ConvertedParam) else None
