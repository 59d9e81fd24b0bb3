"""The syntax tree of a stored program's body."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.core.programs.routines import ConditionClass
from aurora_mysql.sql.parse.tokens.statement import Statement


@dataclass(slots=True)
class Parameter:
    """A routine parameter. `mode` is IN, OUT or INOUT."""

    name: str
    type: ColumnType
    mode: str = "IN"


@dataclass(slots=True)
class Condition:
    """A condition that a handler catches or SIGNAL raises.

    `kind` is errno or sqlstate (with a `value`), or one of the classes SQLWARNING, NOT FOUND and SQLEXCEPTION.
    """

    kind: Literal["errno", "sqlstate"] | ConditionClass
    value: str = ""


@dataclass(slots=True)
class VariableDeclaration:
    names: list[str]
    type: ColumnType
    default: str = "NULL"


@dataclass(slots=True)
class Cursor:
    name: str
    query: Statement


@dataclass(slots=True)
class Handler:
    """A condition handler. `exits` is True for EXIT and False for CONTINUE."""

    exits: bool
    conditions: list[Condition]
    body: Node


@dataclass(slots=True)
class Block:
    body: list[Node]
    label: str = ""
    variables: list[VariableDeclaration] = field(default_factory=list)
    cursors: list[Cursor] = field(default_factory=list)
    handlers: list[Handler] = field(default_factory=list)


@dataclass(slots=True)
class Case:
    """A CASE or IF statement. `branches` holds (condition SQL, body) pairs, and only a simple CASE has an `operand`.

    `otherwise` is the ELSE body. Without ELSE, it is empty for IF and None for CASE, which then fails.
    """

    operand: str | None
    branches: list[tuple[str, list[Node]]]
    otherwise: list[Node] | None


@dataclass(slots=True)
class Loop:
    """A loop. `kind` is LOOP, WHILE (runs while `condition` is true) or REPEAT (runs until it is true)."""

    kind: str
    body: list[Node]
    condition: str = ""
    label: str = ""


@dataclass(slots=True)
class Jump:
    """A LEAVE or ITERATE statement."""

    leave: bool
    label: str


@dataclass(slots=True)
class Return:
    value: str


@dataclass(slots=True)
class Assign:
    """One ``name = value`` of a SET, for a local variable or, if `row` is "NEW", a column of a trigger's new row."""

    name: str
    value: str
    row: str = ""


@dataclass(slots=True)
class CursorStep:
    """An OPEN, FETCH or CLOSE statement. `into` lists the targets of FETCH."""

    action: str
    name: str
    into: list[str] = field(default_factory=list)


@dataclass(slots=True)
class Signal:
    """A SIGNAL or RESIGNAL statement.

    `condition` is None when RESIGNAL re-raises the current condition. `items` maps upper-case item names to SQL text.
    """

    condition: Condition | None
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
    into: list[str] = field(default_factory=list)


Node = Block | Case | Loop | Jump | Return | Assign | CursorStep | Signal | Diagnostics | Sql
