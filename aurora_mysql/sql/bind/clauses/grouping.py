"""Translate GROUP BY: the grouping keys, and the columns that are functionally dependent on them."""

from __future__ import annotations

from dataclasses import replace
from functools import cache, partial

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.clauses.functional_dependencies import Dependences
from aurora_mysql.sql.bind.operations.conversions import to_displayed
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.protocols import ScalarTranslator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import (
    aggregate_order,
    call_name,
    contains_aggregate,
    contains_window,
    is_bound_value,
    position_of,
)
from aurora_mysql.sql.lower.duckdb.comparison_keys import (
    bytewise,
    collated_sql,
    group_key,
    is_ci,
    is_local_timestamp,
    needs_group_key,
)
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, round_to_display_scale
from aurora_mysql.sql.lower.duckdb.scope import Grouping, Scope, display_name, normalize_names
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.type_rules import types

#: (item without its alias, its alias or '')
Item = tuple[exp.Expression, str]

#: A key in a SELECT's meta: it was made from a query that has passed the checks of ONLY_FULL_GROUP_BY.
GROUPING_CHECKED = "grouping_checked"


def only_full_group_by(plan_ctx: PlanContext) -> bool:
    """Return True if the session's sql_mode has ONLY_FULL_GROUP_BY, as it does by default."""
    return SqlMode.ONLY_FULL_GROUP_BY in plan_ctx.settings.sql_mode


def group_by(
    translator: ScalarTranslator, node: exp.Select, scope: Scope, items: list[Item]
) -> tuple[Grouping, list[str], bool]:
    """Return the grouping, the SQL of its keys, and whether it is WITH ROLLUP. Raises 1056, 1054, 1111."""
    group = node.args["group"]
    for part in ("cube", "grouping_sets", "totals", "all"):
        if group.args.get(part):
            raise mysql_error(1064, part, 1)
    out = Grouping([], strict=only_full_group_by(translator.builder.plan_ctx), rollup=bool(group.args.get("rollup")))
    key_sqls: list[str] = []
    scope.clause = "group statement"
    for expression in group.expressions:
        target = unwrap_scalar(expression)
        position = position_of(translator, target, len(scope.entries), "group statement")
        if out.strict and is_bound_value(translator, target):
            position = _find_bound_position(translator, target, scope)
        if position is not None:
            target = _get_select_item(scope, position)
        elif isinstance(target, exp.Column) and not target.table and scope.find(target.name, "", "") is None:
            target = next((n for n, alias in items if alias.lower() == target.name.lower()), target)
        if contains_aggregate(target):
            raise mysql_error(1056, target.sql(dialect="mysql"))
        translator.builder.pinning += 1
        try:
            e = translator.expr(target, scope)
        finally:
            translator.builder.pinning -= 1
        translator.builder.pin_literals(target)
        original_sql = e.sql
        value = to_displayed(get_bound(e))
        e = round_to_display_scale(e)
        e.bound = value
        out.values.append(e)
        key = group_key(e)
        if e.type.kind == "null":
            key = "CAST(NULL AS VARCHAR)"
        elif out.rollup and not target.find(exp.Column):
            key = f"coalesce({key}, NULL)"  # DuckDB takes a bare literal for a position
        # With ROLLUP, a repeated key keeps its value until its first occurrence is rolled up.
        number = out.keys.index(key) if key in out.keys else len(out.keys)
        out.keys.append(key)
        one_case = None if out.rollup else e.one_case
        if one_case is not None:
            translator.builder.assume(one_case)
            key = bytewise(e.sql)
        grouped = TypedSql(
            key, e.type, collated=e.collated or key != e.sql, name=e.name, origin=e.origin, one_case=one_case
        )
        if is_local_timestamp(grouped):
            grouped.sql = f"({key})"  # a group has no instant to be sorted by
        key_sqls.append(key)
        output = (
            TypedSql(first_of_group(e, key, out.rollup), e.type) if needs_group_key(e) else restore_collation(grouped)
        )
        output.bound = grouped.bound = tree.RollupKey(e.type, block=scope.block, number=number) if out.rollup else value
        out.nodes.append((normalize_names(target, scope), output))
        out.columns[original_sql] = grouped
    pairs = [(_sql(a), _sql(c)) for a, c in _equal_pairs(translator, node, scope, outer=True)]
    out.determined = _closure(translator, scope, set(out.columns), pairs)
    if not out.rollup:
        key_sqls = _drop_redundant_keys(translator, node, scope, out, key_sqls)
    return out, key_sqls, out.rollup


