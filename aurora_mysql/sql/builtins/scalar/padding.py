"""Functions that pad and repeat strings."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.functions.parameters import INT, STRING, WARNINGS
from aurora_mysql.sql.functions.registry import FIRST, Conversion, builtin, same_string_or_binary, string_function
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_integer, as_string, text_literal
from aurora_mysql.sql.lower.duckdb.facts import WARN, may_warn
from aurora_mysql.sql.lower.duckdb.size_guard import guard_padding
from aurora_mysql.sql.lower.rows.calls import convert_arguments, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations import conversions
from aurora_mysql.sql.lower.rows.operations.conversions import to_int
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.size_guard import ORDINARY_TEXT, is_too_long

_MAX_CHARACTER_BYTES = 4
#: LPAD and RPAD skip the size guard up to this length.
MAX_UNGUARDED_PADDING = 1000


def _pad(name: str, value: str, length: int, padding: str, warn: int) -> str | None:
    if length < 0 or is_too_long(name, length * _MAX_CHARACTER_BYTES, warn):
        return None
    if len(value) >= length:
        return value[:length]
    if not padding:
        return ""
    missing = length - len(value)
    filler = (padding * (missing // len(padding) + 1))[:missing]
    return filler + value if name == "lpad" else value + filler


def is_short_padding(length: Typed, padding: Typed) -> bool:
    """Return True if LPAD or RPAD with these arguments needs no size guard."""
    is_known = length.type.kind == "int" and length.constant is not None and padding.type.kind == "string"
    return is_known and 0 <= length.constant <= MAX_UNGUARDED_PADDING and bool(padding.constant)


def _list_padding_pins(args: Sequence[Typed]) -> Sequence[Typed]:
    _, length, padding = args
    if length.is_literal and length.type.kind == "int" and isinstance(padding.value, str) and padding.value:
        return args[1:] if 0 <= length.value <= MAX_UNGUARDED_PADDING else [length]
    return ()


for _name in ("lpad", "rpad"):
    string_function(
        _name,
        args=(STRING, INT, STRING),
        implicit=(WARNINGS,),
        joins=slice(0, None, 2),
        bytewise=FIRST,
        max_length=lambda args: args.read_count(1),
        pins=_list_padding_pins,
        length_argument=1,
        converts=Conversion(slice(2, 3), to=0, includes_literals=False),
        may_be_long=lambda args: not is_short_padding(*args[1:]),
        folds=True,
    )(partial(_pad, _name))


@row_rule("lpad", "rpad")
def _build_padding(context: RowContext, e: FunctionCall) -> Expr:
    body = conversions.udf(f"my_{e.operation}", warns=True)

    def pad(run: Run, text: str, length: int, padding: str) -> object:
        if padding and length > MAX_UNGUARDED_PADDING:
            raise RestartInDuckDB  # only DuckDB's form checks the size of the result before building it
        return body.call(run, text, length, padding)

    opcode = opcodes.String.LPAD if e.operation == "lpad" else opcodes.String.RPAD
    return call(e.type, opcode, *convert_arguments(e), fallback=PythonFunction(pad))


@lowers_call("lpad", "rpad")
def _lower_pad(call: SqlCall) -> str | None:
    value, length, padding = call.args
    if is_short_padding(length, padding):
        return f"{call.name}({as_string(value)}, {length.constant}, {text_literal(padding.constant)})"
    text, size, filler = as_string(value), as_integer(length), as_string(padding)
    if all(arg.is_literal for arg in call.args) or not duckdb_forms.may_repeat(text, size):
        return None
    return guard_padding(call.name, text, size, lambda once, n: f"my_{call.name}({once}, {n}, {filler}, {WARN})")


string_function(
    "repeat",
    args=(STRING, INT),
    returns=same_string_or_binary,
    opcode=opcodes.String.REPEAT,
    max_length=lambda args: args.chars[0] * args.read_count(1),
    length_argument=1,
    keeps_binary=True,
    may_be_long=True,
    is_keyword=True,
)


def _repetitions_sql(name: str, count: TypedSql, size_sql: str) -> str:
    """Return how often to repeat a string of `size_sql` bytes: `count`, or NULL if the result would be too long."""
    times = as_integer(count)
    guarded = f"my_times('{name}', {times}, {size_sql}, {WARN})"
    if may_warn(times):
        return guarded
    return f"CASE WHEN {times} BETWEEN 0 AND {ORDINARY_TEXT} // greatest({size_sql}, 1) THEN {times} ELSE {guarded} END"


@lowers_call("repeat")
def _lower_repeat(call: SqlCall) -> str:
    value, count = call.args
    if value.type.kind == "binary":
        times = _repetitions_sql("repeat", count, f"octet_length({value.sql})")
        return f"repeat({value.sql}, {times})"
    return f"repeat({as_string(value)}, {_repetitions_sql('repeat', count, f'strlen({as_string(value)})')})"


builtin(
    "space",
    arity=1,
    returns=types.STRING,
    max_length=lambda args: args.read_count(0),
    nullable=Nullable.IN_STRICT_MODE,
    length_argument=0,
    may_be_long=True,
)


row_rule("space")(lambda _, e: call(e.type, opcodes.String.REPEAT, make_constant(" "), to_int(e.args[0])))
lowers_call("space")(lambda call: f"repeat(' ', {_repetitions_sql('space', call.args[0], '1')})")
