"""List the opcodes of the row executor's functions, and call one directly."""

from __future__ import annotations

import json
import re
import zoneinfo
from typing import Any

from aurora_mysql.core import _native
from aurora_mysql.core.programs import instructions
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.sql.lower.rows.assembler import RESULT, Assembler

_MAX_STRING_BYTES = 1 << 20


def list_opcodes() -> list[str]:
    """Return the names of all opcodes that the compiled core has."""
    return [f"{family}.{name}" for family in _list_alternatives("?") for name in _list_alternatives({family: "?"})]


def _list_alternatives(unknown: Any) -> list[str]:
    """Return the names that the core offers when it refuses an unknown opcode."""
    try:
        _native.Program(json.dumps({"instructions": [{"Call": [0, unknown, [], None]}]}), (), [], 0, [])
    except ValueError as error:
        return re.findall(r"`(\w+)`", str(error).split("expected", 1)[1])
    raise AssertionError(f"the core accepts the opcode {unknown}")


def compile_call(opcode: dict[str, Any], argument_count: int) -> _native.Program:
    """Return a program that applies an opcode to its parameters."""
    code = Assembler(argument_count, zoneinfo.ZoneInfo("Europe/Berlin"))
    result = code.compute(instructions.call, Opcode(opcode), list(range(argument_count)), None)
    code.emit(instructions.append(RESULT, [result]))
    return code.finish().native


def run_call(program: _native.Program, arguments: tuple[Any, ...]) -> Any:
    """Return the result of `compile_call`'s program, or None if the opcode leaves these arguments to Python."""
    outcome = _native.Execution(program, arguments, [], True, _MAX_STRING_BYTES, False).step(None)
    return outcome[0][0] if isinstance(outcome, list) else None
