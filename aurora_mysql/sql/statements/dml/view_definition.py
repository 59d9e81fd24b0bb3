"""Parse a view's SELECT into a form that can be merged into another statement.

Names keep their meaning: tables are qualified with the view's database, and a subquery's own columns are distinguished
from outer columns of the same name.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from sqlglot import exp

from aurora_mysql.catalog.model import Catalog, Table, View
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.column_names import named_part
from aurora_mysql.sql.bind.select import translate_select
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import (
    INVOKER,
    RequiredPrivileges,
    SecurityContext,
    get_security_context,
    set_security_context,
)
from aurora_mysql.sql.context.services import InstanceServices, SystemTables
from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window
from aurora_mysql.sql.parse.bare_calls import is_bare_call, parse_stored_view
from aurora_mysql.sql.parse.parentheses import unwrap_scalar

#: Clauses that can reference select list aliases.
_ALIAS_CLAUSES = (exp.Group, exp.Having, exp.Order)


@dataclass(frozen=True, slots=True)
class Namespace:
    """The tables that a subquery can read, and the database of unqualified table names."""

    catalog: Catalog
    system_tables: SystemTables
    database: str

    @classmethod
    def of(cls, plan_ctx: PlanContext) -> Namespace:
        return cls(plan_ctx.catalog, plan_ctx.services.system_tables, plan_ctx.database)


def parse_view_definition(view: View) -> exp.Expression:
    """Parse the view's SELECT and qualify every table with its database."""
    tree = parse_stored_view(view.definition)
    cte_names = {cte.alias.lower() for cte in tree.find_all(exp.CTE)}
    for node in tree.find_all(exp.Table):
        if not node.db and node.name.lower() not in cte_names:
            if not node.alias:
                node.set("alias", exp.TableAlias(this=exp.to_identifier(node.name, quoted=True)))
            node.set("db", exp.to_identifier(view.database, quoted=True))
    return tree


def check_view_valid(view: View, plan_ctx: PlanContext) -> None:
    """Raise 1356 if `view` references a dropped object, even one that the statement would not use."""
    name = exp.Table(this=exp.to_identifier(view.name, quoted=True), db=exp.to_identifier(view.database, quoted=True))
    query = exp.Select(expressions=[exp.Literal.number(1)], from_=exp.From(this=name))
    translate_select(
        query,
        replace(plan_ctx, sql_text="", params=(), needs=RequiredPrivileges(), pinned_params=set(), sized_params=set()),
    )


def reads_table(tree: exp.Expr, table: tuple[str, str], catalog: Catalog, depth: int = 0) -> bool:
    """Return True if `tree` reads `table`, directly or through a view."""
    for node in tree.find_all(exp.Table):
        key = (node.db, node.name)
        view = catalog.views.get(key) if key != table and depth <= len(catalog.views) else None
        if key == table or (view is not None and reads_table(parse_view_definition(view), table, catalog, depth + 1)):
            return True
    return False


def iter_outer_columns(node: exp.Expression, namespace: Namespace) -> Iterator[exp.Column]:
    """Yield the columns in `node` that belong to the enclosing statement rather than to a subquery."""
    for column in [column for column in node.find_all(exp.Column) if not is_bare_call(column)]:
        child: exp.Expr = column
        owned = False
        while child is not node and not owned:
            parent = child.parent
            assert parent is not None, "a column is below the node in which it was found"
            if isinstance(parent, exp.Select):
                sees_items = isinstance(child, _ALIAS_CLAUSES)
                owned = _owns_column(parent, column, namespace, sees_items=sees_items)
            child = parent
        if not owned:
            yield column


def _owns_column(query: exp.Select, column: exp.Column, namespace: Namespace, *, sees_items: bool) -> bool:
    name, table = column.name.lower(), column.table.lower()
    if sees_items and not table and name in {item.alias_or_name.lower() for item in query.expressions}:
        return True
    sources = _list_sources(query)
    if table:
        named = (source for source in sources if source.alias_or_name.lower() == table)
        return any(column.db in ("", source.text("db") or namespace.database) for source in named)
    return any(name in get_column_names(source, namespace) for source in sources)


def _list_sources(query: exp.Select) -> list[exp.Expression]:
    """Return the tables and subqueries of the FROM clause, including parenthesized ones."""
    from_ = query.args.get("from_")
    sources: list[exp.Expression] = []
    pending = [] if from_ is None else [from_.this, *(join.this for join in query.args.get("joins") or [])]
    while pending:
        source = pending.pop()
        pending += [join.this for join in source.args.get("joins") or []]
        if isinstance(source, exp.Paren | exp.Subquery) and isinstance(source.this, exp.Table):
            pending.append(source.this)
        else:
            sources.append(source)
    return sources


