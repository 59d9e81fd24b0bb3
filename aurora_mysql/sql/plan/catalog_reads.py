"""Plans the reads of information_schema, whose tables have no indexes: hash joins, and repeated branches of UNION."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import DerivedSource, Select, SetOperation, SuppliedSource, list_sources
from aurora_mysql.sql.bound_tree.tree import ColumnRef, Expr, Query, Source
from aurora_mysql.sql.plan.dependencies import VOLATILE, Dependencies, Merged, resolve
from aurora_mysql.sql.plan.joins import Loop


class HashKey(NamedTuple):
    """An equality `test` of a loop's `column` with a `value` that is known before the loop."""

    test: tree.Comparison
    column: Expr
    value: Expr


def list_hash_keys(loop: Loop, dependencies: Dependencies, merged: Merged) -> Iterator[HashKey]:
    """Yield the filters for which a hash table can find the rows of a loop."""
    if not _starts_with_catalog(loop.source) or VOLATILE in dependencies.find_all(loop.filters, merged):
        return
    if isinstance(loop.source, DerivedSource) and dependencies.find(loop.source.query):
        return
    for test in loop.filters:
        if isinstance(test, tree.Comparison) and test.operator == "=":
            for column, value in (test.operands, test.operands[::-1]):
                own = _find_string(column, merged)
                other = _find_string(value, merged)
                is_outer = isinstance(other, ColumnRef) and other.source is not loop.source
                is_known = is_outer or isinstance(other, tree.RepeatedParameter)
                if is_known and isinstance(own, ColumnRef) and own.source is loop.source:
                    yield HashKey(test, column, value)


def can_repeat(branch: Query, dependencies: Dependencies) -> bool:
    """Return True if running a branch with the literals of each unit equals running a copy of it for each."""
    if not isinstance(branch, Select) or dependencies.find(branch):
        return False
    sources = list_sources(branch.sources)
    return all(isinstance(one, SuppliedSource) for one in sources) and not any(map(_converts_literal, branch.where))


def _converts_literal(expr: Expr) -> bool:
    """Return True if a unit's literal is converted, which must warn once whatever the number of rows."""
    if isinstance(expr, tree.Cast) and isinstance(resolve(expr.operands[0], {}), tree.RepeatedParameter):
        return expr.opcode != opcodes.Convert.BYTES
    return any(map(_converts_literal, expr.operands))


def _starts_with_catalog(source: Source | None) -> bool:
    while isinstance(source, DerivedSource):
        query = source.query
        while isinstance(query, SetOperation):
            query = query.branches[0]
        source = next(list_sources(query.sources), None) if isinstance(query, Select) else None
    return isinstance(source, SuppliedSource) and source.load.reads_catalog


def _find_string(expr: Expr, merged: Merged) -> Expr | None:
    """Return the string that `expr` is or has the bytes of."""
    expr = resolve(expr, merged)
    if isinstance(expr, tree.Call) and expr.opcode == opcodes.Convert.BYTES:
        expr = resolve(expr.operands[0], merged)
    return expr if expr.type.kind in ("string", "binary") else None
