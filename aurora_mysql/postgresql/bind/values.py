"""Bind the leaves of expressions: stored columns, constants, the client's values and the transaction's time."""

from __future__ import annotations

import datetime as dt
import re
import sys
from functools import lru_cache
from typing import Literal

from aurora_mysql.catalog.model import Column
from aurora_mysql.core._native import PostgresqlCodec
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.core.programs.postgresql import TypeName
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.bind.comparisons import NULL, list_labels
from aurora_mysql.postgresql.bind.scope import Binding, Handler, RowScope
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode, ValueType, make_codec
from aurora_mysql.postgresql.mirror.schema import Attribute
from aurora_mysql.postgresql.translate.constants import DECODED_TYPES, decode_constant
from aurora_mysql.postgresql.tree import CLIENT_PARAM, COLUMN_PARAM, Node
from aurora_mysql.sql.bound_tree.calls import Cast
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, Parameter
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.type_rules.types import MAX_DIGITS, from_column_type

#: The constants whose bytes, in the machine's order, are their binary format.
_NUMBER_FAMILIES = {"real": 4, "double": 8, "date": 4, "timestamp": 8, "timestamptz": 8}
_PLAIN_LITERAL = re.compile(rb"'((?:[^']++|'')*+)'(?!\s*(?:'|--))")
#: By SQLValueFunctionOp.
_CLOCK_TYPES = {0: types.DATE, 3: types.TIMESTAMPTZ, 4: types.TIMESTAMPTZ, 7: types.TIMESTAMP, 8: types.TIMESTAMP}


def cast(value: Bound, target: ValueType, *conversions: Opcode) -> Bound:
    """Convert a value to another type by applying the opcodes in order."""
    expr = value.expr
    for opcode in conversions:
        expr = Cast(target.sql_type, (expr,), opcode=opcode)
    return Bound(expr, target, None if conversions else value.column)


def check_label(value: Bound) -> Bound:
    """Return a value that declines unless it is a label of its type, if that is an enum."""
    if value.type.family != "enum":
        return value
    operands = value.expr, *list_labels(value)
    return Bound(Cast(value.type.sql_type, operands, opcode=opcodes.Postgresql.LABEL), value.type)


def read_stored(binding: Binding, column: Column, attribute: Attribute, stored: Expr) -> Bound:
    """Return the value of a column, given its stored form."""
    own = binding.find_type(attribute.type_oid, attribute.typmod)
    value, kind = Bound(stored, own), from_column_type(column.type).kind
    if kind == "wide" or (own.family == "char" and column.type.name != "char"):
        raise NeedsDuckDB
    if own.family == "numeric" and kind == "string":
        return cast(value, own, opcodes.Postgresql.recast("text", "numeric"))
    if own.family == "numeric":
        return cast(value, own, opcodes.Convert.decimal(MAX_DIGITS, column.type.scale or 0))._replace(column=stored)
    return cast(value, own, opcodes.Convert.text(6)) if kind == "time" else value


def write_stored(column: Column, value: Bound) -> Expr:
    """Return the value from which the row writer computes the stored form."""
    if value.type.family == "char" and column.type.name != "char":
        raise NeedsDuckDB
    is_text = value.type.family == "numeric" and column.type.charset is not None
    return cast(value, value.type, opcodes.Convert.text(0)).expr if is_text else value.expr


def read_clock(binding: Binding, type_oid: int) -> Bound:
    """Return now() as a timestamptz, a timestamp or a date."""
    return convert_time(binding, Bound(binding.clock, binding.find_type(types.TIMESTAMPTZ)), type_oid)


def convert_time(binding: Binding, value: Bound, type_oid: int) -> Bound:
    source, conversions = value.type.oid, list[Opcode]()
    if (source == types.TIMESTAMPTZ) != (type_oid == types.TIMESTAMPTZ) and binding.zone is not dt.UTC:
        if binding.zone is None:
            raise NoOpcode
        conversions.append(opcodes.Date.FROM_UTC if source == types.TIMESTAMPTZ else opcodes.Date.TO_UTC)
    if (source == types.DATE) != (type_oid == types.DATE):
        conversions.append(opcodes.Convert.DATE if type_oid == types.DATE else opcodes.Convert.DATETIME)
    return cast(value, binding.find_type(type_oid), *conversions)


def _bind_column(scope: RowScope, node: Node) -> Bound:
    owner, index, number = scope.get_ancestor(node["varlevelsup"]), node["varno"], node["varattno"]
    if number <= 0 or node.get("varreturningtype"):
        raise NeedsDuckDB
    if alias := owner.find_alias(index, number):
        return owner.bind(alias)
    if (index, number) not in owner.columns:
        raise NeedsDuckDB
    return owner.columns[index, number]()


@lru_cache(maxsize=32)
def _get_reader(name: TypeName | Literal["char"]) -> PostgresqlCodec:
    return make_codec([{"one": {"char": 0} if name == "char" else name}])


def _bind_constant(scope: RowScope, node: Node) -> Bound:
    own = scope.binding.find_type(node["consttype"], node["consttypmod"])
    data: str | bytes | None
    if node["constisnull"]:
        return Bound(NULL, own)
    if own.family in _NUMBER_FAMILIES:
        size = _NUMBER_FAMILIES[own.family]
        data = (int.from_bytes(node["constvalue"], sys.byteorder) % (1 << 8 * size)).to_bytes(size)
    elif own.family == "uuid":
        data = node["constvalue"]
    elif own.family != "opaque" and own.oid in DECODED_TYPES:
        data = decode_constant({**node, "consttype": own.oid})
    elif (
        own.family != "opaque"
        and node["location"] >= 0
        and (match := _PLAIN_LITERAL.match(scope.binding.statement.source, node["location"]))
    ):
        data = match[1].replace(b"''", b"'").decode()
    else:
        raise NoOpcode
    if (values := _get_reader(own.name).decode([data])) is None:
        raise NoOpcode
    return Bound(Constant(own.sql_type, value=values[0]), own)


def _bind_parameter(scope: RowScope, node: Node) -> Bound:
    binding, index = scope.binding, int(node["paramid"]) - 1
    if node["paramkind"] == COLUMN_PARAM:
        return scope.operands[index]
    if node["paramkind"] != CLIENT_PARAM:
        raise NeedsDuckDB
    own = binding.find_type(node["paramtype"])
    if own.oid != node["paramtype"]:
        raise NoOpcode  # only the mirror checks a domain
    binding.parameters[index] = own.describe_parameter()
    return check_label(Bound(Parameter(own.sql_type, index=index), own))


def _bind_keyword(scope: RowScope, node: Node) -> Bound:
    if node["op"] not in _CLOCK_TYPES:
        raise NoOpcode
    now = read_clock(scope.binding, _CLOCK_TYPES[node["op"]])
    return now if node["typmod"] < 0 else cast(now, now.type, opcodes.Postgresql.fit_timestamp(node["typmod"]))


HANDLERS: dict[str, Handler] = {
    "VAR": _bind_column,
    "CONST": _bind_constant,
    "PARAM": _bind_parameter,
    "SQLVALUEFUNCTION": _bind_keyword,
    "CASETESTEXPR": lambda scope, _: scope.operands[0],
}
