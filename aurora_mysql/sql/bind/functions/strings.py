"""Binds the functions that build, trim and encode strings."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.registry import FUNCTIONS, SAME_STRING
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import derive_converted_type
from aurora_mysql.sql.type_rules.collations import as_searched, check_mix, comparison_collation, derive_call_collation


@binds_call("upper", "lower")
def _bind_case_change(binder: Binder, e: FunctionCall) -> Expr | None:
    (value,) = e.args
    if value.type.kind == "binary":  # it has no letters, so it stays what it is
        facts = value.copy_facts()
        if value.origin is not None:  # a client would take the result for the table's column
            facts.update(name="", origin=None, is_implicit=True)
        return make_call(e.operation, value.type, e.args, keeps_value=True, **facts)
    e.has_literals = True  # the result has characters that its column may lack
    return None


@binds_call("replace")
def _check_replace(binder: Binder, e: FunctionCall) -> None:
    """Check the collations, unlike in other functions even if a number or a date is among the arguments."""
    if not any(arg.type.kind == "binary" for arg in e.args):
        comparison_collation(list(map(as_searched, e.args)), "replace", binder.context.settings.collation_connection)


@binds_syntax("char")
def _bind_char(binder: Binder, node: exp.Chr, scope: Scope) -> Expr:
    codes, charset = [binder.bind(arg, scope) for arg in node.expressions], node.args.get("charset")
    if not charset:
        return make_call("char", types.BINARY, codes, None)
    t = derive_converted_type(types.BINARY, charset.name)
    return make_call("char", t, codes, charset.name, is_implicit=t.kind == "binary")


@binds_syntax("trim")
def _bind_trim(binder: Binder, node: exp.Trim, scope: Scope) -> Expr:
    args = [binder.bind(arg, scope) for arg in FUNCTIONS["trim"].argument_nodes(node)]
    check_mix(binder.context.settings, args[::-1], "trim")
    t = derive_call_collation(binder.context.settings, args[:1], SAME_STRING(args), None).type
    return make_call("trim", t, args, str(node.args.get("position") or "BOTH").upper())


@binds_call("aes_encrypt", "aes_decrypt")
def _check_aes(binder: Binder, e: FunctionCall) -> None:
    if len(e.args) > 3:
        raise unsupported("key derivation functions")
    if len(e.args) < 3 and not binder.context.settings.block_encryption_mode.endswith("-ecb"):
        raise mysql_error(ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT, e.operation)
