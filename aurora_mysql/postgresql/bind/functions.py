"""Bind casts, and the functions and operators that have an opcode in `translate/functions.py`."""

from __future__ import annotations

import datetime as dt
import struct
from collections.abc import Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.bind.comparisons import compare
from aurora_mysql.postgresql.bind.scope import Binding, Handler, RowScope
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode, ValueType
from aurora_mysql.postgresql.bind.values import cast, check_label, convert_time, read_clock
from aurora_mysql.postgresql.mirror.column_types import COLLATION
from aurora_mysql.postgresql.translate.comparisons import COMPARISONS
from aurora_mysql.postgresql.translate.constants import decode_constant
from aurora_mysql.postgresql.translate.expressions import check_collation
from aurora_mysql.postgresql.translate.functions import OPCODES
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.sql.bound_tree.calls import Call, Cast, Random
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr
from aurora_mysql.sql.bound_tree.predicates import PrefixMatch, negate
from aurora_mysql.sql.type_rules import types as sql_types

_DAY_US = 86_400_000_000
_TIMES = ("date", "timestamp", "timestamptz")
_CASTS = ("int2", "int4", "int8", "numeric", "float4", "float8", "text", "varchar", "bpchar", *_TIMES)
#: The families whose text the core prints and reads as PostgreSQL does.
_PRINTED = ("text", "bool", "int", "numeric", "real", "double", "uuid", "enum", "json", "jsonb", *_TIMES)
#: A view has the last three in place of the keywords. See `mirror/clock.sql`.
_CLOCKS = ("now", "transaction_timestamp", "current_date", "current_timestamp", "localtimestamp")
_SPACE = Constant(sql_types.STRING, value=" ")
_ADD_MONTHS, _ADD_MICROSECONDS = opcodes.Date.add_months(1), opcodes.Date.add_microseconds(1)


def generate_uuid(binding: Binding) -> Bound:
    own = binding.find_type(types.UUID)
    volatile = Random(sql_types.DOUBLE)  # with this operand, each row gets a value of its own
    return Bound(Call(own.sql_type, (volatile,), opcode=opcodes.Postgresql.RANDOM_UUID), own)


def _call(name: str, args: Sequence[Bound], result: ValueType) -> Bound:
    opcode = OPCODES.get((name, " ".join(arg.type.family for arg in args)))
    if opcode is None:
        raise NoOpcode
    value = Bound(Call(result.sql_type, tuple(arg.expr for arg in args), opcode=opcode), result)
    return (
        cast(value, result, opcodes.Postgresql.integer(result.describe()))
        if result.oid in (types.INT2, types.INT4)
        else value
    )


def _trim_end(text: Expr) -> Expr:
    return Cast(text.type, (text, _SPACE), opcode=opcodes.String.trim(leading=False, trailing=True))


def _convert(binding: Binding, value: Bound, target: ValueType) -> Bound:
    """Return the cast that a function without modifiers makes."""
    source = value.type
    match source.family, target.family:
        case "int", "int" if _count_bits(source) <= _count_bits(target):
            return cast(value, target)
        case "int" | "numeric" | "real" | "double" | "bool", "int":
            return cast(value, target, opcodes.Postgresql.integer(target.describe()))
        case "int", "numeric":
            return cast(value, target, opcodes.Convert.decimal(sql_types.MAX_DIGITS, 0))
        case "int" | "numeric", "real" | "double":
            return cast(value, target, opcodes.Postgresql.recast(source.describe(), target.describe()))
        case ("real", "double") | ("char", "text"):
            return cast(value, target)
        case one, other if one in _TIMES and other in _TIMES:
            return convert_time(binding, value, target.oid)
    raise NoOpcode


def _count_bits(integer: ValueType) -> int:
    return {types.INT2: 16, types.INT4: 32, types.INT8: 64}[integer.oid]


def _apply_modifier(value: Bound, target: ValueType, nodes: Sequence[Node]) -> Bound:
    """Return the cast to a length or a precision. `nodes` are the modifier, and whether the cast is explicit."""
    if value.type.family != target.family or any(node["node"] != "CONST" or node["constisnull"] for node in nodes):
        raise NoOpcode
    typmod, *is_explicit = map(decode_constant, nodes)
    target = target._replace(typmod=int(str(typmod)))
    if target.family in ("text", "char") and (length := types.decode_length(target.typmod)):
        fitted = cast(value, target, opcodes.Postgresql.fit_text(length, is_explicit == ["t"]))
        return Bound(_trim_end(fitted.expr), target) if target.family == "char" else fitted
    if target.family == "numeric" and (digits := types.decode_precision(target.typmod)) and 0 <= digits[1] <= 30:
        return cast(value, target, opcodes.Convert.decimal(*digits))
    if target.family in _TIMES[1:] and 0 <= target.typmod <= 6:
        return cast(value, target, opcodes.Postgresql.fit_timestamp(target.typmod))
    raise NoOpcode


