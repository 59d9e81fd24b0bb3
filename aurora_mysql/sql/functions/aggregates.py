"""Translate aggregate functions to DuckDB SQL."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import sorts_by_code_point
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.functions.scalar import bits
from aurora_mysql.sql.lower.duckdb import duckdb_forms, wide_decimals, zero_dates
from aurora_mysql.sql.lower.duckdb.arithmetic import quotient_digits
from aurora_mysql.sql.lower.duckdb.coercibility import check_mix, inherit_collation
from aurora_mysql.sql.lower.duckdb.comparison_keys import (
    collated_sql,
    group_key,
    needs_group_key,
    sort_key,
    string_sort_key,
)
from aurora_mysql.sql.lower.duckdb.expression import (
    CONNECTION_COLLATION,
    WARN,
    TypedSql,
    as_blob,
    as_double,
    as_json,
    as_number,
    as_string,
    evaluate_once,
    round_to_display_scale,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.order_terms import combine_as_bytes
from aurora_mysql.sql.lower.duckdb.scope import Grouping, Scope, normalize_names
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

AGGREGATES = {"sum", "avg", "min", "max", "bit_and", "bit_or", "bit_xor", "std", "stddev", "stddev_pop", "stddev_samp"}
AGGREGATES |= {"variance", "var_pop", "var_samp", "json_arrayagg", "json_objectagg", "grouping", "count"}
AGGREGATES |= {"st_collect"}
AGGREGATE_SYNONYMS = {"stddev": "std", "stddev_pop": "std", "variance": "var_pop"}


def is_aggregate_name(name: str) -> bool:
    return name in AGGREGATES


def call_name(node: exp.Expression) -> str:
    if isinstance(node, exp.Count):
        return "count"
    if isinstance(node, exp.GroupConcat):
        return "group_concat"
    return str(node.this).lower() if isinstance(node, exp.Anonymous) else ""


def is_aggregate(node: exp.Expression) -> bool:
    name = call_name(node)
    return name == "group_concat" or (name in AGGREGATES and name != "grouping")


_WITHOUT_OWN_CALLS = (exp.Column, exp.Identifier, exp.Literal, exp.Query)


def contains_aggregate(node: exp.Expression) -> bool:
    """Return True if `node` has an aggregate of this query level: not in a subquery, and not as a window function."""
    if isinstance(node, _WITHOUT_OWN_CALLS):
        return False
    if type(node) is exp.Alias:
        return contains_aggregate(node.this)
    if isinstance(node, exp.Window):
        inner = node.this
        children = [c for c in inner.iter_expressions()] + [c for c in node.iter_expressions() if c is not inner]
        return any(contains_aggregate(c) for c in children)
    if is_aggregate(node):
        return True
    return any(contains_aggregate(c) for c in node.iter_expressions())


def contains_window(node: exp.Expression) -> bool:
    if isinstance(node, exp.Window):
        return True
    if isinstance(node, _WITHOUT_OWN_CALLS):
        return False
    return any(contains_window(c) for c in node.iter_expressions())


def aggregate(translator: ExpressionTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    """Translate an aggregate call. Raises 1111 where aggregates are not allowed."""
    name = call_name(node)
    if name == "grouping":
        return _grouping(translator, node, scope)
    owner = find_aggregating_scope(translator, node, scope)
    if owner is not scope:
        # It aggregates the rows of the outer query whose columns it refers to.
        scope, owner.group = owner, owner.group or Grouping([], implicit=True, strict=False)
    elif not isinstance(node.parent, exp.Window) and translator.owner_of(node, scope) is not scope:
        scope.local_row = scope.local_row or translator.builder.alias("l")
    if scope.aggregate_depth or not scope.aggregates_allowed:
        raise mysql_error(1111)
    if contains_window(node):
        raise mysql_error(3593, next(call_name(window.this) for window in node.find_all(exp.Window)))
    scope.aggregate_depth += 1
    try:
        return translate_aggregate_call(translator, name, node, scope)
    finally:
        scope.aggregate_depth -= 1


def find_aggregating_scope(translator: ExpressionTranslator, node: exp.Expression, scope: Scope) -> Scope:
    """Return the scope of the query whose rows an aggregate in `scope` aggregates."""
    owner = scope if isinstance(node.parent, exp.Window) else translator.owner_of(node, scope)
    return owner if owner.aggregates_allowed and not owner.aggregate_depth else scope


def find_rollup_keys(node: exp.Expression, scope: Scope) -> list[int]:
    """Return the positions in GROUP BY of the arguments of GROUPING(). Raises 1111, 3602."""
    if scope.group is None or not scope.group.rollup:
        raise mysql_error(1111)
    numbers, grouped = [], [item for item, _ in scope.group.nodes]
    for position, argument in enumerate(node.expressions, 1):
        candidates = [argument, scope.items.get(argument.name.lower(), argument)]
        named = [normalize_names(item, replace(scope, alias_first=False)) for item in candidates]
        matches = next((item for item in named if item in grouped), None)
        if matches is None:
            raise mysql_error(3602, position)
        numbers.append(grouped.index(matches))
    return numbers


def _grouping(translator: ExpressionTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    translator.builder.pin_literals(node)
    numbers = find_rollup_keys(node, scope)
    assert scope.group is not None
    return TypedSql(f"CAST(GROUPING({', '.join(scope.group.keys[at] for at in numbers)}) AS BIGINT)", types.INT)


def _argument(translator: ExpressionTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    e = translator.expr(node, scope)
    if not scope.local_row or e.is_literal:
        return e
    return TypedSql(f"CASE WHEN {scope.local_row}.present THEN {e.sql} END", e.type, collated=e.collated)


def translate_aggregate_call(
    translator: ExpressionTranslator, name: str, node: exp.Expression, scope: Scope
) -> TypedSql:
    """Translate the call without checking where it stands. Its arguments resolve in `scope` as it is."""
    if isinstance(node, exp.GroupConcat):
        return _group_concat(translator, node, scope)
    arguments = [node.this] if isinstance(node, exp.Count) else list(node.expressions)
    if isinstance(node, exp.Count):
        arguments += list(node.expressions)
    distinct = ""
    if arguments and isinstance(arguments[0], exp.Distinct):
        distinct = "DISTINCT "
        arguments = list(arguments[0].expressions)
    if name == "count" and len(arguments) == 1 and isinstance(arguments[0], exp.Star):
        return TypedSql("count(*)", types.INT)
    arity = 2 if name == "json_objectagg" else 1
    if len(arguments) != arity and not (name == "count" and distinct):
        raise mysql_error(1064, ")", 1)
    items = [_argument(translator, a, scope) for a in arguments]
    e = items[0]
    match name:
        case "count":
            if len(items) == 1:
                return TypedSql(
                    f"count({distinct}{group_key(round_to_display_scale(e)) if distinct else _with_typed_null(e)})",
                    types.INT,
                )
            row = ", ".join(group_key(round_to_display_scale(i)) for i in items)
            present = " AND ".join(f"{i.sql} IS NOT NULL" for i in items)
            return TypedSql(f"count(DISTINCT CASE WHEN {present} THEN ROW({row}) END)", types.INT)
        case "min" | "max":
            if e.type.kind == "null":
                return TypedSql("max(CAST(NULL AS VARCHAR))", types.STRING)
            if e.type.kind == "bool":
                return TypedSql(f"{name}({as_number(e).sql})", types.INT)
            if e.type.zero == 2:
                return TypedSql(f"arg_{name}({e.sql}, {zero_dates.sort_key(e.sql, e.type.kind)})", e.type)
            if e.type.kind == "string" and e.type.conflict:
                check_mix(translator.builder, [e, e], name)
            if e.type.kind == "json":
                return TypedSql(f"arg_{name}({e.sql}, {sort_key(e)})", e.type)
            if e.type.kind == "string" and not sorts_by_code_point(e.type.collation or CONNECTION_COLLATION):
                # The result is a plain string.
                is_member = e.type.declared is not None and e.type.declared.name in ("enum", "set")
                return TypedSql(
                    f"arg_{name}({e.sql}, {string_sort_key(e)})",
                    e.type.without_declaration() if is_member else e.type,
                    collated=e.collated,
                )
            if e.type.kind == "string" and not e.collated:
                return TypedSql(
                    f"{name}({collated_sql(e)})", e.type.without_declaration(), collated=collated_sql(e) != e.sql
                )
            return TypedSql(f"{name}({e.sql})", e.type.without_zerofill(), collated=e.collated)
        case "sum":
            n = to_summand(translator, e)
            if n.type.kind == "double":
                return TypedSql(f"sum({distinct}{n.sql})", types.computed_double([n.type]))
            if n.type.kind == "wide":
                return TypedSql(f"sum({distinct}{n.sql})", wide_decimals.wide(65, n.type.scale))
            scale = n.type.scale if n.type.kind == "decimal" else 0
            t = SqlType(
                "decimal",
                min(types.MAX_DIGITS, types.decimal_digits(n.type)[0] + scale + _SUM_DIGITS),
                scale,
                display_scale=n.type.display_scale,
            )
            return TypedSql(f"CAST(sum({distinct}{translator.builder.sum_argument(n)}) AS {types.duckdb_type(t)})", t)
        case "avg":
            n = to_summand(translator, e)
            if n.type.kind == "double":
                return TypedSql(
                    f"avg({distinct}{n.sql})", types.computed_double([n.type], get_div_increment(translator))
                )
            return exact_average(
                replace(n, sql=translator.builder.sum_argument(n)), distinct, "", get_div_increment(translator)
            )
        case "bit_and" | "bit_or" | "bit_xor":
            return bits.translate_aggregate(name, e)
        case "std" | "stddev" | "stddev_pop":
            return TypedSql(f"stddev_pop({as_double(e)})", types.DOUBLE)
        case "stddev_samp":
            return TypedSql(f"stddev_samp({as_double(e)})", types.DOUBLE)
        case "variance" | "var_pop":
            return TypedSql(f"var_pop({as_double(e)})", types.DOUBLE)
        case "var_samp":
            return TypedSql(f"var_samp({as_double(e)})", types.DOUBLE)
        case "st_collect":
            values = f"list({distinct}{as_blob(e)}{'' if distinct else aggregate_order(scope)})"
            return TypedSql(f"my_geometry_collect({values})", types.GEOMETRY)
        case "json_arrayagg" | "json_objectagg":
            return json_aggregate(items, "", aggregate_order(scope))
    raise unsupported(name)


def to_summand(translator: ExpressionTranslator, e: TypedSql) -> TypedSql:
    """Return the argument of SUM or AVG as a number, which is wide if the session asks for that and the sum may be."""
    n, settings = as_number(e), translator.builder.plan_ctx.settings
    if n.type.kind != "decimal":
        return n
    total = types.decimal(n.type.precision + _SUM_DIGITS, n.type.scale)
    return wide_decimals.widen(n) if wide_decimals.should_widen(settings, total) else n


def aggregate_order(scope: Scope) -> str:
    """Return the ORDER BY clause, or '', for an order-sensitive aggregate that has none of its own."""
    terms = scope.list_read_order()
    return f" ORDER BY {', '.join(terms)}" if terms else ""


def json_aggregate(items: list[TypedSql], over: str, order: str = "") -> TypedSql:
    """Translate JSON_ARRAYAGG (one item) or JSON_OBJECTAGG (two). `over` and `order` are SQL clauses, or ''."""
    value = f"COALESCE({as_json(items[-1])}, 'null')"
    if len(items) == 1:
        return TypedSql(f"('[' || string_agg({value}, ', '{order}){over} || ']')", types.JSON)
    key = as_string(items[0])
    member = f"{evaluate_once(key, duckdb_forms.json_quote)} || ': ' || {value}"
    object_sql = f"my_json_objectagg(list({key}){over}, list({member}){over})"
    # Check the size first, because DuckDB holds the GIL while it passes the members to the UDF.
    size = f"CAST(sum(strlen({member})){over} AS BIGINT)"
    return TypedSql(
        f"CASE WHEN count(*){over} > 0 THEN {guard_packet_size('json_objectagg', size, size, object_sql)} END",
        types.JSON,
    )


def get_div_increment(translator: ExpressionTranslator) -> int:
    """Return how many more decimals an average has than its values."""
    return translator.builder.plan_ctx.settings.div_precision_increment


def exact_average(n: TypedSql, distinct: str, over: str, increment: int) -> TypedSql:
    """Translate AVG of exact numbers, rounded half away from zero. `over` is a window clause or ''."""
    digits, scale = types.decimal_digits(n.type)
    if n.type.kind == "wide" or types.must_be_wide(digits, scale + increment):
        return wide_decimals.average(n, distinct, over, increment)
    display_scale = n.type.decimals if n.type.kind == "decimal" else scale
    t = types.decimal(digits + scale + increment, scale + increment)
    exact_scale = quotient_digits(scale, 0, increment)
    if digits + exact_scale <= types.MAX_DIGITS and exact_scale <= types.MAX_SCALE:
        t = replace(types.decimal(digits + exact_scale, exact_scale), display_scale=min(display_scale + increment, 30))
    total, count = (f"{f}({distinct}{n.sql}){over}" for f in ("sum", "count"))
    result_type = types.duckdb_type(t)
    if (
        t.display_scale is not None
        and digits + scale <= _SUMMABLE_DIGITS
        and digits + exact_scale + t.scale <= types.MAX_DIGITS
    ):
        # Divide 128-bit integers in units of the last digit, and truncate.
        scaled = f"{total} * CAST({10**scale} AS DECIMAL({scale + 1},0))" if scale else total
        units = f"CAST({scaled} AS HUGEINT)"
        factor = f"CAST({10 ** (exact_scale - scale)} AS HUGEINT)"
        last = f"(({units} * {factor}) // {count})"  # The sum of no rows is NULL.
        if digits + exact_scale > _SCALABLE_DIGITS:
            last = f"(({units} // {count}) * {factor} + (({units} % {count}) * {factor}) // {count})"
        if not t.scale:  # div_precision_increment is 0
            return TypedSql(f"CAST({last} AS {result_type})", t)
        unit = f"CAST('0.{'0' * (t.scale - 1)}1' AS DECIMAL({t.scale},{t.scale}))"
        return TypedSql(f"CAST(CAST({last} AS DECIMAL({types.MAX_DIGITS - t.scale},0)) * {unit} AS {result_type})", t)
    quotient = (
        f"my_decimal_quotient(CAST({total} AS VARCHAR), CAST({count} AS VARCHAR), {t.scale}, {t.display_scale is None})"
    )
    return TypedSql(f"CAST({quotient} AS {result_type})", t)


#: The type of a sum has this many more digits than its argument.
_SUM_DIGITS = 22
#: The sum of numbers with this many digits fits 128 bits for any number of rows.
_SUMMABLE_DIGITS = 20
#: The same for a sum that is scaled to more decimals.
_SCALABLE_DIGITS = 26


def _with_typed_null(e: TypedSql) -> str:
    return "CAST(NULL AS BIGINT)" if e.type.kind == "null" else e.sql


def _group_concat(translator: ExpressionTranslator, node: exp.GroupConcat, scope: Scope) -> TypedSql:
    separator = node.args.get("separator")
    literal = "," if separator is None else translator.constant(translator.expr(separator, scope))
    separator_text = literal.decode(errors="replace") if isinstance(literal, bytes) else str(literal)
    inner = node.this
    ordered: list[exp.Expression] = []
    if isinstance(inner, exp.Order):
        ordered = list(inner.expressions)
        inner = inner.this
    distinct = isinstance(inner, exp.Distinct)
    arguments = list(inner.expressions) if isinstance(inner, exp.Distinct) else [inner]
    items = []
    for argument in arguments:
        parts = argument.expressions if isinstance(argument, exp.Concat) else [argument]
        # MySQL puts the values in a temporary table, so they lose the scale of their branch, as a copy does.
        items += [replace(e) if (e := _argument(translator, p, scope)).branch_text else e for p in parts]
    value = as_string(items[0]) if len(items) == 1 else "(" + " || ".join(as_string(i) for i in items) + ")"
    keys = []
    for o in ordered:
        position = position_of(translator, unwrap_scalar(o.this), len(items), "order clause")
        key = translator.expr(o.this, scope) if position is None else items[position]
        if key.type.kind != "null":
            keys.append(order_term(sort_key(key), o))
    limit = translator.builder.plan_ctx.settings.group_concat_max_len
    is_plain = len(items) == 1 and not (items[0].type.kind == "string" and needs_group_key(items[0]))
    if not distinct:
        order = " ORDER BY " + ", ".join([*keys, *scope.list_read_order()]) if keys else aggregate_order(scope)
        sql = f"string_agg({value}, {text_literal(separator_text)}{order})"
    elif is_plain and not keys and items[0].type.kind != "null":
        sql = _join_sorted_distinct(items[0], separator_text)
    else:
        # DuckDB can order a DISTINCT aggregate only by its own argument, so a UDF keeps the first of equal rows.
        own_keys = [sort_key(i) for i in items if i.type.kind != "null" and not i.is_literal]
        lists = (
            f"list({one}{aggregate_order(scope)}) FILTER (WHERE {value} IS NOT NULL)"
            for one in (value, combine_as_bytes(own_keys), combine_as_bytes([*keys, *own_keys]))
        )
        sql = f"my_join_distinct_rows({', '.join(lists)}, {text_literal(separator_text)})"
    return inherit_collation(translator.builder, items, _truncate(sql, limit))


def _join_sorted_distinct(e: TypedSql, separator: str) -> str:
    """Join the distinct values of `e` in ascending order, as MySQL does and applications have come to expect."""
    value = e.sql if e.collated else collated_sql(e)
    item = TypedSql("item_", e.type)
    order = sort_key(item)
    if e.type.kind == "string" and order == string_sort_key(item):
        order = f"create_sort_key({order}, 'ASC NULLS LAST')"  # A struct doesn't keep a collation.
    pairs = f"list_transform(list(DISTINCT {value}), lambda item_: {{key: {order}, text: {as_string(item)}}})"
    texts = f"list_transform(list_sort({pairs}), lambda pair_: pair_.text)"
    return f"list_aggregate({texts}, 'string_agg', {text_literal(separator)})"


def _truncate(sql: str, max_bytes: int) -> TypedSql:
    max_bytes = min(max_bytes, 2**31 - 2)
    cut = f"my_group_cut(left(all_, {max_bytes + 1}), {max_bytes}, {WARN})"
    digits = f"CASE WHEN strlen(all_) > {max_bytes} THEN {cut} ELSE all_ END"
    return TypedSql(f"list_transform([{sql}], lambda all_: {digits})[1]", types.STRING)


def is_bound_value(translator: ExpressionTranslator, node: exp.Expression) -> bool:
    """Return True if `node` has replaced a ``?``, which is a constant in ORDER BY and GROUP BY, not a position."""
    return isinstance(node, exp.Literal) and node.meta.get("param") in translator.builder.plan_ctx.placeholders


def position_of(translator: ExpressionTranslator, node: exp.Expression, count: int, clause: str) -> int | None:
    """Return the 0-based select item that an integer literal refers to, or None. Raises 1054 if it is out of range."""
    if not isinstance(node, exp.Literal) or node.is_string or not str(node.this).isdigit():
        return None
    if is_bound_value(translator, node):
        return None
    translator.builder.pin_literals(node)
    number = int(node.this)
    if not 1 <= number <= count:
        raise mysql_error(1054, node.this, clause)
    return number - 1


def order_term(sql: str, node: exp.Expression) -> str:
    return f"{sql} DESC NULLS LAST" if node.args.get("desc") else f"{sql} ASC NULLS FIRST"
