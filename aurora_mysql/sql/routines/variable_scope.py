"""Resolves the parsed names of a statement in a stored program's scope, which comes before the scopes of its tables.

A variable becomes a node with its declared type, which `sql/bind/operations/variables.py` binds. In a compiled
step, that node has a parameter, so that one plan serves all values. In a plain statement, it has the current value.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Sequence
from dataclasses import replace
from decimal import Decimal
from functools import partial

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS, WIDE_CHARSETS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.sql.parse.column_names import MAX_COLUMN_NAME_LENGTH
from aurora_mysql.sql.parse.into_targets import name_target_call
from aurora_mysql.sql.parse.statement_kinds import QUERY_TYPES
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement, split, to_literal
from aurora_mysql.sql.parse.typed_literals import VARIABLE_CALL, call_for, encode_variable
from aurora_mysql.sql.parse.variable_references import Name, Reference, find_references, unquote
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules.temporal import ZERO_DATE_FUNCTION

#: The number, the type and the value of a variable or of a row's column.
Resolved = tuple[int, ColumnType, Value]
#: A token, or the kind, value and text of a literal.
_Token = str | tuple[str, Value, str]
#: Returns None for a name that is not in the scope.
_Resolve = Callable[[Name], Resolved | None]
_Write = Callable[[Reference, Resolved], Sequence[_Token] | None]


def bind_values(statement: Statement, resolve: _Resolve, zone: dt.tzinfo, *, has_rows: bool) -> Statement:
    """Return `statement` with the value of each variable. A trigger's scope `has_rows`: NEW and OLD."""
    bound = _try_bind(statement, resolve, partial(_write_value, zone), has_rows)
    assert bound is not None
    return bound


def try_bind_parameters(statement: Statement, resolve: _Resolve, *, has_rows: bool) -> Statement | None:
    """Return `statement` with a parameter for each variable, or None if the plan must see the value of one."""
    return _try_bind(statement, resolve, _try_write_parameter, has_rows)


def _try_bind(statement: Statement, resolve: _Resolve, write: _Write, has_rows: bool) -> Statement | None:
    found = find_references(statement.tokens, lambda name: resolve(("", name)), has_rows=has_rows)
    if not found.names:
        return replace(statement)
    parts: list[Sequence[_Token]] = [[token] for token in statement.tokens]
    for index, literal in statement.literals.items():
        parts[index] = [(*literal, statement.tokens[index])]
    for reference in found.names:
        variable = resolve(reference.name)
        assert variable is not None
        if (written := write(reference, variable)) is None:
            return None
        row, name = reference.name
        if not (row or reference.is_row_count or reference.needs_literal) and name in statement.into[:-1]:
            written = [name_target_call(statement.into.index(name)), "(", *written, ")"]
        for index in reference.span:
            parts[index] = written if index == reference.span.start else ()
    spans = {reference.span.start: reference.span for reference in found.names}
    for item in found.items:
        if not spans.keys().isdisjoint(item) and (name := _name_item(statement, item, spans.get(item.start))):
            parts[item[-1]] = [*parts[item[-1]], "AS", "`" + name.replace("`", "``") + "`"]
    return _assemble(statement, [token for part in parts for token in part])


def _assemble(statement: Statement, written: Sequence[_Token]) -> Statement:
    tokens = [one if isinstance(one, str) else one[2] for one in written]
    literals = {index: one[:2] for index, one in enumerate(written) if not isinstance(one, str) and one[0]}
    # A query or a write keeps its text, which names its result columns. Other statements are parsed from their text.
    text = statement.text if statement.type in PARAMETERIZED_STATEMENTS else " ".join(tokens)
    return replace(statement, text=text, tokens=tokens, literals=literals, written="")


def _name_item(statement: Statement, item: range, variable: range | None) -> str:
    """Return the name of a select item that reads variables, or '' if the statement's text supplies that name."""
    tokens = statement.tokens
    if item == variable:
        before = tokens[: item.start]
        is_sent = statement.type in QUERY_TYPES and before.count("(") == before.count(")")
        return tokens[item[-1]] if is_sent else unquote(tokens[item[-1]])  # MySQL sends the quotes too.
    if statement.type in PARAMETERIZED_STATEMENTS:
        return ""
    starts: list[int] = []
    written = split(statement.text, starts=starts)[0].tokens
    return statement.text[starts[item.start] : starts[item[-1]] + len(written[item[-1]])][:MAX_COLUMN_NAME_LENGTH]


def _write_value(zone: dt.tzinfo, reference: Reference, variable: Resolved) -> Sequence[_Token]:
    _, declared, value = variable
    if reference.is_row_count and declared.name in INTEGER_TYPES:
        return [to_literal((value or 0) % 2**64)]
    if reference.is_row_count or reference.needs_literal:
        return [to_literal(value)]
    if declared.name == "json":
        return ["CAST", "(", to_literal(value), "AS", "JSON", ")"]
    argument: list[_Token]
    if isinstance(value, ZeroDate):
        argument = [f"`{ZERO_DATE_FUNCTION}`", "(", f"'{value.text()}'", ")"]
    elif declared.name == "timestamp" and isinstance(value, dt.datetime) and value.fold:
        argument = [to_literal(str(value.replace(tzinfo=zone)))]  # The offset selects the later of two instants.
    elif isinstance(value, bytes):
        argument = ["UNHEX", "(", to_literal(value.hex()), ")"]  # A hexadecimal literal would get a plan of its own.
    elif isinstance(value, int | float | Decimal) and value < 0:
        argument = ["-", to_literal(value.copy_abs() if isinstance(value, Decimal) else -value)]
    else:
        argument = [to_literal(value)]
    return [call_for(declared), "(", *argument, ")"]


def _try_write_parameter(reference: Reference, variable: Resolved) -> Sequence[_Token] | None:
    number, declared, value = variable
    if reference.is_row_count:
        return [("i", value, str(value))] if isinstance(value, int) and 0 <= value < 1 << 63 else None
    has_other_bytes = declared.charset in WIDE_CHARSETS or declared.charset in NON_UTF8_CODECS
    if reference.needs_literal or is_wide(declared) or has_other_bytes:
        return None
    if declared.name == "timestamp":
        declared = replace(declared, name="datetime")  # The value is in local time.
    return [VARIABLE_CALL, "(", (encode_variable(number, declared), value, str(number)), ")"]
