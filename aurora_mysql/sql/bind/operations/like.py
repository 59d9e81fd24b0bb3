"""Binds LIKE, and decides whether an index can find the prefix of its pattern."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import is_accent_sensitive, is_binary_collation, is_language_collation
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.conversions import to_bytes, to_text, udf
from aurora_mysql.sql.bind.row_forms.nodes import NoRowFormError, call, constant, negate, python
from aurora_mysql.sql.bind.rules import binds
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_operand, get_row_form
from aurora_mysql.sql.bound_tree.operators import BoundLike
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import as_searched, check_mix, collation_of, is_ci
from aurora_mysql.sql.type_rules.comparisons import adopt_character_set, has_plain_like
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.like import like_bytes

#: A pattern with one of these escape characters is rewritten for the backslash.
_PLAIN_ESCAPES = "!#$&*+/:=@^|~"
#: The character sets in whose collations the sort key of a string starts with that of each of its prefixes.
_PREFIX_CHARSETS = ("utf8mb4", "utf8mb3", "latin1", "ascii")


@binds(exp.Like, exp.Escape)
def _bind_like(binder: Binder, node: exp.Expression, scope: Scope) -> BoundExpr:
    """Raises 1210 unless the escape character is the same for all rows."""
    context, escapes = binder.context, []
    escape: str | None = "\\"
    if isinstance(node, exp.Escape):
        escapes.append(given := binder.bind(node.expression, scope))
        if any(isinstance(part, exp.Column) for part in node.expression.walk(prune=lambda n: isinstance(n, exp.Query))):
            raise mysql_error(ER.WRONG_ARGUMENTS, "ESCAPE")
        escape = (
            str(context.pin(given) or "") if given.is_literal and given.type.kind not in ("binary", "null") else None
        )
        if len(escape or "") > 1:
            context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, "ESCAPE"))
        node = node.this
    args = [binder.bind(node.this, scope), binder.bind(node.expression, scope), *escapes]
    subject, pattern = adopt_character_set(as_searched(args[0]), args[1])
    check_mix(context.settings, [subject, pattern], "like")
    collation = collation_of(subject, pattern) or context.settings.collation_connection
    if "binary" in (subject.type.kind, pattern.type.kind):
        collation = "binary"
    plain = _find_plain_pattern(context, pattern) if escape == "\\" and has_plain_like(subject, collation) else None
    negated = bool(node.args.get("negate"))
    e = BoundLike("like", types.BOOL, args, collation=collation, escape=escape, is_negated=negated, plain_pattern=plain)
    return binder.add_row_form(e, _make_like)


def _find_plain_pattern(context: BindContext, pattern: Typed) -> str | None:
    """Return `BoundLike.plain_pattern`, and record that the plan or only its SQL depends on that literal."""
    if pattern.type.kind != "string" or not pattern.is_literal or "\\" in pattern.value or not pattern.value.isascii():
        return None
    if pattern.param_index is not None:
        context.plan_ctx.mark_inlined(pattern.param_index)
    return str(pattern.value)


def _make_like(context: BindContext, like: BoundLike) -> Expr:
    e, pattern = adopt_character_set(*like.args[:2])
    kinds = {e.type.kind, pattern.type.kind}
    if like.escape is None or "bit" in kinds:
        raise NoRowFormError
    result = (_match_bytes if "binary" in kinds else _match_text)(context, e, pattern, like.escape)
    return negate(result) if like.is_negated else result


def _match_text(context: BindContext, e: BoundExpr, pattern: BoundExpr, escape: str) -> Expr:
    collation = collation_of(as_searched(e), pattern) or context.settings.collation_connection
    operands, fallback = (to_text(get_operand(e)), to_text(get_operand(pattern))), udf("my_like_in", escape, collation)
    opcode = opcodes.String.like(is_ci(collation))
    if len(escape) == 1 and escape in _PLAIN_ESCAPES:
        operands = operands[0], call(operands[1].type, opcodes.String.LIKE_ESCAPE, operands[1], constant(escape))
        escape, fallback = "\\", udf("my_like_in", "\\", collation)
    if escape != "\\" or is_language_collation(collation) or collation.partition("_")[0] not in _PREFIX_CHARSETS:
        return tree.PythonCall(types.BOOL, operands, function=fallback)
    if e.origin is not None and _can_search_prefix(context, collation, e, operands[1]):
        return tree.PrefixMatch(types.BOOL, operands, opcode=opcode, fallback=fallback, collation=collation)
    return call(types.BOOL, opcode, *operands, fallback=fallback)


def _match_bytes(context: BindContext, e: BoundExpr, pattern: BoundExpr, escape: str) -> Expr:
    operands, fallback = (to_bytes(get_operand(e)), to_bytes(get_operand(pattern))), udf("my_like_bytes", escape)
    if escape != "\\":
        return tree.PythonCall(types.BOOL, operands, function=fallback)
    opcode, collation = opcodes.String.LIKE_BYTES, e.type.collation
    if e.type.kind == "binary" and e.origin is not None and _can_search_prefix(context, "binary", e, operands[1]):
        return tree.PrefixMatch(types.BOOL, operands, opcode=opcode, fallback=fallback, collation=None)
    result = call(types.BOOL, opcode, *operands, fallback=fallback)
    # Django's `startswith` is LIKE BINARY. The rows with these first bytes have the same prefix in every collation.
    text = operands[1]
    while isinstance(text, tree.Relabel):
        text = text.operands[0]
    if isinstance(text, tree.Cast) and text.opcode == opcodes.Convert.BYTES:
        text = text.operands[0]
        is_plain = e.type.kind == "string" and e.type.byte_codec is None and not is_language_collation(collation)
        if is_plain and collation and e.origin is not None and _can_search_prefix(context, collation, e, text):
            encode = python(lambda value, given: like_bytes(value.encode(), given.encode(), escape))
            return tree.PrefixMatch(
                types.BOOL, (get_row_form(e), text), opcode=opcode, fallback=encode, collation=collation
            )
    return result


def _can_search_prefix(context: BindContext, collation: str, e: BoundExpr, pattern: Expr) -> bool:
    """Return True if the column has an index and the pattern has a prefix, on which the plan then depends."""
    table = e.origin.relation and e.origin.relation.table
    has_one_level = is_ci(collation) and not is_accent_sensitive(collation)
    if not (has_one_level or is_binary_collation(collation)):
        return False
    if table is not None and all(e.origin.column.name not in index.columns for index in table.indexes):
        return False
    while isinstance(pattern, tree.Call | tree.Relabel) and pattern.operands:
        pattern = pattern.operands[0]
    plan_ctx = context.plan_ctx
    if isinstance(pattern, tree.Parameter):
        plan_ctx.sized_params.add(pattern.index)
        return not str(plan_ctx.params[pattern.index]).startswith(("%", "_"))
    return not (isinstance(pattern, tree.Constant) and str(pattern.value).startswith(("%", "_")))
