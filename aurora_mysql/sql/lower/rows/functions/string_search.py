"""Spells the functions that search and compare strings."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.collations.keys import has_plain_ascii
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.comparisons import Comparer
from aurora_mysql.sql.bound_tree.conversions import make_text
from aurora_mysql.sql.bound_tree.expressions import Expr, Relabel, find_stored_instant, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.string_search import (
    find_locate_collation,
    find_search_collation,
    find_set_definition,
    is_sensitive_language,
)
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import build_declared, convert_arguments, row_rule
from aurora_mysql.sql.lower.rows.nodes import call, python, require
from aurora_mysql.sql.lower.rows.operations.conversions import (
    call_udf,
    drop_branch_text,
    to_double,
    to_int,
    to_text,
    udf,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import (
    as_searched,
    is_ci,
)
from aurora_mysql.sql.udf.registry import find_udf

#: DuckDB pads to a greater length, because it checks the size of the result.
_MAX_PADDED_WEIGHTS = 256


@row_rule("locate", "instr", "find_in_set")
def _build_search(context: RowContext, e: FunctionCall) -> Expr:
    name = e.operation
    args = e.args[::-1] if name == "instr" else e.args
    if name == "find_in_set" and (definition := find_set_definition(args[1])) is not None:
        return PythonCall(e.type, tuple(map(to_text, e.args)), function=udf("my_find_set_member", definition))
    needle, text = (to_text(arg) for arg in args[:2])
    collation = (find_search_collation if name == "find_in_set" else find_locate_collation)(
        context.settings, list(map(as_searched, args))
    )
    needs_python = is_sensitive_language(collation) or not has_plain_ascii(collation)
    if name == "find_in_set":
        opcode, fallback = opcodes.String.find_in_set(is_ci(collation)), udf("my_find_in_set_in", collation)
        if needs_python:
            return PythonCall(e.type, (needle, text), function=fallback)
        return call(e.type, opcode, needle, text, fallback=fallback)
    search, start = find_udf("my_locate_in"), to_int(e.args[2]) if args[2:] else make_constant(1)
    fallback = python(lambda part, whole, first: first and search(part, whole, first, collation))
    if needs_python:
        return PythonCall(e.type, (needle, text, start), function=fallback)
    return call(e.type, opcodes.String.locate(is_ci(collation)), needle, text, start, fallback=fallback)


@row_rule("substring_index")
def _build_substring_index(_: RowContext, e: FunctionCall) -> Expr:
    return call_udf(e.type, "my_substring_index_backward", *convert_arguments(e)) if e.keywords else build_declared(e)


@row_rule("field")
def _build_field(context: RowContext, e: FunctionCall) -> Expr:
    if all(arg.type.numeric for arg in e.args) or {arg.type.kind for arg in e.args} == {"date"}:
        values = e.args
    elif any(arg.type.numeric for arg in e.args):
        values = [Relabel(types.DOUBLE, (to_double(value),)) for value in e.args]
    elif (t := e.args[0].type).kind == "string":  # The first argument's collation applies.
        t = t.without_declaration()
        values = [Relabel(t, (to_text(value),)) for value in e.args]
    else:
        values = list(map(_to_compared_text, e.args))
    subject, *choices = values
    tests = (Comparer(context.settings, *e.keywords).compare("=", subject, choice) for choice in choices)
    branches = (part for number, test in enumerate(tests, 1) for part in (test, make_constant(number)))
    return share([subject], Case(e.type, (*branches, make_constant(0))))


@row_rule("strcmp")
def _build_strcmp(context: RowContext, e: FunctionCall) -> Expr:
    texts = list(map(_to_compared_text, e.args))
    comparer = Comparer(context.settings)
    greater, less = comparer.compare(">", *texts), comparer.compare("<", *texts)
    return share(texts, call(e.type, opcodes.Arithmetic.subtract("signed"), greater, less))


@row_rule("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _build_regexp(context: RowContext, e: FunctionCall) -> Expr:
    function, values = FUNCTIONS[e.operation], convert_arguments(e)
    evaluate, variables = function.evaluate, context.services.variables
    assert evaluate is not None
    defaults: Sequence[Value] = function.list_defaults(len(values))
    case = "" if parameters.is_case_sensitive(list(map(as_searched, e.args))) else "i"

    def search(run: Run, *arguments: Value) -> Value:
        if None in arguments:
            return None
        *leading, flags = *arguments, *defaults
        limit = variables.get("regexp_time_limit", run.ctx)
        return evaluate(*leading, case + flags, limit, warning_token(run.ctx, None))

    return PythonCall(e.type, tuple(values), function=PythonFunction(search, is_slow=True))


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


row_rule("charset", "collation", "coercibility")(lambda _, e: make_constant(e.keywords[0]))


def _to_compared_text(e: Expr) -> Expr:
    """Replace any value with its text, for an operation that compares only strings."""
    return e if e.type.kind == "binary" else make_text(drop_branch_text(e))
