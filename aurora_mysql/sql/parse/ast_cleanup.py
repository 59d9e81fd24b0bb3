"""Break the reference cycles in syntax trees, so that reference counting can free them.

The cyclic garbage collector skips the trees of a large statement, which would otherwise leak.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from traceback import walk_tb

from sqlglot import exp

#: Every node in these modules' stack frames belongs to a tree that is not yet shared.
_PARSERS = ("sqlglot.parser", "aurora_mysql.sql.parse.parser")


def break_cycles(trees: Iterable[exp.Expr]) -> None:
    """Clear the parent link of every node. The trees may overlap, and can only be traversed downwards afterwards."""
    stack = list(trees)
    while stack:
        node = stack.pop()
        node.parent = None
        stack += [child for child in node.iter_expressions() if child.parent is not None]


def find_partial_trees(error: BaseException) -> Iterator[exp.Expr]:
    """Yield the trees that were being parsed or copied when `error` (such as a KILL or recursion limit) was raised."""
    cause: BaseException | None = error
    while cause is not None:
        for frame, _ in walk_tb(cause.__traceback__):
            candidates: list[object] = []
            if frame.f_globals.get("__name__", "").startswith(_PARSERS):
                for value in frame.f_locals.values():
                    candidates += value if type(value) is list else [value]
            elif frame.f_code.co_name == "__deepcopy__" or (
                frame.f_code.co_name == "transform" and frame.f_locals.get("copy")
            ):
                candidates.append(frame.f_locals.get("root"))
            yield from [node for node in candidates if isinstance(node, exp.Expr)]
        cause = cause.__context__
