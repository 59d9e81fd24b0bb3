"""Functions that return a part of a string."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.conversions import make_integer, make_text
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.builtins.scalar.numeric import find_integer_literal, read_constant_integer
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.definitions import call_udf, defines
from aurora_mysql.sql.functions.parameters import INT, STRING
from aurora_mysql.sql.functions.registry import (
    FIRST,
    FUNCTIONS,
    SAME_STRING,
    Conversion,
    first_length,
    same_string_or_binary,
    special,
    string_function,
)
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.conversions import convert_literal
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_integer,
    as_string,
    bit_bytes,
    evaluate_once,
    text_literal,
    with_sql,
)
from aurora_mysql.sql.lower.duckdb.facts import may_warn
from aurora_mysql.sql.lower.rows.calls import convert_arguments, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import check_mix, derive_call_collation
from aurora_mysql.sql.type_rules.column_rules import Arguments, Nullable, ResultCharset
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.registry import udf

#: The largest position and length that DuckDB's substr() accepts.
MAX_POSITION = 2**31 - 1


def _substring_length(args: Arguments) -> int:
    start = args.read_integer(1) or 1
    rest = min(args.chars[0], -start) if start < 0 else args.chars[0] - start + 1
    count = args.read_integer(2)
    return rest if count is None else min(rest, count)


_part_of_string = partial(string_function, keeps_characters=True, bytewise=FIRST, folds=True)


@udf("my_bsubstring", ["BLOB", "BIGINT", "BIGINT"], "BLOB")
@string_function(
    "substr",
    aliases=("substring", "mid"),
    args=(STRING, INT, INT),
    returns=same_string_or_binary,
    opcode=opcodes.String.SUBSTRING,
    udf="my_substring",
    keeps_characters=True,
    syntax={exp.Substring: ("this", "start", "length")},
    max_length=_substring_length,
    keeps_binary=True,
    folds=("mid",),
    is_keyword=True,
)
def _substring[S: (str, bytes)](value: S, start: int, length: int = MAX_POSITION) -> S:
    first = start - 1 if start > 0 else len(value) + start
    return value[first : first + length] if first >= 0 and length > 0 else value[:0]


def _clamp_start(start: int) -> int:
    """Literals are never negative. Position 0 gives an empty string, as does a position beyond the end."""
    return start if 0 < start < MAX_POSITION else MAX_POSITION


@lowers_call("substr")
def _lower_substring(call: SqlCall) -> str:
    args = call.args
    if args[0].type.kind != "binary" and all(arg.is_literal and arg.type.kind == "int" for arg in args[1:]):
        bounds = [convert_literal(call.builder, args[1], _clamp_start, "BIGINT")]
        bounds += [convert_literal(call.builder, arg, partial(min, MAX_POSITION), "BIGINT") for arg in args[2:]]
        return f"substr({', '.join([as_string(args[0]), *bounds])})"
    start, length = as_integer(args[1]), as_integer(args[2]) if len(args) > 2 else f"CAST({MAX_POSITION} AS BIGINT)"
    if args[0].type.kind == "binary":
        return f"my_bsubstring({args[0].sql}, {start}, {length})"
    value = as_string(args[0])
    if len(sql := value + start + length) > duckdb_forms.MAX_REPEATED_LENGTH or may_warn(sql):
        return f"my_substring({value}, {start}, {length})"
    # For a negative position before the start of the string, MySQL returns '' and DuckDB the overlapping part.
    empty = f"CASE WHEN {value} IS NULL OR {start} IS NULL OR {length} IS NULL THEN NULL ELSE '' END"
    clamped = f"least({length}, {MAX_POSITION})"
    return (
        f"CASE WHEN {length} > 0 AND {start} BETWEEN 1 AND {MAX_POSITION} THEN substr({value}, {start}, {clamped}) "
        f"WHEN {length} > 0 AND {start} < 0 AND -length({value}) <= {start} THEN "
        f"substr({value}, length({value}) + {start} + 1, {clamped}) ELSE {empty} END"
    )


_string_end = partial(
    _part_of_string,
    args=(STRING, INT),
    returns=lambda args: types.BINARY if args[0].type.has_bytes else SAME_STRING(args),
    has_udf=False,
    max_length=lambda args: min(args.chars[0], args.read_count(1)),
    is_keyword=True,
)


@_string_end("left", opcode=opcodes.String.LEFT, bytewise=None, keeps_binary=True)
def left(value: str, count: int) -> str:
    return value[: max(count, 0)]


@_string_end("right", opcode=opcodes.String.RIGHT)
def right(value: str, count: int) -> str:
    return value[-count:] if count > 0 else ""


@lowers_call("left", "right")
def _lower_string_end(call: SqlCall) -> str:
    value, count = call.args
    if call.name == "left" and (data := bit_bytes(value)).type.kind == "binary":
        return f"my_bsubstring({data.sql}, 1, {as_integer(count)})"
    # The count is clamped to what DuckDB accepts. DuckDB's greatest() would turn NULL into 0.
    clamped = f"CASE WHEN {{0}} < 0 THEN 0 WHEN {{0}} > {MAX_POSITION} THEN {MAX_POSITION} ELSE {{0}} END"
    return f"{call.name}({as_string(value)}, {evaluate_once(as_integer(count), clamped.format)})"


def _list_delimiter_pins(args: Sequence[Expr]) -> Sequence[Typed]:
    delimiter, count = args[1], find_integer_literal(args[2])
    return (delimiter, count) if isinstance(delimiter.value, str) and delimiter.value and count.is_literal else ()


@_part_of_string(
    "substring_index",
    args=(STRING, STRING, INT),
    compares=slice(2),
    pins=_list_delimiter_pins,
    opcode=opcodes.String.SUBSTRING_INDEX,
    converts=Conversion(slice(1, 2), to=0, includes_literals=False),
)
def substring_index(value: str, delimiter: str, count: int) -> str:
    """Return the part of `value` before the `count`-th delimiter, or after it if `count` is negative."""
    if not delimiter or not count:
        return ""
    # MySQL finds the delimiters from the left in either case, which matters if they overlap.
    skipped = count if count > 0 else value.count(delimiter) + count + 1
    position = 0
    for _ in range(skipped):
        position = value.find(delimiter, position)
        if position < 0:
            return value
        position += len(delimiter)
    return value[: position - len(delimiter)] if count > 0 else value[position:]


@binds_call("substring_index")
def _choose_direction(binder: Binder, e: FunctionCall) -> None:
    """The call gets a keyword if it must search from the right, which matters only for delimiters that can overlap."""
    value, delimiter, _ = e.args
    if get_charset(value.type.charset or binder.context.settings.character_set_connection).max_bytes == 1:
        text = binder.context.pin(delimiter) if delimiter.is_literal else None
        if not isinstance(text, str) or (text and text[0] in text[1:]):
            e.keywords = ("backward",)


@defines("substring_index")
def _define_substring_index(_: SessionSettings, e: FunctionCall) -> Expr | None:
    if not e.keywords:
        return None
    return call_udf(e.type, "my_substring_index_backward", *map(make_text, e.args[:2]), make_integer(e.args[2]))


def write_substring_index(value: str, delimiter: str, count: int) -> str:
    """Lower SUBSTRING_INDEX() for a non-empty delimiter and a non-zero count."""
    parts = f"string_split({value}, {delimiter})"
    if abs(count) == 1:
        return f"{parts}[{count}]"
    return f"array_to_string({parts}[{f':{count}' if count > 0 else f'{count}:'}], {delimiter})"


@lowers_call("substring_index")
def _lower_substring_index(call: SqlCall) -> str | None:
    value, delimiter, _ = call.args
    if call.node.keywords or not (delimiter.constant and delimiter.type.kind == "string"):
        return None
    if not (count := read_constant_integer(call.node.args[2])):
        return None
    clamped = max(-MAX_POSITION, min(count, MAX_POSITION))
    return write_substring_index(as_string(value), text_literal(delimiter.constant), clamped)


@udf("my_substring_index_backward", ["VARCHAR", "VARCHAR", "BIGINT"], "VARCHAR")
def _substring_index_backward(value: str, delimiter: str, count: int) -> str:
    """Evaluate SUBSTRING_INDEX in a single-byte character set, where a negative count searches from the right."""
    if not delimiter:
        return ""
    return delimiter.join(value.rsplit(delimiter)[count:] if count < 0 else value.split(delimiter)[:count])


@_part_of_string("reverse", has_udf=False, opcode=opcodes.String.REVERSE, is_keyword=True)
def reverse(value: str) -> str:
    return value[::-1]


@lowers_call("reverse")
def _lower_reverse(call: SqlCall) -> str:
    """DuckDB's reverse() keeps a combining character behind its base, so use it only for ASCII."""

    def form(value: str) -> str:
        by_character = f"array_to_string(list_reverse(string_split({value}, '')), '')"
        return f"CASE WHEN strlen({value}) = length({value}) THEN reverse({value}) ELSE {by_character} END"

    return evaluate_once(as_string(call.args[0]), form)


