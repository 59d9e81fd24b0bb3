"""The row form of an expression (see `BoundExpr.row_form`), in which every conversion is explicit.

Nodes are compared by identity. A node that occurs twice in a tree stands for the same value. Nodes never change, but
their classes are not frozen, because a frozen dataclass is much slower to create.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.stored_programs import Routine
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.core.programs.operands import AggregateFunction, ComparisonOperator, Ranking, TextMode
from aurora_mysql.core.programs.searches import Terms
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules.types import SqlType

if TYPE_CHECKING:
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.sql.context.services import InstanceServices

#: The position of a derived table's hidden column that numbers its rows.
ROW_NUMBER = -1


class Run(NamedTuple):
    """One execution of a statement. A plain read outside a transaction may have no `tx`."""

    ctx: SessionContext
    tx: Transaction | None
    params: Sequence[Value]
    #: Returns the next input rows of a stateful query.
    read_batch: Callable[[], Any] | None = None
    #: Inserts a row of a stateful query, before that query computes the next one.
    write_row: Callable[[tuple[Value, ...]], Awaitable[None]] | None = None


@dataclass(frozen=True, slots=True)
class PythonFunction:
    """What the row executor asks Python for. `call` takes a `Run` and the arguments, and is awaited if `may_wait`."""

    call: Callable[..., Any]
    may_wait: bool = False
    #: A call may take long, so it runs in a thread.
    is_slow: bool = False
    #: A call runs statements in the transaction.
    runs_query: bool = False
    #: A call is quick and doesn't use its `Run`, so the core may make it.
    is_pure: bool = False
    #: A call returns the rows of a table of information_schema that describes the catalog.
    reads_catalog: bool = False
    #: The core may call this stored function itself.
    stored: FunctionSite | None = None


@dataclass(frozen=True, slots=True, eq=False)
class FunctionSite:
    """A call of a stored function.

    Attributes:
        documents: says which arguments are JSON.
        tables: those of the statement. The list is complete once the statement is bound.
        is_pure: the function has no effects, so it may be called any number of times.
        changes_state: it may write rows or assign user variables, so the number of its calls decides what is stored.
    """

    routine: Routine
    documents: tuple[bool, ...]
    tables: Sequence[Table]
    is_pure: bool
    services: InstanceServices
    changes_state: bool

    @property
    def busy_tables(self) -> list[tuple[str, str]]:
        return [(table.database, table.name) for table in self.tables]

    @property
    def name(self) -> str:
        """Identifies the site's link among those of its statement."""
        return ascii((self.routine.database, self.routine.name, self.documents, [table.id for table in self.tables]))


class RestartInDuckDB(Exception):
    """A `PythonFunction` has met a value with which only DuckDB can run the statement."""


@dataclass(slots=True, eq=False)
class Source:
    """Something that a FROM clause reads. Its subclasses are here and in `query_tree`."""

    alias: str


class IndexHints(NamedTuple):
    """Says what a table's indexes may be used for. The purposes are JOIN (any search), ORDER BY, GROUP BY and MERGE."""

    #: Pairs of an index's lower-case name and a purpose.
    excluded: frozenset[tuple[str, str]] = frozenset()
    #: The purposes for which an index must be used if that is possible.
    forced: frozenset[str] = frozenset()

    def allows(self, index_name: str, purpose: str) -> bool:
        return (index_name.lower(), purpose) not in self.excluded


NO_HINTS = IndexHints()


@dataclass(slots=True, eq=False)
class TableSource(Source):
    table: Table
    hints: IndexHints = NO_HINTS
    #: A locking query takes no locks on these rows, and reads them from the transaction's read view.
    reads_view: bool = False


@dataclass(slots=True, eq=False)
class Query:
    """The base class of the queries in `query_tree`."""


@dataclass(slots=True, eq=False)
class Expr:
    type: SqlType
    operands: tuple[Expr, ...] = ()


@dataclass(slots=True, eq=False, kw_only=True)
class Unsupported(Expr):
    """Only DuckDB can compute the expression, as a part of the whole query."""


@dataclass(slots=True, eq=False, kw_only=True)
class Constant(Expr):
    value: Value
    #: The value is the bytes of a placeholder. As a number they are read like text, unlike a hexadecimal literal.
    is_bound: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class Parameter(Expr):
    """A literal of the statement, which may differ in each execution."""

    index: int


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedParameter(Expr):
    """A literal of a `Repetition`, which differs in each of its units."""

    index: int


@dataclass(slots=True, eq=False, kw_only=True)
class ColumnRef(Expr):
    """A column as it is stored, so a TIMESTAMP is in UTC."""

    source: Source
    position: int


@dataclass(slots=True, eq=False)
class Relabel(Expr):
    """The operand's value under another type."""


@dataclass(slots=True, eq=False)
class DateString(Relabel):
    """A string from date arithmetic, which as a number is the digits of the date."""


@dataclass(slots=True, eq=False, kw_only=True)
class BranchValue(Relabel):
    """A DECIMAL with the texts of `BranchText`. A conversion to a string takes one of them instead of the operand."""

    shown: Expr | None
    stored: Expr


@dataclass(slots=True, eq=False, kw_only=True)
class Call(Expr):
    """A function of the row executor. `fallback` computes it for unusual arguments; without one, DuckDB takes over."""

    opcode: Opcode
    fallback: PythonFunction | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class Cast(Call):
    """A conversion. That of a literal happens once, before any row is read."""


