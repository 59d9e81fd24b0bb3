"""Plans the reads of information_schema, whose tables have no indexes, as hash joins."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from aurora_mysql.sql.bound_tree.conversions import find_encoded_text
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr, RepeatedParameter
from aurora_mysql.sql.bound_tree.predicates import Comparison
from aurora_mysql.sql.bound_tree.queries import Select, SetOperation
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import DerivedSource, SuppliedSource
from aurora_mysql.sql.plan.dependencies import VOLATILE, Dependencies, Merged, resolve
from aurora_mysql.sql.plan.joins import Loop
from aurora_mysql.sql.plan.merging import find_first_source


class HashKey(NamedTuple):
    """An equality `test` of a loop's `column` with a `value` that is known before the loop."""

    test: Comparison
    column: Expr
    value: Expr


def list_hash_keys(loop: Loop, dependencies: Dependencies, merged: Merged) -> Iterator[HashKey]:
    """Yield the filters for which a hash table can find the rows of a loop."""
    if not _starts_with_catalog(loop.source) or VOLATILE in dependencies.find_all(loop.filters, merged):
        return
    if isinstance(loop.source, DerivedSource) and dependencies.find(loop.source.query):
        return
    for test in loop.filters:
        if isinstance(test, Comparison) and test.operator == "=":
            for column, value in (test.args, test.args[::-1]):
                own = _find_string(column, merged)
                other = _find_string(value, merged)
                is_outer = isinstance(other, ColumnRef) and other.source is not loop.source
                is_known = is_outer or isinstance(other, RepeatedParameter)
                if is_known and isinstance(own, ColumnRef) and own.source is loop.source:
                    yield HashKey(test, column, value)


def _starts_with_catalog(source: Source | None) -> bool:
    while isinstance(source, DerivedSource):
        query = source.query
        while isinstance(query, SetOperation):
            query = query.branches[0]
        source = find_first_source(query) if isinstance(query, Select) else None
    return isinstance(source, SuppliedSource) and source.load.reads_catalog


def _find_string(expr: Expr, merged: Merged) -> Expr | None:
    """Return the string that `expr` is or has the bytes of."""
    expr = resolve(expr, merged)
    if (text := find_encoded_text(expr)) is not None:
        expr = resolve(text, merged)
    return expr if expr.type.kind in ("string", "binary") else None
