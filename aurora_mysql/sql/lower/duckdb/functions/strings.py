"""Lowers the functions that measure, join, pad and change strings."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.collations.charsets import WIDE_CHARSETS
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.operators import BoundCast
from aurora_mysql.sql.bound_tree.queries import BoundSelect
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.strings import is_short_padding
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.casts import check_utf8, convert_charset
from aurora_mysql.sql.lower.duckdb.common_subexpressions import needs_placeholder
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_integer,
    as_string,
    bit_bytes,
    evaluate_each_once,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import SESSION, WARN, may_warn
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size, guard_padding, guard_size
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.size_guard import ORDINARY_TEXT

#: The most operands in one chain of a binary operator; DuckDB parses a chain into a tree as deep as it is long.
_MAX_CHAIN_LENGTH = 50


@lowers_call("char_length")
def _lower_char_length(call: SqlCall) -> str | None:
    value = bit_bytes(call.args[0])
    return f"octet_length({value.sql})" if value.type.kind == "binary" else None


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


#: The dotted and the dotless i each have their own capital.
_TURKISH_CASES = {"upper": "'i', '\u0130'", "lower": "'I', '\u0131'"}


@lowers_call("upper", "lower")
def _lower_change_case(call: SqlCall) -> str | None:
    """Use DuckDB's function unless the string has a sharp s, which only DuckDB would change."""
    if call.args[0].type.kind == "binary":
        return call.args[0].sql
    value = as_string(call.args[0])
    if (call.args[0].type.collation or "").endswith("_turkish_ci"):
        return f"my_{call.name}(translate(decode(encode({value})), {_TURKISH_CASES[call.name]}))"
    if not duckdb_forms.may_repeat(value):
        return None
    exception = "ß" if call.name == "upper" else "ẞ"
    return f"CASE WHEN contains({value}, '{exception}') THEN my_{call.name}({value}) ELSE {call.name}({value}) END"


@lowers_call("lpad", "rpad")
def _lower_pad(call: SqlCall) -> str | None:
    value, length, padding = call.args
    if is_short_padding(length, padding):
        return f"{call.name}({as_string(value)}, {length.constant}, {text_literal(padding.constant)})"
    text, size, filler = as_string(value), as_integer(length), as_string(padding)
    if all(arg.is_literal for arg in call.args) or not duckdb_forms.may_repeat(text, size):
        return None
    return guard_padding(call.name, text, size, lambda once, n: f"my_{call.name}({once}, {n}, {filler}, {WARN})")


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


@lowers_call("space")
def _lower_space(call: SqlCall) -> str:
    return f"repeat(' ', {_repetitions_sql('space', call.args[0], '1')})"


@lowers_call("ascii", "ord")
def _lower_ascii(call: SqlCall) -> str | None:
    codec = call.args[0].type.byte_codec
    if codec is not None and call.name == "ord":
        return f"my_first_code({call.args[0].sql}, '{codec}')"
    if codec is None and call.args[0].type.kind != "binary":
        return None
    return f"CAST('0x0' || hex(array_slice({as_blob(call.args[0])}, 1, 1)) AS BIGINT)"


@lowers_call("char")
def _lower_char(call: SqlCall) -> str:
    codes, (charset,) = list(map(as_integer, call.args)), call.node.keywords
    if charset and charset.lower() in WIDE_CHARSETS:
        characters = [convert_charset(TypedSql(f"my_char({code})", types.BINARY), charset) for code in codes]
        return f"concat({', '.join(character.sql for character in characters)})"
    data = TypedSql(f"my_char({', '.join(codes)})", types.BINARY)
    return convert_charset(check_utf8(call.builder.settings, data, charset), charset).sql if charset else data.sql


#: The characters that QUOTE escapes, and their escape sequences, as DuckDB SQL.
_ESCAPES = (("'\\'", "'\\\\'"), ("''''", "'\\'''"), ("chr(0)", "'\\0'"), ("chr(26)", "'\\Z'"))


@lowers_call("quote")
def _lower_quote(call: SqlCall) -> str:
    def quoted(value: str) -> str:
        escaped = value
        for character, sequence in _ESCAPES:
            escaped = f"replace({escaped}, {character}, {sequence})"
        sql = guard_packet_size(
            "quote", f"strlen({value}) * 2", f"strlen({escaped}) + 2", f"('''' || {escaped} || '''')"
        )
        return f"CASE WHEN {value} IS NULL THEN 'NULL' ELSE {sql} END"

    return evaluate_once(as_string(call.args[0]), quoted)