@dataclass(slots=True, eq=False, kw_only=True)
class LocalTime(Call):
    """A TIMESTAMP in the session's time zone."""


@dataclass(slots=True, eq=False, kw_only=True)
class PrefixMatch(Call):
    """LIKE with a pattern whose start an index in `collation` can find."""

    collation: str | None


@dataclass(slots=True, eq=False, kw_only=True)
class PythonCall(Expr):
    """A call that `is_stateful` has an effect on later rows, or depends on that of earlier ones."""

    function: PythonFunction
    is_volatile: bool = False
    is_stateful: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class RoundedVariable(Call):
    """A user variable that was an integer when the statement began, and may have gained a fraction."""


@dataclass(slots=True, eq=False)
class CurrentTime(Expr):
    """The statement's start time in UTC, with the fractional digits of its type."""


@dataclass(slots=True, eq=False)
class Random(Expr):
    """RAND() without a seed."""


@dataclass(slots=True, eq=False, kw_only=True)
class CollationKey(Expr):
    """A value that is equal for equal strings, and with `is_sorted` also sorts like them."""

    collation: str
    is_sorted: bool


@dataclass(slots=True, eq=False, kw_only=True)
class Comparison(Expr):
    """Compares two numbers, two dates, two times or two strings. Only character strings have a `collation`."""

    operator: ComparisonOperator
    collation: str | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class InList(Expr):
    """Tests whether the first operand equals one of the others, or one of the list in the parameter `list_index`."""

    collation: str | None = None
    list_index: int | None = None
    #: Set if the items are the forms of any number of units.
    repetition: Repetition | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedOr(Expr):
    """An `Or` whose conditions are the forms of any number of units."""

    repetition: Repetition


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedCase(Expr):
    """A `Case` whose branches are the forms of any number of units."""

    repetition: Repetition


@dataclass(slots=True, eq=False)
class And(Expr):
    """Evaluates its conditions in order, up to the first false one."""


@dataclass(slots=True, eq=False)
class Or(Expr):
    """Evaluates its conditions in order, up to the first true one."""


@dataclass(slots=True, eq=False)
class Case(Expr):
    """Has pairs of a condition and a result, and then the default."""


@dataclass(slots=True, eq=False)
class Coalesce(Expr):
    """Evaluates its operands in order, up to the first that is not NULL."""


@dataclass(slots=True, eq=False)
class Let(Expr):
    """Evaluates all operands but the last once, for their occurrences in the last one, which is the result."""


@dataclass(slots=True, eq=False, kw_only=True)
class Subquery(Expr):
    query: Query


@dataclass(slots=True, eq=False, kw_only=True)
class Exists(Subquery):
    """Tests whether the query has a row."""


@dataclass(slots=True, eq=False, kw_only=True)
class Scalar(Subquery):
    """The first column of the query's only row, or NULL. Several rows are an error."""


@dataclass(slots=True, eq=False, kw_only=True)
class InQuery(Expr):
    """IN with a subquery. The operands are its result, and a cheaper test that is false where that result is NULL.

    An index on `subject` can be searched for the first column of `values`.
    """

    subject: Expr
    values: Query
    collation: str | None


@dataclass(slots=True, eq=False, kw_only=True)
class TextSearch(Expr):
    """Prepares the search of a full-text index for its operand. `refusal` raises the error of an invalid one."""

    table: Table
    index: Index
    mode: TextMode
    refusal: PythonFunction


@dataclass(slots=True, eq=False)
class Relevance(Expr):
    """Ranks a row. Its operands are a `TextSearch` and the indexed columns."""


class IndexLookup(NamedTuple):
    """A search for `value` in an inverted index of the table that has `column`."""

    column: Expr
    inverted: Index
    terms: Terms
    value: Expr


@dataclass(slots=True, eq=False, kw_only=True)
class Indexable(Expr):
    """The value of its operand, which is 0 or NULL for the rows that one of `lookups` doesn't find."""

    lookups: tuple[IndexLookup, ...]


class OrderTerm(NamedTuple):
    """A value by which rows are sorted or grouped, and the key that stands for it in comparisons."""

    value: Expr
    key: Expr
    descends: bool = False


@dataclass(slots=True, eq=False)
class Block:
    """Identifies the SELECT whose groups or windows compute a value."""


@dataclass(slots=True, eq=False, kw_only=True)
class Aggregate(Expr):
    """Aggregates its operand."""

    block: Block
    function: AggregateFunction
    distinct: tuple[Expr, ...] = ()
    order: tuple[OrderTerm, ...] = ()


@dataclass(slots=True, eq=False, kw_only=True)
class RollupKey(Expr):
    """The value of a key of WITH ROLLUP. With `is_flag`, 1 in the rows that total over this key, else 0."""

    block: Block
    number: int
    is_flag: bool = False


#: A number counts rows, and an expression is the sort value at which a RANGE ends.
FrameBound = Literal["Unbounded", "Peers"] | int | Expr
WindowName = Ranking | Literal["ntile", "lag", "lead", "nth_value", "last_value", "aggregate"]


@dataclass(slots=True, eq=False, kw_only=True)
class WindowCall(Expr):
    """A window function with its operands, or else an `aggregate` over the frame."""

    block: Block
    function: WindowName
    partition: tuple[Expr, ...]
    order: tuple[OrderTerm, ...]
    frame: tuple[FrameBound, FrameBound]
    aggregate: Aggregate | None = field(default=None)
