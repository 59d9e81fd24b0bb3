"""The state of binding one statement, and of each of its query levels."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from aurora_mysql.core.programs import postgresql as native
from aurora_mysql.postgresql.bind.value_types import UNREAD, Bound, NoOpcode, ValueType, find_type
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.scope import Scope
from aurora_mysql.postgresql.statement import Statement
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.sql.bound_tree.expressions import Expr, Parameter
from aurora_mysql.sql.bound_tree.groups import Block, BoundAggregate
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_query
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import Lock
from aurora_mysql.sql.type_rules import types as sql_types

Handler = Callable[["RowScope", Node], Bound]


@dataclass(eq=False)
class Binding:
    """The programs of one statement take the client's values, then the transaction's time, and then other inputs.

    Attributes:
        zone: the session's time zone, unless only the mirror knows its rules.
        ask_mirror: binds an expression for which the row executor has no opcode.
        parameters: how the core reads each of the client's values.
    """

    statement: Statement
    builtins: Builtins
    zone: dt.tzinfo | None
    handlers: Mapping[str, Handler]
    ask_mirror: Handler | None = None
    parameters: list[native.Parameter] = field(default_factory=list)
    tables: list[TableSource] = field(default_factory=list)
    planner: AccessPlanner = field(default_factory=AccessPlanner)

    def __post_init__(self) -> None:
        self.parameters = [UNREAD] * len(self.statement.param_types)
        self.clock = Parameter(sql_types.datetime(6), index=len(self.parameters))
        self.row_context = RowContext(self.zone or dt.UTC)
        self.first_input = len(self.parameters) + 1

    def find_type(self, oid: int, typmod: int = -1) -> ValueType:
        return find_type(self.builtins, oid, typmod)

    @contextmanager
    def without_mirror(self) -> Iterator[None]:
        ask_mirror, self.ask_mirror = self.ask_mirror, None
        try:
            yield
        finally:
            self.ask_mirror = ask_mirror

    def compile(
        self, query: Query, input_count: int = 0, locks: Mapping[TableSource, Lock] | None = None
    ) -> RowProgram:
        """Return the program of a query. Raises NeedsDuckDB."""
        count = self.first_input + input_count
        return compile_query(query, self.planner, count, self.row_context, locks=locks)


@dataclass(frozen=True, eq=False)
class RowScope(Scope[Bound]):
    """This scope collects the sources and aggregates of a query level for the row executor.

    Attributes:
        tables, derived: the sources by their range table indexes.
        nullable: the sources on the optional side of an outer join.
    """

    binding: Binding
    tables: dict[int, TableSource] = field(default_factory=dict)
    derived: dict[int, Source] = field(default_factory=dict)
    nullable: set[Source] = field(default_factory=set)
    block: Block = field(default_factory=Block)
    aggregates: list[BoundAggregate] = field(default_factory=list)
    #: The nodes that are bound already, by their ids. Each entry keeps its node alive.
    _bound: dict[int, tuple[Node, Bound]] = field(default_factory=dict)

    def enter(self, query: Node) -> RowScope:
        return RowScope(self.binding, query=query, parent=self)

    def bind(self, node: Node) -> Bound:
        """Return an expression. Raises NeedsDuckDB."""
        if (known := self._bound.get(id(node))) is None:
            try:
                if node["node"] not in self.binding.handlers:
                    raise NoOpcode
                bound = self.binding.handlers[node["node"]](self, node)
            except NoOpcode:
                if self.binding.ask_mirror is None:
                    raise
                bound = self.binding.ask_mirror(self, node)
            known = self._bound[id(node)] = node, bound
        return known[1]

    def bind_all(self, nodes: Sequence[Node] | None) -> list[Bound]:
        return [self.bind(node) for node in nodes or ()]

    def bind_conditions(self, node: Node | None) -> tuple[Expr, ...]:
        return () if node is None else (self.bind(node).expr,)
