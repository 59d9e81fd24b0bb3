"""Functions that measure, join and change strings."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from sqlglot import exp

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bind.functions.calls import binds_call
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.bound_tree.operators import BoundCast, Coalesce
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.bound_tree.queries import BoundSelect
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions.parameters import BYTES, INT, STRING
from aurora_mysql.sql.functions.registry import ALL, FIRST, FUNCTIONS, Conversion, builtin, string_function, string_like
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.common_subexpressions import needs_placeholder
from aurora_mysql.sql.lower.duckdb.expression import as_blob, as_string, bit_bytes, evaluate_each_once, evaluate_once
from aurora_mysql.sql.lower.duckdb.facts import SESSION
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size, guard_size
from aurora_mysql.sql.lower.rows.calls import convert_arguments, find_body, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations.conversions import compute
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import as_searched, comparison_collation
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.size_guard import ORDINARY_TEXT, is_too_long

_measure = partial(builtin, args=(BYTES,), returns=types.INT, nullable=Nullable.IF_ANY, display_width=10)
_joining = partial(builtin, rest=(STRING,), joins=ALL, combines=ALL, nullable=Nullable.IN_STRICT_MODE, has_udf=False)


@_measure(
    "length",
    aliases=("octet_length",),
    sql="octet_length({0})",
    opcode=opcodes.String.LENGTH,
    folds=("length",),
    inspects_string=True,
    warns_as_check=("length",),
)
def length(data: bytes) -> int:
    return len(data)


@_measure("bit_length", sql="(octet_length({0}) * 8)", inspects_string=True)
def bit_length(data: bytes) -> int:
    return len(data) * 8


@_measure(
    "char_length",
    aliases=("character_length",),
    args=(STRING,),
    sql="length({0})",
    opcode=opcodes.String.CHAR_LENGTH,
    keeps_binary=True,
    folds=("char_length",),
    warns_as_check=("char_length",),
)
def char_length(value: str) -> int:
    return len(value)


@lowers_call("char_length")
def _lower_char_length(call: SqlCall) -> str | None:
    value = bit_bytes(call.args[0])
    return f"octet_length({value.sql})" if value.type.kind == "binary" else None


@_joining(
    "concat",
    returns=lambda args: types.BINARY if any(arg.type.has_bytes for arg in args) else string_like(ALL)(args),
    max_length=lambda args: sum(args.chars),
    syntax={exp.Concat: ("expressions",), exp.DPipe: ("this", "expression")},
    keeps_binary=True,
    folds=True,
)
def concat(*values: str) -> str:
    return "".join(values)


#: The most operands in one chain of a binary operator; DuckDB parses a chain into a tree as deep as it is long.
_MAX_CHAIN_LENGTH = 50


@lowers_call("concat")
def _lower_concat(call: SqlCall) -> str:
    """Join the arguments. The size guard is needed only if they read or build strings that may be long."""
    convert, length_function = (as_blob, "octet_length") if call.node.type.kind == "binary" else (as_string, "strlen")
    operands = list(map(convert, call.args))

    def guarded(parts: list[str]) -> str:
        size = _chain(" + ", [f"{length_function}({part})" for part in parts])
        return guard_packet_size("concat", size, size, _chain(" || ", parts))

    if _count_built_strings(call.node.args) > 1:
        while len(operands) > _MAX_CHAIN_LENGTH:
            starts = range(0, len(operands), _MAX_CHAIN_LENGTH)
            operands = [evaluate_each_once(operands[at : at + _MAX_CHAIN_LENGTH], guarded) for at in starts]
        return evaluate_each_once(operands, guarded)
    return guarded(operands) if call.lowering.facts.may_be_long else _chain(" || ", operands)


def _count_built_strings(args: Sequence[Expr]) -> int:
    """Return how many arguments have an operation that can build a long string from short arguments."""
    return sum(any(map(_builds_long_string, arg.walk())) for arg in args)


def _builds_long_string(e: Expr) -> bool:
    if isinstance(e, BoundCast):
        return e.type.kind == "binary" and (e.length or 0) > ORDINARY_TEXT
    if isinstance(e, Subquery):
        query = e.written_query
        return not isinstance(query, BoundSelect) or _count_built_strings(query.items) > 0
    if (function := FUNCTIONS.get(e.operation)) is None:
        return e.operation == "json_objectagg"
    return function.may_be_long(e.args) if callable(function.may_be_long) else function.may_be_long


def _chain(operator: str, operands: list[str]) -> str:
    while len(operands) > _MAX_CHAIN_LENGTH:
        groups = (operands[start : start + _MAX_CHAIN_LENGTH] for start in range(0, len(operands), _MAX_CHAIN_LENGTH))
        operands = [f"({operator.join(group)})" for group in groups]
    return f"({operator.join(operands)})"


@_joining(
    "concat_ws",
    args=(STRING,),
    returns=string_like(ALL),
    bytewise=ALL,
    handles_null=True,
    max_length=lambda args: sum(args.chars[1:]) + args.chars[0] * (len(args.chars) - 2),
)
def concat_ws(separator: str | None, *values: str | None) -> str | None:
    return None if separator is None else separator.join([value for value in values if value is not None])


@row_rule("concat", "concat_ws")
def _build_concat(context: RowContext, e: FunctionCall) -> Expr:
    name, body = e.operation, find_body(e)
    assert body is not None

    def join(run: Run, *arguments: str | None) -> object:
        sizes = [len(text.encode()) for text in arguments if text is not None]
        if name == "concat_ws" and arguments[0] is not None:
            sizes[0] *= len(sizes) - 2
        return None if is_too_long(name, sum(sizes), warning_token(run.ctx, None)) else body.call(run, *arguments)

    opcode = opcodes.String.CONCAT if name == "concat" else opcodes.String.CONCAT_WS
    return call(e.type, opcode, *convert_arguments(e), fallback=PythonFunction(join))


@lowers_call("concat_ws")
def _lower_concat_ws(call: SqlCall) -> str:
    def join(parts: list[str]) -> str:
        return f"CASE WHEN {parts[0]} IS NULL THEN NULL ELSE concat_ws({', '.join(parts)}) END"

    def guarded(parts: list[str]) -> str:
        sizes = [f"COALESCE(strlen({part}) + strlen({parts[0]}), 0)" for part in parts[1:]]
        size = f"({_chain(' + ', sizes)} - strlen({parts[0]}))"
        return guard_packet_size("concat_ws", size, size, join(parts))

    operands = list(map(as_string, call.args))
    if len(operands) > _MAX_CHAIN_LENGTH:  # DuckDB is slow to plan a struct with many fields
        return guarded(operands)
    if call.lowering.facts.may_be_long or _count_built_strings(call.node.args):
        return evaluate_each_once(operands, guarded)
    return join(operands)


@string_function(
    "insert",
    args=(STRING, INT, INT, STRING),
    joins=slice(0, None, 3),
    bytewise=FIRST,
    max_length=lambda args: args.chars[0] + args.chars[3],
    converts=Conversion(slice(3, 4), to=0, includes_literals=False),
    folds=True,
    is_keyword=True,
)
def insert(value: str, start: int, length: int, replacement: str) -> str:
    if not 1 <= start <= len(value):
        return value
    end = len(value) if length < 0 else start - 1 + length
    return value[: start - 1] + replacement + value[end:]


def _list_replace_pins(args: Sequence[Expr]) -> Sequence[Typed]:
    """Pin the strings from the third level of nested calls on, where a size guard for each level is slow to plan."""
    inner = [args[0], *args[0].args[:1]]
    return args[1:] if inner[-1].args and any(e.operation == "replace" for e in inner) else ()


string_function(
    "replace",
    args=(STRING, STRING, STRING),
    bytewise=FIRST,
    opcode=opcodes.String.REPLACE,
    compares=ALL,
    pins=_list_replace_pins,
    joins=ALL,
    max_length=lambda args: args.chars[0] * (max(args.chars[2], 1) if args.chars[1] else 1),
    converts=Conversion(slice(1, None), to=0),
    may_be_long=True,
    folds=True,
    is_keyword=True,
)


@binds_call("replace")
def _check_replace(binder: Binder, e: FunctionCall) -> None:
    """Check the collations, unlike in other functions even if a number or a date is among the arguments."""
    if not any(arg.type.kind == "binary" for arg in e.args):
        comparison_collation(list(map(as_searched, e.args)), "replace", binder.context.settings.collation_connection)


@lowers_call("replace")
def _lower_replace(call: SqlCall) -> str:
    value, old, new = map(as_string, call.args)
    subject = call.lowering.known[call.node.args[0]]
    if needs_placeholder(subject) and _never_grows(call.args[1].constant, call.args[2].constant):
        return f"replace({value}, {old}, {new})"

    def guarded(value: str, old: str, new: str) -> str:
        sql = f"replace({value}, {old}, {new})"
        sizes = f"strlen({value}), strlen(replace({value}, {old}, '')), strlen({old}), strlen({new})"
        return guard_size(f"strlen({value}) * strlen({new})", f"my_replace_fits({sizes}, {SESSION})", sql)

    if any(call.lowering.known[arg].facts.has_subquery for arg in call.node.args[1:]):
        return evaluate_each_once([value, old, new], lambda parts: guarded(*parts))
    return evaluate_once(value, lambda once: guarded(once, old, new))


def _never_grows(old: object, new: object) -> bool:
    """Return True if replacing `old` by `new` makes no string longer, so that nested calls need no size guard."""
    return isinstance(old, str) and isinstance(new, str) and 0 < len(old.encode()) >= len(new.encode())


string_function(
    "quote",
    bytewise=FIRST,
    max_length=lambda args: max(2 * args.chars[0] + 2, 4),
    charset=ResultCharset.COMBINED,
    may_be_long=True,
)


_QUOTED = str.maketrans({"\\": "\\\\", "'": "\\'", "\0": "\\0", "\x1a": "\\Z"})


@row_rule("quote")
def _build_quote(_: RowContext, e: FunctionCall) -> Expr:
    escaped, mark = compute(e.type, lambda text: text.translate(_QUOTED), *convert_arguments(e)), make_constant("'")
    return Coalesce(e.type, (call(e.type, opcodes.String.CONCAT, mark, escaped, mark), make_constant("NULL")))


#: The characters that QUOTE escapes, and their escape sequences, as DuckDB SQL.
_ESCAPES = (("'\\'", "'\\\\'"), ("''''", "'\\'''"), ("chr(0)", "'\\0'"), ("chr(26)", "'\\Z'"))


@lowers_call("quote")
def _lower_quote(call: SqlCall) -> str:
    def quoted(value: str) -> str:
        escaped = value
        for character, sequence in _ESCAPES:
            escaped = f"replace({escaped}, {character}, {sequence})"
        result = f"('''' || {escaped} || '''')"
        sql = guard_packet_size("quote", f"strlen({value}) * 2", f"strlen({escaped}) + 2", result)
        return f"CASE WHEN {value} IS NULL THEN 'NULL' ELSE {sql} END"

    return evaluate_once(as_string(call.args[0]), quoted)
