"""MySQL's collation coercibility rules: derive the collation of an operation on several strings.

The operand with the lowest coercibility decides, and operands of equal coercibility must be compatible. If they are
not, the result has `SqlType.conflict` set, which is an error only in a comparison or a set operation.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.collations.keys import is_case_sensitive
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import duckdb_collation, is_implicit_collation, strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_string
from aurora_mysql.sql.type_rules.types import JSON_TEXT, SqlType, merge_collations, text_if_json

#: Coercibility levels, strongest first: a COLLATE clause; a mix of conflicting collations; columns; system constants;
#: literals and non-strings.
EXPLICIT, NONE, IMPLICIT, SYSCONST, COERCIBLE = range(5)
_NAMES = {EXPLICIT: "EXPLICIT", NONE: "NONE", IMPLICIT: "IMPLICIT", SYSCONST: "SYSCONST", COERCIBLE: "COERCIBLE"}


def connection_collation(builder: Builder) -> str:
    return builder.plan_ctx.settings.collation_connection


def coercibility_of(e: TypedSql) -> int:
    if e.explicit:
        return EXPLICIT
    if e.is_system_constant:
        return SYSCONST
    if e.type.kind == "json":
        return IMPLICIT
    if e.type.kind != "string" or e.is_literal or e.type.coercible or not e.type.collation:
        return COERCIBLE
    return NONE if e.type.conflict else IMPLICIT


def combine_collations(operands: Sequence[TypedSql], connection: str) -> tuple[str, int]:
    """Return the collation and coercibility of `operands` combined. The coercibility is NONE if they conflict."""
    combined: tuple[str, int] | None = None
    if any(e.type.coercible for e in operands):
        # A literal gives way to the collation of a function's result, where MySQL may report a conflict.
        operands = [e for e in operands if e.type.coercible or coercibility_of(e) != COERCIBLE]
    for e in operands:
        t = text_if_json(e.type)
        current = ((t.collation if t.kind == "string" else None) or connection, coercibility_of(e))
        combined = current if combined is None else merge_collations(combined, current)
    return combined or (connection, COERCIBLE)


def common_collation(a: TypedSql, c: TypedSql, operation: str, connection: str) -> str:
    """Return the collation in which two strings are compared.

    Raises:
        MySQLError: 1267 for incompatible collations of equal coercibility.
    """
    return comparison_collation([a, c], operation, connection)


def comparison_collation(operands: Sequence[TypedSql], operation: str, connection: str) -> str:
    """Return the collation in which `operands` are compared. Raises 1267 (two), 1270 (three) or 1271 (more)."""
    collation, level = combine_collations(operands, connection)
    if level != NONE:
        return connection if level == COERCIBLE and not any(e.type.coercible for e in operands) else collation
    if len(operands) > 3:
        raise mysql_error(1271, operation)
    details = [x for e in operands for x in (e.type.collation or connection, _NAMES[coercibility_of(e)])]
    raise mysql_error(1267 if len(operands) == 2 else 1270, *details, operation)


def check_mix(builder: Builder, operands: Sequence[TypedSql], operation: str) -> None:
    """Raise an illegal-mix-of-collations error if all `operands` are strings and their collations conflict."""
    if len(operands) > 1 and all(e.type.kind == "string" for e in operands):
        comparison_collation(operands, operation, connection_collation(builder))


def apply_collation(e: TypedSql, name: str) -> TypedSql:
    """Translate ``e COLLATE name``."""
    sql, common = as_string(e), is_implicit_collation(name)
    if not common and _may_be_collated(e):
        sql = strip_collation(sql)
    elif common and not e.collated:
        sql = f"({sql} COLLATE {duckdb_collation(name)})"
    # Which characters are irregular depends on the collation, and is known only for that of the column.
    irregular = e.type.irregular or (name != e.type.collation and (not e.is_literal or is_case_sensitive(name)))
    return TypedSql(sql, SqlType("string", collation=name, irregular=irregular), explicit=True, collated=common)


def adopt_left_collation(builder: Builder, a: TypedSql, c: TypedSql) -> TypedSql:
    """Return `c`, a value in a list of rows compared with `a`, in the collation of `a` if the two conflict."""
    connection = connection_collation(builder)
    if a.type.kind != "string" or c.type.kind != "string" or combine_collations([a, c], connection)[1] != NONE:
        return c
    return apply_collation(c, a.type.collation or connection)


def search_operand(e: TypedSql) -> TypedSql:
    """Return `e` as the operand of a string search. JSON values are searched case-sensitively."""
    return TypedSql(as_string(e), JSON_TEXT) if e.type.kind == "json" else e


def derive_call_collation(
    builder: Builder, arguments: Sequence[TypedSql], result: TypedSql, joins: slice | None
) -> TypedSql:
    """Give a function's string `result` its collation. `joins` selects the arguments that become part of it."""
    if result.type.kind != "string" or result.explicit:
        return result
    if any(e.type.irregular for e in arguments):
        result.type = replace(result.type, irregular=True)
    if not result.type.charset and (
        charset := next((e.type.literal_charset for e in arguments if e.type.literal_charset), None)
    ):
        result.type = replace(result.type, literal_charset=charset)
    if joins is not None:
        return inherit_collation(builder, arguments[joins], result)
    if result.type.collation and any(e.type.conflict for e in arguments):
        result.type = replace(result.type, conflict=True)
    return _strip_inherited_collation(result, arguments)


def _may_be_collated(e: TypedSql) -> bool:
    """Return True if DuckDB may attach a collation to `e`. Function results inherit the collation of a column."""
    return e.collated or (e.type.kind == "string" and is_implicit_collation(e.type.collation) and not e.is_literal)


def _strip_inherited_collation(result: TypedSql, parts: Sequence[TypedSql]) -> TypedSql:
    """Strip from `result` a DuckDB collation that it would wrongly inherit from one of its `parts`."""
    if result.type.collation and not is_implicit_collation(result.type.collation) and any(map(_may_be_collated, parts)):
        result.sql = strip_collation(result.sql)
    return result


def inherit_collation(builder: Builder, parts: Sequence[TypedSql], result: TypedSql) -> TypedSql:
    collation, level = combine_collations(parts, connection_collation(builder))
    if level == COERCIBLE and not any(e.type.coercible for e in parts):
        return result
    result.type = replace(result.type, collation=collation, coercible=level == COERCIBLE, conflict=level == NONE)
    result.explicit = level == EXPLICIT
    result.is_system_constant = level == SYSCONST
    return _strip_inherited_collation(result, parts)
