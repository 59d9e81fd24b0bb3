"""Writes GROUP BY, and the values that a group has for its aggregates, its keys and other columns."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.collations.keys import sorts_by_code_point
from aurora_mysql.catalog.values.wide_decimal import SCALE
from aurora_mysql.sql.bound_tree.expressions import Expr, get_written
from aurora_mysql.sql.bound_tree.groups import (
    Block,
    BoundAggregate,
    BoundWindow,
    GroupConcat,
    GroupedColumn,
    GroupKey,
    Groups,
    RollupFlags,
)
from aurora_mysql.sql.lower.duckdb import wide_decimals, zero_dates
from aurora_mysql.sql.lower.duckdb.arithmetic import lower_bit_aggregate
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import (
    bytewise,
    collated_sql,
    group_key,
    make_sort_term,
    needs_group_key,
    sort_key,
    string_sort_key,
    strip_inherited_collation,
)
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_double,
    as_json,
    as_number,
    as_string,
    round_to_display_scale,
    text_literal,
    with_sql,
)
from aurora_mysql.sql.lower.duckdb.facts import SESSION, WARN, replace_warnings
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.names import BlockSql, GroupSql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, combine_as_bytes, write_order_by
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION, is_ci
from aurora_mysql.sql.type_rules.types import SqlType

#: The sum of numbers with this many digits fits 128 bits for any number of rows.
_SUMMABLE_DIGITS = 20
#: The same for a sum that is scaled to more decimals.
_SCALABLE_DIGITS = 26
_DUCKDB_NAMES = {"std": "stddev_pop", "stddev": "stddev_pop", "variance": "var_pop"}


@lowers(BoundAggregate, GroupConcat, shares_operands=False)
def _lower_aggregate(lowering: Lowering, node: BoundAggregate) -> str | TypedSql:
    block = lowering.names.blocks[node.block]
    block.aggregate_depth += 1
    with lowering.builder.numbering_rows(block.row_number):
        items = lowering.lower_args(node)
    block.aggregate_depth -= 1
    # DuckDB gives an aggregate to the innermost query whose columns it has, or else to the one in which it stands.
    is_displaced = not lowering.names.is_innermost(node.block) and all(part.origin is None for part in node.walk())
    if node.has_only_outer_columns or is_displaced:
        row = block.local_row = block.local_row or lowering.builder.alias("l")
        items = [
            TypedSql(f"CASE WHEN {row}.present THEN {e.sql} END", e.type, collated=e.collated)
            for e in items or [TypedSql("1", types.INT)]
        ]
    if isinstance(node, GroupConcat):
        return _write_group_concat(node, items, block)
    sql = _exempt_from_guards(write_aggregate(lowering, node, items, ""))
    if node.operation in ("min", "max") and items[0].collated:
        return with_sql(node, sql, collated=True)
    return sql


def _exempt_from_guards(sql: str) -> str:
    """Hide the warnings from `guard_warnings`, which would put aggregates or a subquery's columns into an argument."""
    return replace_warnings(sql, frozenset(), lambda *_: SESSION)


@lowers("any_value")
def _lower_any_value(lowering: Lowering, node: Expr) -> TypedSql:
    """Lower ANY_VALUE where it doesn't choose among the rows of a group."""
    (e,) = lowering.lower_args(node)
    return with_sql(node, e.sql, collated=e.collated)


def write_aggregate(lowering: Lowering, node: BoundAggregate | BoundWindow, items: list[TypedSql], over: str) -> str:
    """Return the SQL of an aggregate of `items`. `over` is a window clause or ''."""
    if not items:
        return f"count(*){over}"
    name, e, distinct = node.operation, items[0], "DISTINCT " if node.is_distinct else ""
    match name:
        case "any_value":
            return f"first({e.sql})"
        case "count" if distinct:
            keys = ", ".join(group_key(round_to_display_scale(item)) for item in items)
            if len(items) > 1:
                keys = f"CASE WHEN {' AND '.join(f'{item.sql} IS NOT NULL' for item in items)} THEN ROW({keys}) END"
            return f"count(DISTINCT {keys}){over}"
        case "count":
            return f"count({'CAST(NULL AS BIGINT)' if e.type.kind == 'null' else e.sql}){over}"
        case "min" | "max":
            return _write_extreme(name, e) + over
        case "sum" | "avg":
            return _write_sum_or_average(lowering.builder, node, as_number(e), distinct, over)
        case "bit_and" | "bit_or" | "bit_xor":
            return lower_bit_aggregate(name, e, over)
        case "st_collect":
            order = "" if over or distinct else lowering.names.blocks[node.block].write_read_order()
            return f"my_geometry_collect(list({distinct}{as_blob(e)}{order}){over})"
        case "json_arrayagg":
            order = "" if over else lowering.names.blocks[node.block].write_read_order()
            return f"('[' || string_agg(COALESCE({as_json(e)}, 'null'), ', '{order}){over} || ']')"
        case "json_objectagg":
            return _write_json_object(TypedSql(as_string(e), types.STRING, facts=e.facts), as_json(items[1]), over)
    return f"{_DUCKDB_NAMES.get(name, name)}({as_double(e)}){over}"


