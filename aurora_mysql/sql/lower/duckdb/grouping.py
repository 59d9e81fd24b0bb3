"""Writes GROUP BY, and the values that a group has for its keys and for other columns."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.sql.bound_tree.expressions import get_written
from aurora_mysql.sql.bound_tree.groups import Block, GroupedColumn, GroupKey, Groups, RollupFlags
from aurora_mysql.sql.lower.duckdb.comparison_keys import (
    bytewise,
    collated_sql,
    group_key,
    make_sort_term,
    needs_group_key,
)
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, round_to_display_scale, with_sql
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.names import GroupSql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm
from aurora_mysql.sql.type_rules.collations import is_ci


def lower_group_by(lowering: Lowering, block: Block, groups: Groups) -> str:
    """Return the GROUP BY clause, or '' if there are no keys, and record the values of the keys in a group."""
    group, listed = GroupSql(), []
    for item in groups.values:
        node = get_written(item.args[0])
        e = round_to_display_scale(lowering.lower(node))
        key = group_key(e)
        if e.type.kind == "null":
            key = "CAST(NULL AS VARCHAR)"
        elif groups.is_rollup and all(part.origin is None for part in node.walk()):
            key = f"coalesce({key}, NULL)"  # DuckDB takes a bare literal for a position
        is_repeated = groups.is_rollup and item.number == len(group.keys) and key in group.keys
        while is_repeated and key in group.keys:
            key = f"coalesce({key}, NULL)"  # DuckDB rolls up equal expressions together
        is_collated = e.type.kind == "string" and is_ci(e.type.collation)
        value = with_sql(item, key, collated=e.collated or is_collated)
        if e.utc_sql and not groups.is_rollup:
            value.utc_sql = f"min({e.utc_sql})"
        group.keys.append(key)
        if e.one_case is not None and not groups.is_rollup:
            lowering.builder.assume(e.one_case)
            key = bytewise(e.sql)
            value = with_sql(item, collated_sql(TypedSql(key, e.type)), collated=True, one_case=e.one_case)
        # Equal strings may be spelled differently. The group shows the spelling of its first row.
        first = f"CASE WHEN GROUPING({key}) = 0 THEN first({e.sql}) END" if groups.is_rollup else f"first({e.sql})"
        group.values.append(TypedSql(first, e.type) if needs_group_key(e) else value)
        group.values[-1].facts = lowering.known[node].facts
        if groups.is_rollup:
            group.totals_order += [SortTerm(f"GROUPING({key})"), make_sort_term(group.values[-1])]
        if not (is_redundant := node.origin in groups.redundant):
            listed.append(key)
        if node.origin is not None and not is_repeated:
            has_spellings = e.collated and is_collated and e.one_case is None and not groups.is_rollup
            reads_first = is_redundant or has_spellings or needs_group_key(e)
            group.columns[node.origin] = with_sql(item, first, collated=e.collated) if reads_first else value
    lowering.names.blocks[block].group = group
    keys = ", ".join(listed)
    return f" GROUP BY ROLLUP ({keys})" if groups.is_rollup else keys and f" GROUP BY {keys}"


def _get_group(lowering: Lowering, block: Block) -> GroupSql:
    group = lowering.names.blocks[block].group
    assert group is not None, "GROUP BY is lowered before the values of its groups"
    return group


@lowers(GroupKey, shares_operands=False)
def _lower_key(lowering: Lowering, node: GroupKey) -> TypedSql:
    value = _get_group(lowering, node.block).values[node.number]
    return replace(value, is_date_string=True, may_be_time=node.may_be_time) if node.is_date_string else value


@lowers(GroupedColumn, shares_operands=False)
def _lower_column(lowering: Lowering, node: GroupedColumn) -> str | TypedSql:
    block = lowering.names.blocks[node.block]
    column = node.column
    e = lowering.lower(column)
    if column.origin and (value := _get_group(lowering, node.block).columns.get(column.origin)) is not None:
        return value
    # DuckDB's any_value() skips NULLs, and so would combine the columns of different rows.
    return f"first({e.sql}{block.write_read_order() if node.is_ordered else ''})"


@lowers(RollupFlags, shares_operands=False)
def _lower_flags(lowering: Lowering, node: RollupFlags) -> str:
    keys = _get_group(lowering, node.block).keys
    return f"CAST(GROUPING({', '.join(keys[at] for at in node.numbers)}) AS BIGINT)"
