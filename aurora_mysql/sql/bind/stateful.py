"""Divides a statement whose rows see each other's effects, such as ``SELECT @n := @n + 1, id FROM t``.

MySQL evaluates such a statement one row at a time and from left to right. Its *stateful* expressions are those that
have an effect or depend on one. An ordinary query computes all other expressions, the *inputs*, and the row executor
computes the stateful ones from that query's rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import unsupported
from aurora_mysql.sql.bind.columns import bind_stored_column
from aurora_mysql.sql.bind.output import bind_item, describe_item, read_columns
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import Invocation
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Constant, Expr, LocalTime, Parameter, SuppliedValue
from aurora_mysql.sql.bound_tree.groups import BlockValue, GroupedColumn
from aurora_mysql.sql.bound_tree.operators import ColumnConversion
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.bound_tree.queries import Select, SeparateQuery
from aurora_mysql.sql.bound_tree.query_base import OutputColumn, Query
from aurora_mysql.sql.bound_tree.relations import ROW_NUMBER, Source
from aurora_mysql.sql.bound_tree.sources import SuppliedSource
from aurora_mysql.sql.functions.lookup import get_properties
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.plan.dependencies import STATE, Dependencies, list_parts
from aurora_mysql.sql.plan.joins import AccessPlanner

#: A key in the meta of a column node: it reads the value that UPDATE has just assigned to the column.
READS_NEW_VALUE = MetaKey[bool]("reads_new_value")
#: A key in the meta of a stored function's call: it is stateful, and so not a part of the ordinary query.
STATEFUL_CALL = MetaKey[bool]("stateful_call")
#: A key in the meta of a user variable: a trigger or INTO may assign it while the statement runs.
STATEFUL_READ = MetaKey[bool]("stateful_read")
#: A key in the meta of ``@v := value``: the query only returns the value, which `AssigningQuery` then assigns.
ASSIGNED_AT_END = MetaKey[bool]("assigned_at_end")
#: A key in the meta of a placeholder node: the `SuppliedValue` that it stands for.
OUTER_VALUE = MetaKey[SuppliedValue]("outer_value")
#: These operators evaluate only some of their operands.
_LAZY_OPERATORS = frozenset(("and", "or", "case"))
#: The nodes of a subquery that read the enclosing query's row, with their bound nodes.
OuterReads = Sequence[tuple[exp.Expression, Expr]]


@dataclass(eq=False)
class StatefulStatement:
    """Describes a stateful statement to the binder, and records the nodes of its outermost block.

    Attributes:
        variables: the user variables that change from row to row.
        has_calls: the statement calls a stored function with effects, which may change the result of any other.
        is_stateful: tests a syntax tree.
        make_loader: returns the function that runs a subquery, with the values of its outer reads as arguments.
        list_text_reads: returns the choices of which an operation needs the text of the branch, and not the number.
        conditions: the stateful conditions, which the planner has removed from the statement.
        values: the stateful values that an UPDATE assigns.
        limits: the LIMIT and OFFSET clauses, if the planner has removed them because they apply later.
        hidden_items: the number of select items that the planner has appended for itself.
        stores_insert_id: LAST_INSERT_ID() changes from row to row.
        feeds_insert: an INSERT writes each row before the next one is computed, if the clauses allow that.
    """

    variables: frozenset[str]
    has_calls: bool
    is_stateful: Callable[[exp.Expression], bool]
    make_loader: Callable[[exp.Expression, OuterReads], PythonFunction]
    list_text_reads: Callable[[Expr], Iterable[Expr]]
    conditions: Sequence[exp.Expression] = ()
    values: list[exp.Expression] = field(default_factory=list)
    limits: Mapping[str, exp.Expression | None] = field(default_factory=dict)
    hidden_items: int = 0
    stores_insert_id: bool = False
    feeds_insert: bool = False

    def __post_init__(self) -> None:
        self.scope: Scope | None = None
        #: The select items that have been bound so far.
        self.items: list[tuple[Expr, OutputColumn]] = []
        #: The row of UPDATE with the assignments so far.
        self.new_row = Source("")
        #: The nodes that DuckDB computes alone for values that the row executor can't handle.
        self.fallbacks: set[Expr] = set()
        #: The bound nodes of the block's syntax nodes and of its subqueries' outer reads, by id().
        self.bound: dict[int, Expr] = {}
        self.outer_reads: set[int] = set()
        #: The block's nodes that may become inputs, for single rows and for groups.
        self._nodes: tuple[set[Expr], set[Expr]] = set(), set()
        #: The result of the division.
        self.inputs = Inputs()
        self.select: Select | None = None
        #: The ordinary query, if the row executor may run it.
        self.input_select: Select | None = None
        self.columns: list[OutputColumn] = []
        self.tables: Sequence[Table] = ()
        #: For a write: MySQL would test its rows in the order in which it changes them.
        self.follows_index = True
        #: The programs can serve later executions: they depend on no variable's type, and keep no subquery's plan.
        self.is_reusable = self.has_calls and not self.variables

    def break_cycles(self) -> None:
        self.scope = None

    def record(self, node: exp.Expression, scope: Scope, e: Expr) -> None:
        """Remember that `node` has been bound to `e`."""
        if id(node) in self.outer_reads or scope is self.scope:
            self.bound[id(node)] = e
        if scope is self.scope:
            if not isinstance(e, LocalTime):  # An operation may read its instant.
                self._nodes[scope.group is not None and not scope.aggregate_depth].add(e)
            if _needs_fallback(e):
                self.fallbacks.add(e)

    def list_outer_reads(self, node: exp.Expression) -> OuterReads:
        return [(part, self.bound[id(part)]) for part in list_nodes(node) if id(part) in self.outer_reads]

    def supply(
        self, node: exp.Expression, query: Query, columns: list[OutputColumn], reads: OuterReads
    ) -> SeparateQuery:
        """Return the rows of `node`, which has the block's subquery `query`, and runs as a statement of its own."""
        self.is_reusable = False
        arguments = tuple(e for _, e in reads)
        source = SuppliedSource("", self.make_loader(node, reads), len(columns), arguments, self.is_stateful(node))
        return SeparateQuery(columns=columns, sources=source, items=read_columns(source, columns), written=query)

    def add_inputs(self, roots: Iterable[Expr], *, is_grouped: bool) -> None:
        """Make inputs of the largest parts of `roots` that are not stateful. With `is_grouped`, of groups."""
        pending: list[Expr | Query] = list(roots)
        seen, dependencies = set[Expr | Query](), Dependencies()
        while pending:
            node = pending.pop()
            if node in seen or node in self.inputs.columns or isinstance(node, Constant | Parameter):
                continue
            e, reads = None, dependencies.find(node)
            if isinstance(node, Expr) and STATE not in reads and not any(one is self.new_row for one, _ in reads):
                e = node if node in self._nodes[is_grouped] else self._try_read_column(node, is_grouped=is_grouped)
            if e is None or not isinstance(node, Expr):
                seen.add(node)
                pending += list_parts(node)
                if isinstance(node, Expr) and any(arg.branch_scale for arg in node.args):
                    for choice in self.list_text_reads(node):
                        self._expose_text(choice, is_grouped=is_grouped)
                        pending.append(choice)
            else:
                column = describe_item("", e, merged=True)
                self.inputs.add(node, bind_item(e, column), column)

    def _expose_text(self, e: Expr, *, is_grouped: bool) -> None:
        """Let the row executor read the text of the branch that `e` chooses. For a column, that is a hidden column.

        `e` stops being an input. The caller then adds its parts, or adds the column after its text, because the
        program reads the inputs only up to the last one on which a number depends. The ordinary query computes the
        parts for all rows, also those of a branch that is not chosen.
        """
        assert e.branch_scale is not None
        if (text := e.branch_scale.text) is None:
            self._nodes[is_grouped].discard(e)
        elif text in self.inputs.columns:
            return
        else:
            value = ColumnConversion(text.type, (e,), operation="for_column", target="string")
            self.inputs.add(text, value, OutputColumn("", text.type))
        self.inputs.columns.pop(e, None)

    def _try_read_column(self, value: Expr, *, is_grouped: bool) -> Expr | None:
        """Return the stored value if `value` is a column of the block."""
        assert self.scope is not None
        if isinstance(value, ColumnRef) and value.position != ROW_NUMBER:
            for relation in self.scope.relations:
                if relation.source is value.source:
                    e = bind_stored_column(relation.columns[value.position])
                    block = self.scope.block
                    return GroupedColumn(e.type, (e,), operation="grouped_column", block=block) if is_grouped else e
        return None

    def make_planner(self) -> AccessPlanner:
        """Return a planner for which each input is a column."""
        return AccessPlanner(Dependencies(self.inputs.columns))


class Inputs:
    """The select list of the ordinary query. `columns` has the column of `source` that stands for each input."""

    def __init__(self) -> None:
        self.source = SuppliedSource("", PythonFunction(_read_batch, may_wait=True), 0, is_batched=True)
        self.columns: dict[Expr, ColumnRef] = {}
        self.items: list[tuple[Expr, OutputColumn]] = []

    def add(self, node: Expr | None, e: Expr, column: OutputColumn) -> None:
        if node is not None:
            self.columns[node] = ColumnRef(node.type, source=self.source, position=len(self.items))
        self.items.append((e, column))


async def _read_batch(run: Run) -> object:
    assert run.read_batch is not None
    return await run.read_batch()


def _needs_fallback(e: Expr) -> bool:
    """Return True if the row executor computes `e` from all its arguments, without an effect."""
    is_lazy = e.operation in _LAZY_OPERATORS or get_properties(e.operation).is_lazy
    if not e.operands or e.keeps_value or is_lazy or isinstance(e, BlockValue):
        return False
    return not (isinstance(e, Invocation) and e.is_stateful)


def refuse_form() -> Exception:
    return unsupported("assigning user variables in this part of a statement")