def _write_extreme(name: str, e: TypedSql) -> str:
    t = e.type
    if t.kind == "null":
        return "max(CAST(NULL AS VARCHAR))"
    if t.kind == "bool":
        return f"{name}({as_number(e).sql})"
    if t.zero == 2:
        return f"arg_{name}({e.sql}, {zero_dates.sort_key(e.sql, t.kind)})"
    if t.kind == "json":
        return f"arg_{name}({e.sql}, {sort_key(e)})"
    if t.kind == "string" and not sorts_by_code_point(t.collation or CONNECTION_COLLATION):
        return f"arg_{name}({e.sql}, {string_sort_key(e)})"
    return f"{name}({e.sql})"


def _write_sum_or_average(builder: Builder, node: Expr, n: TypedSql, distinct: str, over: str) -> str:
    t, is_sum = node.type, node.operation == "sum"
    if t.kind == "double":
        return f"{node.operation}({distinct}{n.sql}){over}"
    value = wide_decimals.as_wide(n) if t.kind == "wide" else n.sql if over and not is_sum else builder.sum_argument(n)
    total, count = (f"{function}({distinct}{value}){over}" for function in ("sum", "count"))
    if t.kind == "wide":
        divisor = f"CAST(CAST({count} AS VARCHAR) || '{'0' * SCALE}' AS BIGNUM)"
        return total if is_sum else f"my_wide_division({total}, {divisor}, {t.scale})"
    return f"CAST({total if is_sum else _divide_exactly(total, count, n.type, t)} AS {types.duckdb_type(t)})"


def _divide_exactly(total: str, count: str, summand: SqlType, t: SqlType) -> str:
    """Return the average of exact numbers, with the decimals of the type `t`."""
    digits, scale = types.decimal_digits(summand)
    if digits + scale > _SUMMABLE_DIGITS or digits + 2 * t.scale > types.MAX_DIGITS:
        return f"my_decimal_quotient(CAST({total} AS VARCHAR), CAST({count} AS VARCHAR), {t.scale}, false)"
    # Divide 128-bit integers in units of the last digit, and truncate.
    scaled = f"{total} * CAST({10**scale} AS DECIMAL({scale + 1},0))" if scale else total
    units, factor = f"CAST({scaled} AS HUGEINT)", f"CAST({10 ** (t.scale - scale)} AS HUGEINT)"
    last = f"(({units} * {factor}) // {count})"  # The sum of no rows is NULL.
    if digits + t.scale > _SCALABLE_DIGITS:
        last = f"(({units} // {count}) * {factor} + (({units} % {count}) * {factor}) // {count})"
    if not t.scale:  # div_precision_increment is 0
        return last
    unit = f"CAST('0.{'0' * (t.scale - 1)}1' AS DECIMAL({t.scale},{t.scale}))"
    return f"CAST({last} AS DECIMAL({types.MAX_DIGITS - t.scale},0)) * {unit}"


def _write_json_object(key: TypedSql, value: str, over: str) -> str:
    member = f"{as_json(key)} || ': ' || COALESCE({value}, 'null')"
    object_sql = f"my_json_objectagg(list({key.sql}){over}, list({member}){over})"
    # Check the size first, because DuckDB holds the GIL while it passes the members to the UDF.
    size = f"CAST(sum(strlen({member})){over} AS BIGINT)"
    return f"CASE WHEN count(*){over} > 0 THEN {guard_packet_size('json_objectagg', size, size, object_sql)} END"


