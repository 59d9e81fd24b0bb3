"""Gives typed access to sqlglot's `meta`, in which the parser, the planners and the binder annotate a node.

Each key is declared beside the code that gives it its meaning. This module has the keys that the parser sets for all.
"""

from __future__ import annotations

from typing import overload

from sqlglot import exp


class MetaKey[Value]:
    """This names one annotation and its type. A copy of a node has deep copies of its annotations.

    The readers use `_meta`, because sqlglot's property creates a dictionary for each node that is asked.
    """

    __slots__ = ("name",)

    def __init__(self, name: str) -> None:
        self.name = name

    def is_on(self, node: exp.Expr) -> bool:
        meta = node._meta
        return meta is not None and self.name in meta

    @overload
    def get(self, node: exp.Expr) -> Value | None: ...

    @overload
    def get[Default](self, node: exp.Expr, default: Default) -> Value | Default: ...

    def get(self, node: exp.Expr, default: object = None) -> object:
        meta = node._meta
        return default if meta is None else meta.get(self.name, default)

    def read(self, node: exp.Expr) -> Value:
        """Return the annotation, which the node must have."""
        value: Value = (node._meta or {})[self.name]
        return value

    def set(self, node: exp.Expr, value: Value) -> None:
        if node._meta is None:
            node._meta = {}
        node._meta[self.name] = value

    def pop(self, node: exp.Expr) -> Value | None:
        value: Value | None = (node._meta or {}).pop(self.name, None)
        return value


#: A literal has the index of the parameter that holds its value.
PARAM = MetaKey[int]("param")
#: The literal has replaced a ``?``. The mark outlasts `PARAM` when a part of the statement is planned again.
IS_PLACEHOLDER = MetaKey[bool]("is_placeholder")
#: The root has the lower-case names of the user variables after INTO.
INTO_NAMES = MetaKey[list[str]]("into")
#: A write has these if it is a REPLACE, or says IGNORE. The subqueries of such a write have `IGNORES` too.
REPLACES = MetaKey[bool]("replace")
IGNORES = MetaKey[bool]("ignore")
#: An INSERT has the alias of its new row, and the names that the alias gives to the columns.
ROW_ALIAS = MetaKey[str]("row_alias")
ROW_COLUMNS = MetaKey[list[str]]("row_columns")
#: A key in the meta of an UPDATE of join views: the name and the condition of each CHECK OPTION.
VIEW_CHECKS = MetaKey[list[tuple[str, exp.Expression]]]("view_checks")
