"""Conversions between expressions and columns that need the SQL type.

A Python value doesn't carry its whole type: a datetime has no precision, and a string has no character set. So such
conversions happen inside the expression, through the internal calls ``_of_column(x)``, ``_for_column(x)`` and
``_as_stored(x)``.
"""

from __future__ import annotations

from typing import Final, Literal

from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.sql.functions.lookup import find_function
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.dialect import LITERAL_CHARSET
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.typed_literals import VARIABLE_PARAMETER, type_from_call_name
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.result_coercion import LARGE_STRING_TYPES, SIZED_STRING_TYPES, find_stored_kind
from aurora_mysql.sql.type_rules.types import SqlType

_Target = types.TypeKind | Literal["instant", "blob", "text"]

#: The meta keys of the first two calls, for the value's column type and for the kind of the target column.
_OF_COLUMN = MetaKey[ColumnType]("of_column")
_FOR_COLUMN = MetaKey[_Target]("for_column")
#: The meta key of the call that `as_stored` builds, for the type of the column.
AS_STORED = MetaKey[ColumnType]("as_stored")
#: The target of a column or variable that is copied to a TIMESTAMP column.
INSTANT: Final = "instant"
#: The targets of a column or variable that is copied to a BLOB or a TEXT column.
BLOB: Final = "blob"
TEXT: Final = "text"
_NON_STRING_KINDS = types.NUMERIC | {"date", "datetime", "time"}
_LITERALS = (exp.Literal, exp.Null, exp.Boolean, exp.HexString, exp.BitString, exp.Var)


def _call[Value](node: exp.Expression, key: MetaKey[Value], annotation: Value) -> exp.Expression:
    call = exp.Anonymous(this=f"_{key.name}", expressions=[node.copy()])
    key.set(call, annotation)
    return call


def of_column(node: exp.Expression, kind: ColumnType) -> exp.Expression:
    """Give the constant `node` the column type `kind`."""
    return _call(node, _OF_COLUMN, kind)


def as_stored(node: exp.Expression, kind: ColumnType) -> exp.Expression:
    """Return the value that a column of the type `kind` has after `node` is assigned to it."""
    return _call(node, AS_STORED, kind)


def for_column(node: exp.Expression, column: Column, table: Table | None = None) -> exp.Expression:
    """Wrap `node` in the conversion for storing it in `column`, if it may need one. `table` resolves its columns."""
    target = find_stored_kind(column.type)
    is_wide = isinstance(node, exp.Literal) and not node.is_string and len(node.this) > types.MAX_DIGITS
    if is_wide or (target == "binary" and LITERAL_CHARSET.is_on(node)):
        return _call(node, _FOR_COLUMN, target)
    if isinstance(node, _LITERALS) or node.name.upper() in ("DEFAULT", "LAST_INSERT_ID"):
        return node
    if isinstance(node, exp.Introducer) and str(node.this).lower() == "_binary":
        return node
    variable = type_of(node) if isinstance(node, exp.Anonymous) else None
    is_column = isinstance(node, exp.Column) and not is_bare_call(node)
    source = table.column(node.name) if table is not None and is_column else None
    kind = variable if source is None else source.type
    if kind is not None and (kind.name == "float" or kind.zerofill) and column.type.name in SIZED_STRING_TYPES:
        return node
    if column.type.name == "timestamp" and (is_column if kind is None else kind.name == "timestamp"):
        return _call(node, _FOR_COLUMN, INSTANT)
    if column.type.name in LARGE_STRING_TYPES and (is_column if kind is None else kind.name == "bit"):
        return _call(node, _FOR_COLUMN, BLOB if target == "binary" else TEXT)
    if kind is not None:
        is_needed = needs_conversion(types.from_column_type(kind), target)
    else:
        is_needed = target in ("string", "binary") or (target in _NON_STRING_KINDS and _may_be_enum_or_json(node))
    return _call(node, _FOR_COLUMN, target) if is_needed else node


def _may_be_enum_or_json(node: exp.Expression) -> bool:
    """Return True if `node` may be an ENUM member or a JSON value, as opposed to a plainly computed value."""
    inner = node.unnest()
    if isinstance(inner, exp.Anonymous):
        function = find_function(inner)
        if function is not None and function.passes_argument:
            return any(map(_may_be_enum_or_json, inner.expressions))
        return function is None or function.name.startswith("json_")
    if isinstance(inner, exp.Case):
        return any(map(_may_be_enum_or_json, (*inner.args["ifs"], inner.args.get("default") or exp.Null())))
    if isinstance(inner, exp.If):
        return any(_may_be_enum_or_json(branch) for part in ("true", "false") if (branch := inner.args.get(part)))
    return isinstance(inner, exp.Column | exp.Cast | exp.Query | exp.Dot | exp.JSONExtract)


def needs_conversion(t: SqlType, target: str) -> bool:
    """Return True if a column of the kind `target` stores something other than the Python value of type `t`."""
    if t.kind == "json":
        return target in _NON_STRING_KINDS or target in ("string", "binary")
    if target in types.NUMERIC:
        return t.declared is not None and t.declared.name in ("enum", "set")
    if target == "binary" and t.kind == "string":
        return t.byte_codec is not None
    has_display_form = t.kind in ("wide", "float") or (t.declared is not None and t.declared.zerofill)
    return target in ("string", "binary") and (has_display_form or (t.temporal and t.scale > 0))


def target_of(node: exp.Expression) -> _Target | None:
    """Return the kind of the target column if `node` comes from `for_column`."""
    return _FOR_COLUMN.get(node)


def is_internal_call(node: exp.Expression) -> bool:
    """Return True if `node` comes from `of_column` or `for_column`, and is not a client's call of that name."""
    return _FOR_COLUMN.is_on(node) or type_of(node) is not None


def find_variable(node: exp.Expression) -> tuple[int, ColumnType] | None:
    """Return the index and the type of the parameter if `node` is a variable in a program's compiled statement."""
    return VARIABLE_PARAMETER.get(node.expressions[0]) if len(node.expressions) == 1 else None


def find_variable_type(node: exp.Expression) -> ColumnType | None:
    """Return the declared type if `node` is a program's variable, as a parameter or with its value."""
    if (variable := find_variable(node)) is not None:
        return variable[1]
    return type_from_call_name(node.name) if len(node.expressions) == 1 else None


def type_of(node: exp.Expression) -> ColumnType | None:
    """Return the column type if `node` comes from `of_column` or is a program's variable."""
    return _OF_COLUMN.get(node) or find_variable_type(node)


def is_member(node: exp.Expression) -> bool:
    """Return True if a numeric column gets the number of an ENUM `node`. From a stored function it gets the string."""
    inner = node.unalias().unnest()
    return isinstance(inner, exp.Column) or (isinstance(inner, exp.Anonymous) and type_of(inner) is not None)
