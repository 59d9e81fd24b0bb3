"""The parameters and variables of a stored program, and the tasks that its instructions perform."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.sql.parse.tokens.statement import Statement


@dataclass(slots=True)
class Parameter:
    """A routine parameter. `mode` is IN, OUT or INOUT."""

    name: str
    type: ColumnType
    mode: str = "IN"


class Local(NamedTuple):
    """A parameter or a local variable, with its number in the frame."""

    number: int
    name: str
    type: ColumnType


class Declare(NamedTuple):
    variables: Sequence[Local]
    default: str
    #: The value chooses a branch, so strict mode treats it as a condition.
    is_condition: bool = False


class Test(NamedTuple):
    """The condition of a branch or a loop. A simple CASE compares it with its `operand`."""

    condition: str
    operand: str | None = None


class Fail(NamedTuple):
    errno: int


@dataclass(slots=True)
class Return:
    value: str


@dataclass(slots=True)
class Assign:
    """One ``name = value`` of a SET, for a local variable or, if `row` is "NEW", a column of a trigger's new row."""

    name: str
    value: str
    row: str = ""


class CursorUse(NamedTuple):
    """An OPEN, FETCH or CLOSE statement, with its cursor's number and query. `into` lists the targets of FETCH."""

    action: str
    name: str
    number: int
    query: Statement
    into: Sequence[str] = ()


@dataclass(slots=True)
class Signal:
    """A SIGNAL or RESIGNAL statement.

    `sqlstate` is '' when RESIGNAL re-raises the current condition. `items` maps upper-case item names to SQL text.
    """

    sqlstate: str
    items: dict[str, str]
    resignal: bool = False


@dataclass(slots=True)
class Diagnostics:
    """GET DIAGNOSTICS with (target, item) pairs. `number` is the condition number, or '' for statement information."""

    items: list[tuple[str, str]]
    number: str = ""


@dataclass(slots=True)
class Sql:
    """Any other statement. `into` lists the targets of SELECT ... INTO: local variables or @names."""

    statement: Statement
    into: Sequence[str] = ()


#: The work of an instruction. An instruction without a task never needs Python.
Task = Declare | Test | Fail | CursorUse | Assign | Return | Signal | Diagnostics | Sql
