"""Rewrite INSERT and UPDATE on a join view into statements on its base tables.

With ``v AS SELECT a.x, b.y FROM a JOIN b ON a.id = b.id``, ``UPDATE v SET x = y`` becomes ``UPDATE a, b SET a.x = b.y
WHERE a.id = b.id``. The view must be a simple SELECT over tables or updatable views, and a statement may change only
one table. WITH CHECK OPTION also enforces the join conditions on each changed row.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TypeVar

from sqlglot import exp

from aurora_mysql.catalog.model import Table, View
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind.column_names import named_part
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import INVOKER, get_security_context
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.functions.aggregates import contains_aggregate
from aurora_mysql.sql.parse.joins import is_comma, list_joins
from aurora_mysql.sql.statements.dml.view_definition import (
    UPDATABLE_SELECT_PARTS,
    Namespace,
    attach_view_context,
    build_table_node,
    flatten_view,
    iter_outer_columns,
    parse_view_definition,
    replace_outer_columns,
    resolve_assignable,
)

_MAX_DEPTH = 32
_Node = TypeVar("_Node", bound=exp.Expression)


@dataclass
class FlattenedJoinView:
    """A view flattened to its base tables.

    `tables` maps unique aliases to tables, and `joins` lists them in order. `columns` maps lower-case view columns to
    expressions; `names` has their original spelling. `where` pairs each condition with its view, outermost first.
    """

    tables: dict[str, Table] = field(default_factory=dict)
    joins: list[exp.Join] = field(default_factory=list)
    names: list[str] = field(default_factory=list)
    columns: dict[str, exp.Expression] = field(default_factory=dict)
    where: list[tuple[View, exp.Expression]] = field(default_factory=list)


def flatten_join_view(view: View, services: InstanceServices, depth: int = 0) -> FlattenedJoinView | None:
    """Flatten `view` to its base tables, or return None if it is not updatable."""
    select = parse_view_definition(view)
    if not isinstance(select, exp.Select) or depth > _MAX_DEPTH or select.args.get("operation_modifiers"):
        return None
    if view.algorithm == "TEMPTABLE":
        return None
    if any(value for name, value in select.args.items() if name not in UPDATABLE_SELECT_PARTS and name != "joins"):
        return None
    source = select.args.get("from_")
    aggregates = select.find(exp.AggFunc, exp.Window, exp.Star, exp.Subquery, exp.Exists, exp.Anonymous)
    if source is None or (aggregates is not None and not _is_simple_select(select)):
        return None
    reader = _JoinFlattener(view, services, depth)
    joins = list(list_joins(select))
    is_nested = source.this.args.get("joins") or any(j.this.args.get("joins") and not is_comma(j) for j in joins)
    if is_nested or not all(isinstance(node.this, exp.Table) for node in (source, *joins)):
        return None
    if not reader.add(source.this, None):
        return None
    if not all(reader.add(join.this, join) for join in joins):
        return None
    return reader.finish(select)


def is_updatable(view: View, services: InstanceServices) -> bool:
    """Return True if `view` is updatable and has at least one assignable column."""
    base = flatten_view(view, services) or flatten_join_view(view, services)
    return base is not None and any(isinstance(column, exp.Column) for column in base.columns.values())


def _is_simple_select(select: exp.Select) -> bool:
    """Return True if the query has no aggregate, window, subquery or star."""
    return select.find(exp.Window, exp.Star, exp.Subquery, exp.Exists) is None and not contains_aggregate(select)


class _JoinFlattener:
    """Flattens the FROM clause of a view from left to right."""

    def __init__(self, view: View, services: InstanceServices, depth: int) -> None:
        self._view, self._services, self._depth = view, services, depth
        self._result = FlattenedJoinView()
        #: Lower-case table alias -> column name -> expression over the base tables.
        self._factors: dict[str, dict[str, exp.Expression]] = {}
        #: Lower-case name of a column merged by USING or NATURAL -> the left-hand column.
        self._merged: dict[str, exp.Expression] = {}
        #: The position in `_factors` of the first table that USING and NATURAL see.
        self._first_joined = 0
        self._join_conditions: list[exp.Expression] = []
        self._nested_conditions: list[tuple[View, exp.Expression]] = []

    def add(self, node: exp.Expression, join: exp.Join | None) -> bool:
        """Add one table or view. Return False if it is not updatable."""
        if join is not None and join.args.get("side"):
            return False  # outer joins are not updatable
        if node.args.get("joins"):
            self._first_joined = len(self._factors)
        key = (node.args["db"].name, node.name)
        table = self._services.engine.catalog.tables.get(key)
        alias = node.alias_or_name
        if table is not None:
            name = self._make_unique_alias(alias)
            self._result.tables[name] = table
            self._factors[alias.lower()] = {
                c.name.lower(): exp.column(c.name, table=name, quoted=True) for c in table.user_columns
            }
            condition = None if join is None else self._build_condition(join, alias)
            self._result.joins.append(exp.Join(this=build_table_node(table, name, INVOKER)))
            self._join_conditions += [] if condition is None else [condition]
            return True
        below = self._services.engine.catalog.views.get(key)
        inner = None if below is None else flatten_join_view(below, self._services, self._depth + 1)
        if inner is None:
            return False
        renamed = {name: self._make_unique_alias(name) for name in inner.tables}
        for name, base in inner.tables.items():
            self._result.tables[renamed[name]] = base
        self._result.joins += [_rename_aliases(j, renamed) for j in inner.joins]
        self._factors[alias.lower()] = {name: _rename_aliases(e, renamed) for name, e in inner.columns.items()}
        self._nested_conditions += [(v, _rename_aliases(e, renamed)) for v, e in inner.where]
        condition = None if join is None else self._build_condition(join, alias)
        self._join_conditions += [] if condition is None else [condition]
        return True

    def _build_condition(self, join: exp.Join, alias: str) -> exp.Expression | None:
        """Return the ON, USING or NATURAL condition for `alias`, the table added last."""
        if join.args.get("on") is not None:
            return self.resolve(join.args["on"])
        right = self._factors[alias.lower()]
        joined = list(self._factors.values())[self._first_joined : -1]
        before = {name for columns in joined for name in columns}
        names = [node.name.lower() for node in join.args.get("using") or []]
        if str(join.args.get("method") or "").upper() == "NATURAL":
            names = [name for name in right if name in before]
        condition: exp.Expression | None = None
        for name in names:
            left = next(columns[name] for columns in joined if name in columns)
            self._merged[name] = left
            same = exp.EQ(this=left.copy(), expression=right[name].copy())
            condition = same if condition is None else exp.And(this=condition, expression=same)
        return condition

    def _make_unique_alias(self, alias: str) -> str:
        """Return a unique alias for a base table."""
        name, number = alias, 1
        while name.lower() in {n.lower() for n in self._result.tables}:
            number += 1
            name = f"{alias}#{number}"
        return name

    def resolve(self, node: exp.Expression) -> exp.Expression:
        """Return a copy of `node` rewritten over the base tables."""
        factors = self._factors

        def replace(child: exp.Expression) -> exp.Expression:
            if isinstance(child, exp.Column):
                if child.table:
                    owners = [factors.get(child.table.lower(), {})]
                else:
                    owners = [self._merged] if child.name.lower() in self._merged else list(factors.values())
                columns = [o[child.name.lower()] for o in owners if child.name.lower() in o]
                if len(columns) == 1:
                    return (
                        exp.Paren(this=columns[0].copy())
                        if not isinstance(columns[0], exp.Column)
                        else columns[0].copy()
                    )
            return child

        return node.copy().transform(replace)

    def finish(self, select: exp.Select) -> FlattenedJoinView | None:
        result, view = self._result, self._view
        items = [self.resolve(named_part(item.unalias())) for item in select.expressions]
        if len(items) != len(view.columns):
            return None
        result.names = list(view.columns)
        result.columns = {name.lower(): item for name, item in zip(view.columns, items, strict=True)}
        where = select.args.get("where")
        filters = [self.resolve(where.this)] if where is not None else []
        result.where = [(view, condition) for condition in [*filters, *self._join_conditions]] + self._nested_conditions
        attach_view_context(view, [*result.joins, *items, *(condition for _, condition in result.where)])
        return result


def _as_operand(node: exp.Expression) -> exp.Expression:
    """Return a copy of `node`, in parentheses unless it is a column."""
    return node.copy() if isinstance(node, exp.Column) else exp.Paren(this=node.copy())


def _rename_aliases(node: _Node, names: dict[str, str]) -> _Node:
    """Return a copy of `node` with its table aliases renamed."""
    copy = node.copy()
    for column in copy.find_all(exp.Column):
        if column.table in names:
            column.set("table", exp.to_identifier(names[column.table], quoted=True))
    for table in copy.find_all(exp.Table):
        alias = table.args.get("alias")
        if alias is not None and alias.name in names:
            table.set("alias", exp.TableAlias(this=exp.to_identifier(names[alias.name], quoted=True)))
    return copy


def rewrite(
    tree: exp.Expression, target: exp.Table, view: View, base: FlattenedJoinView, plan_ctx: PlanContext
) -> None:
    """Rewrite `tree`, whose target is `view`, in place to use the base tables.

    Raises:
        MySQLError: 1393, 1394, 1395, 1348, 1054, 1221; 1235 for an INSERT subject to a CHECK OPTION.
    """
    view_name = f"{view.database}.{view.name}"
    if isinstance(tree, exp.Delete):
        raise mysql_error(1395, view_name)
    if isinstance(tree, exp.Insert):
        _rewrite_insert(tree, view_name, view, base, plan_ctx)
    else:
        _rewrite_update(tree, target, view_name, base, plan_ctx)


def _find_target_alias(columns: list[exp.Column], view_name: str) -> str:
    owners = {c.table for c in columns}
    if len(owners) != 1:
        raise mysql_error(1393, view_name)
    return owners.pop()


def _rewrite_insert(
    tree: exp.Insert, view_name: str, view: View, base: FlattenedJoinView, plan_ctx: PlanContext
) -> None:
    if not isinstance(tree.this, exp.Schema):
        raise mysql_error(1394, view_name)
    if tree.args.get("conflict") is not None or tree.meta.get("replace"):
        raise mysql_error(1471, view.name, "INSERT")
    if _collect_checks(base):
        raise unsupported("INSERT into a view that joins WITH CHECK OPTION")
    columns = [resolve_assignable(node.name, base.columns) for node in tree.this.expressions]
    written = _find_target_alias(columns, view_name)
    actor = next(get_security_context(j.this) for j in base.joins if j.this.alias == written) or INVOKER
    node = build_table_node(base.tables[written], "", actor)
    tree.set("this", exp.Schema(this=node, expressions=[c.this for c in columns]))
    for other in (join.this for join in base.joins if join.this.alias != written):
        with plan_ctx.needs.use_context(get_security_context(other)):
            plan_ctx.require_on_table("SELECT", other.db, other.name)

    def resolve(named: exp.Column) -> exp.Expression | None:
        resolved = base.columns.get(named.name.lower())
        is_written = isinstance(resolved, exp.Column) and resolved.table == columns[0].table
        return exp.Column(this=resolved.this.copy()) if resolved is not None and is_written else None

    if isinstance(tree.expression, exp.Values):
        tree.set("expression", replace_outer_columns(tree.expression, resolve, Namespace.of(plan_ctx)))


def _rewrite_update(
    tree: exp.Expression, target: exp.Table, view_name: str, base: FlattenedJoinView, plan_ctx: PlanContext
) -> None:
    for part in ("order", "limit"):
        if tree.args.get(part) is not None:
            raise mysql_error(1221, "UPDATE", "ORDER BY" if part == "order" else "LIMIT")
    names = {target.alias_or_name.lower(), ""}
    assigned = []
    for item in tree.expressions:
        column = resolve_assignable(item.this.name, base.columns)
        item.set("this", column)
        assigned.append(column)
    _find_target_alias(assigned, view_name)
    assigned_ids = {id(c) for c in assigned}
    for column in iter_outer_columns(tree, Namespace.of(plan_ctx)):
        expression = base.columns.get(column.name.lower())
        if id(column) not in assigned_ids and column.table.lower() in names and expression is not None:
            column.replace(_as_operand(expression))
    first, *others = [j.copy() for j in base.joins]
    source = first.this
    source.set("joins", others)
    tree.set("this", source)
    conditions = [exp.Paren(this=c.copy()) for _, c in base.where]
    where = tree.args.get("where")
    if where is not None:
        conditions.insert(0, exp.Paren(this=where.this))
    if conditions:
        tree.set("where", exp.Where(this=exp.and_(*conditions, copy=False) if len(conditions) > 1 else conditions[0]))
    tree.meta["view_checks"] = _collect_checks(base)


def _collect_checks(base: FlattenedJoinView) -> list[tuple[str, exp.Expression]]:
    """Return the CHECK OPTION conditions that a changed row must satisfy, each with its view's name."""
    checks = []
    cascaded = False
    seen: list[View] = []
    for view, condition in base.where:
        if view not in seen:
            cascaded = cascaded or any(v.check_option == "CASCADED" for v in seen)
            seen.append(view)
        if cascaded or view.check_option != "NONE":
            checks.append((f"{view.database}.{view.name}", condition))
    return checks
