"""Compile the commonest expressions to Python functions over PostgreSQL's text, to save a request to the mirror.

Both the compiler and its functions raise UnusualValueError for anything else, an overflow included.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows import wire
from aurora_mysql.postgresql.rows.wire import TEXT_TYPES, UnusualValueError
from aurora_mysql.postgresql.translate.constants import DECODED_TYPES, decode_constant, find_literal
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row


class Arguments(NamedTuple):
    """The values that are the same for all rows of one execution. `lists` caches the members of IN lists."""

    params: Parameters
    clock: Mapping[int, str]
    lists: dict[int, set[Any]]


Compute = Callable[[Row, Arguments], str | None]
#: The functions that read columns from a row, by range table index and attribute number.
Readers = Mapping[tuple[int, int], Callable[[Row], str | None]]

_EXACT_NUMBERS = types.INTEGERS | {types.NUMERIC}
_COMPARISONS = {
    "=": operator.eq, "<>": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge,
}  # fmt: skip
_ARITHMETIC = {
    "+": (operator.add, wire.EXACT.add),
    "-": (operator.sub, wire.EXACT.subtract),
    "*": (operator.mul, wire.EXACT.multiply),
}
#: Each function returns an object that compares as the value does in PostgreSQL.
SORT_KEYS: dict[int, Callable[[str], Any]] = {
    **dict.fromkeys(types.INTEGERS, int),
    **dict.fromkeys((types.TEXT, types.VARCHAR, types.BOOL, types.BYTEA, types.UUID, *types.DATETIMES), str),
    types.NUMERIC: Decimal,
    types.BPCHAR: lambda text: text.rstrip(" "),
}
_CAST_FUNCTION = re.compile(r"int[248]|float[48]|numeric|varchar|bpchar|timestamp(tz)?|date")
_TYPE_FIELDS = ("vartype", "consttype", "paramtype", "funcresulttype", "opresulttype", "resulttype", "type")


def get_type(node: Node) -> int:
    """Return the type of an expression, or 0 for the kinds of node that no compiled operator takes."""
    return next((node[field] for field in _TYPE_FIELDS if field in node), 0)


def is_row_independent(root: Any) -> bool:
    return not any(node["node"] in ("VAR", "SUBLINK") or node.get("paramkind") for node in walk(root))


def strip_relabel(node: Node) -> Node:
    return strip_relabel(node["arg"]) if node["node"] == "RELABELTYPE" else node


def list_choices(node: Node) -> list[Node] | None:
    """Return the members of the list in ``x IN (...)`` or ``x = ANY (ARRAY[...])``, whatever the operator."""
    array = node["args"][1]
    if array["node"] == "ARRAYCOERCEEXPR" and strip_relabel(array["elemexpr"])["node"] == "CASETESTEXPR":
        array = array["arg"]
    return array["elements"] if node["useOr"] and array["node"] == "ARRAYEXPR" and not array["multidims"] else None


class Compiler:
    """Compiles expressions of the statement `source`. `uses_clock` tells if any of them needs `Arguments.clock`."""

    def __init__(self, builtins: Builtins, source: bytes, readers: Readers) -> None:
        self._builtins, self._source, self._readers = builtins, source, readers
        self.uses_clock = False

    def compile(self, node: Node) -> Compute:
        if self._is_now(node):
            self.uses_clock, type_oid = True, get_type(node)
            return lambda _, args: args.clock[type_oid]
        match node:
            case {"node": "VAR"} if (node["varno"], node["varattno"]) in self._readers:
                read = self._readers[node["varno"], node["varattno"]]
                return lambda row, _: read(row)
            case {"node": "CONST"}:
                text = self._read_constant(node)
                return lambda *_: text
            case {"node": "PARAM", "paramkind": 0, "paramid": number, "paramtype": type_oid}:
                return lambda _, args: wire.read_value(type_oid, args.params[number - 1])
            case {"node": "RELABELTYPE"} if node["resulttype"] in TEXT_TYPES:
                return self.compile(node["arg"])
            case {"node": "NULLTEST", "nulltesttype": is_negated, "argisrow": False}:
                operand = self.compile(node["arg"])
                return lambda row, args: "t" if (operand(row, args) is None) != is_negated else "f"
            case {"node": "BOOLEXPR"}:
                return self._compile_boolean(node)
            case {"node": "FUNCEXPR"} if self._is_cast(node):
                return self._compile_cast(node["funcresulttype"], *node["args"])
            case {"node": "OPEXPR"}:
                return self._compile_operator(node)
            case {"node": "SCALARARRAYOPEXPR"} if self._builtins.operators[node["opno"]] == "=":
                return self._compile_in(node)
        raise UnusualValueError

    def _get_function_name(self, node: Node) -> str:
        function = self._builtins.functions.get(node["funcid"]) if node["node"] == "FUNCEXPR" else None
        return "" if function is None else function.name

    def _is_cast(self, node: Node) -> bool:
        return bool(node.get("funcformat") and _CAST_FUNCTION.fullmatch(self._get_function_name(node)))

    def _is_now(self, node: Node) -> bool:
        if get_type(node) not in types.DATETIMES:
            return False
        if self._is_cast(node):
            return [get_type(arg) for arg in node["args"]] == [types.TIMESTAMPTZ] and self._is_now(node["args"][0])
        return self._get_function_name(node) == "now" or (node["node"] == "SQLVALUEFUNCTION" and node["typmod"] < 0)

    def _read_constant(self, node: Node) -> str | None:
        if node["constisnull"] or node["consttype"] in DECODED_TYPES:
            return wire.read_value(node["consttype"], decode_constant(node))
        return wire.read_value(node["consttype"], find_literal(node, self._source).strip("'"))

    def _compile_strict(self, function: Callable[..., str], *nodes: Node) -> Compute:
        first = self.compile(nodes[0])
        if len(nodes) == 1:
            return lambda row, args: None if (text := first(row, args)) is None else function(text)
        second = self.compile(nodes[1])

        def compute(row: Row, args: Arguments) -> str | None:
            left, right = first(row, args), second(row, args)
            return None if left is None or right is None else function(left, right)

        return compute

    def _compile_boolean(self, node: Node) -> Compute:
        if node["boolop"] == "not":
            return self._compile_strict(lambda text: "f" if text == "t" else "t", *node["args"])
        operands = [self.compile(arg) for arg in node["args"]]
        decisive, neutral = ("f", "t") if node["boolop"] == "and" else ("t", "f")

        def compute(row: Row, args: Arguments) -> str | None:
            values = [operand(row, args) for operand in operands]
            return decisive if decisive in values else None if None in values else neutral

        return compute

    def _compile_cast(self, type_oid: int, operand: Node, *modifiers: Node) -> Compute:
        if modifiers:
            typmod, *is_explicit = map(decode_constant, modifiers)
            fit = partial(wire.apply_modifier, type_oid, int(str(typmod)))
            length = int(str(typmod)) - types.HEADER_BYTES if is_explicit == ["t"] else None
            return self._compile_strict(lambda text: fit(text[:length]), operand)
        if get_type(operand) in _EXACT_NUMBERS:
            return self._compile_strict(lambda text: str(wire.read_value(type_oid, text)), operand)
        raise UnusualValueError

    def _compile_operator(self, node: Node) -> Compute:
        name, operands, type_oid = self._builtins.operators[node["opno"]], node["args"], node["opresulttype"]
        if name in _COMPARISONS:
            compare, key = _COMPARISONS[name], _get_common_key(operands)
            return self._compile_strict(lambda left, right: "t" if compare(key(left), key(right)) else "f", *operands)
        if name not in _ARITHMETIC or not _EXACT_NUMBERS.issuperset(map(get_type, operands)):
            raise UnusualValueError
        on_integers, on_numerics = _ARITHMETIC[name]

        def compute(left: str, right: str) -> str:
            if type_oid == types.NUMERIC:
                return wire.format_numeric(on_numerics(Decimal(left), Decimal(right)))
            return wire.format_integer(type_oid, on_integers(int(left), int(right)))

        return self._compile_strict(compute if len(operands) == 2 else partial(compute, "0"), *operands)

    def _compile_in(self, node: Node) -> Compute:
        choices = list_choices(node)
        if not choices or not is_row_independent(choices):
            raise UnusualValueError
        key = _get_common_key([node["args"][0], choices[0]])
        operand, members = self.compile(node["args"][0]), [self.compile(choice) for choice in choices]

        def compute(row: Row, args: Arguments) -> str | None:
            if id(members) not in args.lists:
                texts = [member(row, args) for member in members]
                args.lists[id(members)] = {None if text is None else key(text) for text in texts}
            text, keys = operand(row, args), args.lists[id(members)]
            return None if text is None else "t" if key(text) in keys else None if None in keys else "f"

        return compute


def _get_common_key(operands: list[Node]) -> Callable[[str], Any]:
    kinds = set(map(get_type, operands))
    is_comparable = len(kinds) == 1 or kinds <= types.INTEGERS or kinds == {types.TEXT, types.VARCHAR}
    if not is_comparable or not kinds <= SORT_KEYS.keys():
        raise UnusualValueError
    return SORT_KEYS[kinds.pop()]
