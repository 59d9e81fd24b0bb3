"""Binds the functions that build, trim and encode strings."""

from __future__ import annotations

from typing import Any

from sqlglot import exp

from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import (
    CONVERSIONS,
    binds_call,
    binds_syntax,
    convert_arguments,
    find_body,
    make_call,
    row_rule,
)
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms import conversions
from aurora_mysql.sql.bind.row_forms.conversions import to_int, to_text
from aurora_mysql.sql.bind.row_forms.nodes import call, constant, make_opcode, python, require, share
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions.registry import FUNCTIONS, SAME_STRING
from aurora_mysql.sql.functions.scalar.formatting import NUMERAL
from aurora_mysql.sql.functions.scalar.network import PACKED_ADDRESS
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import derive_converted_type
from aurora_mysql.sql.type_rules.collations import as_searched, check_mix, comparison_collation
from aurora_mysql.sql.udf.size_guard import is_too_long

CONVERSIONS[PACKED_ADDRESS] = lambda value: value if value.type.kind == "binary" else constant(None)
CONVERSIONS[NUMERAL] = to_text


def _list_texts(e: FunctionCall) -> list[Expr]:
    require(all(value.type.kind not in ("binary", "bit") for value in e.values) and e.type.kind != "binary")
    return [to_text(value) for value in e.values]


@row_rule("concat", "concat_ws")
def _build_concat(context: BindContext, e: FunctionCall) -> Expr:
    name, body = e.operation, find_body(e)
    assert body is not None

    def join(run: Run, *arguments: str | None) -> Any:
        sizes = [len(text.encode()) for text in arguments if text is not None]
        if name == "concat_ws" and arguments[0] is not None:
            sizes[0] *= len(sizes) - 2
        return None if is_too_long(name, sum(sizes), warning_token(run.ctx, None)) else body.call(run, *arguments)

    return call(e.type, {"string": name}, *convert_arguments(e), fallback=PythonFunction(join))


@binds_call("upper", "lower")
def _bind_case_change(binder: Binder, e: FunctionCall) -> BoundExpr | None:
    (value,) = e.args
    if value.type.kind == "binary":  # it has no letters, so it stays what it is
        return make_call(binder, e.operation, value.type, e.args, **value.copy_facts())
    e.has_literals = True  # the result has characters that its column may lack
    return None


@row_rule("lpad", "rpad")
def _build_padding(context: BindContext, e: FunctionCall) -> Expr:
    # The Python body is not used, because only DuckDB's form checks the size of the result before building it.
    return call(e.type, {"string": e.operation}, *convert_arguments(e))


@binds_call("replace")
def _check_replace(binder: Binder, e: FunctionCall) -> None:
    """Check the collations, unlike in other functions even if a number or a date is among the arguments."""
    if not any(arg.type.kind == "binary" for arg in e.args):
        comparison_collation(list(map(as_searched, e.args)), "replace", binder.context.settings.collation_connection)


row_rule("replace")(lambda context, e: call(e.type, {"string": "replace"}, *_list_texts(e)))
row_rule("ascii")(lambda context, e: call(e.type, {"string": "ascii"}, conversions.to_bytes(e.values[0])))


@binds_syntax("char")
def _bind_char(binder: Binder, node: exp.Chr, scope: Scope) -> BoundExpr:
    codes, charset = [binder.bind(arg, scope) for arg in node.expressions], node.args.get("charset")
    if not charset:
        return make_call(binder, "char", types.BINARY, codes, None)
    t = derive_converted_type(types.BINARY, charset.name)
    return make_call(binder, "char", t, codes, charset.name, is_implicit=t.kind == "binary")


@binds_syntax("trim")
def _bind_trim(binder: Binder, node: exp.Trim, scope: Scope) -> BoundExpr:
    args = [binder.bind(arg, scope) for arg in FUNCTIONS["trim"].argument_nodes(node)]
    check_mix(binder.context.settings, args[::-1], "trim")
    return make_call(binder, "trim", SAME_STRING(args), args, str(node.args.get("position") or "BOTH").upper())


@row_rule("trim", "ltrim", "rtrim")
def _build_trim(context: BindContext, e: FunctionCall) -> Expr:
    value, *removed = _list_texts(e)
    side = {"ltrim": "LEADING", "rtrim": "TRAILING"}.get(e.operation) or e.keywords[0]
    opcode = make_opcode("string", "trim", side != "TRAILING", side != "LEADING")
    return call(e.type, opcode, value, *(removed or [constant(" ")]))


@row_rule("elt")
def _build_elt(context: BindContext, e: FunctionCall) -> Expr:
    number = to_int(e.values[0])
    branches = (
        part
        for at, text in enumerate(_list_texts(e)[1:], 1)
        for part in (tree.Comparison(types.BOOL, (number, constant(at)), operator="="), text)
    )
    return share([number], tree.Case(e.type, (*branches, constant(None))))


@row_rule("hex")
def _build_hex(context: BindContext, e: FunctionCall) -> Expr:
    if e.values[0].type.integral:
        return tree.PythonCall(e.type, (conversions.to_bits(e.values[0]),), function=python("{:X}".format))
    require(e.values[0].type.kind in ("string", "binary"))
    return call(e.type, {"string": "hex"}, conversions.to_bytes(e.values[0]))


@binds_call("aes_encrypt", "aes_decrypt")
def _check_aes(binder: Binder, e: FunctionCall) -> None:
    if len(e.args) > 3:
        raise unsupported("key derivation functions")
    if len(e.args) < 3 and not binder.context.settings.block_encryption_mode.endswith("-ecb"):
        raise mysql_error(1582, e.operation)
