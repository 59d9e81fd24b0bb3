"""Spells LIKE."""

from __future__ import annotations

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.bound_tree.predicates import BoundLike, PatternPrefix, PrefixMatch, negate
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import NoOperationError, call
from aurora_mysql.sql.lower.rows.operations.conversions import to_bytes, to_text, udf
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import is_ci
from aurora_mysql.sql.type_rules.comparisons import PLAIN_ESCAPES, has_prefix_keys


@expands(BoundLike, PrefixMatch)
def _make_like(_: RowContext, e: BoundLike) -> Expr:
    subject, pattern = e.args[:2]
    if e.escape is None or "bit" in (subject.type.kind, pattern.type.kind):
        raise NoOperationError
    if not e.match_collation:
        result = call(types.BOOL, opcodes.String.like(False), subject, pattern)
    elif "binary" in (subject.type.kind, pattern.type.kind):
        result = _match_bytes(to_bytes(subject), to_bytes(pattern), e.escape)
    else:
        result = _match_text(to_text(subject), to_text(pattern), e.escape, e.match_collation)
    return negate(result) if e.is_negated else result


def _match_text(text: Expr, pattern: Expr, escape: str, collation: str) -> Expr:
    if escape in PLAIN_ESCAPES:
        pattern = _use_backslash(pattern, escape)
        escape = "\\"
    fallback = udf("my_like_in", escape, collation)
    if escape != "\\" or not has_prefix_keys(collation):
        return PythonCall(types.BOOL, (text, pattern), function=fallback)
    return call(types.BOOL, opcodes.String.like(is_ci(collation)), text, pattern, fallback=fallback)


def _use_backslash(pattern: Expr, escape: str | None) -> Expr:
    return pattern if escape == "\\" else call(pattern.type, opcodes.String.LIKE_ESCAPE, pattern, make_constant(escape))


def _match_bytes(data: Expr, pattern: Expr, escape: str) -> Expr:
    fallback = udf("my_like_bytes", escape)
    if escape != "\\":
        return PythonCall(types.BOOL, (data, pattern), function=fallback)
    return call(types.BOOL, opcodes.String.LIKE_BYTES, data, pattern, fallback=fallback)


@expands(PatternPrefix)
def _make_prefix(_: RowContext, e: PatternPrefix) -> Expr:
    pattern = (to_bytes if e.type.kind == "binary" else to_text)(e.args[0])
    return call(e.type, opcodes.String.LIKE_PREFIX, _use_backslash(pattern, e.escape))
