"""Find the conditions that restrict a table of information_schema to some databases or tables."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.engine.transaction.read_view import take_view
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.scope import Scope, split_name
from aurora_mysql.sql.bound_tree.effects import NameSource, SystemTableUse
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.bound_tree.relations import Relation, RelationColumn
from aurora_mysql.sql.bound_tree.sources import SuppliedSource, SystemSource, list_sources
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.column_coercion import find_variable_type
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parentheses import conjuncts, row_items, unwrap_scalar
from aurora_mysql.sql.parse.samples import REPETITION, PackedParams, Repetition
from aurora_mysql.sql.result import Value

#: The field of `ObjectFilter` that each column restricts.
_FIELDS = {
    **dict.fromkeys(("table_schema", "constraint_schema", "index_schema", "routine_schema"), "databases"),
    **dict.fromkeys(("specific_schema", "trigger_schema", "event_object_schema"), "databases"),
    **dict.fromkeys(("table_name", "event_object_table"), "tables"),
}
#: DuckDB runs a query that reads more rows of a subquery or of the catalog.
_MAX_LOADED_ROWS = 10_000
_MAX_CATALOG_ROWS = 30_000

#: A table and a field of its filter. The columns of one field are equal in each row.
_Field = tuple[Relation, str]
_Names = dict[_Field, list[NameSource]]


def use_system_table(context: BindContext, relation: object) -> SystemTableUse:
    """Record that the statement reads rows that come from Python."""
    context.relations.append(use := SystemTableUse(f"virtual{len(context.relations) + 1}", relation))
    return use


def may_read_column(statement: exp.Expr, name: str) -> bool:
    """Return True if the statement has this lower-case name, or selects all columns of any table."""
    return any(
        not isinstance(node.parent, exp.Count) if isinstance(node, exp.Star) else node.name.lower() == name
        for node in statement.find_all(exp.Star, exp.Identifier)
    )


def push_down_names(condition: exp.Expression, scope: Scope) -> None:
    """Record the names that a bound WHERE clause requires, so that rows of other objects are not generated.

    This also holds on the nullable side of an outer join, because an equality rejects the rows that are all NULL.
    A join passes a name on to the columns that it equates with it, unless it keeps their rows without a match.
    """
    tables = [one for one in list_sources(scope.sources) if isinstance(one, SystemSource | SuppliedSource)]
    uses = {one.relation: one.use for one in tables if one.use is not None and one.use.relation.filtered_rows}
    if not uses:
        return
    required = _find_names(condition, scope)
    links = list(_list_links(condition, scope))
    for join in scope.joins:
        names = _find_names(join.on, join.scope)
        required = {key: one for key, one in names.items() if not join.optional or key[0] in join.optional} | required
        using = [(a, b) for pair in join.using if (a := _to_field(pair[0])) and (b := _to_field(pair[1]))]
        joined = [*using, *((b, a) for a, b in using), *_list_links(join.on, join.scope)]
        links += [(to, source) for to, source in joined if not join.optional or to[0] in join.optional]
    for _ in uses:  # each round reaches at least one more table
        for to, source in links:
            if source[0] in uses and source in required:
                required.setdefault(to, required[source])
    for (relation, field), sources in required.items():
        if relation in uses:
            uses[relation].names[field] = sources


def _to_field(column: RelationColumn | None) -> _Field | None:
    if column is None or column.relation is None or (field := _FIELDS.get(column.name.lower())) is None:
        return None
    return column.relation, field


def _find_field(node: exp.Expression, scope: Scope) -> _Field | None:
    node = _strip_binary(node)
    is_name = type(node) is exp.Column and node.name.lower() in _FIELDS
    return _to_field(scope.find(*split_name(node))) if is_name else None


def _strip_binary(node: exp.Expression) -> exp.Expression:
    """Return the operand of BINARY, which only makes an equality stricter."""
    is_binary = type(node) is exp.Cast and node.to.this == exp.DType.BINARY and not node.to.expressions
    return unwrap_scalar(node.this if is_binary else node)


def _list_links(condition: exp.Expression | None, scope: Scope) -> Iterator[tuple[_Field, _Field]]:
    """Yield the fields that a condition equates, in both directions."""
    for node in conjuncts(condition):
        if type(node) is exp.EQ and (a := _find_field(node.this, scope)) and (b := _find_field(node.expression, scope)):
            yield from ((a, b), (b, a))


def _find_names(condition: exp.Expression | None, scope: Scope) -> _Names:
    """Return for some fields the names of which a row must have one to satisfy a condition."""
    names: _Names = {}
    for node in conjuncts(condition):
        if type(node) is exp.EQ:
            names |= _match(node.this, node.expression, scope) or _match(node.expression, node.this, scope)
        elif type(node) is exp.In:
            names = _unite(_match(node.this, item, scope) for item in node.expressions) | names
        elif type(node) is exp.Or:
            terms: Iterator[Any] = node.flatten(unnest=False)
            names = _unite(_find_names(term, scope) for term in terms) | names
    return names


def _unite(alternatives: Iterator[_Names]) -> _Names:
    """Return the names of the fields that all alternatives restrict."""
    united = next(alternatives, {})
    while united and (names := next(alternatives, None)) is not None:
        united = {field: sources for field, sources in united.items() if field in names}
        for field, sources in united.items():
            sources.extend(names[field])
    return united


def _match(subject: exp.Expression, value: exp.Expression, scope: Scope) -> _Names:
    """Return the names that an equality of two values or rows requires."""
    pairs = zip(row_items(subject) or [subject], row_items(value) or [value], strict=False)
    return {
        field: [source]
        for column, name in pairs
        if (field := _find_field(column, scope)) and (source := _try_name_source(_strip_binary(name)))
    }


def _try_name_source(node: exp.Expression) -> NameSource | None:
    if type(node) is exp.Anonymous and (declared := find_variable_type(node)) is not None and declared.charset:
        node = node.expressions[0]
    if type(node) is exp.Literal and node.is_string and (index := PARAM.get(node)) is not None:
        return partial(_read_literal, index, REPETITION.get(node))
    if type(node) is exp.Anonymous and node.name.lower() in ("database", "schema"):
        return lambda ctx, params: (ctx.database,)
    return None


def _read_literal(
    index: int, repetition: Repetition | None, _: SessionContext, params: Sequence[Value]
) -> Sequence[Value]:
    if repetition is not None and isinstance(params, PackedParams):
        return repetition.list_values(index, params)
    return (params[index],)


def _build_filter(use: SystemTableUse, ctx: SessionContext, params: Sequence[Value] | None) -> ObjectFilter:
    if params is None:
        return NO_FILTER
    fields = {}
    for field, sources in use.names.items():
        names = {str(name) for source in sources for name in source(ctx, params)}
        if all(map(str.isascii, names)):
            fields[field] = frozenset([name.rstrip(" ").lower() for name in names])
    return ObjectFilter(**fields)


async def refresh_system_table(
    use: SystemTableUse, ctx: SessionContext, services: InstanceServices, params: Sequence[Value] | None
) -> None:
    """Update the cached values that :func:`read_system_table` will return, and open the read view if it should."""
    if use.opens_view and (tx := ctx.transaction) is not None and tx.has_lasting_view:
        await take_view(tx)
    for name in use.cached_columns:
        await use.relation.refreshes[name](ctx, services, _build_filter(use, ctx, params))


def read_system_table(
    use: SystemTableUse, ctx: SessionContext, services: InstanceServices, params: Sequence[Value] | None
) -> Sequence[Sequence[Value]]:
    """Return the rows of a system table. With `params`, rows that the conditions exclude may be missing."""
    if not use.names or params is None:
        return list(use.relation.rows(ctx, services))
    rows: Sequence[Sequence[Value]] = use.relation.scan(ctx, services, _build_filter(use, ctx, params))
    return rows


def make_loader(use: SystemTableUse, services: InstanceServices) -> PythonFunction:
    """Return the function through which the row executor reads a system table."""
    max_rows = _MAX_CATALOG_ROWS if use.opens_view else _MAX_LOADED_ROWS

    async def load(run: Run) -> list[tuple[Value, ...]]:
        await refresh_system_table(use, run.ctx, services, run.params)
        rows = read_system_table(use, run.ctx, services, run.params)
        if len(rows) > max_rows:
            raise RestartInDuckDB
        return list(map(tuple, rows))

    return PythonFunction(load, may_wait=True, reads_catalog=use.opens_view)
