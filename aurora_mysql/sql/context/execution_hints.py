"""Apply the optimizer hints that concern a statement's execution: SET_VAR and MAX_EXECUTION_TIME.

`bind/hints.py` resolves those about its plan. As in MySQL, a hint that can't be followed gives a warning and
never an error.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from decimal import Decimal

from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SETTING_NAMES
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.context.variables.variable_definitions import HINTABLE, VARIABLES, Effect
from aurora_mysql.sql.context.variables.variable_values import validate_value
from aurora_mysql.sql.parse.hints import MAX_COMMENT_CHARS, split_hints
from aurora_mysql.sql.parse.text_patterns import MAX_NATIVE_BYTES
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement
from aurora_mysql.sql.result import Value

_ASSIGNMENT = re.compile(
    r"""`?(?P<name>\w++)`?\s*+=\s*+(?:(?P<integer>\d{1,20})(?P<unit>[KMG])?|(?P<decimal>\d*+\.\d++)|(?P<word>\w++)"""
    r"""|'(?P<single>[^']*+)'|"(?P<double>[^"]*+)")""",
    re.IGNORECASE,
)
_MILLISECONDS = re.compile(r"[0-9]{1,10}")
_READS_VARIABLES = re.compile("@@|_(?i:variables)")
_QUERIES = ("SELECT", "WITH", "(")


@dataclass(slots=True)
class Hints:
    """The hints of a statement. `time_limit_ms` is None without a hint, and `warnings` are (number, message)."""

    assignments: dict[str, Value] = field(default_factory=dict)
    time_limit_ms: int | None = None
    warnings: list[tuple[int, str]] = field(default_factory=list)

    @property
    def changes_session(self) -> bool:
        """True if the statement must run within :func:`applying_hints`."""
        return bool(self.assignments or self.warnings)

    @property
    def affects_only_plan(self) -> bool:
        """True if a plan that is made with the assignments runs in the same way without them."""
        return all(name in SETTING_NAMES or name == "optimizer_switch" for name in self.assignments)


def read_hints(statement: Statement) -> Hints:
    """Parse the hints of a statement. Those in the definition of a view or program are for later executions."""
    hints = Hints()
    creates_table = statement.type == "CREATE" and "TABLE" in [token.upper() for token in statement.tokens[1:3]]
    if statement.type in PARAMETERIZED_STATEMENTS or statement.type == "EXPLAIN" or creates_table:
        for index, comment in statement.hints:
            _read_comment(hints, comment, statement, index)
    limit_ms = hints.assignments.get("max_execution_time")
    if hints.time_limit_ms is None and isinstance(limit_ms, int):
        hints.time_limit_ms = limit_ms
    if hints.assignments and not _may_read_variables(statement):
        hints.assignments = {name: value for name, value in hints.assignments.items() if _has_effect(name, value)}
    return hints


def _may_read_variables(statement: Statement) -> bool:
    return len(statement.text) > MAX_NATIVE_BYTES or _READS_VARIABLES.search(statement.text) is not None


def _has_effect(name: str, value: Value) -> bool:
    """Return False for a valid value that only tunes MySQL, or that is the statement's time limit."""
    if name == "optimizer_switch" or (VARIABLES[name].effect is not Effect.HARMLESS and name != "max_execution_time"):
        return True
    warnings: list[object] = []
    try:
        validate_value(name, VARIABLES[name], value, lambda *warning: warnings.append(warning))
    except MySQLError:
        return True
    return bool(warnings)


def _read_comment(hints: Hints, comment: str, statement: Statement, index: int) -> None:
    position = 0
    for name, argument, end in split_hints(comment):
        if name == "SET_VAR" and (assignment := _ASSIGNMENT.fullmatch(argument)):
            _add_assignment(hints, assignment)
        elif name == "MAX_EXECUTION_TIME" and _MILLISECONDS.fullmatch(argument):
            if not _follows_main_select(statement, index):
                message = "The MAX_EXECUTION_TIME hint applies only to a top-level SELECT"
                hints.warnings.append((ER.WARN_UNSUPPORTED_MAX_EXECUTION_TIME, message))
            elif hints.time_limit_ms is None:
                hints.time_limit_ms = int(argument) or None
        elif name == "RESOURCE_GROUP":
            hints.warnings.append((ER.RESOURCE_GROUP_NOT_EXISTS, f"Resource Group '{argument}' does not exist."))
        elif name in ("SET_VAR", "MAX_EXECUTION_TIME"):
            break
        position = end
    if rest := comment[position : position + MAX_COMMENT_CHARS].strip():
        hints.warnings.append((ER.PARSE_ERROR, f"Optimizer hint syntax error near {rest[:80]!a}"))


def _follows_main_select(statement: Statement, index: int) -> bool:
    """Return True if the token before `index` is the first SELECT of the statement's outermost query."""
    if statement.type not in _QUERIES or statement.tokens[index - 1].upper() != "SELECT":
        return False
    before = statement.tokens[: index - 1]
    return before.count("(") == (before.count(")") if statement.type == "WITH" else len(before))


def _add_assignment(hints: Hints, match: re.Match[str]) -> None:
    name = match["name"].lower()
    if name not in VARIABLES:
        hints.warnings.append((ER.UNRESOLVED_HINT_NAME, f"Unresolved name '{name}' for SET_VAR hint"))
    elif name not in HINTABLE:
        hints.warnings.append((ER.NOT_HINT_UPDATABLE_VARIABLE, f"Variable '{name}' cannot be set using SET_VAR hint."))
    elif name in hints.assignments:
        hints.warnings.append((ER.WARN_CONFLICTING_HINT, f"Hint SET_VAR({name}) is ignored as conflicting/duplicated"))
    elif match["integer"]:
        hints.assignments[name] = int(match["integer"]) * 1024 ** " KMG".index((match["unit"] or " ").upper())
    elif match["decimal"]:
        hints.assignments[name] = Decimal(match["decimal"])
    else:
        hints.assignments[name] = match["word"] or match["single"] or match["double"] or ""


@contextmanager
def applying_hints(hints: Hints, variables: SystemVariables, ctx: SessionContext) -> Iterator[None]:
    """Give the session the values of the statement's SET_VAR hints, and restore its own values afterwards."""
    before = ctx.variables
    for number, message in hints.warnings:
        ctx.warn("Warning", number, message)
    try:
        for name, value in hints.assignments.items():
            try:
                variables.set(name, value, ctx, "session")
            except MySQLError as error:
                ctx.warn("Warning", error.errno, error.message)
        yield
    finally:
        if hints.assignments:
            ctx.set_variables({name: before.get(name, VARIABLES[name].default) for name in hints.assignments})


@contextmanager
def planning_with_hints(hints: Hints | None, variables: SystemVariables, ctx: SessionContext) -> Iterator[bool]:
    """Apply hints for a block that runs no statement, and yield whether they cause warnings. Those are dropped."""
    if hints is None or not hints.changes_session:
        yield False
        return
    before, warnings, ctx.warnings = ctx.variables, ctx.warnings, []
    try:
        with applying_hints(hints, variables, ctx):
            yield bool(ctx.warnings)
    finally:
        ctx.warnings = warnings
        ctx.replace_variables(before)
