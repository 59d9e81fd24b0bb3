"""Find the conditions that restrict a table of information_schema to one database or table."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.effects import NameSource, SystemTableUse
from aurora_mysql.sql.bound_tree.queries import BoundTable, SystemTableRead
from aurora_mysql.sql.bound_tree.tree import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.parentheses import conjuncts
from aurora_mysql.sql.result import Value

#: The field of `ObjectFilter` that each column restricts.
_FIELDS = {
    "table_schema": "database",
    "constraint_schema": "database",
    "index_schema": "database",
    "table_name": "table",
}
#: DuckDB runs a query that reads more rows of a system table.
_MAX_LOADED_ROWS = 2000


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


def push_down_names(condition: exp.Expression, scope: Scope, tables: Sequence[BoundTable]) -> None:
    """Record the names that a bound WHERE clause requires, so that rows of other objects are not generated.

    This also holds on the nullable side of an outer join, because an equality rejects the rows that are all NULL.
    """
    uses = {t.relation: t.use for t in tables if isinstance(t, SystemTableRead) and t.use.relation.filtered_rows}
    for node in conjuncts(condition) if uses else ():
        if type(node) is not exp.EQ:
            continue
        for side, value in ((node.this, node.expression), (node.expression, node.this)):
            if type(side) is not exp.Column or side.name.lower() not in _FIELDS:
                continue
            column, source = scope.find(side.name, side.table, side.db), _try_name_source(value)
            if column is None or column.relation is None or source is None:
                continue
            if (use := uses.get(column.relation)) is not None:
                use.names[_FIELDS[side.name.lower()]] = source


def _try_name_source(node: exp.Expression) -> NameSource | None:
    if type(node) is exp.Literal and node.is_string and (index := node.meta.get("param")) is not None:
        return lambda ctx, params: params[index]
    if type(node) is exp.Anonymous and node.name.lower() in ("database", "schema"):
        return lambda ctx, params: ctx.database
    return None


def _build_filter(use: SystemTableUse, ctx: SessionContext, params: Sequence[Value] | None) -> ObjectFilter:
    if params is None:
        return NO_FILTER
    return ObjectFilter(**{field: str(source(ctx, params)) for field, source in use.names.items()})


async def refresh_system_table(
    use: SystemTableUse, ctx: SessionContext, services: InstanceServices, params: Sequence[Value] | None
) -> None:
    """Update the cached values that :func:`read_system_table` will return."""
    for name in use.cached_columns:
        await use.relation.refreshes[name](ctx, services, _build_filter(use, ctx, params))


def read_system_table(
    use: SystemTableUse, ctx: SessionContext, services: InstanceServices, params: Sequence[Value] | None
) -> Sequence[Sequence[Value]]:
    """Return the rows of a system table. With `params`, rows that the conditions exclude may be missing."""
    rows: Sequence[Sequence[Value]]
    if use.names and params is not None:
        rows = use.relation.scan(ctx, services, _build_filter(use, ctx, params))
    else:
        rows = list(use.relation.rows(ctx, services))
    return rows


def make_loader(use: SystemTableUse, services: InstanceServices) -> PythonFunction:
    """Return the function through which the row executor reads a system table."""

    def load(run: Run) -> list[tuple[Value, ...]]:
        rows = read_system_table(use, run.ctx, services, run.params)
        if len(rows) > _MAX_LOADED_ROWS:
            raise RestartInDuckDB
        return list(map(tuple, rows))

    async def refresh_and_load(run: Run) -> list[tuple[Value, ...]]:
        await refresh_system_table(use, run.ctx, services, run.params)
        return load(run)

    return PythonFunction(refresh_and_load, may_wait=True) if use.cached_columns else PythonFunction(load)
