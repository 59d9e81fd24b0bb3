"""Finds the choices whose branches the row executor evaluates again, to get the text of one (see `BranchScale`)."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.expressions import is_primitive
from aurora_mysql.sql.lower.rows.nodes import BranchText, WindowCall
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.lower.rows.rules import expand
from aurora_mysql.sql.lower.rows.single_node import DuckDBCall


def list_text_reads(context: RowContext, e: Expr) -> Iterator[Expr]:
    """Yield the arguments of which `e` needs the text of the chosen branch, and such branches of theirs."""
    pending = [e]
    seen = set(e.args)
    while pending:
        node = pending.pop()
        parts: list[Expr] = []
        if isinstance(node, BranchText):
            (choice,) = node.args
            yield choice
            while choice.operation == "name_const":
                yield (choice := choice.args[1])
            seen.update(choice.args)
        if not is_primitive(node):
            with suppress(NeedsDuckDB):  # the compiler reports that
                parts.append(expand(context, node))
        elif isinstance(node, WindowCall) and node.aggregate is not None:
            parts.append(node.aggregate)
        elif not isinstance(node, DuckDBCall):
            parts += node.args
        pending += [part for part in parts if part not in seen]
        seen.update(parts)
