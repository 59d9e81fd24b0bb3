"""Describes the system tables and the blocking calls for which a statement needs the event loop."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value

#: Returns names of databases or tables for one execution, given its parameters.
NameSource = Callable[[SessionContext, Sequence[Value]], Sequence[Value]]
#: Tables as (database, name).
Tables = Sequence[tuple[str, str]]
#: Computes a function that may block, from its arguments.
SessionFunction = Callable[[Engine, SessionContext, list[Value]], Awaitable[Value]]


@dataclass(slots=True)
class SystemTableUse:
    """A system table whose rows come from Python. It is registered as the Arrow table `name` at run time."""

    name: str
    #: A `SystemTable`, or a `MaterializedSubquery`, whose package is above this one.
    relation: Any
    #: The names of which the query requires one, by the field of `ObjectFilter`.
    names: dict[str, list[NameSource]] = field(default_factory=dict)
    #: The columns of `SystemTable.refreshes` that the query may read.
    cached_columns: Sequence[str] = ()
    #: MySQL keeps these rows in InnoDB tables, so reading them opens the transaction's read view.
    opens_view: bool = False


@dataclass(slots=True)
class SessionCall:
    """A function call that may block, such as GET_LOCK(), and therefore runs before the query.

    `run(engine, ctx, arguments)` is awaited and its result is stored in the session's `call_results` under `number`.
    """

    number: int
    run: SessionFunction
    arguments: Sequence[Expr]

    def read_result(self, ctx: SessionContext, _: object) -> Value:
        return ctx.statement.call_results.get(self.number)


@dataclass(frozen=True, slots=True)
class RowCall:
    """A call site that the event loop evaluates while a query runs: a stored function, or one such as GET_LOCK()."""

    #: Runs the function on the arguments. It may not write the given tables.
    evaluate: Callable[[Sequence[Value], InstanceServices, SessionContext, Transaction, Tables], Awaitable[Value]]
    #: The call is evaluated for every row, even for arguments seen before.
    per_row: bool