def get_column_names(source: exp.Expression, namespace: Namespace) -> set[str]:
    """Return the lower-case column names of a table, view, derived table or CTE."""
    alias = source.args.get("alias")
    if isinstance(alias, exp.TableAlias) and alias.args.get("columns"):
        return {column.name.lower() for column in alias.args["columns"]}
    if isinstance(source, exp.Table):
        catalog, key = namespace.catalog, (source.db or namespace.database, source.name)
        if key in catalog.tables:
            return {column.name.lower() for column in catalog.tables[key].user_columns}
        if key in catalog.views:
            return {name.lower() for name in catalog.views[key].columns}
        system_table = namespace.system_tables.find(*key)
        return (
            _get_cte_columns(source, namespace)
            if system_table is None
            else {n.lower() for n, _ in system_table.columns}
        )
    query = source.this if isinstance(source, exp.Subquery | exp.CTE) else source
    while isinstance(query, exp.Subquery | exp.SetOperation):
        query = query.this
    if not isinstance(query, exp.Select):
        return set()
    names = {item.alias_or_name.lower() for item in query.expressions}
    if any(item.is_star for item in query.expressions):
        names = names.union(*(get_column_names(inner, namespace) for inner in _list_sources(query)))
    return names


def _get_cte_columns(source: exp.Table, namespace: Namespace) -> set[str]:
    """Return the column names of the CTE that `source` refers to."""
    parent: exp.Expr | None = source.parent
    while parent is not None:
        with_ = parent.args.get("with_")
        for cte in with_.expressions if with_ is not None else ():
            if cte.alias.lower() == source.name.lower():
                return get_column_names(cte, namespace)
        parent = parent.parent
    return set()


def replace_outer_columns(
    node: exp.Expression, resolve: Callable[[exp.Column], exp.Expression | None], namespace: Namespace
) -> exp.Expression:
    """Return a copy of `node` with each outer column replaced by the result of `resolve`, unless that is None."""
    holder = exp.Paren(this=node.copy())
    for column in iter_outer_columns(holder, namespace):
        value = resolve(column)
        if value is not None:
            column.replace(value if isinstance(value, exp.Column) else exp.Paren(this=value))
    result: exp.Expression = holder.this
    return result.pop()


#: The parts of a SELECT that an updatable view may have.
UPDATABLE_SELECT_PARTS = {"kind", "hint", "expressions", "from_", "where", "order", "operation_modifiers"}


@dataclass
class FlattenedView:
    """A view flattened to its base `table`, which its expressions call `alias`.

    `columns` maps lower-case view columns to expressions; `names` has their original spelling. `where` pairs each view
    with its condition, outermost first. `actor` is the security context in which the table is accessed.
    """

    table: Table
    names: list[str]
    columns: dict[str, exp.Expression]
    alias: str
    where: list[tuple[View, exp.Expression | None]] = field(default_factory=list)
    actor: SecurityContext = INVOKER
    #: The ORDER BY of the outermost view that has one.
    order: exp.Expression | None = None