@udf("my_trim", ["VARCHAR", "VARCHAR", "VARCHAR"], "VARCHAR")
def _trim(value: str, removed: str, side: str) -> str:
    start, end = 0, len(value)
    while removed and side != "TRAILING" and value.startswith(removed, start):
        start += len(removed)
    while removed and side != "LEADING" and value.endswith(removed, start, end):
        end -= len(removed)
    return value[start:end]


_part_of_string("ltrim", sql="ltrim({0}, ' ')")
_part_of_string("rtrim", sql="rtrim({0}, ' ')")
special(
    "trim",
    syntax={exp.Trim: ("this", "expression")},
    rest=(STRING,),
    bytewise=FIRST,
    max_length=first_length,
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    converts=Conversion(slice(1, 2), to=0),
)


@binds_syntax("trim")
def _bind_trim(binder: Binder, node: exp.Trim, scope: Scope) -> Expr:
    args = [binder.bind(arg, scope) for arg in FUNCTIONS["trim"].argument_nodes(node)]
    check_mix(binder.context.settings, args[::-1], "trim")
    t = derive_call_collation(binder.context.settings, args[:1], SAME_STRING(args), None).type
    return make_call("trim", t, args, str(node.args.get("position") or "BOTH").upper())


@row_rule("trim", "ltrim", "rtrim")
def _build_trim(context: RowContext, e: FunctionCall) -> Expr:
    value, *removed = convert_arguments(e)
    side = {"ltrim": "LEADING", "rtrim": "TRAILING"}.get(e.operation) or e.keywords[0]
    opcode = opcodes.String.trim(side != "TRAILING", side != "LEADING")
    return call(e.type, opcode, value, *(removed or [make_constant(" ")]))


@lowers_call("trim")
def _lower_trim(call: SqlCall) -> str | TypedSql:
    (value, *removed), (side,) = call.coerce(), call.node.keywords
    if removed or side != "BOTH":
        return f"my_trim({value}, {removed[0] if removed else text_literal(' ')}, '{side}')"
    sql, one_case = f"trim({value}, ' ')", call.args[0].one_case
    return sql if one_case is None else with_sql(call.node, sql, one_case=one_case)