def _write_group_concat(node: GroupConcat, args: list[TypedSql], block: BlockSql) -> TypedSql:
    separator = node.separator.decode(errors="replace") if isinstance(node.separator, bytes) else node.separator
    # MySQL puts the values in a temporary table, so they lose the scale of their branch, as a copy does.
    items = [replace(e) if e.branch_text else e for e in args[: node.width]]
    value = as_string(items[0]) if len(items) == 1 else f"({' || '.join(map(as_string, items))})"
    ordered = zip(args[node.width :], node.order, strict=True)
    keys = [make_sort_term(e, item.descends) for e, item in ordered if e.type.kind != "null"]
    is_plain = len(items) == 1 and not (items[0].type.kind == "string" and needs_group_key(items[0]))
    if not node.is_distinct:
        order = write_order_by([*keys, *block.list_read_order()])
        sql = f"string_agg({value}, {text_literal(separator)}{order})"
    elif is_plain and not keys and items[0].type.kind != "null":
        sql = _join_sorted_distinct(items[0], separator)
    else:
        # DuckDB can order a DISTINCT aggregate only by its own argument, so a UDF keeps the first of equal rows.
        own_keys = [make_sort_term(i) for i in items if i.type.kind != "null" and not i.is_literal]
        lists = (
            f"list({one}{block.write_read_order()}) FILTER (WHERE {value} IS NOT NULL)"
            for one in (value, combine_as_bytes(own_keys), combine_as_bytes([*keys, *own_keys]))
        )
        sql = f"my_join_distinct_rows({', '.join(lists)}, {text_literal(separator)})"
    return strip_inherited_collation(with_sql(node, _truncate(sql, node.max_bytes)), items)


def _join_sorted_distinct(e: TypedSql, separator: str) -> str:
    """Join the distinct values of `e` in ascending order, as MySQL does and applications have come to expect."""
    value = e.sql if e.collated else collated_sql(e)
    item = TypedSql("item_", e.type)
    order = sort_key(item)
    if e.type.kind == "string" and not e.type.is_enum_or_set:
        order = f"create_sort_key({order}, 'ASC NULLS LAST')"  # A struct doesn't keep a collation.
    pairs = f"list_transform(list(DISTINCT {value}), lambda item_: {{key: {order}, text: {as_string(item)}}})"
    texts = f"list_transform(list_sort({pairs}), lambda pair_: pair_['text'])"
    return f"list_aggregate({texts}, 'string_agg', {text_literal(separator)})"


def _truncate(sql: str, max_bytes: int) -> str:
    cut = f"my_group_cut(left(all_, {max_bytes + 1}), {max_bytes}, {WARN})"
    text = f"CASE WHEN strlen(all_) > {max_bytes} THEN {cut} ELSE all_ END"
    return f"list_transform([{_exempt_from_guards(sql)}], lambda all_: {text})[1]"


def lower_group_by(lowering: Lowering, block: BlockSql, groups: Groups) -> str:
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
            block.totals_order += [SortTerm(f"GROUPING({key})"), make_sort_term(group.values[-1])]
        if not (is_redundant := node.origin in groups.redundant):
            listed.append(key)
        if node.origin is not None and not is_repeated:
            has_spellings = e.collated and is_collated and e.one_case is None and not groups.is_rollup
            reads_first = is_redundant or has_spellings or needs_group_key(e)
            group.columns[node.origin] = with_sql(item, first, collated=e.collated) if reads_first else value
    block.group = group
    keys = ", ".join(listed)
    return f" GROUP BY ROLLUP ({keys})" if groups.is_rollup else keys and f" GROUP BY {keys}"


def _get_group(lowering: Lowering, block: Block) -> GroupSql:
    group = lowering.names.blocks[block].group
    assert group is not None, "GROUP BY is lowered before the values of its groups"
    return group


@lowers(GroupKey, shares_operands=False)
def _lower_group_key(lowering: Lowering, node: GroupKey) -> TypedSql:
    value = _get_group(lowering, node.block).values[node.number]
    return replace(value, is_date_string=True, may_be_time=node.may_be_time) if node.is_date_string else value


@lowers(GroupedColumn, shares_operands=False)
def _lower_grouped_column(lowering: Lowering, node: GroupedColumn) -> str | TypedSql:
    block = lowering.names.blocks[node.block]
    column = node.column
    e = lowering.lower(column)
    if column.origin and (value := _get_group(lowering, node.block).columns.get(column.origin)) is not None:
        return value
    # DuckDB's any_value() skips NULLs, and so would combine the columns of different rows.
    return f"first({e.sql}{block.write_read_order() if node.is_ordered else ''})"


@lowers(RollupFlags, shares_operands=False)
def _lower_rollup_flags(lowering: Lowering, node: RollupFlags) -> str:
    keys = _get_group(lowering, node.block).keys
    return f"CAST(GROUPING({', '.join(keys[at] for at in node.numbers)}) AS BIGINT)"
