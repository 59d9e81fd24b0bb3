"""Turns the variables in a stored program's statement into typed parameters, so that one plan serves all values."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS, WIDE_CHARSETS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.sql.parse.bound_values import is_limit_argument
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.parse.typed_literals import VARIABLE_CALL, encode_variable
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines import variable_binding as binding

#: Returns the number, the type and the value of a variable or of a row's column, or None for any other name.
Resolver = Callable[[tuple[str, str]], tuple[int, ColumnType, Value] | None]


def try_bind_parameters(
    statement: Statement, resolve: Resolver, *, has_rows: bool, only_items: bool = False
) -> Statement | None:
    """Return `statement` with a parameter for each variable, or None if the plan must see the value of one.

    With `only_items`, just the variables that are a whole select item become parameters.
    """
    references, items = binding.find_references(statement, has_rows=has_rows), binding.list_lone_items(statement)
    tokens, literals, index = list[str](), dict[int, tuple[str, Value]](), 0
    while index < len(statement.tokens):
        token, name = statement.tokens[index], references.get(index)
        if name is None or (only_items and index not in items) or (found := resolve(name)) is None:
            if index in statement.literals:
                literals[len(tokens)] = statement.literals[index]
            tokens.append(token)
            index += 1
            continue
        number, declared, value = found
        if is_limit_argument(statement.tokens, index):
            if not isinstance(value, int) or not 0 <= value < 1 << 63:
                return None
            literals[len(tokens)] = "i", value
            tokens.append(str(value))
        elif (kind := _choose_type(statement, index, declared)) is None:
            return None
        else:
            literals[len(tokens) + 2] = encode_variable(number, kind), value
            tokens += [VARIABLE_CALL, "(", str(number), ")"]
            tokens += ["AS", f"`{token.strip('`')}`"] if index in items else []
        index += 3 if name[0] else 1
    return replace(statement, tokens=tokens, literals=literals)


def _choose_type(statement: Statement, index: int, declared: ColumnType) -> ColumnType | None:
    """Return the parameter's type, which gives way to a column's collation as the literal of the value would."""
    if is_wide(declared) or declared.charset in WIDE_CHARSETS or declared.charset in NON_UTF8_CODECS:
        return None
    if declared.name == "timestamp":
        return replace(declared, name="datetime")  # The value is in local time.
    if declared.name in ("enum", "set"):
        return ColumnType("text") if binding.is_search_operand(statement, index) else declared
    if binding.has_case_sensitive_collation(declared) and not binding.is_column_operand(statement, index):
        return declared
    return declared if binding.is_collation_read(statement, index) else replace(declared, collation=None)