def _bind_function(scope: RowScope, node: Node) -> Bound:
    binding, nodes = scope.binding, node["args"] or []
    function, result = binding.builtins.functions.get(node["funcid"]), binding.find_type(node["funcresulttype"])
    name = "" if function is None or node["funcretset"] else function.name
    if name in _CLOCKS and all(one["node"] == "CONST" for one in nodes):
        return read_clock(binding, result.oid)
    if name == "gen_random_uuid":
        return generate_uuid(binding)
    if name in _CASTS and nodes:
        value = scope.bind(nodes[0])
        return _apply_modifier(value, result, nodes[1:]) if nodes[1:] else _convert(binding, value, result)
    return _call(name, scope.bind_all(nodes), result)


def _match_pattern(name: str, text: Bound, pattern: Bound) -> Expr:
    if (text.type.family, pattern.type.family) != ("text", "text"):
        raise NoOpcode
    operands, opcode = (text.expr, pattern.expr), opcodes.String.like(name.endswith("*"))
    if name == "~~":
        return PrefixMatch(sql_types.BOOL, operands, match_collation="", escape="\\", collation=COLLATION)
    matches = Call(sql_types.BOOL, operands, opcode=opcode)
    return negate(matches) if name.startswith("!") else matches


def _add_interval(binding: Binding, time: Bound, interval: Node, sign: int) -> Bound:
    time_us, days, months = struct.unpack("=qii", interval["constvalue"])
    has_calendar_units = bool(days or months) and time.type.family == "timestamptz"
    if time.type.family not in _TIMES[1:] or (has_calendar_units and binding.zone is not dt.UTC):
        raise NoOpcode
    expr = time.expr
    for opcode, amount in ((_ADD_MONTHS, months), (_ADD_MICROSECONDS, days * _DAY_US + time_us)):
        operands = expr, Constant(sql_types.INT, value=sign * amount)
        expr = Call(time.type.sql_type, operands, opcode=opcode)
    return Bound(expr, time.type)


def _bind_operator(scope: RowScope, node: Node) -> Bound:
    binding, last = scope.binding, node["args"][-1]
    name, result = binding.builtins.operators[node["opno"]], binding.find_type(node["opresulttype"])
    is_interval = last.get("consttype") == types.INTERVAL and not last["constisnull"]
    if name in ("+", "-") and is_interval and len(node["args"]) == 2:
        return _add_interval(binding, scope.bind(node["args"][0]), last, -1 if name == "-" else 1)
    args = scope.bind_all(node["args"])
    if name in COMPARISONS:
        return Bound(compare(COMPARISONS[name], *args), result)
    return Bound(_match_pattern(name, *args), result) if name.strip("!*") == "~~" else _call(name, args, result)


def _bind_relabel(scope: RowScope, node: Node) -> Bound:
    value, target = scope.bind(node["arg"]), scope.binding.find_type(node["resulttype"], node["resulttypmod"])
    if value.type.family == "text" and target.family == "char" and target.typmod < 0:
        return Bound(_trim_end(value.expr), target)
    if value.type.oid != target.oid and (value.type.family, target.family) != ("text", "text"):
        raise NoOpcode
    return cast(value, value.type if value.type.oid == target.oid else target)


def _bind_text_cast(scope: RowScope, node: Node) -> Bound:
    value, target = scope.bind(node["arg"]), scope.binding.find_type(node["resulttype"])
    families = {value.type.family, target.family}
    if not families.issubset(_PRINTED) or ("timestamptz" in families and scope.binding.zone is None):
        raise NoOpcode
    return check_label(cast(value, target, opcodes.Postgresql.recast(value.type.describe(), target.describe())))


def _bind_collate(scope: RowScope, node: Node) -> Bound:
    check_collation(node)
    return scope.bind(node["arg"])


HANDLERS: dict[str, Handler] = {
    "FUNCEXPR": _bind_function,
    "OPEXPR": _bind_operator,
    "RELABELTYPE": _bind_relabel,
    "COERCEVIAIO": _bind_text_cast,
    "COLLATEEXPR": _bind_collate,
}
