"""Has INSERT ... SELECT store a hexadecimal or bit literal in a numeric column as a number."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from sqlglot import exp

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.bind.operations.literals import literal_bytes
from aurora_mysql.sql.type_rules import types

_MAX_NUMBER_BYTES = 8


def convert_hex_items(select: exp.Select, targets: Sequence[Column]) -> None:
    """Replace such items with their numbers, because a query returns only their bytes."""
    for step in (1, -1):  # The width of a star is not known yet, so the items after it are counted from the end.
        items = takewhile(lambda item: not item.is_star, select.expressions[::step])
        for item, column in zip(items, targets[::step], strict=False):
            literal = item.unalias().unnest()
            if not isinstance(literal, exp.HexString | exp.BitString) or _is_read_by_having(select, item.alias):
                continue
            data, target = literal_bytes(literal), types.from_column_type(column.type)
            if target.numeric and isinstance(data, BytesLiteral) and 0 < len(data) <= _MAX_NUMBER_BYTES:
                literal.replace(exp.Literal.number(int.from_bytes(data)))


def _is_read_by_having(select: exp.Select, alias: str) -> bool:
    having = select.args.get("having")
    return having is not None and any(node.name.lower() == alias.lower() for node in having.find_all(exp.Column))
