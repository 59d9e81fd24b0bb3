"""Turns the row form of a sample's IN or CASE into one for any number of items or branches."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.parse.samples import Repetition


def apply_repetition(e: BoundExpr, repetition: Repetition | None) -> BoundExpr:
    if repetition is not None and e.row_form is not None:
        e.row_form = _repeat(e.row_form, repetition)
        if e.branch_scale is not None and (texts := e.branch_scale.row_form) is not None:
            shown, stored = texts.shown and _repeat(texts.shown, repetition), _repeat(texts.stored, repetition)
            e.branch_scale.row_form = replace(texts, operands=(e.row_form,), shown=shown, stored=stored)
    return e


def _repeat(value: Expr, repetition: Repetition) -> Expr:
    match value:
        case tree.Let() | tree.Relabel():
            return replace(value, operands=(*value.operands[:-1], _repeat(value.operands[-1], repetition)))
        case tree.InList():
            return replace(value, repetition=repetition)
        case tree.Or():
            return tree.RepeatedOr(value.type, value.operands, repetition=repetition)
        case tree.Case():
            return tree.RepeatedCase(value.type, value.operands, repetition=repetition)
    return tree.Unsupported(value.type)
