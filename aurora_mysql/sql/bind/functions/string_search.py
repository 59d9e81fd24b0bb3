"""Binds the functions that search and compare strings, and those that report collations."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.casts import bind_cast_to
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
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


@binds_call("substring_index")
def _choose_direction(binder: Binder, e: FunctionCall) -> None:
    """The call gets a keyword if it must search from the right, which matters only for delimiters that can overlap."""
    value, delimiter, _ = e.args
    if get_charset(value.type.charset or binder.context.settings.character_set_connection).max_bytes == 1:
        text = binder.context.pin(delimiter) if delimiter.is_literal else None
        if not isinstance(text, str) or (text and text[0] in text[1:]):
            e.keywords = ("backward",)


@binds_call("strcmp")
def _check_strcmp(binder: Binder, e: FunctionCall) -> None:
    """Refuse a mix of conflicting collations, also beside a number or a date."""
    if not any(arg.type.kind == "binary" for arg in e.args) and not is_binary_operation(e.args):
        comparison_collation(list(map(as_searched, e.args)), "<", binder.context.settings.collation_connection)


@binds_call("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _warn_about_binary_mix(binder: Binder, e: FunctionCall) -> None:
    """Warn where MySQL fails with 3995. Earlier versions ran `REGEXP BINARY`, so it stays a case-sensitive search."""
    operands = [as_searched(arg).type for arg in e.args[:2]]
    if {t.kind for t in operands} == {"string", "binary"}:
        names = ["binary" if t.kind == "binary" else t.collation or CONNECTION_COLLATION for t in operands]
        binder.context.warn_extension(mysql_error(ER.CHARACTER_SET_MISMATCH, *names, e.operation))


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
