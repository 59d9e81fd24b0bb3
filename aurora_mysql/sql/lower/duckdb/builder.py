"""State collected while one statement is translated: bound parameters, tables and system tables."""

from __future__ import annotations

import itertools
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bound_tree.tree import Expr, TableSource
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.parameters import Now, ParamSource, SessionSource, warning_token
from aurora_mysql.sql.lower.duckdb.scope import ResolvedNames
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types

_PLACEHOLDER = re.compile("\x01(\\d+|[WDS])\x01")

#: The parameter sources behind the placeholders in `expression.WARN`, `expression.TODAY` and `expression.SESSION`.
_MARKERS: dict[str, ParamSource] = {"W": warning_token, "D": Now(0, False), "S": warning_token}


def date_rules(builder: Builder) -> DateRules:
    return builder.plan_ctx.settings.date_rules


def zero_date_level(rules: DateRules) -> int:
    """Return the `SqlType.zero` level of a value that is converted under `rules`."""
    return 2 if rules.partial or rules.invalid else 1 if rules.zero else 0


def subtracts_signed(plan_ctx: PlanContext) -> bool:
    """Return True if subtraction gives a signed result even for unsigned operands."""
    return SqlMode.NO_UNSIGNED_SUBTRACTION in plan_ctx.settings.sql_mode


#: Returns the name of a database or table for one execution, given its parameters.
NameSource = Callable[[SessionContext, Sequence[Value]], Value]


@dataclass(slots=True)
class SystemTableUse:
    """A system table whose rows come from Python. It is registered as the Arrow table `name` at run time."""

    name: str
    relation: Any
    #: The table's alias in the SQL, if its rows can be generated for one database or table.
    sql_alias: str = ""
    #: The names that the query requires, by the field of `ObjectFilter`.
    names: dict[str, NameSource] = field(default_factory=dict)


@dataclass(slots=True)
class SessionCall:
    """A function call that may block, such as GET_LOCK(), and therefore runs before the query.

    `run(engine, ctx, arguments)` is awaited and its result is stored in the session's `call_results` under `number`.
    For DuckDB, each argument is a separate query: (SQL text, parameter sources). `bound` has their trees.
    """

    number: int
    run: Callable[[Engine, SessionContext, list[Any]], Awaitable[Any]]
    arguments: list[tuple[str, list[ParamSource]]]
    bound: tuple[Expr, ...] | None = None

    def read_result(self, ctx: SessionContext, _: object) -> Any:
        return ctx.call_results.get(self.number)


class RowCall(Protocol):
    """A call site that the event loop evaluates while a query runs: a stored function, or one such as GET_LOCK()."""

    @property
    def per_row(self) -> bool:
        """True if the call is evaluated for every row, even for arguments seen before."""
        ...

    async def evaluate(
        self,
        arguments: Sequence[Value],
        services: InstanceServices,
        ctx: SessionContext,
        tx: Transaction,
        busy: Sequence[tuple[str, str]],
        /,
    ) -> Value:
        """Run the function, which may not write the tables `busy`."""
        ...


@dataclass
class Builder:
    """The translation state of one statement."""

    plan_ctx: PlanContext
    #: If set, records what each name resolves to.
    found_names: ResolvedNames | None = None
    #: The source of each bound parameter.
    sources: list[ParamSource] = field(default_factory=list)
    #: The user tables that the statement reads.
    tables: list[Table] = field(default_factory=list)
    #: Each occurrence of one of them.
    table_sources: list[TableSource] = field(default_factory=list)
    #: The system tables that the statement reads.
    relations: list[SystemTableUse] = field(default_factory=list)
    #: False if the plan is valid for this execution only.
    cacheable: bool = True
    #: While above zero, literals are written into the SQL and pinned in the plan instead of being bound.
    pinning: int = 0
    #: The durations of SLEEP() calls in seconds, which are awaited before the query runs.
    sleeps: list[float] = field(default_factory=list)
    #: Calls that may block, made in order before the query runs.
    calls: list[SessionCall] = field(default_factory=list)
    #: The calls of stored functions.
    stored_calls: list[RowCall] = field(default_factory=list)
    #: The statement has a recursive CTE.
    recursive: bool = False
    #: Allow fast forms that may need a retry: 64-bit products in sums, and bytewise string comparison.
    optimistic: bool = False
    #: Only the bound tree is used, so no result column needs the value of a literal.
    is_for_rows_only: bool = False
    #: The statement runs `calls` before any of its programs, which may therefore read the results.
    runs_calls_first: bool = False
    #: Some decimal arithmetic uses fewer digits than its type and may overflow.
    narrowed: bool = False
    #: The statement has a set operation.
    has_set_operation: bool = False
    #: The columns that the SQL assumes to have letters of one case.
    assumed: set[SingleCase] = field(default_factory=set)
    #: While a window's ORDER BY is translated, the expressions that identify its rows.
    row_identity: list[str] | None = None
    #: The condition of WHERE, ON or HAVING is being translated.
    is_in_condition: bool = False
    #: An outer join, a total or an aggregate without rows may give NULL for a NOT NULL column.
    has_null_rows: bool = False
    #: The SQL of the referenced columns and variables that may hold strings of any length.
    long_strings: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self._aliases = itertools.count(1)
        #: The index of each source in `sources`.
        self._numbers: dict[ParamSource, int] = {}

    def alias(self, prefix: str = "r") -> str:
        return f"{prefix}{next(self._aliases)}"

    def param(self, source: ParamSource) -> str:
        """Register a bound value and return its placeholder."""
        number = None if callable(source) else self._numbers.get(source)
        if number is None:
            number = len(self.sources)
            self.sources.append(source)
            if not callable(source):
                self._numbers[source] = number
        return f"\x01{number}\x01"

    def bind_session_value(self, source: SessionSource, t: types.SqlType, *, is_long: bool = False) -> TypedSql:
        """Return the value that `source` reads in each execution. It `is_long` if it may be a string of any length."""
        placeholder = self.param(source)
        if is_long:
            self.long_strings.add(placeholder)
        e = TypedSql(f"CAST({placeholder} AS {types.duckdb_type(t)})", t)
        e.read_value = source
        return e

    def may_be_long(self, sql: str) -> bool:
        """Return True if `sql` references a string that may be as long as max_allowed_packet."""
        return any(mention in sql for mention in self.long_strings)

    def use(self, table: Table) -> None:
        if all(t.id != table.id for t in self.tables):
            self.tables.append(table)

    def sum_argument(self, n: TypedSql) -> str:
        """Return the SQL of `n` as the argument of a sum, in 64-bit arithmetic if the translation is optimistic."""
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

    def pin_literals(self, node: exp.Expression) -> None:
        self.plan_ctx.pin_literals(node)

    def finish(self, sql: str) -> tuple[str, list[ParamSource]]:
        """Replace the placeholders with $1..$n in order of appearance. Return the SQL and the sources in that order."""
        order: dict[str, str] = {}

        def number(match: re.Match[str]) -> str:
            name = match.group(1)
            placeholder = order.get(name)
            if placeholder is None:
                placeholder = order[name] = f"${len(order) + 1}"
            return placeholder

        text = _PLACEHOLDER.sub(number, sql)
        return text, [_MARKERS[n] if n in _MARKERS else self.sources[int(n)] for n in order]