def _find_bound_position(translator: ScalarTranslator, node: exp.Expression, scope: Scope) -> int | None:
    """Return the select item that the value of ``GROUP BY ?`` numbers, if ONLY_FULL_GROUP_BY requires it to be grouped.

    Earlier releases read the value as a position. For such an item that either changes nothing, because the other keys
    determine it, or accepts a query that MySQL refuses.
    """
    translator.builder.pin_literals(node)
    if node.is_string or not node.name.isdigit() or not 1 <= int(node.name) <= len(scope.entries):
        return None
    item = _get_select_item(scope, position := int(node.name) - 1)
    is_exempt = any(call_name(call) == "any_value" for call in item.find_all(exp.Anonymous))
    return None if is_exempt or contains_aggregate(item) or contains_window(item) else position


def _get_select_item(scope: Scope, position: int) -> exp.Expression:
    """Return the select item at `position`, which may be one of the columns of a star."""
    item, _, column = scope.entries[position]
    if item is not None:
        return item
    assert column is not None and column.relation is not None
    return exp.column(column.name, column.relation.alias, column.relation.database or None, quoted=True)


def accept_dependent_columns(group: Grouping, dependences: Dependences) -> None:
    """Let `group` accept the columns that its keys determine. As in MySQL, WITH ROLLUP determines none."""
    if not group.rollup:
        keys = (key.unnest() for key, _ in group.nodes)
        columns = [key.name for key in keys if isinstance(key, exp.Column)]
        group.dependent_columns = cache(partial(dependences.closure, columns))


def restore_collation(key: TypedSql) -> TypedSql:
    return key if key.one_case is None else replace(key, sql=collated_sql(replace(key, collated=False)))


def first_of_group(e: TypedSql, key: str, rollup: bool) -> str:
    """Return the value shown for a string grouped by a separate `key`: the first row's, or NULL in a ROLLUP row."""
    first = f"first({e.sql})"
    return f"CASE WHEN GROUPING({key}) = 0 THEN {first} END" if rollup else first


#: Type kinds in ascending order of grouping cost.
_KINDS_BY_COST = ("int", "uint", "bool", "date", "decimal")


def _drop_redundant_keys(
    translator: ScalarTranslator, node: exp.Select, scope: Scope, group: Grouping, key_sqls: list[str]
) -> list[str]:
    """Drop the keys that the other keys determine, since grouping by strings is many times as expensive.

    Only equalities that also imply the same group may be used here.
    """
    pairs = [
        (_sql(a), _sql(c)) for a, c in _equal_pairs(translator, node, scope, outer=False) if _group_identically(a, c)
    ]
    columns = [(sql, e) for sql, e in group.columns.items() if e.origin is not None]
    columns.sort(
        key=lambda pair: (
            _KINDS_BY_COST.index(pair[1].type.kind) if pair[1].type.kind in _KINDS_BY_COST else len(_KINDS_BY_COST)
        )
    )
    for sql, e in reversed(columns):
        rest = set(group.columns) - {sql}
        if rest and e.sql in key_sqls and sql in _closure(translator, scope, rest, pairs):
            del group.columns[sql]
            group.redundant.add(sql)
            key_sqls = [text for text in key_sqls if text != e.sql]
    return key_sqls


def _group_identically(a: TypedSql, c: TypedSql) -> bool:
    """Return True if equality of the two implies that values fall into one group, unlike 1 = '01'."""
    if a.is_literal or c.is_literal:
        kinds = {a.type.kind, c.type.kind}
        # A DOUBLE equals several large integers or decimals.
        return kinds == {"string"} or kinds <= {"int", "uint", "bool", "decimal"}
    if a.type.integral and c.type.integral:
        return True
    return (
        a.type.kind == c.type.kind
        and a.type.collation == c.type.collation
        and a.type.kind in ("string", "decimal", "date")
    )


def _sql(e: TypedSql) -> str:
    """Return a column's SQL, or '' for a literal."""
    return "" if e.is_literal else e.sql


