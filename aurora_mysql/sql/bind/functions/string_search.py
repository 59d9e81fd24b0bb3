"""Binds the functions that search and compare strings, and those that report collations."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset
from aurora_mysql.catalog.collations.keys import has_plain_ascii
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import (
    binds_call,
    binds_syntax,
    build_declared,
    convert_arguments,
    make_call,
    row_rule,
)
from aurora_mysql.sql.bind.operations.casts import bind_cast_to
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.comparisons import compare, to_compared_text
from aurora_mysql.sql.bind.row_forms.conversions import call_udf, to_double, to_int, to_text, udf
from aurora_mysql.sql.bind.row_forms.dates import find_stored_instant
from aurora_mysql.sql.bind.row_forms.nodes import call, constant, python, require, share
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_operand
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.string_search import (
    find_locate_collation,
    find_search_collation,
    find_set_definition,
    is_sensitive_language,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import MAX_CAST_LENGTH
from aurora_mysql.sql.type_rules.collations import (
    CONNECTION_COLLATION,
    IMPLICIT,
    as_searched,
    coercibility_of,
    comparison_collation,
    is_binary_operation,
    is_ci,
)
from aurora_mysql.sql.udf.registry import find_udf

#: DuckDB pads to a greater length, because it checks the size of the result.
_MAX_PADDED_WEIGHTS = 256


@row_rule("locate", "instr", "find_in_set")
def _build_search(context: BindContext, e: FunctionCall) -> Expr:
    name = e.operation
    args = e.args[::-1] if name == "instr" else e.args
    if name == "find_in_set" and (definition := find_set_definition(args[1])) is not None:
        return tree.PythonCall(e.type, tuple(map(to_text, e.values)), function=udf("my_find_set_member", definition))
    needle, text = (to_text(get_operand(arg)) for arg in args[:2])
    collation = (find_search_collation if name == "find_in_set" else find_locate_collation)(
        context.settings, list(map(as_searched, args))
    )
    needs_python = is_sensitive_language(collation) or not has_plain_ascii(collation)
    if name == "find_in_set":
        opcode, fallback = opcodes.String.find_in_set(is_ci(collation)), udf("my_find_in_set_in", collation)
        if needs_python:
            return tree.PythonCall(e.type, (needle, text), function=fallback)
        return call(e.type, opcode, needle, text, fallback=fallback)
    search, start = find_udf("my_locate_in"), to_int(e.values[2]) if args[2:] else constant(1)
    fallback = python(lambda part, whole, first: first and search(part, whole, first, collation))
    if needs_python:
        return tree.PythonCall(e.type, (needle, text, start), function=fallback)
    return call(e.type, opcodes.String.locate(is_ci(collation)), needle, text, start, fallback=fallback)


@binds_call("substring_index")
def _choose_direction(binder: Binder, e: FunctionCall) -> None:
    """The call gets a keyword if it must search from the right, which matters only for delimiters that can overlap."""
    value, delimiter, _ = e.args
    if get_charset(value.type.charset or binder.context.settings.character_set_connection).max_bytes == 1:
        text = binder.context.pin(delimiter) if delimiter.is_literal else None
        if not isinstance(text, str) or (text and text[0] in text[1:]):
            e.keywords = ("backward",)


@row_rule("substring_index")
def _build_substring_index(_: BindContext, e: FunctionCall) -> Expr:
    return call_udf(e.type, "my_substring_index_backward", *convert_arguments(e)) if e.keywords else build_declared(e)


@row_rule("field")
def _build_field(context: BindContext, e: FunctionCall) -> Expr:
    if all(arg.type.numeric for arg in e.args) or {arg.type.kind for arg in e.args} == {"date"}:
        subject, *choices = e.args
    elif any(arg.type.numeric for arg in e.args):
        subject, *choices = (BoundExpr("double", types.DOUBLE, row_form=to_double(value)) for value in e.values)
    elif (t := e.args[0].type).kind == "string":  # The first argument's collation applies.
        t = t.without_declaration()
        subject, *choices = (BoundExpr("text", t, row_form=to_text(value)) for value in e.values)
    else:
        subject, *choices = map(to_compared_text, e.args)
    tests = (compare(context, "=", subject, choice) for choice in choices)
    branches = (part for number, test in enumerate(tests, 1) for part in (test, constant(number)))
    return share([get_operand(subject)], tree.Case(e.type, (*branches, constant(0))))


@binds_call("strcmp")
def _check_strcmp(binder: Binder, e: FunctionCall) -> None:
    """Refuse a mix of conflicting collations, also beside a number or a date."""
    if not any(arg.type.kind == "binary" for arg in e.args) and not is_binary_operation(e.args):
        comparison_collation(list(map(as_searched, e.args)), "<", binder.context.settings.collation_connection)


@row_rule("strcmp")
def _build_strcmp(context: BindContext, e: FunctionCall) -> Expr:
    texts = list(map(to_compared_text, e.args))
    greater, less = compare(context, ">", *texts), compare(context, "<", *texts)
    return share(list(map(get_operand, texts)), call(e.type, opcodes.Arithmetic.subtract("signed"), greater, less))


@binds_call("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _warn_about_binary_mix(binder: Binder, e: FunctionCall) -> None:
    """Warn where MySQL fails with 3995. Earlier versions ran `REGEXP BINARY`, so it stays a case-sensitive search."""
    operands = [as_searched(arg).type for arg in e.args[:2]]
    if {t.kind for t in operands} == {"string", "binary"}:
        names = ["binary" if t.kind == "binary" else t.collation or CONNECTION_COLLATION for t in operands]
        binder.context.warn_extension(mysql_error(ER.CHARACTER_SET_MISMATCH, *names, e.operation))


@row_rule("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _build_regexp(context: BindContext, e: FunctionCall) -> Expr:
    function, values = FUNCTIONS[e.operation], convert_arguments(e)
    evaluate, variables = function.evaluate, context.plan_ctx.services.variables
    assert evaluate is not None
    defaults: Sequence[Value] = function.list_defaults(len(values))
    case = "" if parameters.is_case_sensitive(list(map(as_searched, e.args))) else "i"

    def search(run: Run, *arguments: Value) -> Value:
        if None in arguments:
            return None
        *leading, flags = *arguments, *defaults
        limit = variables.get("regexp_time_limit", run.ctx)
        return evaluate(*leading, case + flags, limit, warning_token(run.ctx, None))

    return tree.PythonCall(e.type, tuple(values), function=PythonFunction(search, is_slow=True))


@binds_syntax("weight_string")
def _bind_weight_string(binder: Binder, node: exp.WeightString, scope: Scope) -> BoundExpr:
    value, length = binder.bind(node.this, scope), 0
    if target := node.args.get("to"):
        binder.context.pin_literals(node)
        if value.type.kind == "string" and target.is_type("char") and target.expressions:
            length = min(int(target.expressions[0].name), MAX_CAST_LENGTH)
        else:
            value = bind_cast_to(binder, value, target)
    return make_call(binder, "weight_string", types.BINARY, [value], length)


@row_rule("weight_string")
def _build_weight_string(context: BindContext, e: FunctionCall) -> Expr:
    (value,), (length,) = e.values, e.keywords
    if value.type.integral or value.type.temporal:
        stored = find_stored_instant(value) if value.type.is_timestamp else None
        return call_udf(e.type, "my_number_weight", stored or value, int(value.type.is_unsigned_integer))
    if value.type.kind == "binary" or not value.type.textual:
        return value if value.type.textual else constant(None)
    require(length <= _MAX_PADDED_WEIGHTS)
    collation = value.type.collation or context.settings.collation_connection
    return call_udf(e.type, "my_weight_string", to_text(value), collation, length)


row_rule("charset", "collation", "coercibility")(lambda _, e: constant(e.keywords[0]))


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
