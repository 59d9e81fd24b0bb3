"""Lowers the nodes with long lists to SQL of a fixed length: ``a IN (1, 2, ...)`` is ``a IN (SELECT unnest($1))``."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.engine.rows.case_stats import key_in_case
from aurora_mysql.sql.bound_tree.operators import (
    ListCase,
    ListIn,
    ListParameter,
    ListValues,
    MixedIn,
    RepeatedCall,
    ShortListIn,
)
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import warn_conversion
from aurora_mysql.sql.lower.duckdb.branches import lower_choice
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import bytewise, collated_sql, strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_double, as_number, with_sql
from aurora_mysql.sql.lower.duckdb.facts import SqlFacts
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.operators import string_operands
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION, common_collation
from aurora_mysql.sql.type_rules.comparisons import can_fold

#: The column name of a list value in the subquery that unnests the list.
_VALUE = "listed_"
#: The parameters of a repeated call: the accumulated value, and the level's number with its literals.
_ACCUMULATOR, _LEVEL = "within_", "level_"


def folded_operand(builder: Builder, e: TypedSql) -> tuple[str, Callable[[str], str]]:
    """Return the SQL of `e` for a comparison that `can_fold`, and the function that folds a literal to match."""
    collation, case = e.type.collation or CONNECTION_COLLATION, e.one_case
    if case is None:
        return collated_sql(e), partial(collation_key, collation=collation)
    builder.assume(case)
    return bytewise(e.sql), partial(key_in_case, collation=collation, upper=case.upper)


def _integers(texts: Sequence[str]) -> list[int]:
    return list(map(int, texts))


def _fold_all(fold: Callable[[str], str], texts: Sequence[str]) -> list[str]:
    """Fold all strings, in one call where possible, because this runs on the event loop."""
    joined = ",".join(texts)
    if joined.isascii() and joined.count(",") == len(texts) - 1:
        return fold(joined).split(",")
    return [fold(text) for text in texts]


def _bind_list(
    builder: Builder, source: ListParameter, convert: Callable[[Sequence[Value]], Sequence[Value]] = list
) -> str:
    return f"CAST({builder.param(ConvertedParam(source.param_index, convert))} AS {types.duckdb_type(source.type)}[])"


def _list_operands(builder: Builder, e: TypedSql, source: ListParameter) -> tuple[str, str]:
    """Return the SQL of `e` and of a list in a common type."""
    if e.type.numeric:
        convert = list if source.type.numeric else _integers
        return as_number(e).sql, _bind_list(builder, source._replace(type=types.INT), convert)
    subject, fold = folded_operand(builder, e)
    return subject, _bind_list(builder, source, partial(_fold_all, fold))


@lowers(ListValues)
def _lower_list_values(lowering: Lowering, node: ListValues) -> str:
    return f"unnest({_bind_list(lowering.builder, node.source)})"


@lowers(ListIn)
def _lower_list_in(lowering: Lowering, node: ListIn) -> str:
    sides = [
        _list_operands(lowering.builder, *pair) for pair in zip(lowering.lower_args(node), node.lists, strict=True)
    ]
    subject, lists = ", ".join(side for side, _ in sides), ", ".join(f"unnest({values})" for _, values in sides)
    return f"({subject if len(sides) == 1 else f'({subject})'} IN (SELECT {lists}))"


@lowers(ShortListIn)
def _lower_short_list_in(lowering: Lowering, node: ShortListIn) -> str:
    """Return a plain condition. DuckDB tests a subquery after the other conditions, which may warn or fail."""
    builder = lowering.builder
    e = lowering.lower(node.args[0])
    if e.type.numeric or can_fold(e):
        subject, values = _list_operands(builder, e, node.source)
    else:
        value = TypedSql(_VALUE, types.STRING)
        collation = common_collation(e, value, "=", builder.settings.collation_connection)
        subject, item = string_operands(builder, e, value, "=", collation)
        values = f"list_transform({_bind_list(builder, node.source)}, lambda {_VALUE}: {item})"
    return f"list_contains({values}, {subject})"


@lowers(ListCase, shares_operands=False)
def _lower_list_case(lowering: Lowering, node: ListCase) -> TypedSql:
    """Return the result that is paired with the first matching key, or else the default."""
    builder, (e, default) = lowering.builder, lowering.lower_args(node)
    subject, keys = _list_operands(builder, e, node.keys)
    results, alias = _bind_list(builder, node.results), builder.alias("l")
    lowering.record_table(alias)
    lists = f"SELECT unnest({keys}) AS k, unnest({results}) AS v, generate_subscripts({keys}, 1) AS n"
    lookup = f"(SELECT arg_min({alias}.v, {alias}.n) FROM ({lists}) AS {alias} WHERE {alias}.k = {subject})"
    form = "{}" if default.type.kind == "null" else "coalesce({}, {})"
    return lower_choice(node, [TypedSql(lookup, node.results.type), default], lambda sqls: form.format(*sqls))


@lowers(MixedIn)
def _lower_mixed_in(lowering: Lowering, node: MixedIn) -> str:
    builder, e, conditions = lowering.builder, lowering.lower(node.args[0]), list[str]()
    for group, texts in node.groups.items():
        subject, item = _convert_group(builder, e, group)
        # Bind one string, because DuckDB holds the GIL while it converts a Python list item by item.
        joined = builder.param(partial(_warn_and_return, () if conditions else node.warnings, ",".join(texts)))
        each = f"SELECT unnest(string_split(CAST({joined} AS VARCHAR), ',')) AS {_VALUE}"
        conditions.append(f"({subject} IN (SELECT {item} FROM ({each})))")
    conditions += ["NULL"] * node.has_null
    return f"({' OR '.join(conditions) or f'({e.sql} IS NULL AND NULL)'})"


def _warn_and_return(messages: Sequence[str], value: str, ctx: SessionContext, _: object) -> Value:
    for message in messages:
        warn_conversion(ctx, message)
    return value


def _convert_group(builder: Builder, e: TypedSql, group: str) -> tuple[str, str]:
    """Return the SQL of `e` and of one value of a `MixedIn` group in a common type."""
    if group == "text":
        text = TypedSql(f"decode(from_hex({_VALUE}))", types.STRING)
        return string_operands(
            builder, e, text, "=", common_collation(e, text, "=", builder.settings.collation_connection)
        )
    if group == "bytes":
        return as_blob(e), f"from_hex({_VALUE})"
    if group == "moment":
        return f"CAST({e.sql} AS TIMESTAMP)", f"CAST({_VALUE} AS TIMESTAMP)"
    number = TypedSql(as_double(e), types.DOUBLE) if group == "double" else as_number(e)
    return number.sql, f"CAST({_VALUE} AS {types.duckdb_type(number.type)})"


@lowers(RepeatedCall, shares_operands=False)
def _lower_repeated_call(lowering: Lowering, node: RepeatedCall) -> str:
    positions = {source.param_index: position for position, source in enumerate(node.lists, 1)}
    for e in node.level.walk():
        if e.param_index is not None and (position := positions.get(e.param_index)):
            lowering.known[e] = TypedSql(f"CAST({_LEVEL}[{position}] AS {types.duckdb_type(e.type)})", e.type)
    lowering.known[node.accumulator] = with_sql(node.accumulator, _ACCUMULATOR, facts=SqlFacts(may_be_long=True))
    first, body = (
        strip_collation(e.sql) if e.collated else e.sql for e in map(lowering.lower, (*node.args, node.level))
    )
    if node.level.operation in ("upper", "lower") and node.type.kind == "binary":  # bytes have no letters
        return first
    levels = ", ".join(_bind_list(lowering.builder, source) for source in node.lists)
    return f"list_reduce(list_zip({levels}), lambda {_ACCUMULATOR}, {_LEVEL}: {body}, {first})"