def flatten_view(view: View, services: InstanceServices, alias: str = "", depth: int = 0) -> FlattenedView | None:
    """Flatten `view` to its base table, or return None if it is not updatable. `alias` overrides the table's name."""
    select = parse_view_definition(view)
    if not isinstance(select, exp.Select) or depth > 32 or view.algorithm == "TEMPTABLE":
        return None
    if any(value for name, value in select.args.items() if name not in UPDATABLE_SELECT_PARTS) or select.args.get(
        "operation_modifiers"
    ):
        return None
    source = select.args["from_"].this if select.args.get("from_") is not None else None
    if not isinstance(source, exp.Table) or source.args.get("joins"):
        return None
    if any(contains_aggregate(item) or contains_window(item) for item in select.expressions):
        return None
    catalog = services.engine.catalog  # views never read temporary tables
    namespace = Namespace(catalog, services.system_tables, "")
    key = (source.db, source.name)
    inner: FlattenedView | None
    table = catalog.tables.get(key)
    if table is not None:
        names = [c.name for c in table.visible_columns]
        columns: dict[str, exp.Expression] = {
            c.name.lower(): exp.column(c.name, table=alias or table.name, quoted=True) for c in table.user_columns
        }
        inner = FlattenedView(table, names, columns, alias or table.name)
    else:
        nested = catalog.views.get(key)
        inner = None if nested is None else flatten_view(nested, services, alias, depth + 1)
    if inner is None or _has_conflicting_subquery(select, inner, catalog):
        return None
    qualifiers = {"", source.alias_or_name.lower()}
    items: list[exp.Expression] = []
    for item in select.expressions:
        if isinstance(item, exp.Star) or (isinstance(item, exp.Column) and isinstance(item.this, exp.Star)):
            items += [inner.columns[name.lower()].copy() for name in inner.names]
        else:
            items.append(map_to_base(named_part(item.unalias()), inner, qualifiers, namespace))
    if len(items) != len(view.columns):
        return None
    columns = {name.lower(): node for name, node in zip(view.columns, items, strict=True)}
    where_clause = select.args.get("where")
    condition = None if where_clause is None else map_to_base(where_clause.this, inner, qualifiers, namespace)
    where = [(view, condition), *inner.where]
    actor = inner.actor.wrap_in_view(view)
    order = inner.order
    if (own_order := select.args.get("order")) is not None:
        order = map_to_base(own_order, inner, qualifiers, namespace)
        for term, mapped in zip(own_order.expressions, order.expressions, strict=True):
            if (position := _find_sorted_item(term.this, select, inner.names)) is not None:
                mapped.set("this", items[position].copy())
    attach_view_context(view, [*items, *filter(None, (order, *(nested for _, nested in where)))])
    return FlattenedView(inner.table, list(view.columns), columns, inner.alias, where, actor, order)


def _find_sorted_item(key: exp.Expression, select: exp.Select, star_names: list[str]) -> int | None:
    """Return the position of the select item that an ORDER BY key names by its number or alias."""
    key = unwrap_scalar(key)
    if isinstance(key, exp.Literal) and key.is_int:
        return int(key.name) - 1
    names = [name.lower() for one in select.expressions for name in (star_names if one.is_star else [one.alias])]
    is_alias = isinstance(key, exp.Column) and not key.table and key.name.lower() in names
    return names.index(key.name.lower()) if is_alias else None


def _has_conflicting_subquery(select: exp.Select, base: FlattenedView, catalog: Catalog) -> bool:
    """Return True if a subquery of the view reads the base table (which MySQL rejects) or shadows its alias."""
    key = (base.table.database, base.table.name)
    return base.alias.lower() in list_subquery_aliases(select) or any(
        reads_table(query, key, catalog) for query in _list_subqueries(select)
    )


def _list_subqueries(tree: exp.Expression) -> list[exp.Query]:
    """Return the subqueries of `tree`."""
    return [query for query in tree.find_all(exp.Query) if query.parent is not None]


def list_subquery_aliases(tree: exp.Expression) -> set[str]:
    """Return the table names and aliases used in the subqueries of `tree`."""
    return {node.alias_or_name.lower() for q in _list_subqueries(tree) for node in q.find_all(exp.Table, exp.Subquery)}


def map_to_base(
    node: exp.Expression, base: FlattenedView, names: Collection[str], namespace: Namespace
) -> exp.Expression:
    """Rewrite view columns qualified by one of `names` over the base table."""

    def resolve(column: exp.Column) -> exp.Expression | None:
        value = base.columns.get(column.name.lower()) if column.table.lower() in names else None
        return None if value is None else value.copy()

    return replace_outer_columns(node, resolve, namespace)


def build_table_node(table: Table, alias: str, actor: SecurityContext) -> exp.Table:
    """Build a table reference that is accessed in the security context `actor`."""
    node = exp.Table(
        this=exp.to_identifier(table.name, quoted=True),
        db=exp.to_identifier(table.database, quoted=True),
        alias=exp.TableAlias(this=exp.to_identifier(alias, quoted=True)) if alias else None,
    )
    set_security_context(node, actor)
    return node


def resolve_assignable(name: str, columns: Mapping[str, exp.Expression]) -> exp.Column:
    """Return the base column behind the view column `name`. Raises 1054, or 1348 if the column is computed."""
    column = columns.get(name.lower())
    if column is None:
        raise mysql_error(1054, name, "field list")
    if not isinstance(column, exp.Column):
        raise mysql_error(1348, name)
    return column.copy()


def attach_view_context(view: View, nodes: Iterable[exp.Expression]) -> None:
    """Attach security contexts to the tables and functions in `nodes`, which are inlined from `view`."""
    for node in nodes:
        for named in node.find_all(exp.Table, exp.Anonymous):
            set_security_context(named, (get_security_context(named) or INVOKER).wrap_in_view(view))