def _equal_pairs(
    translator: ScalarTranslator, node: exp.Select, scope: Scope, *, outer: bool
) -> list[tuple[TypedSql, TypedSql]]:
    """Return the pairs of columns and literals that the conditions equate, with `outer` also in left joins."""
    pairs: list[tuple[TypedSql, TypedSql]] = []
    conditions = [node.args["where"].this] if node.args.get("where") is not None else []
    where_count = len(conditions)
    for join in node.args.get("joins") or []:
        side = str(join.args.get("side") or "").upper()
        if side == "RIGHT" and not outer:
            del conditions[where_count:]  # the earlier joins' conditions don't hold for its rows without a match
        if join.args.get("on") is not None and (not side or (outer and side != "RIGHT")):
            conditions.append(join.args["on"])
    while conditions:
        condition = conditions.pop()
        if isinstance(condition, exp.And):
            conditions += [condition.this, condition.expression]
        elif isinstance(condition, exp.Paren):
            conditions.append(condition.this)
        elif isinstance(condition, exp.EQ):
            left, right = (
                _column_or_literal(translator, side, scope) for side in (condition.this, condition.expression)
            )
            if left is not None and right is not None:
                pairs.append((left, right))
    return pairs


def _closure(translator: ScalarTranslator, scope: Scope, known: set[str], pairs: list[tuple[str, str]]) -> set[str]:
    """Return the columns that `known` determines through table keys and the equalities `pairs` ('' is a literal)."""
    known = set(known)
    grown = True
    while grown:
        before = len(known)
        for left, right in pairs:
            if not left or left in known:
                known.add(right)
            if not right or right in known:
                known.add(left)
        for relation in scope.relations:
            table = relation.table
            if table is None or table.key_index is None:
                continue
            key = [relation.find(c) for c in table.key_columns]
            if all(c is not None and translator.column_sql(c).sql in known for c in key):
                known |= {translator.column_sql(c).sql for c in relation.columns}
        grown = len(known) > before
    known.discard("")
    return known


def _column_or_literal(translator: ScalarTranslator, node: exp.Expression, scope: Scope) -> TypedSql | None:
    if isinstance(node, exp.Literal):
        t = types.STRING if node.is_string else types.DOUBLE if "e" in node.this.lower() else types.INT
        return TypedSql("", t, value=node.this)
    if isinstance(node, exp.Column) and not isinstance(node.this, exp.Star) and not is_bare_call(node):
        column = scope.find(node.name, node.table, node.db)
        return None if column is None else translator.column_sql(column)
    return None


def check_grouping(e: TypedSql, owner: Scope, node: exp.Column) -> TypedSql:
    """Apply ONLY_FULL_GROUP_BY to a column of `owner`, and return its value in a group."""
    group = owner.group
    if group is None or owner.aggregate_depth:
        return e
    value = _read_in_group(e, owner, group, node)
    value.bound = group.columns.get(e.sql, e).bound
    return value


def _read_in_group(e: TypedSql, owner: Scope, group: Grouping, node: exp.Column) -> TypedSql:
    grouped = group.columns.get(e.sql)
    if grouped is not None:
        if needs_group_key(e):
            value = first_of_group(e, grouped.sql, group.rollup)
            return TypedSql(value, e.type, collated=e.collated, name=e.name, origin=e.origin)
        if (
            not group.rollup
            and grouped.type.kind == "string"
            and is_ci(grouped.type.collation)
            and grouped.sql == e.sql
        ):
            # Equal strings may be spelled differently. The group shows the spelling of its first row.
            return TypedSql(
                f"first({grouped.sql})",
                grouped.type,
                collated=grouped.collated,
                name=grouped.name,
                origin=grouped.origin,
            )
        return restore_collation(grouped)
    if e.sql in group.redundant:
        return TypedSql(f"first({e.sql})", e.type, collated=e.collated, name=e.name, origin=e.origin)
    is_accepted = e.sql in group.determined or not group.strict
    if is_accepted or (e.origin is not None and e.origin.sql in group.dependent_columns()):
        # DuckDB's any_value() skips NULLs, and so would combine the columns of different rows.
        order = "" if group.strict or e.sql in group.determined else aggregate_order(owner)
        return TypedSql(f"first({e.sql}{order})", e.type, name=e.name, collated=False)
    full_name = e.name
    if e.origin is not None and e.origin.relation is not None:
        relation = e.origin.relation
        full_name = ".".join(p for p in (relation.database, relation.alias, e.name) if p)
    if group.implicit:
        raise mysql_error(1140, owner.item_number or 1, full_name)
    clause = {"order clause": "ORDER BY", "having clause": "HAVING"}.get(owner.clause, "SELECT list")
    if clause == "HAVING":
        raise mysql_error(1054, display_name(node), "having clause")
    raise mysql_error(
        1055, owner.item_number or 1, f"{clause if clause == 'SELECT list' else clause + ' clause'}", full_name
    )
