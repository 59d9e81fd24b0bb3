"""Collects the parts that a plan's expressions share: slots, constants, collations and tables."""

from __future__ import annotations

import json
from collections.abc import Sequence
from decimal import Decimal
from itertools import count

from aurora_mysql.core import _native
from aurora_mysql.engine.ordering import load_collation
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.native.operands import INT, NULL, TEXT, Data, Operand, ValueType, require

_LITERAL_TYPES = {int: INT, str: TEXT, Decimal: ValueType("decimal", scale=None), type(None): NULL}
#: BETWEEN and CASE repeat an operand, so nested ones grow exponentially.
_MAX_OPERAND_SIZE = 2000
#: The core's JSON parser accepts 127 levels. The limit also bounds the executor's recursion.
_MAX_DATA_DEPTH = 120


class PlanBuilder:
    """Builds one plan. Its methods raise NotNativeError."""

    def __init__(self, plan_ctx: PlanContext) -> None:
        require(all(type(value) in _LITERAL_TYPES for value in plan_ctx.params), PythonReason.DATA_TYPE)
        self.plan_ctx = plan_ctx
        self.literal_types = [_LITERAL_TYPES[type(value)] for value in plan_ctx.params]
        self.read_tables: set[int] = set()
        self.cache_ids = count()
        self._slot_count = len(plan_ctx.params)
        self._constants: list[tuple[int, Data]] = []
        self._collations: dict[str, int] = {}

    def allocate_slots(self, number: int) -> int:
        """Reserve consecutive slots, and return the first."""
        self._slot_count += number
        return self._slot_count - number

    def add_collation(self, name: str) -> int:
        return self._collations.setdefault(name, len(self._collations))

    def require_utc(self) -> None:
        """Reject a session whose time zone differs from that of the clock and of stored timestamps."""
        require(self.plan_ctx.settings.zone_name == "UTC", PythonReason.SESSION_STATE)

    def combine(self, data: Data, result: ValueType, inputs: Sequence[Operand]) -> Operand:
        """Return the operand that `data` computes from `inputs`. A constant is computed first, even if unused."""
        sources = frozenset(source for operand in inputs for source in operand.sources)
        size = 1 + sum(operand.size for operand in inputs)
        require(size <= _MAX_OPERAND_SIZE, PythonReason.TOO_LARGE)
        if sources:
            return Operand(data, result, sources, size)
        slot = self.allocate_slots(1)
        self._constants.append((slot, data))
        return Operand({"Slot": slot}, result)

    def call(self, opcode: str, result: ValueType, *arguments: Operand) -> Operand:
        return self.combine({"Call": [opcode, [argument.data for argument in arguments]]}, result, arguments)

    def finish(self, statement: Data, *, max_byte: int) -> _native.Plan:
        plan = {
            "literals": [None if literal is NULL else literal.kind for literal in self.literal_types],
            "max_byte": max_byte,
            "slot_count": self._slot_count,
            "constants": self._constants,
            "tables": sorted(self.read_tables),
            "statement": statement,
        }
        require(_measure_depth(plan) <= _MAX_DATA_DEPTH, PythonReason.TOO_LARGE)
        text = json.dumps(plan, ensure_ascii=False)
        # A default or an ENUM member may have bytes that are not UTF-8.
        require(text.encode(errors="replace").decode() == text, PythonReason.DATA_TYPE)
        return _native.Plan(text, [load_collation(name) for name in self._collations])


def _measure_depth(data: Data) -> int:
    depth, level = 0, [data]
    while level:
        children = (child for part in level for child in (part.values() if isinstance(part, dict) else part))
        depth, level = depth + 1, [child for child in children if isinstance(child, (dict, list, tuple))]
    return depth
