"""Functions that compare strings in their collations, and those that report collations."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.casts import bind_cast_to
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.comparisons import Comparer
from aurora_mysql.sql.bound_tree.expressions import Expr, find_stored_instant, make_constant, share
from aurora_mysql.sql.builtins.scalar.string_search import comparing, to_compared_text
from aurora_mysql.sql.functions.definitions import call_udf, defines
from aurora_mysql.sql.functions.parameters import CASE_SENSITIVE
from aurora_mysql.sql.functions.registry import ALL, builtin, special, unbounded_length
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_string
from aurora_mysql.sql.lower.duckdb.size_guard import guard_padding
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations.conversions import to_text
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import MAX_CAST_LENGTH
from aurora_mysql.sql.type_rules.collations import (
    CONNECTION_COLLATION,
    IMPLICIT,
    as_searched,
    coercibility_of,
    comparison_collation,
    is_binary_operation,
)
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset


@comparing("strcmp", implicit=(CASE_SENSITIVE,), compares=ALL, combines=ALL, display_width=2)
def strcmp(left: str, right: str, case_sensitive: bool) -> int:
    key: Callable[[str], Any] = str if case_sensitive else partial(text_sort_key, collation=CONNECTION_COLLATION)
    x, y = key(left), key(right)
    return int(x > y) - int(x < y)


@binds_call("strcmp")
def _check_strcmp(binder: Binder, e: FunctionCall) -> None:
    """Refuse a mix of conflicting collations, also beside a number or a date."""
    if not any(arg.type.kind == "binary" for arg in e.args) and not is_binary_operation(e.args):
        comparison_collation(list(map(as_searched, e.args)), "<", binder.context.settings.collation_connection)


@row_rule("strcmp")
def _build_strcmp(context: RowContext, e: FunctionCall) -> Expr:
    texts = list(map(to_compared_text, e.args))
    comparer = Comparer(context.settings)
    greater, less = comparer.compare(">", *texts), comparer.compare("<", *texts)
    return share(texts, call(e.type, opcodes.Arithmetic.subtract("signed"), greater, less))


@lowers_call("strcmp")
def _lower_strcmp(call: SqlCall) -> str | None:
    if is_binary_operation(call.args):
        # Hexadecimal digits sort as their bytes do.
        return f"my_strcmp(hex({as_blob(call.args[0])}), hex({as_blob(call.args[1])}), TRUE)"
    if any(arg.type.kind == "binary" for arg in call.args):
        return None
    first, second = (arg if arg.type.kind == "string" else TypedSql(as_string(arg), types.STRING) for arg in call.args)
    collation = comparison_collation((first, second), "<", call.builder.settings.collation_connection)
    left, right = operators.string_operands(call.builder, first, second, "<", collation)
    return f"CASE WHEN {left} < {right} THEN -1 WHEN {left} > {right} THEN 1 WHEN {left} = {right} THEN 0 END"


special("weight_string", syntax={exp.WeightString: ("this",)}, max_length=unbounded_length, may_be_long=True)


@binds_syntax("weight_string")
def _bind_weight_string(binder: Binder, node: exp.WeightString, scope: Scope) -> Expr:
    value, length = binder.bind(node.this, scope), 0
    if target := node.args.get("to"):
        binder.context.pin_literals(node)
        if value.type.kind == "string" and target.is_type("char") and target.expressions:
            length = min(int(target.expressions[0].name), MAX_CAST_LENGTH)
        else:
            value = bind_cast_to(binder, value, target)
    return make_call("weight_string", types.BINARY, [value], length)


#: DuckDB pads to a greater length, because it checks the size of the result.
_MAX_PADDED_WEIGHTS = 256


@row_rule("weight_string")
def _build_weight_string(context: RowContext, e: FunctionCall) -> Expr:
    (value,), (length,) = e.args, e.keywords
    if value.type.integral or value.type.temporal:
        stored = find_stored_instant(value) if value.type.is_timestamp else None
        return call_udf(e.type, "my_number_weight", stored or value, int(value.type.is_unsigned_integer))
    if value.type.kind == "binary" or not value.type.textual:
        return value if value.type.textual else make_constant(None)
    require(length <= _MAX_PADDED_WEIGHTS)
    collation = value.type.collation or context.settings.collation_connection
    return call_udf(e.type, "my_weight_string", to_text(value), collation, length)


#: The longest weight of the space, with which WEIGHT_STRING pads.
_MAX_WEIGHT_BYTES = 3


@lowers_call("weight_string")
def _lower_weight_string(call: SqlCall) -> str:
    (value,), (length,) = call.args, call.node.keywords
    if value.type.integral or value.type.temporal:
        return f"my_number_weight({value.utc_sql or value.sql}, {value.type.is_unsigned_integer})"
    if value.type.kind == "binary" or not value.type.textual:
        return value.sql if value.type.textual else "CAST(NULL AS BLOB)"
    collation = value.type.collation or call.builder.settings.collation_connection
    return guard_padding(
        "weight_string",
        as_string(value),
        length,
        lambda text, n: f"my_weight_string({text}, '{collation}', {n})",
        unit_bytes=_MAX_WEIGHT_BYTES,
    )


for _name in ("charset", "collation"):
    builtin(
        _name,
        arity=1,
        returns=types.STRING,
        max_length=64,
        charset=ResultCharset.SYSTEM,
        is_keyword=True,
        inspects_string=True,
    )


@binds_call("charset", "collation")
def _bind_collation_name(binder: Binder, e: FunctionCall) -> None:
    t, settings = types.text_if_json(e.args[0].type), binder.context.settings
    if t.kind != "string":
        name = "binary"
    elif e.operation == "charset":
        name = t.charset or settings.character_set_connection
    elif t.collation is None and t.literal_charset not in (None, settings.character_set_connection):
        name = get_charset(str(t.literal_charset)).default_collation
    else:
        name = t.collation or settings.collation_connection
    e.keywords = (name,)


builtin("coercibility", arity=1, returns=types.INT, nullable=Nullable.NEVER, display_width=10)


@binds_call("coercibility")
def _bind_coercibility(binder: Binder, e: FunctionCall) -> None:
    value = e.args[0]
    if value.operation in ("parameter", "unset_variable", "propertyeq"):
        level = IMPLICIT
    elif value.type.kind == "null":
        level = 6
    elif value.type.kind == "json" or (value.type.kind == "binary" and value.origin is not None):
        level = IMPLICIT
    else:
        level = coercibility_of(value) if value.type.textual else 5
    e.keywords = (level,)


defines("charset", "collation", "coercibility")(lambda _, e: make_constant(e.keywords[0]))
