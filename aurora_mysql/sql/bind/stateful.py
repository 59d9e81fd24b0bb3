"""Divides a statement whose rows see each other's effects, such as ``SELECT @n := @n + 1, id FROM t``.

MySQL evaluates such a statement one row at a time and from left to right. Its *stateful* expressions are those that
have an effect or depend on one. An ordinary query computes all other expressions, the *inputs*, and the row executor
computes the stateful ones from that query's rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import unsupported
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bind.output import OutputColumn, select_item
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select, SuppliedSource
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Source
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.plan.dependencies import STATE, Dependencies, list_parts
from aurora_mysql.sql.plan.joins import AccessPlanner

#: A key in the meta of a column node: it reads the value that UPDATE has just assigned to the column.
READS_NEW_VALUE = "reads_new_value"
#: A key in the meta of a placeholder node: the index of a parameter, and a `TypedSql` that describes its value.
OUTER_VALUE = "outer_value"
#: These nodes evaluate only some of their operands.
_LAZY_NODES, _LAZY_CALLS = (exp.And, exp.Or, exp.Case, exp.If), ("coalesce", "ifnull", "elt")

#: The nodes of a subquery that read the enclosing query's row, with their translations.
OuterReads = Sequence[tuple[exp.Expression, TypedSql]]


class Condition(NamedTuple):
    sql: str
    bound: Expr


@dataclass(eq=False)
class StatefulStatement:
    """What the translator must know about a stateful statement, and what it records about the outermost block.

    Attributes:
        variables: the user variables that change from row to row.
        has_calls: the values call a stored function with effects, which may change the result of any other.
        is_stateful: tests a syntax tree.
        make_loader: returns the function that runs a subquery, with the values of its outer reads as arguments.
        conditions: the stateful conditions, which the planner has removed from the statement.
        values: the stateful values that an UPDATE assigns.
        limits: the LIMIT and OFFSET clauses, if the planner has removed them because they apply later.
        hidden_items: the number of select items that the planner has appended for itself.
    """

    variables: frozenset[str]
    has_calls: bool
    is_stateful: Callable[[exp.Expression], bool]
    make_loader: Callable[[exp.Expression, OuterReads], PythonFunction]
    conditions: Sequence[exp.Expression] = ()
    values: list[exp.Expression] = field(default_factory=list)
    limits: Mapping[str, exp.Expression | None] = field(default_factory=dict)
    hidden_items: int = 0

    def __post_init__(self) -> None:
        self.scope: Scope | None = None
        #: The row of UPDATE with the assignments so far.
        self.new_row = Source("")
        #: DuckDB's form of single nodes, for values that the row executor can't compute.
        self.fallbacks: dict[Expr, tree.PythonCall] = {}
        #: The translations of the block's nodes and of its subqueries' outer reads, by id().
        self.translated: dict[int, TypedSql] = {}
        self.outer_reads: set[int] = set()
        #: The translations of bound nodes, for single rows and for groups.
        self._sql: tuple[dict[Expr, TypedSql], dict[Expr, TypedSql]] = {}, {}
        #: The result of the division.
        self.inputs = Inputs()
        self.select: Select | None = None
        self.columns: list[OutputColumn] = []
        self.tables: Sequence[Table] = ()
        #: For a write: MySQL would test its rows in the order in which it changes them.
        self.follows_index = True

    def break_cycles(self) -> None:
        self.scope = None

    def record(self, site: Site, e: TypedSql, compute_in_duckdb: Callable[[Site], Expr | None]) -> None:
        """Remember the translation `e` of a node."""
        scope, bound = site.scope, e.bound
        if id(site.node) in self.outer_reads or scope is self.scope:
            self.translated[id(site.node)] = e
        if scope is not self.scope or bound is None:
            return
        is_grouped = scope.group is not None and not scope.aggregate_depth
        self._sql[is_grouped][bound] = replace(e, sql=site.translator.expand_shared(e.sql))
        is_lazy = isinstance(site.node, _LAZY_NODES) or call_name(site.node) in _LAZY_CALLS
        is_new = not any(bound is operand.bound for _, operand in site.operands)
        if site.operands and is_new and not is_lazy and not isinstance(bound, tree.Aggregate | tree.WindowCall):
            has_effect = isinstance(bound, tree.PythonCall) and (bound.is_stateful or bound.function.may_wait)
            if not has_effect and isinstance(fallback := compute_in_duckdb(site), tree.PythonCall):
                self.fallbacks[bound] = fallback

    def supply(self, node: exp.Expression, columns: Sequence[OutputColumn]) -> Select:
        """Return the bound tree of a subquery of the block, which runs as a statement of its own."""
        reads = [(part, self.translated[id(part)]) for part in list_nodes(node) if id(part) in self.outer_reads]
        arguments = tuple(get_bound(e) for _, e in reads)
        source = SuppliedSource("", self.make_loader(node, reads), len(columns), arguments, self.is_stateful(node))
        items = (tree.ColumnRef(column.type, source=source, position=at) for at, column in enumerate(columns))
        return Select(sources=source, items=tuple(items))

    def add_inputs(
        self, roots: Iterable[Expr], read_column: Callable[[tree.ColumnRef], TypedSql | None], *, is_grouped: bool
    ) -> None:
        """Make inputs of the largest parts of `roots` that are not stateful. With `is_grouped`, of groups."""
        pending: list[Expr | tree.Query] = list(roots)
        seen, dependencies = set[Expr | tree.Query](), Dependencies()
        while pending:
            node = pending.pop()
            if node in seen or node in self.inputs.columns or isinstance(node, tree.Constant | tree.Parameter):
                continue
            seen.add(node)
            e, reads = None, dependencies.find(node)
            if isinstance(node, Expr) and STATE not in reads and not any(one is self.new_row for one, _ in reads):
                e = self._sql[is_grouped].get(node) or (read_column(node) if isinstance(node, tree.ColumnRef) else None)
            if e is None or not isinstance(node, Expr):
                pending += list_parts(node)
            else:
                self.inputs.add(node, *select_item("", e, merged=True))

    def make_planner(self) -> AccessPlanner:
        """Return a planner for which each input is a column."""
        return AccessPlanner(Dependencies(self.inputs.columns))


class Inputs:
    """The select list of the ordinary query. `columns` has the column of `source` that stands for each input."""

    def __init__(self) -> None:
        self.source = SuppliedSource("", PythonFunction(_read_batch, may_wait=True), 0, is_batched=True)
        self.columns: dict[Expr, tree.ColumnRef] = {}
        self.items: list[tuple[str, OutputColumn]] = []

    def add(self, node: Expr | None, sql: str, column: OutputColumn) -> None:
        if node is not None:
            self.columns[node] = tree.ColumnRef(node.type, source=self.source, position=len(self.items))
        self.items.append((sql, column))


async def _read_batch(run: tree.Run) -> object:
    assert run.read_batch is not None
    return await run.read_batch()


def read_stored_column(scope: Scope, ref: tree.ColumnRef) -> TypedSql | None:
    """Return the SQL of a column of the block, as it is stored."""
    relation = next((one for one in scope.relations if one.source is ref.source), None)
    if relation is None or ref.position == tree.ROW_NUMBER:
        return None
    column = relation.columns[ref.position]
    return TypedSql(column.sql, column.type)


def refuse_form() -> Exception:
    return unsupported("assigning user variables in this part of a statement")
