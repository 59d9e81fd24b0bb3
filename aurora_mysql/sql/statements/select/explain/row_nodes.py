"""Gives EXPLAIN the nodes that the row executor computes for a bound expression."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from aurora_mysql.sql.bound_tree.expressions import Expr, share
from aurora_mysql.sql.bound_tree.predicates import Comparison, negate
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, QueryComparison
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.expressions import is_primitive
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.lower.rows.rules import expand
from aurora_mysql.sql.plan.dependencies import Merged, resolve


def simplify(context: RowContext, e: Expr, merged: Merged) -> Expr:
    """Expand `e` until the compiler would take it as it is, or refuse it. Its arguments are not expanded."""
    try:
        while True:
            e = resolve(e, merged)
            if isinstance(e, InQuery):  # Most conditions need only the search for a match.
                e = share(e.args, Exists(e.type, query=e.searches[0]))
            elif isinstance(e, QueryComparison) and _is_not_in(e):
                e = negate(share(e.args, Exists(e.type, query=e.searches[0])))
            elif is_primitive(e):
                return e
            else:
                e = expand(context, e)
    except NeedsDuckDB:
        return e


def _is_not_in(e: QueryComparison) -> bool:
    """Return True for ``<> ALL`` in the form in which IN would be an `InQuery`."""
    is_plain = isinstance(e.test, Comparison) and e.test.args[0] is e.args[0]
    return e.operation == "all" and e.operator == "<>" and is_plain


def list_computed(context: RowContext, values: Iterable[Expr], kind: type[Expr]) -> Iterator[Expr]:
    """Yield the accumulators or window calls from which the `values` of a block are derived."""
    for value in values:
        e = simplify(context, value, {})
        yield from [e] if isinstance(e, kind) else list_computed(context, e.args, kind)
