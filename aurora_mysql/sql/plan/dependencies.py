"""Finds what the value of an expression or a query depends on."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from aurora_mysql.sql.bound_tree import query_tree, tree
from aurora_mysql.sql.bound_tree.query_tree import DerivedSource, Select, SuppliedSource
from aurora_mysql.sql.bound_tree.tree import ROW_NUMBER, Block, ColumnRef, Expr, OrderTerm, Query, Source

#: A column, or a value that the groups or windows of a block compute.
Input = tuple[Source | Block, int]
Inputs = frozenset[Input]
#: The input of the functions that may return another value for each call.
VOLATILE: Input = (Block(), 0)
#: The input of the expressions that have effects on later rows, or depend on those of earlier rows.
STATE: Input = (Block(), 0)
#: The derived tables whose tables a query reads directly.
Merged = Mapping[Source, Select]

_NONE: Inputs = frozenset()


class Dependencies:
    """Remembers the inputs of the nodes of one statement. The `replaced` nodes are read from columns instead."""

    def __init__(self, replaced: Mapping[Expr, ColumnRef] | None = None) -> None:
        self.replaced = replaced or {}
        #: The subqueries that count as constants although they have effects, and so must run only once.
        self.run_once: set[Expr] = set()
        self._known: dict[Expr | Query, Inputs] = {node: self._of_expr(one) for node, one in self.replaced.items()}

    def find(self, node: Expr | Query) -> Inputs:
        """Return the inputs of a node from outside itself."""
        inputs = self._known.get(node)
        if inputs is None:
            inputs = self._known[node] = self._of_expr(node) if isinstance(node, Expr) else self._of_query(node)
        return inputs

    def find_all(self, nodes: Iterable[Expr | Query], merged: Merged | None = None) -> Inputs:
        """Return the inputs of several nodes, with the columns of `merged` tables replaced by their own inputs."""
        inputs = _NONE.union(*map(self.find, nodes))
        while merged and (replaced := {one for one in inputs if one[0] in merged}):
            parts = [part for source, at in replaced for part in _define(merged[source], at)]  # type: ignore[index]
            inputs = (inputs - replaced).union(*map(self.find, parts))
        return inputs

    def has_volatile_builtin(self, node: Expr | Query) -> bool:
        """Return True if `node` is volatile for another reason than its stored functions, such as RAND()."""
        pending, seen = [node] if VOLATILE in self.find(node) else [], {node}
        while pending:
            part = pending.pop()
            is_builtin = isinstance(part, tree.PythonCall) and part.is_volatile and part.function.stored is None
            if is_builtin or isinstance(part, tree.Random | tree.Unsupported) or STATE in self.find(part):
                return True
            parts = {one for one in list_parts(part) if one not in seen and VOLATILE in self.find(one)}
            pending += parts
            seen |= parts
        return False

    def is_constant_with_effects(self, query: Query) -> bool:
        """Return True if `query` depends only on stored functions with effects. MySQL runs such a subquery once."""
        return self.find(query) == {VOLATILE} and not self.has_volatile_builtin(query)

    def _of_expr(self, expr: Expr) -> Inputs:
        if isinstance(expr, ColumnRef):
            return frozenset(((expr.source, expr.position),))
        if isinstance(expr, (tree.Constant, tree.Parameter)):
            return _NONE
        inputs = self.find_all(list_parts(expr))
        if isinstance(expr, tree.Subquery) and self.is_constant_with_effects(expr.query):
            if isinstance(expr.query, Select) and expr.query.sources is None:
                return inputs  # MySQL replaces it with its item
            self.run_once.add(expr)
            return _NONE
        if isinstance(expr, tree.Aggregate | tree.WindowCall | tree.RollupKey):
            return inputs | {(expr.block, 0)}
        if isinstance(expr, tree.PythonCall) and (expr.is_stateful or expr.is_volatile):
            return inputs | {VOLATILE, STATE} if expr.is_stateful else inputs | {VOLATILE}
        return inputs | {VOLATILE} if isinstance(expr, tree.Random | tree.Unsupported) else inputs

    def _of_query(self, query: Query) -> Inputs:
        inputs = self.find_all(list_parts(query))
        if isinstance(query, query_tree.Recursion):
            return frozenset(one for one in inputs if one[0] is not query.row)
        if not isinstance(query, Select):
            return inputs
        sources = list(query_tree.list_sources(query.sources))
        own = {query.block, *(source for source in sources if not isinstance(source, query_tree.CurrentRow))}
        outer = {one for one in inputs if one[0] not in own}
        outer |= {(one, 0) for one in sources if isinstance(one, query_tree.CurrentRow)}
        if any(isinstance(source, SuppliedSource) and source.is_stateful for source in sources):
            outer |= {VOLATILE, STATE}
        return frozenset(outer)


def list_parts(node: Expr | Query) -> Iterable[Expr | Query]:
    """Return the nodes that `node` evaluates."""
    if isinstance(node, Expr):
        if isinstance(node, tree.Aggregate | tree.WindowCall):
            return _list_arguments(node)
        return (node.query,) if isinstance(node, tree.Subquery) else node.operands
    if isinstance(node, Select):
        sources = list(query_tree.list_sources(node.sources))
        return [
            *(source.query for source in sources if isinstance(source, DerivedSource)),
            *(value for source in sources if isinstance(source, SuppliedSource) for value in source.arguments),
            *query_tree.list_join_conditions(node.sources),
            *node.where,
            *node.list_later_expressions(),
        ]
    if isinstance(node, query_tree.RepeatedQuery):
        return (node.branch,)
    if isinstance(node, query_tree.Recursion):
        return node.seed, *node.steps
    return node.branches if isinstance(node, query_tree.SetOperation) else ()


def _list_arguments(expr: Expr) -> Iterator[Expr]:
    yield from expr.operands
    if isinstance(expr, tree.Aggregate):
        yield from (*expr.distinct, *(term.key for term in expr.order))
    elif isinstance(expr, tree.WindowCall):
        yield from (*expr.partition, *(term.key for term in expr.order))
        yield from (part for part in (*expr.frame, expr.aggregate) if isinstance(part, Expr))


def _define(select: Select, position: int) -> Iterable[Expr]:
    if position == ROW_NUMBER:
        return [term.key for term in (*select.order, *select.input_order)]
    return (select.items[position],)


def resolve(expr: Expr, merged: Merged) -> Expr:
    """Return the expression that `expr` only gives another name or type."""
    while True:
        if isinstance(expr, tree.Relabel):
            expr = expr.operands[0]
        elif isinstance(expr, ColumnRef) and expr.source in merged and expr.position != ROW_NUMBER:
            expr = merged[expr.source].items[expr.position]
        else:
            return expr


def expand_order(terms: Iterable[OrderTerm], merged: Merged) -> Iterator[OrderTerm]:
    """Replace the row numbers of merged tables with the terms that define their order."""
    for term in terms:
        value = term.value
        if isinstance(value, ColumnRef) and value.position == ROW_NUMBER and value.source in merged:
            select = merged[value.source]
            yield from expand_order((*select.order, *select.input_order), merged)
        else:
            yield term
