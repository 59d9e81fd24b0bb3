"""Binds the JSON functions."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import bind_call, binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.casts import bind_cast_to
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.operators import BoundCast
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.json import VALUE_STRING, make_range_error
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.json_arguments import list_refusals


@binds_syntax(WITH_CLAUSES)
def _bind_json_value_with_clauses(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    """Bind JSON_VALUE with RETURNING, ON EMPTY and ON ERROR, which the grammar has turned into arguments.

    The keywords are the cast, if any, and for each clause the position of its default value, None for ERROR, or the
    error of a default that is out of range.
    """
    if len(node.expressions) != 5:
        raise mysql_error(ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT, "JSON_VALUE")
    document, path, returning, *clauses = node.expressions
    binder.context.pin_literals(returning)
    args = [binder.bind(document, scope), binder.bind(path, scope)]
    string = bind_call(binder, FUNCTIONS["json_value"], tuple(args))
    to = bind_cast_to(binder, string, returning.to) if isinstance(returning, exp.Cast) else None
    if to is not None and to.target == "string" and to.charset is None:
        to.type = VALUE_STRING
    defaults: list[int | MySQLError | None] = [None, None]
    for at, clause in enumerate(clauses):
        if not isinstance(clause, exp.Var):
            defaults[at] = len(args)
            args.append(binder.bind(clause, scope))
            if to is not None and (error := _check_default(binder.context, to, clause)) is not None:
                binder.context.warn_extension(error)
                if to.type.integral and error.errno == ER.DATA_OUT_OF_RANGE:
                    defaults[at] = error  # A cast would give an unrelated number.
    return make_call(WITH_CLAUSES, VALUE_STRING if to is None else to.type, args, to, *defaults)


def _check_default(context: BindContext, to: BoundCast, clause: exp.Expression) -> MySQLError | None:
    """Return MySQL's error for a literal default that the RETURNING type can't hold."""
    is_typed = isinstance(clause, exp.Cast) and to.target in ("time", "datetime")
    literal = clause.this if is_typed or isinstance(clause, exp.Neg) else clause
    if not isinstance(literal, exp.Literal):
        return None
    context.pin_literals(literal)
    text, kind = ("-" if isinstance(clause, exp.Neg) else "") + literal.name, types.result_type(to.type)
    if to.target in ("string", "binary"):
        kind = replace(kind, length=to.length or 4 * len(text))
    decimals = text.partition(".")[2].rstrip("0")
    if to.target in ("time", "datetime", "decimal") and decimals.isdigit() and len(decimals) > to.type.scale:
        return make_range_error(to)
    if is_typed:
        return None
    try:
        converter(Column("", kind), strict=True)(text, 1, lambda *_: None)
    except MySQLError as error:
        if error.errno in (ER.WARN_DATA_OUT_OF_RANGE, ER.DATA_TOO_LONG):
            return make_range_error(to)
        return MySQLError(
            ER.INVALID_JSON_TEXT_IN_PARAM if to.target == "json" else ER.TRUNCATED_WRONG_VALUE,
            error.sqlstate,
            "Invalid DEFAULT value in 'json_value'",
        )
    return None


@binds_call(*(function.names[0] for function in FUNCTIONS.values() if function.documents is not None))
def _warn_about_documents(binder: Binder, e: FunctionCall) -> None:
    documents = FUNCTIONS[e.operation].documents
    assert documents is not None
    for error in list_refusals(e.operation, [arg.type for arg in e.args[documents]]):
        binder.context.warn_extension(error)
    if e.operation == "json_search" and len(e.args) > 3:
        escape = binder.context.pin(e.args[3])
        if isinstance(escape, str) and len(escape) > 1:
            binder.context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, "ESCAPE"))
