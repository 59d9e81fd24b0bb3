"""Resolve what the expressions of one query level refer to, in the same way for both executors."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from aurora_mysql.postgresql.tree import Node


@dataclass(frozen=True, eq=False, kw_only=True)
class Scope[Value]:
    """A scope holds the names of one query level. Each executor's subclass adds the output that it is building.

    Attributes:
        query: empty for the scope around a statement.
        columns: by range table index and attribute number. They are functions, so that a column which an executor
            cannot read affects only the queries that use it.
        operands: the operand of the enclosing CASE, or the columns that a subquery's comparison refers to.
    """

    query: Node = field(default_factory=dict)
    parent: Self | None = None
    columns: dict[tuple[int, int], Callable[[], Value]] = field(default_factory=dict)
    operands: Sequence[Value] = ()

    def get_ancestor(self, levels: int) -> Self:
        return self.parent.get_ancestor(levels - 1) if levels and self.parent else self

    def with_operands(self, operands: Sequence[Value]) -> Self:
        """Return a scope that shares everything else with this one."""
        return replace(self, operands=operands) if operands else self

    def get_entry(self, index: int) -> Node:
        """Return an entry of the range table, counted from 1."""
        entry: Node = self.query["rtable"][index - 1]
        return entry

    def add_column(self, index: int, number: int, value: Value) -> None:
        self.columns[index, number] = lambda: value

    def add_columns(self, index: int, values: Sequence[Value]) -> None:
        for number, value in enumerate(values, 1):
            self.add_column(index, number, value)

    def find_alias(self, index: int, number: int) -> Node | None:
        """Return the expression that a column of a join or a grouping key stands for, or None for another column."""
        if (index, number) in self.columns or not self.query:
            return None
        entry = self.get_entry(index)
        aliases = entry.get("joinaliasvars") or entry.get("groupexprs")
        return aliases[number - 1] if aliases else None

    def find_targets(self, clauses: Sequence[Node] | None) -> dict[int, Node]:
        """Return the target entries that SORTGROUPCLAUSEs refer to, by their reference numbers."""
        targets = {target.get("ressortgroupref"): target for target in self.query["targetList"] or ()}
        return {clause["tleSortGroupRef"]: targets[clause["tleSortGroupRef"]] for clause in clauses or ()}
